/** The options of `openStore`, and the checks that need no server. */

import type { Founder } from "@quorate/raft";
import { BOOLEAN, checkedLater, readMemberOptions, readOptions, SIGNAL } from "@quorate/raft/internal";
import { STORE_OPTIONS } from "../client/basics/call-options.js";
import type { MessageLogger } from "../client/basics/log.js";
import { type Codec, fromRaftError, invalid, type Logger, StoreError } from "../client/index.js";
import { SERVER_OPTIONS, type ServerOptions } from "../server/index.js";

/** Options of `openStore`. It also accepts the options of a server. */
export interface StoreOptions<Value = string, Input = Value> extends Partial<Omit<ServerOptions, "cluster" | "directory">> {
  /** This member's data directory. It is created if it does not exist. Only one process can use it, unless `shared` is set. */
  readonly directory: string;
  /**
   * The initial members and their peer addresses, which must be the same in every process:
   * "a=10.0.0.1:2380,b=10.0.0.2:2380,c=10.0.0.3:2380", or an array of `{ name, address }`. Default: a single-member cluster that
   * opens no peer port.
   */
  readonly cluster?: string | readonly Founder[] | undefined;
  /**
   * Confirms that this process is meant to be a single-member cluster. Otherwise, a `cluster` or `discover` without a value is an
   * error, and so is an option such as `name` without either. Replicas that each form their own cluster could all hold the same lock.
   */
  readonly singleNode?: boolean | undefined;
  /** The host:port on which to serve other clients, such as etcdctl. Beyond loopback, see `insecureClients`. Default: no client port. */
  readonly listenClient?: string | undefined;
  /** How values are encoded. Default: `text`. */
  readonly codec?: Codec<Value, Input> | undefined;
  /** Cancels the wait for the cluster to become ready. */
  readonly signal?: AbortSignal | undefined;
  /**
   * Lets several processes on this machine use the directory, such as the workers of node:cluster or PM2. Together they are one
   * member: one process owns the directory, and another takes over when it exits. Pass the same options in all of them. Default
   * false.
   */
  readonly shared?: boolean | undefined;
  /**
   * Returns the store that this process has already opened in the directory with `reuse`, if there is one. Use it where a framework
   * evaluates your modules more than once, as Next.js does. On such a store, `schedule` and `lead` replace an earlier call with the
   * same name. Changes the default of `shared` to true. Default false.
   */
  readonly reuse?: boolean | undefined;
  /**
   * Runs the member in a worker thread, so that a busy event loop in this process cannot stall the cluster. Recommended for
   * deployments. Default false.
   */
  readonly thread?: boolean | undefined;
  /**
   * If false, `openStore` resolves without waiting for the cluster. Use `store.ready` and `store.readiness()` to find out when it
   * is ready. Default true.
   */
  readonly waitUntilReady?: boolean | undefined;
  /**
   * Receives the member's events, all warnings, and the errors of jobs. By default, only the last two are reported, with
   * `process.emitWarning`.
   */
  readonly logger?: Logger | MessageLogger | undefined;
  /** How long `close` waits for running jobs, leaders and lock holders to stop. Default 10,000. */
  readonly drainTimeoutMs?: number | undefined;
  /** Collects metrics for `store.metrics()`. Default: true if `listenClient` is set. */
  readonly metrics?: boolean | undefined;
  /**
   * Lets the `quorate` command attach with `--data`, through a socket in the directory that only this user can open. `shared` and
   * `thread` always need that socket. Default true.
   */
  readonly localSocket?: boolean | undefined;
}

/** The options that configure the member, wherever it runs. */
export type MemberOptions = Omit<
  StoreOptions,
  "codec" | "signal" | "shared" | "reuse" | "thread" | "waitUntilReady" | "logger" | "singleNode" | "drainTimeoutMs"
>;

export function hasClientPort({ listenClient, clientListeners }: MemberOptions): boolean {
  return (listenClient ?? clientListeners) !== undefined;
}

const RULES = {
  ...checkedLater(Object.keys(SERVER_OPTIONS)),
  ...STORE_OPTIONS,
  signal: SIGNAL,
  ...Object.fromEntries(
    ["singleNode", "shared", "reuse", "thread", "waitUntilReady", "metrics", "localSocket"].map((name) => [name, BOOLEAN]),
  ),
};

/** Returns the options as a plain object. The server validates the values of its own options. */
export function checkStoreOptions(given: StoreOptions<unknown>): StoreOptions<unknown> {
  let options: StoreOptions<unknown>;
  try {
    options = readOptions("openStore", RULES, readMemberOptions("openStore", given, Object.keys(RULES), '{ directory: "data" }'));
  } catch (error) {
    throw fromRaftError(error);
  }
  if (options.console && !hasClientPort(options))
    throw invalid(
      'console is set, but listenClient is not: the console needs a client port, such as listenClient: "127.0.0.1:2379". Without one, remove the option and run quorate console --data',
    );
  for (const name of ["cluster", "discover"] as const)
    if (options.singleNode === true && options[name] !== undefined)
      throw invalid(`singleNode is true, but ${name} is set too: remove one of them`);
  refuseMissingCluster(options, (name) => name in given);
  return options;
}

export function memberOptionsOf(options: StoreOptions<unknown>): MemberOptions {
  const { codec: _codec, signal: _signal, logger: _logger, singleNode: _singleNode, drainTimeoutMs: _drain, ...rest } = options;
  const { shared: _shared, reuse: _reuse, thread: _thread, waitUntilReady: _waitUntilReady, ...member } = rest;
  return member;
}

/** These options only make sense in a cluster of several processes. */
const PEER_OPTIONS = [
  "name",
  "join",
  "peerAddress",
  "listenPeer",
  "peerTls",
  "clusterToken",
  "expect",
  "voters",
  "minVoters",
] as const;

/** The usual cause is an unset environment variable. Each replica would then form its own cluster, and hold every lock. */
function refuseMissingCluster(options: StoreOptions<unknown>, isPresent: (option: string) => boolean): void {
  if (options.cluster !== undefined || options.discover !== undefined || options.singleNode === true) return;
  const given = PEER_OPTIONS.filter((option) => options[option] !== undefined && options[option] !== false);
  const unset = ["cluster", "discover"].find(isPresent);
  if (unset === undefined && given.length === 0) return;
  const cause =
    unset !== undefined
      ? `${unset} is undefined (is an environment variable unset?)`
      : `cluster is missing, although ${given.join(" and ")} ${given.length === 1 ? "is" : "are"} set`;
  throw new StoreError(
    "invalidArgument",
    `${cause}, so this process would share no locks or data with other replicas: set cluster or discover, or pass singleNode: true if you want one process`,
    { reason: "missingOption", option: unset ?? "cluster" },
  );
}
