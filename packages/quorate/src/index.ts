/// <reference lib="esnext.disposable" preserve="true" />
/**
 * Leader election, locks and shared configuration for Node.js processes, on a key-value store that those processes replicate.
 *
 * ```ts
 * await using store = await openStore({ directory: "data" });
 * using config = await store.mirror("config/");
 * await store.lock("orders/42", async ({ signal, markFinished }) => {
 *   signal.throwIfAborted();
 *   console.log("the limit is", config.get("config/limit") ?? "100"); // the limit is 100
 *   markFinished();
 * });
 * ```
 *
 * `connect` provides the same API for a remote cluster, and `openServer` runs a server for etcd clients.
 */
import type { Alarm, RaftNode } from "@quorate/raft";
import { detached, emptyContextReady, isRecord } from "@quorate/raft/internal";
import type { Codec } from "./client/index.js";
import type { EmbeddedStore, StoreOptions } from "./embedded/index.js";
import type { Readiness, ServerOptions } from "./server/index.js";

export type { Alarm, Founder, NodeEvent, NodeStatus, PeerTlsOptions } from "@quorate/raft";
export type { HostAndPort } from "@quorate/raft/internal";
// The library's main entry point would also load `defineMachine`, which a store does not need.
export { RaftError } from "@quorate/raft/runtime";
export type { MessageLogger } from "./client/basics/log.js";
export {
  type BackfillJobOptions,
  type BadValue,
  type BadValueOptions,
  bytes,
  type CallTrace,
  type Change,
  type Codec,
  type ConnectAuthOptions,
  type ConnectOptions,
  type ConnectTlsOptions,
  type Contender,
  connect,
  type Denial,
  type Entry,
  type ErrorDetail,
  type IncrementOptions,
  type JobAttempt,
  type JobGap,
  type JobMetricsOptions,
  type JobRun,
  type JobStatus,
  type JobsOptions,
  json,
  type Keys,
  type Leader,
  type Leadership,
  type LeadOptions,
  type Lease,
  type LeaseOptions,
  type LifetimeOptions,
  type LimitOptions,
  type ListOptions,
  type Lock,
  type LockKeyOptions,
  type LockOptions,
  type LockOwner,
  type LockStatus,
  type Logger,
  type Mirror,
  type MirrorOptions,
  type ObserveOptions,
  type OnceOptions,
  type ReadOptions,
  type RequestOptions,
  type RunJobOptions,
  type ScanOptions,
  type ScheduledJob,
  type ScheduleOptions,
  type SchemaIssue,
  type Secret,
  type StandardSchema,
  Store,
  StoreError,
  type StoreErrorCode,
  setPauseChecks,
  type Transaction,
  type TryLockOptions,
  text,
  type UnlockOptions,
  type WatchOptions,
  type WriteOptions,
} from "./client/index.js";
export type { EmbeddedStore, StoreNode, StoreOptions } from "./embedded/index.js";
export type {
  Accepts,
  AuthOptions,
  AutoCompaction,
  ClientTlsOptions,
  ConsoleOptions,
  GatewayOptions,
  JwtOptions,
  Listener,
  Readiness,
  ServerOptions,
} from "./server/index.js";

/** A running server. */
export interface QuorateServer extends AsyncDisposable {
  /**
   * The Raft node: its status, its events and the cluster's membership. Data is accessed through the client port. With `discover`,
   * this throws until `started` has resolved.
   */
  readonly node: Pick<RaftNode, "status" | "events" | "membership" | "transferLeadership" | "stepDown" | "backup" | "purge">;
  /** The host:port on which the server listens for clients. */
  readonly clientAddress: string;
  /** Resolves with the reason if the node fails or is removed from its cluster, and otherwise never. Close the server then. */
  readonly failed: Promise<string>;
  /** Resolves when `node` exists. Stays pending if the server fails or closes first. */
  readonly started: Promise<void>;
  /** Resolves when the member is ready for the first time. Stays pending if the server fails or closes first. */
  readonly ready: Promise<void>;
  /** Whether the member has caught up and knows a leader. With `discover`, it must also vote if its vote is needed. */
  readiness(): Readiness;
  /** The conditions that discovery has found and that need an operator, such as a second cluster. */
  alarms(): readonly Alarm[];
  /**
   * Gives calls in flight a moment to finish, transfers leadership, and releases the directory and the ports. It is safe to call
   * more than once.
   */
  close(): Promise<void>;
}

// The server is loaded on first use, so that a program that only calls `connect` does not pay for it.

/**
 * Opens this process's member of the cluster. Resolves when the cluster has a leader; the first start needs all initial members
 * for that. With `waitUntilReady: false`, it resolves without waiting. Rejects with a StoreError: `invalidArgument` for an option, `dataDirectory` for an unusable directory, or `address`
 * for an unusable port.
 *
 * ```ts
 * await using store = await openStore({ directory: "data" });
 * ```
 */
export function openStore(options: StoreOptions): Promise<EmbeddedStore>;
export function openStore<Value, Input = Value>(
  options: StoreOptions<Value, Input> & { readonly codec: Codec<Value, Input> },
): Promise<EmbeddedStore<Value, Input>>;
export async function openStore(options: StoreOptions<unknown>): Promise<EmbeddedStore<unknown>> {
  const given = snapshotOf(options);
  await emptyContextReady;
  return detached(async () => (await import("./embedded/index.js")).openStore(given));
}

/**
 * Opens a server: one member of a cluster, with a port for clients. Resolves when both ports are listening. The server may still
 * be waiting for the other initial members or for a leader; see `node.status()`. Rejects with a RaftError, and leaves nothing
 * open: `invalidArgument` for an option, `dataDirectory` for a directory that is locked, foreign, damaged or read-only, or
 * `address` for an unusable port.
 *
 * ```ts
 * await using server = await openServer({
 *   name: "a",
 *   cluster: [{ name: "a", address: "127.0.0.1:2380" }],
 *   directory: "data",
 *   listenClient: "127.0.0.1:2379",
 * });
 * await server.ready;
 * ```
 */
export async function openServer(options: ServerOptions): Promise<QuorateServer> {
  const given = snapshotOf(options);
  await emptyContextReady;
  return detached(async () => (await import("./embedded/attachable-server.js")).openAttachableServer(given));
}

/** A caller may reuse its options object for the next member before the import has finished. */
function snapshotOf<Options>(options: Options): Options {
  if (!isRecord(options)) return options;
  if (Object.getPrototypeOf(options) === Object.prototype) return { ...options };
  // An inherited option may be a getter of a configuration class, which must run on the original object.
  const inherited = new Proxy(options, { get: (original, name) => Reflect.get(original, name) });
  return Object.setPrototypeOf({ ...options }, inherited) as Options;
}
