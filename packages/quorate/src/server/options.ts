/**
 * The server's options. This file validates those that the Raft node lacks or names differently, and the node validates the rest.
 */
import { inspect } from "node:util";
import { type Discover, type DiscoveryOptions, type Founder, type PeerTlsOptions, validateReplicaOptions } from "@quorate/raft";
import { checkAddress, checkName, checkOptionNames, invalid, isEveryAddress } from "@quorate/raft/runtime";
import { type AutoCompaction, isSnapshotFormat, schemeMismatch, splitPeerUrl } from "../api/index.js";
import { KvMachine } from "../store/index.js";
import type { AuthOptions } from "./auth-options.js";
import { authSettingsOf } from "./auth-settings.js";
import { type ConsoleOptions, checkConsoleOptions } from "./console/options.js";
import { checkGatewayOptions, type GatewayOptions } from "./gateway/options.js";
import { type ClientTlsOptions, checkTlsOptions, schemeOf } from "./tls/options.js";

/** Options of `openServer`. */
export interface ServerOptions extends Omit<DiscoveryOptions, "discover"> {
  /** Where to find the other replicas of a self-managing cluster, as an alternative to `cluster`. See `DiscoveryOptions`. */
  readonly discover?: Discover | undefined;
  /**
   * This member's name: one of the initial members in `cluster`, or a member that joins later. With `discover`, it defaults to the
   * host name, and a random suffix makes it unique to the data directory.
   */
  readonly name?: string;
  /**
   * The initial members and their peer addresses, which must be the same on every node. A peer address is host:port, or a URL
   * whose scheme matches `peerTls`, such as https://10.0.0.1:2380. Required unless `discover` is set.
   */
  readonly cluster?: readonly Founder[];
  /** Part of the cluster ID, so that two clusters with the same member names never talk to each other. Default "". */
  readonly clusterToken?: string;
  /** The data directory. It is created if it does not exist, and only one process can use it at a time. */
  readonly directory: string;
  /**
   * The host:port at which peers reach this member. Defaults to its address in `cluster`, or to the discovered address that belongs
   * to this machine.
   */
  readonly peerAddress?: string;
  /**
   * If true, the member does not bootstrap a cluster, and waits to be added to an existing one. Defaults to true if `name` is not
   * listed in `cluster`.
   */
  readonly join?: boolean;
  /** The host:port to listen on for peers. Defaults to the address at which peers reach this member. */
  readonly listenPeer?: string;
  /**
   * The host:port to listen on for clients. With port 0, a free port is chosen and reported in `clientAddress`. Default
   * 127.0.0.1:2379.
   */
  readonly listenClient?: string;
  /** Enables TLS for client connections. Disabled by default. */
  readonly clientTls?: ClientTlsOptions;
  /** Enables TLS between members (see RaftNodeOptions.tls). Disabled by default. */
  readonly peerTls?: PeerTlsOptions;
  /**
   * A random string that all members share. It encrypts and authenticates peer connections without certificates (see
   * RaftNodeOptions.secret), and does not protect the client port.
   */
  readonly secret?: string | readonly string[] | undefined;
  /**
   * The client URL that this member advertises to the cluster. Defaults to `clientAddress` with http:// or https://. Required if
   * `listenClient` is a wildcard address such as 0.0.0.0, except with `discover`, which then uses the host of the peer address.
   */
  readonly advertiseClient?: string;
  /**
   * Enables leader leases, which let the leader serve linearizable reads without a round trip (see RaftNodeOptions.leases). This
   * is unrelated to the leases that clients attach to keys. Default false.
   */
  readonly leases?: boolean;
  /**
   * A leadership transfer without a named target chooses the voter with the highest priority (see RaftNodeOptions.priority). 0 to
   * 100, default 1.
   */
  readonly priority?: number;
  /** The interval between the leader's heartbeats, at most half of `electionTimeoutMs`. Default 100. */
  readonly heartbeatIntervalMs?: number;
  /** A follower starts an election after a random one to two of these timeouts without a leader. Default 1,000. */
  readonly electionTimeoutMs?: number;
  /** The number of applied log entries that triggers a snapshot (see RaftNodeOptions.snapshotLogEntries). Default 100,000. */
  readonly snapshotLogEntries?: number;
  /** The size of the applied log that triggers a snapshot. The default depends on the memory budget. */
  readonly snapshotLogBytes?: number;
  /** The number of log entries kept before a snapshot, for followers that lag slightly. Default 10,000. */
  readonly trailingEntries?: number;
  /** Limits the total rate at which this member, as leader, sends snapshots to followers. Unlimited by default. */
  readonly snapshotBytesPerSecond?: number;
  /** The size of a log segment file. The default depends on the memory budget. */
  readonly segmentBytes?: number;
  /**
   * The storage quota. Writes are rejected while the data, including its history, exceeds this size. Defaults to what fits in
   * this process's memory, up to 2 GiB.
   */
  readonly quotaBytes?: number;
  /**
   * The automatic compaction policy, or null to disable it. By default, history older than an hour is compacted, and newer
   * history too when the data approaches the quota.
   */
  readonly autoCompaction?: AutoCompaction | null;
  /** Limits this member's memory budget. Defaults to the lowest of the process, container and machine limits. */
  readonly memoryBytes?: number;
  /**
   * The maximum number of client connections. Beyond it, gRPC connections are closed, while health checks and metrics are still
   * served. Default: derived from the limits on open files and memory, at most 65,536.
   */
  readonly maxConnections?: number;
  /**
   * The interval between progress notifications for an idle watch that requested them. At least 100. Default 600,000, as in etcd.
   */
  readonly watchProgressNotifyIntervalMs?: number;
  /** What `etcdctl snapshot save` gets: a backup for `quorate restore`, or a database that etcd can restore. Default "quorate". */
  readonly snapshotFormat?: "quorate" | "etcd";
  /** Serves etcd's JSON gateway at /v3 on the client port. Web pages cannot call it unless you allow their origin. Default true. */
  readonly gateway?: boolean | GatewayOptions;
  /** Serves the web console at /console on the client port. It is read-only unless you pass `{ actions: true }`. Default false. */
  readonly console?: boolean | ConsoleOptions;
  /** Settings for tokens and password hashes. */
  readonly auth?: AuthOptions;
}

/** Lists every option, so that the compiler reports one that is missing here. */
const NAMES: { readonly [Name in keyof ServerOptions]-?: true } = {
  name: true,
  cluster: true,
  clusterToken: true,
  discover: true,
  expect: true,
  bootstrap: true,
  voters: true,
  minVoters: true,
  zone: true,
  replaceAfterMs: true,
  insecure: true,
  directory: true,
  peerAddress: true,
  join: true,
  listenPeer: true,
  listenClient: true,
  clientTls: true,
  peerTls: true,
  secret: true,
  advertiseClient: true,
  leases: true,
  priority: true,
  heartbeatIntervalMs: true,
  electionTimeoutMs: true,
  snapshotLogEntries: true,
  snapshotLogBytes: true,
  trailingEntries: true,
  snapshotBytesPerSecond: true,
  segmentBytes: true,
  quotaBytes: true,
  autoCompaction: true,
  memoryBytes: true,
  maxConnections: true,
  watchProgressNotifyIntervalMs: true,
  snapshotFormat: true,
  gateway: true,
  console: true,
  auth: true,
};
export const SERVER_OPTION_NAMES: readonly string[] = Object.keys(NAMES);
const NEEDED = '{ name: "a", cluster: [{ name: "a", address: "127.0.0.1:2380" }], directory: "data/a" }';

export interface ListenAddress {
  readonly host: string;
  readonly port: number;
}

const DEFAULT_LISTEN_CLIENT = "127.0.0.1:2379";
const EVERY_ADDRESS: ReadonlySet<string> = new Set(["0.0.0.0", "::"]);

/** etcd's minimum. */
const MIN_PROGRESS_INTERVAL_MS = 100;
/** 500 hours. With its jitter, the interval must fit into a timer. */
const MAX_PROGRESS_INTERVAL_MS = 1_800_000_000;

/** Validates the options before anything is created, and returns the address to listen on for clients. */
export function checkServerOptions(options: ServerOptions): ListenAddress {
  checkOptionNames("openServer", options, SERVER_OPTION_NAMES, NEEDED);
  const { name, listenClient = DEFAULT_LISTEN_CLIENT, advertiseClient } = options;
  if (options.discover === undefined) checkName("name", name as string);
  if (typeof options.directory !== "string")
    throw invalid('directory is missing: set it to the data directory of this node, such as "data/a"');
  checkTlsOptions(options);
  if (options.snapshotFormat !== undefined && !isSnapshotFormat(options.snapshotFormat))
    throw invalid(`snapshotFormat is ${JSON.stringify(options.snapshotFormat)}: it must be "quorate" or "etcd"`);
  checkGatewayOptions(options.gateway);
  checkConsoleOptions(options.console);
  authSettingsOf(options.auth);
  checkRange("maxConnections", options.maxConnections, 1, 2 ** 31 - 1);
  checkRange(
    "watchProgressNotifyIntervalMs",
    options.watchProgressNotifyIntervalMs,
    MIN_PROGRESS_INTERVAL_MS,
    MAX_PROGRESS_INTERVAL_MS,
  );
  const { peerAddress, listenPeer } = withoutPeerSchemes(options);
  if (peerAddress !== undefined) checkAddress("peerAddress", peerAddress);
  if (listenPeer !== undefined) checkAddress("listenPeer", listenPeer);
  checkDiscovery(withoutPeerSchemes(options));
  if (typeof listenClient !== "string") throw invalid("listenClient must be a string, such as 127.0.0.1:2379");
  const [, host = "", digits] = /^(\[[0-9a-fA-F:.]+\]|[^:[\]\s]+):(\d{1,5})$/.exec(listenClient) ?? [];
  const port = Number(digits ?? Number.NaN);
  if (!(port <= 65_535))
    throw invalid(`listenClient is ${JSON.stringify(listenClient)}: write it as host:port, like ${DEFAULT_LISTEN_CLIENT}`);
  const bare = host.replace(/^\[|\]$/g, "");
  if (advertiseClient === undefined && options.discover === undefined && EVERY_ADDRESS.has(bare))
    throw invalid(
      `listenClient is "${listenClient}", which is a wildcard address: set advertiseClient to the URL at which clients reach this node, such as ${schemeOf(options)}10.0.0.1:2379`,
    );
  return { host: bare, port };
}

/** The client URL that the member advertises. `peerAddress` supplies the host if the client port listens on all addresses. */
export function clientUrlOf(options: ServerOptions, clientAddress: string, peerAddress: string): string {
  const hostOf = (address: string): string => address.slice(0, address.lastIndexOf(":"));
  const host = hostOf(isEveryAddress(clientAddress) ? peerAddress : clientAddress);
  return options.advertiseClient ?? `${schemeOf(options)}${host}${clientAddress.slice(clientAddress.lastIndexOf(":"))}`;
}

/** Reports invalid discovery options before a directory is created, even if the member only starts later or in another process. */
function checkDiscovery(options: ServerOptions): void {
  const { discover, peerAddress, peerTls, listenPeer: _listenPeer, ...rest } = options;
  if (discover === undefined) return;
  const peer = { ...(peerAddress !== undefined && { address: peerAddress }), ...(peerTls !== undefined && { tls: peerTls }) };
  validateReplicaOptions({ ...rest, ...peer, discover, stateMachine: () => new KvMachine() });
}

function checkRange(field: string, value: number | undefined, min: number, max: number): void {
  if (value !== undefined && !(Number.isInteger(value) && value >= min && value <= max))
    throw invalid(`${field} is ${inspect(value)}: it must be an integer from ${min} to ${max}`);
}

/** Reduces peer URLs to host:port. Throws if a scheme contradicts `peerTls`. Malformed values are left for the node to report. */
export function withoutPeerSchemes(options: ServerOptions): ServerOptions {
  const { cluster, peerAddress, listenPeer, peerTls } = options;
  const bare = (field: string, text: string): string => {
    if (typeof text !== "string") return text;
    const mismatch = schemeMismatch(text, peerTls, "peerTls");
    if (mismatch !== null) throw invalid(`${field}: ${mismatch}`);
    return splitPeerUrl(text).address;
  };
  const bareMember = (member: Founder): Founder =>
    typeof member?.address === "string" ? { ...member, address: bare("cluster", member.address) } : member;
  return {
    ...options,
    ...(Array.isArray(cluster) && { cluster: cluster.map(bareMember) }),
    ...(peerAddress !== undefined && { peerAddress: bare("peerAddress", peerAddress) }),
    ...(listenPeer !== undefined && { listenPeer: bare("listenPeer", listenPeer) }),
  };
}
