/** The options of a server. Checks those that a node does not have or names differently. The node checks the rest. */
import { inspect } from "node:util";
import type { Founder, PeerTlsOptions } from "@quorate/raft";
import { checkAddress, checkName, checkOptionNames, invalid } from "@quorate/raft/runtime";
import { type AutoCompaction, schemeMismatch, splitPeerUrl } from "../api/index.js";
import { type ClientTlsOptions, checkTlsOptions, schemeOf } from "./tls/options.js";

/** Options of `openServer`. */
export interface ServerOptions {
  /** This node's name: one of the founders, or a member that joins later. */
  readonly name: string;
  /**
   * The initial members and their peer addresses, the same on every node. A peer address is host:port or a URL whose scheme
   * matches `peerTls`, such as https://10.0.0.1:2380.
   */
  readonly cluster: readonly Founder[];
  /** See RaftNodeOptions.clusterToken. */
  readonly clusterToken?: string;
  /** The directory for this node's data. Made if missing, used by one process at a time. */
  readonly directory: string;
  /** host:port on which peers reach this node, if not at its address in `cluster`. */
  readonly peerAddress?: string;
  /** See RaftNodeOptions.join. */
  readonly join?: boolean;
  /** host:port on which to listen for peers, if it differs from the address at which they reach this node. */
  readonly listenPeer?: string;
  /** host:port on which to listen for clients. Port 0 uses a free one; see `clientAddress`. Default 127.0.0.1:2379. */
  readonly listenClient?: string;
  /** TLS for clients. Default: none. */
  readonly clientTls?: ClientTlsOptions;
  /** TLS between members; see RaftNodeOptions.tls. Default: none. */
  readonly peerTls?: PeerTlsOptions;
  /**
   * The URL for clients that members publish. Default https:// or http:// and `clientAddress`. Required if that is every address
   * of the machine.
   */
  readonly advertiseClient?: string;
  /** See RaftNodeOptions.leases. */
  readonly leases?: boolean;
  /** See RaftNodeOptions.priority. */
  readonly priority?: number;
  readonly heartbeatIntervalMs?: number;
  readonly electionTimeoutMs?: number;
  readonly snapshotLogEntries?: number;
  readonly snapshotLogBytes?: number;
  readonly trailingEntries?: number;
  /** See RaftNodeOptions.snapshotBytesPerSecond. */
  readonly snapshotBytesPerSecond?: number;
  readonly segmentBytes?: number;
  /**
   * Writes are refused when the data, including history, exceeds this many bytes. Default: what fits into this process's memory,
   * at most 2 GiB.
   */
  readonly quotaBytes?: number;
  /**
   * When history is compacted automatically. Null: never. Default: what is older than an hour, and more when space runs short.
   */
  readonly autoCompaction?: AutoCompaction | null;
  /** How much memory this node may use, if less than the process, container and machine allow. */
  readonly memoryBytes?: number;
  /**
   * The maximum number of client connections. Beyond it, gRPC connections are closed, while health checks and metrics are still
   * served. Default: derived from the limits on open files and memory, at most 65,536.
   */
  readonly maxConnections?: number;
  /** How often an idle watch gets a progress notification, if it asked for them. At least 100. Default 600,000, as in etcd. */
  readonly watchProgressNotifyIntervalMs?: number;
}

/** All options. The compiler reports a missing one. */
const NAMES: { readonly [Name in keyof ServerOptions]-?: true } = {
  name: true,
  cluster: true,
  clusterToken: true,
  directory: true,
  peerAddress: true,
  join: true,
  listenPeer: true,
  listenClient: true,
  clientTls: true,
  peerTls: true,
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

/** Returns where to listen for clients. Throws before anything is changed. */
export function checkServerOptions(options: ServerOptions): ListenAddress {
  checkOptionNames("openServer", options, SERVER_OPTION_NAMES, NEEDED);
  const { name, listenClient = DEFAULT_LISTEN_CLIENT, advertiseClient } = options;
  checkName("name", name);
  if (typeof options.directory !== "string")
    throw invalid('directory is missing: say where this node keeps its data, like "data/a"');
  checkTlsOptions(options);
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
  if (typeof listenClient !== "string") throw invalid("listenClient must be a text, like 127.0.0.1:2379");
  const [, host = "", digits] = /^(\[[0-9a-fA-F:.]+\]|[^:[\]\s]+):(\d{1,5})$/.exec(listenClient) ?? [];
  const port = Number(digits ?? Number.NaN);
  if (!(port <= 65_535))
    throw invalid(`listenClient is ${JSON.stringify(listenClient)}: write it as host:port, like ${DEFAULT_LISTEN_CLIENT}`);
  const bare = host.replace(/^\[|\]$/g, "");
  if (advertiseClient === undefined && EVERY_ADDRESS.has(bare))
    throw invalid(
      `listenClient is "${listenClient}", which is every address of this machine: say with advertiseClient at which URL clients reach this node, like ${schemeOf(options)}10.0.0.1:2379`,
    );
  return { host: bare, port };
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
