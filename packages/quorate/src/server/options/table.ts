/**
 * The server's options, one row each. A row determines the property of `ServerOptions` with its doc comment, the validation, the
 * flag of `quorate serve` with its variable and config key, and the entry in docs/reference/server-options.md.
 */
import type { Discover, Founder, PeerTlsOptions } from "@quorate/raft";
import { checkTlsPolicy, NUMERIC_OPTIONS } from "@quorate/raft/internal";
import { DEFAULT_BEHAVIOR } from "../../api/behavior.js";
import { type AutoCompaction, checkAutoCompaction } from "../../api/space/auto-compaction.js";
import { HIGHEST_MAX_TXN_OPS } from "../../protocol/kv/checks.js";
import { CLIENT_URL_LIMIT_BYTES, CLIENT_URLS_LIMIT, NAME_LIMIT_BYTES } from "../../store/commands.js";
import { type AuthOptions, type JwtOptions, MAX_TOKEN_TTL_MS } from "../auth-options.js";
import { type ConsoleOptions, isHostName } from "../console/options.js";
import { type GatewayOptions, HOST_FORMAT, isHostPattern, isOriginPattern, ORIGIN_FORMAT } from "../gateway/options.js";
import { isListener, type Listener } from "../listener.js";
import type { ClientTlsOptions } from "../tls/options.js";
import {
  address,
  amount,
  boolean,
  choice,
  duration,
  integer,
  list,
  type Option,
  type OptionType,
  object,
  option,
  peerAddress,
  shortText,
  switchOr,
  text,
  url,
} from "./types.js";

export const DEFAULT_LISTEN_CLIENT = "127.0.0.1:2379";
export const MAX_REQUEST_BYTES = 32 * 1024 * 1024;
export const MAX_INT32 = 2 ** 31 - 1;
/** The minimum is etcd's. The maximum is 500 hours: with its jitter, the interval must fit into a timer. */
export const PROGRESS_INTERVAL_MS = { min: 100, max: 1_800_000_000 } as const;

/** A numeric option of the Raft node, with the library's range and default. */
function nodeNumber(name: keyof typeof NUMERIC_OPTIONS, row: Parameters<typeof option>[1]): Option<number> {
  const [standard, min, max] = NUMERIC_OPTIONS[name];
  return option(integer(min, max), { default: standard, target: "node", ...row });
}

function file(flag: string, help: string): Option<string> {
  return option(text("file"), { flag, help });
}

const clientUrl = shortText(CLIENT_URL_LIMIT_BYTES);

/** For a value that has no flag of its own, and that its user validates. */
function opaque<Value>(values: string): OptionType<Value> {
  return { values };
}

const autoCompaction: OptionType<AutoCompaction | null> = {
  values: 'null, or an object such as { mode: "revision", revisions: 1000 }',
  check: checkAutoCompaction,
};

export const SERVER_OPTIONS = {
  /**
   * This member's name: one of the initial members in `cluster`, or a member that joins later. With `discover`, it defaults to the
   * host name, and a random suffix makes it unique to the data directory.
   */
  name: option(text("name"), {
    target: "node",
    help: "this node's name; must be listed in --cluster unless --join or --discover is given",
  }),
  /**
   * The initial members and their peer addresses, which must be the same on every node: "a=10.0.0.1:2380,b=10.0.0.2:2380", or an
   * array of `{ name, address }`. An address can also be a URL whose scheme matches `peerTls`. Required unless `discover` is set.
   */
  cluster: option(text<string | readonly Founder[]>("members"), {
    target: "node",
    help: "the initial members and their peer addresses or URLs, as a=host:port,b=host:port,…; must be the same on every node",
  }),
  /** The data directory. It is created if it does not exist, and only one process can use it at a time. */
  directory: option(text("directory"), {
    flag: "data",
    target: "node",
    help: "this node's data directory; created if missing, and used by one process at a time",
  }),
  /** The host:port to listen on for clients. Port 0 selects a free port, which `clientAddress` reports. Default 127.0.0.1:2379. */
  listenClient: option(address, {
    flag: "client-listen",
    default: DEFAULT_LISTEN_CLIENT,
    help: "the address to listen on for clients",
  }),
  /**
   * The client URL that this member advertises to the cluster. Defaults to `clientAddress` with http:// or https://. Required if
   * `listenClient` is a wildcard address such as 0.0.0.0, except with `discover`, which then uses the host of the peer address.
   */
  advertiseClient: option(url, {
    default: "http:// or https:// followed by --client-listen",
    help: "the client URL to advertise",
  }),
  /** Several addresses or Unix sockets to listen on for clients, instead of `listenClient`. Requires an advertised URL. */
  clientListeners: option(
    list<Listener>("", 'an object such as { address: { host: "::1", port: 2379 } }', isListener, [1, 1024]),
  ),
  /** Several client URLs to advertise, instead of `advertiseClient`. */
  advertiseClientUrls: option(list("urls", clientUrl.values, clientUrl.accepts, [1, CLIENT_URLS_LIMIT]), {
    help: "several client URLs to advertise, as url,url,…; replaces --advertise-client",
  }),
  /** The name in etcd's member list, which may be longer than `name`. Defaults to the member's name. */
  publishedName: option(shortText(NAME_LIMIT_BYTES), {
    help: "the name that etcd clients see in the member list",
  }),
  /** The host:port to listen on for peers. Defaults to the address at which peers reach this member. */
  listenPeer: option(peerAddress, {
    flag: "peer-listen",
    target: "node",
    help: "the address to listen on for peers, if it differs from this node's address in --cluster",
  }),
  /**
   * The host:port at which peers reach this member. Defaults to its address in `cluster`, or to the discovered address that belongs
   * to this machine.
   */
  peerAddress: option(peerAddress, {
    target: "node",
    help: "the address at which peers reach this node, if the node is not in --cluster or has moved",
  }),
  /**
   * If true, a member with an empty directory waits to be added to an existing cluster. It does not affect a member that has data.
   * Defaults to true if `name` is not listed in `cluster`.
   */
  join: option(boolean, {
    target: "node",
    help: "never bootstrap a cluster: with an empty directory, wait to be added with quorate member add",
  }),
  /** Part of the cluster ID, so that two clusters with the same member names never talk to each other. Default "". */
  clusterToken: option(text("text"), {
    target: "node",
    help: "distinguishes clusters whose members have the same names; must be the same on every node",
  }),
  /**
   * Enables leader leases, which let the leader serve linearizable reads without a round trip (see RaftNodeOptions.leases). This
   * is unrelated to the leases that clients attach to keys. Default false.
   */
  leases: option(boolean, {
    target: "node",
    help: "let the leader serve reads under a leader lease; fixed at bootstrap, and must be the same on every node, as must --election-ms if this is set",
  }),
  /**
   * Decides where leadership goes in a transfer without a named target. Among the caught-up voters, the highest priority wins.
   * Give a distant member `priority: 0`. 0 to 100, default 1.
   */
  priority: nodeNumber("priority", {
    help: "a leader that shuts down transfers leadership to the caught-up voter with the highest priority; 0 makes this node the last resort",
  }),
  /** The interval between the leader's heartbeats, at most half of `electionTimeoutMs`. Default 100. */
  heartbeatIntervalMs: nodeNumber("heartbeatIntervalMs", {
    flag: "heartbeat-ms",
    help: "the interval between the leader's heartbeats",
  }),
  /** A follower starts an election after a random one to two of these timeouts without a leader. Default 1,000. */
  electionTimeoutMs: nodeNumber("electionTimeoutMs", {
    flag: "election-ms",
    help: "how long a node waits for the leader before it starts an election; at least twice --heartbeat-ms",
  }),
  /** The number of applied log entries that triggers a snapshot (see RaftNodeOptions.snapshotLogEntries). Default 100,000. */
  snapshotLogEntries: nodeNumber("snapshotLogEntries", {
    flag: "snapshot-entries",
    help: "take a snapshot after this many log entries",
  }),
  /** The size of the applied log that triggers a snapshot. The default depends on the memory budget. */
  snapshotLogBytes: nodeNumber("snapshotLogBytes", {
    flag: "snapshot-bytes",
    default: "67108864, or less if memory is short",
    help: "take a snapshot after this many bytes of log entries",
  }),
  /** The number of log entries kept before a snapshot, for followers that lag slightly. Default 10,000. */
  trailingEntries: nodeNumber("trailingEntries", {
    help: "the number of log entries to retain after taking a snapshot, so that slow followers can catch up",
  }),
  /** The longest time that compacted history stays on this member's disk. Default 86,400,000 (one day). */
  purgePeriodMs: nodeNumber("purgePeriodMs", {
    help: "remove deleted and overwritten values from the disk within this time after their history is compacted",
  }),
  /** Limits the total rate at which this member, as leader, sends snapshots to followers. Unlimited by default. */
  snapshotBytesPerSecond: nodeNumber("snapshotBytesPerSecond", {
    flag: "snapshot-send-bytes",
    default: "no limit",
    help: "the rate limit for sending snapshots, in bytes per second across all peers",
  }),
  /** The size of the chunks in which this member, as leader, sends a snapshot: one chunk per round trip. Default 1 MiB. */
  snapshotChunkBytes: nodeNumber("snapshotChunkBytes", {
    help: "the size of the chunks in which snapshots are sent, one per round trip",
  }),
  /** The size of a log segment file. The default depends on the memory budget. */
  segmentBytes: nodeNumber("segmentBytes", {
    default: "67108864, or less if memory is short",
    help: "the size of each log segment file",
  }),
  /** Limits this member's memory budget. Defaults to the lowest of the process, container and machine limits. */
  memoryBytes: option(amount(integer()), {
    default: "the limit of the process, container or machine",
    help: "the memory that this node may use",
  }),
  /**
   * The storage quota. Writes are rejected while the data, including its history, exceeds this size. Defaults to what fits in
   * this process's memory, up to 2 GiB.
   */
  quotaBytes: option(amount(integer(1)), {
    default: "what fits in memory, at most 2147483648",
    help: "reject writes when a node's data exceeds this size",
  }),
  /**
   * The automatic compaction policy, or null to disable it. By default, history older than an hour is compacted, and newer
   * history too when the data approaches the quota.
   */
  autoCompaction: option(autoCompaction),
  /**
   * The maximum number of client connections. Beyond it, gRPC connections are closed, while health checks and metrics are still
   * served. Default: derived from the limits on open files and memory, at most 65,536.
   */
  maxConnections: option(integer(1, MAX_INT32), {
    default: "derived from the open file and memory limits",
    help: "the maximum number of client connections",
  }),
  /** The maximum number of open calls on one client connection. Default 4,096. */
  maxConcurrentStreams: option(integer(1, MAX_INT32), {
    default: 4096,
    help: "the maximum number of open calls on one connection",
  }),
  /** The maximum size of a write, at most 32 MiB. Set it on every member. Default 1.5 MiB, as in etcd. */
  maxRequestBytes: option(integer(1, MAX_REQUEST_BYTES), {
    default: DEFAULT_BEHAVIOR.maxRequestBytes,
    help: "the maximum size of a write; set it on every node",
  }),
  /** The maximum number of operations in a transaction. Default 128, as in etcd. */
  maxTxnOps: option(integer(1, HIGHEST_MAX_TXN_OPS), {
    default: DEFAULT_BEHAVIOR.maxTxnOps,
    help: "the maximum number of operations in a transaction",
  }),
  /** The interval between progress notifications for an idle watch that requested them. At least 100. Default 600,000. */
  watchProgressNotifyIntervalMs: option(
    // As in etcd, 0 selects the default.
    duration(integer(PROGRESS_INTERVAL_MS.min, PROGRESS_INTERVAL_MS.max), "from 100ms to 500h", (ms) =>
      ms === 0 ? undefined : ms >= PROGRESS_INTERVAL_MS.min && ms <= PROGRESS_INTERVAL_MS.max ? ms : null,
    ),
    {
      flag: "watch-progress-notify-interval",
      default: "10m",
      help: "the interval between progress notifications, for idle watches that request them",
    },
  ),
  /** What `etcdctl snapshot save` gets: a backup for `quorate restore`, or a database that etcd can restore. Default "quorate". */
  snapshotFormat: option(choice("quorate", "etcd"), {
    default: "quorate",
    help: "what etcdctl snapshot save gets: a backup for quorate restore (quorate), or a database for etcd (etcd)",
  }),
  /** Like etcd, rejects member changes through etcd's API until the voters have been connected for 5 seconds. Default false. */
  strictReconfiguration: option(boolean, {
    help: "reject member changes through etcd's API until the voters have been connected for 5 s",
  }),
  /** Whether gRPC health checks report NOT_SERVING while there is no leader. etcd's do not. Default true. */
  healthNeedsLeader: option(boolean, {
    default: true,
    help: "pass gRPC health checks even without a leader, as etcd does",
  }),

  /** Where to find the other replicas of a self-managing cluster, as an alternative to `cluster`. See `DiscoveryOptions`. */
  discover: option(text<Discover>("source"), {
    target: "node",
    help: "find the other replicas and manage membership automatically, instead of using --cluster: dns:name:port, dns:_srv._tcp.name, or host:port,host:port,…",
  }),
  /** With `discover`: how many empty replicas a new cluster needs. Choose more than half of those that can start together. */
  expect: option(integer(), {
    target: "discovery",
    default: 3,
    help: "form a new cluster only when at least this many empty replicas are discovered",
  }),
  /** With `discover`: if false, this replica only joins an existing cluster, and never helps to form a new one. Default true. */
  bootstrap: option(boolean, {
    target: "discovery",
    default: true,
    help: "only join an existing cluster, and never form a new one",
  }),
  /** With `discover`: how many replicas vote. 1, 3, 5 or 7. Default 3, or 5 if `expect` is at least 5. */
  voters: option(integer(), {
    target: "discovery",
    default: "3, or 5 if --expect is at least 5",
    help: "how many discovered replicas vote: 1, 3, 5 or 7",
  }),
  /** With `discover`: replicas that shut down never shrink the voter set below this size. Default 1. */
  minVoters: option(integer(), {
    target: "discovery",
    default: 1,
    help: "replicas that shut down never shrink the voter set below this size",
  }),
  /** With `discover`: this replica's failure domain, such as an availability zone. Voters are spread across the zones. */
  zone: option(text("name"), {
    target: "discovery",
    help: "this replica's failure domain, such as an availability zone; voters are spread across zones",
  }),
  /** With `discover`: how long a voter must be unresponsive before a standby replaces it. Default: 10 election timeouts. */
  replaceAfterMs: option(integer(), {
    target: "discovery",
    default: "10 times --election-ms",
    help: "replace a voter that is unresponsive for this long",
  }),

  /**
   * Serves anonymous clients on an address beyond loopback. Anyone who can reach the client port can then read or change all data.
   * By default, such a port serves only health checks and metrics, unless authentication is enabled or `clientTls` requires client
   * certificates. Default false.
   */
  insecureClients: option(boolean, {
    help: "serve clients beyond loopback without authentication or client certificates; anyone who reaches the client port has full access",
  }),
  /** Enables TLS for client connections. Disabled by default. */
  clientTls: option(
    object<ClientTlsOptions>('{ certFile: "a.crt", keyFile: "a.key" }', {
      certFile: file("cert-file", "the server certificate; enables TLS for clients"),
      keyFile: file("key-file", "the private key for --cert-file"),
      trustedCaFile: file("trusted-ca-file", "require client certificates signed by this CA"),
      optional: boolean,
      policy: { values: "a TlsPolicy", check: checkTlsPolicy },
    }),
  ),
  /** Enables TLS between members (see RaftNodeOptions.tls). Disabled by default. */
  peerTls: option(
    object<PeerTlsOptions>('{ certFile: "a.crt", keyFile: "a.key", trustedCaFile: "ca.crt" }', {
      certFile: file("peer-cert-file", "this member's peer certificate; enables TLS between members"),
      keyFile: file("peer-key-file", "the private key for --peer-cert-file"),
      trustedCaFile: file("peer-trusted-ca-file", "the CA that signs the members' peer certificates"),
      optional: boolean,
      policy: { values: "a TlsPolicy", check: checkTlsPolicy },
    }),
    { target: "node" },
  ),
  /**
   * A random string that all members share. It encrypts and authenticates peer connections without certificates (see
   * RaftNodeOptions.secret), and does not protect the client port.
   */
  secret: option(opaque<string | readonly string[]>("a string of at least 32 characters, or a list of them"), { target: "node" }),
  /**
   * Lets the peer port listen beyond loopback without `secret` or mandatory `peerTls`. Anyone who can reach the port can then read
   * and overwrite all data. Default false.
   */
  insecure: option(boolean, {
    flag: "insecure-peers",
    target: "node",
    help: "let the peer port listen beyond loopback without a secret or peer certificates; anyone who reaches it can overwrite all data",
  }),
  /**
   * Encrypts peer connections without authenticating the peers, like etcd's --peer-auto-tls. Beyond loopback, it needs `insecure`, so
   * prefer `secret`. Default false.
   */
  peerAutoTls: option(boolean, {
    help: "encrypt peer connections without authenticating the peers; a secret does both",
  }),
  /** Settings for tokens and password hashes. */
  auth: option(
    object<AuthOptions>("{ tokenTtlMs: 300000 }", {
      tokenTtlMs: option(
        duration(integer(1, MAX_TOKEN_TTL_MS), "of at least 1s", (ms) => (ms >= 1000 ? ms : null)),
        {
          flag: "token-ttl",
          default: "5m",
          help: "the lifetime of a JWT, or the idle timeout of a simple token",
        },
      ),
      bcryptCost: option(integer(4, 31), {
        flag: "bcrypt-cost",
        default: 10,
        help: "the cost of new password hashes, from 4 to 31",
      }),
      certificateUsers: boolean,
      jwt: object<JwtOptions>('{ algorithm: "ES256", privateKeyFile: "jwt.key" }', {
        algorithm: option(text("name"), {
          flag: "jwt-algorithm",
          default: "simple tokens",
          help: "issue JSON Web Tokens signed with this algorithm, such as ES256",
        }),
        privateKeyFile: file(
          "jwt-private-key-file",
          "the key that signs JWTs (PEM, or an HMAC secret); must be the same on every node",
        ),
        publicKeyFile: file("jwt-public-key-file", "the key that verifies JWTs (PEM); needed only without the private key"),
      }),
    }),
  ),
  /** Serves etcd's JSON gateway at /v3 on the client port. Web pages cannot call it unless you allow their origin. Default true. */
  gateway: option(
    switchOr(
      object<GatewayOptions>('{ allowedOrigins: ["https://admin.example.com"] }', {
        allowedOrigins: option(list("origins", ORIGIN_FORMAT, isOriginPattern), {
          flag: "gateway-origins",
          default: "none",
          help: "the origins of web pages that may call the JSON gateway, as url,url,…",
        }),
        allowedHosts: option(list("names", HOST_FORMAT, isHostPattern), {
          flag: "gateway-hosts",
          default: "on loopback, only IP addresses, localhost and the advertised host; otherwise any name",
          help: "further host names that HTTP requests without TLS may use, as name,name,…; if set, names are checked on every address",
        }),
      }),
    ),
  ),
  /** Serves the web console at /console on the client port. It is read-only unless you pass `{ actions: true }`. Default false. */
  console: option(
    switchOr(
      object<ConsoleOptions>("{ actions: true }", {
        actions: option(boolean, {
          flag: "console-actions",
          help: "like --console, but also allow actions such as editing keys and changing the membership",
        }),
        hosts: option(list("names", "a host name without a scheme or port, such as quorate.internal", isHostName), {
          flag: "console-hosts",
          default: "only IP addresses, localhost and the advertised host",
          help: "further host names under which the console may be opened, as name,name,…",
        }),
      }),
    ),
    { help: "serve a read-only web console at /console on the client port" },
  ),
};

/** Keeps the doc comments of the rows. */
type ValuesOf<Rows> = { readonly [Name in keyof Rows]?: (Rows[Name] extends Option<infer Value> ? Value : never) | undefined };

/** Options of `openServer`. */
export interface ServerOptions extends ValuesOf<typeof SERVER_OPTIONS> {
  /** The data directory. It is created if it does not exist, and only one process can use it at a time. */
  readonly directory: string;
}

/** The table, for code that treats all options alike. */
export const ROWS: Readonly<Record<string, Option<unknown>>> = SERVER_OPTIONS;
