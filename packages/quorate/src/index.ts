/// <reference lib="esnext.disposable" preserve="true" />
/**
 * quorate: leaders, locks and shared configuration for Node.js processes, over a replicated key-value store in these processes.
 *
 * ```ts
 * const store = await openStore({ directory: "data" });
 * await store.lead("nightly-report", async ({ signal, token }) => { … });
 * await store.lock("orders/42", async ({ signal, token }) => { … });
 * for await (const change of store.watch("config/")) { … }
 * ```
 *
 * `connect` gives the same over a cluster elsewhere, and `openServer` is a server for etcd's clients.
 */
import type { RaftNode } from "@quorate/raft";
import { openServer as open, type ServerOptions } from "./server/index.js";

export { type Founder, type NodeEvent, type NodeStatus, type PeerTlsOptions, RaftError } from "@quorate/raft";
export {
  bytes,
  type Change,
  type Codec,
  type ConnectOptions,
  type ConnectTlsOptions,
  connect,
  type Entry,
  json,
  type Keys,
  type Leadership,
  type LeadOptions,
  type Lease,
  type LeaseOptions,
  type ListOptions,
  type Lock,
  type LockKeyOptions,
  type LockOptions,
  type ReadOptions,
  type RequestOptions,
  type Store,
  StoreError,
  type StoreErrorCode,
  type Transaction,
  text,
  type WatchOptions,
  type WriteOptions,
} from "./client/index.js";
export { type EmbeddedStore, openStore, type StoreOptions } from "./embedded/index.js";
export type { ClientTlsOptions, ServerOptions } from "./server/index.js";

/** A running server. */
export interface QuorateServer extends AsyncDisposable {
  /**
   * The node behind the client port: its state, its events and its cluster's members. The data is reached through the client
   * port.
   */
  readonly node: Pick<RaftNode, "status" | "events" | "membership" | "transferLeadership" | "stepDown" | "backup">;
  /** host:port on which it listens for clients. */
  readonly clientAddress: string;
  /** Resolves with the reason if the node fails or is removed from its cluster; otherwise never. Close the server then. */
  readonly failed: Promise<string>;
  /**
   * Gives running calls a moment to finish, hands over leadership, and then releases the directory and the ports. May be called
   * twice.
   */
  close(): Promise<void>;
}

/**
 * Opens a server: one member of a cluster, with a port for clients. Resolves when both ports listen. The server may still wait
 * for its founders or a leader (see `node.status()`). Rejects with a RaftError: `invalidArgument` for an option, `dataDirectory`
 * for a directory that is locked, foreign, damaged or not writable, `address` for a port that can't be used. Then nothing stays
 * open.
 */
export function openServer(options: ServerOptions): Promise<QuorateServer> {
  return open(options);
}
