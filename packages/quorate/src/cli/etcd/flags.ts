/**
 * Every flag of etcd 3.4 to 3.7, with its type and what `quorate etcd` does with it. A flag that protects something is never
 * ignored: it is either supported or refused.
 */
import { nearestName } from "@quorate/raft/internal";

export type FlagType = "string" | "boolean" | "integer" | "duration";

export type Flag = { readonly name: string; readonly type: FlagType } & (
  | { readonly treatment: "supported"; readonly about: string }
  | { readonly treatment: "ignored" | "refused"; readonly reason: string }
);

/** Flags are written as `name` for a string, or as `name:type`. */
function typed(spelling: string): Pick<Flag, "name" | "type"> {
  const [name = "", type = "string"] = spelling.split(":");
  return { name, type: type as FlagType };
}

const SUPPORTED: Readonly<Record<string, string>> = {
  name: "this member's name (default: default)",
  "data-dir": "the data directory (default: <name>.etcd)",
  "config-file": "a YAML file with the options; other flags and ETCD_* variables are then ignored",
  "version:boolean": "print the version",
  "listen-client-urls": "where to listen for clients: http, https, unix or unixs URLs (default: http://localhost:2379)",
  "listen-client-http-urls": "where to serve HTTP; --listen-client-urls then serves only gRPC",
  "listen-metrics-urls": "where to serve only /metrics, /health, /livez and /readyz",
  "advertise-client-urls": "the URLs at which clients reach this member (default: http://localhost:2379)",
  "listen-peer-urls": "where to listen for peers (default: http://localhost:2380)",
  "initial-advertise-peer-urls": "the URL at which peers reach this member (default: http://localhost:2380)",
  "initial-cluster": "the members, as name=URL,name=URL,… (default: only this member)",
  "initial-cluster-state": "new, or existing to join after etcdctl member add (default: new)",
  "initial-cluster-token": "distinguishes clusters with the same member names (default: etcd-cluster)",
  "force-new-cluster:boolean": "start a new single-member cluster from this member's data",
  "strict-reconfig-check:boolean": "reject member changes until the voters have been connected for 5 s (default: true)",
  "heartbeat-interval:integer": "milliseconds between heartbeats (default: 100)",
  "election-timeout:integer": "milliseconds without a leader before an election (default: 1000)",
  "snapshot-count:integer": "take a snapshot after this many log entries (default: 100000)",
  "snapshot-catchup-entries:integer": "log entries to retain after a snapshot (default: 10000)",
  "quota-backend-bytes:integer": "reject writes when the data exceeds this size (default: what fits in memory, at most 2 GiB)",
  "auto-compaction-mode": "periodic or revision (default: periodic)",
  "auto-compaction-retention": "hours, a duration or a number of revisions to retain (default: 0, no automatic compaction)",
  "max-request-bytes:integer": "the maximum size of a write (default: 1572864)",
  "max-txn-ops:integer": "the maximum number of operations in a transaction (default: 128)",
  "max-concurrent-streams:integer": "the maximum number of open calls on one connection (default: 4096)",
  "watch-progress-notify-interval:duration": "the interval between progress notifications (default: 10m)",
  "cert-file": "the server certificate, for https and unixs URLs",
  "key-file": "the private key for --cert-file",
  "trusted-ca-file": "require client certificates signed by this CA",
  "client-cert-auth:boolean": "treat the common name of a client certificate as a user; needs --trusted-ca-file",
  "client-crl-file": "reject the client certificates in this revocation list",
  "client-cert-allowed-hostname": "accept only client certificates for one of these hosts",
  "auto-tls:boolean": "generate a self-signed server certificate",
  "self-signed-cert-validity:integer": "the validity of the self-signed certificate, in years (default: 1)",
  "peer-cert-file": "this member's peer certificate, for https peer URLs",
  "peer-key-file": "the private key for --peer-cert-file",
  "peer-trusted-ca-file": "the CA that signs the peer certificates",
  "peer-client-cert-auth:boolean": "require peer certificates; always on with --peer-cert-file",
  "peer-crl-file": "reject the peer certificates in this revocation list",
  "peer-cert-allowed-cn": "accept only peer certificates with one of these common names",
  "peer-cert-allowed-hostname": "accept only peer certificates for one of these hosts",
  "peer-auto-tls:boolean": "encrypt peer connections without authenticating the peers",
  "cipher-suites": "the cipher suites for TLS 1.2, by their IANA names",
  "tls-min-version": "TLS1.2 or TLS1.3 (default: TLS1.2)",
  "tls-max-version": "TLS1.2 or TLS1.3 (default: TLS1.3)",
  "auth-token": "simple, or jwt,sign-method=…,priv-key=…,pub-key=…,ttl=… (default: simple)",
  "auth-token-ttl:integer": "the idle timeout of a simple token, in seconds (default: 300)",
  "bcrypt-cost:integer": "the cost of password hashes, from 4 to 31 (default: 10)",
  "enable-grpc-gateway:boolean": "serve the JSON gateway at /v3 (default: true)",
  cors: "the origins of web pages that may call the JSON gateway (default: none)",
  "host-whitelist": "the host names that HTTP requests without TLS may use (default: *)",
  "log-level": "debug, info, warn, error, panic or fatal (default: info)",
  "log-format": "json or console (default: json)",
  "log-outputs": "stderr, stdout or file paths (default: stderr)",
};

const IGNORED: Readonly<Record<string, string>> = {
  "Quorate has no bbolt database": `
    backend-batch-interval:duration backend-batch-limit:integer backend-bbolt-freelist-type memory-mlock:boolean
    bootstrap-defrag-threshold-megabytes:integer compaction-batch-limit:integer compaction-sleep-interval:duration
    stop-grpc-service-on-defrag:boolean txn-mode-write-with-shared-buffer:boolean`,
  "Quorate keeps its log and snapshots in the data directory, and removes old files itself": `
    wal-dir max-wals:integer max-snapshots:integer`,
  "Quorate always syncs its log": "unsafe-no-fsync:boolean",
  "Quorate always uses pre-vote, and times its elections itself": "pre-vote:boolean initial-election-tick-advance:boolean",
  "Quorate's members compare checksums of what they apply all the time": `
    corrupt-check-time:duration initial-corrupt-check:boolean compact-hash-check-enabled:boolean
    compact-hash-check-time:duration`,
  "Quorate always keeps the remaining time of leases across leader changes": `
    enable-lease-checkpoint:boolean enable-lease-checkpoint-persist:boolean`,
  "Quorate manages its connections itself": `
    grpc-keepalive-min-time:duration grpc-keepalive-interval:duration grpc-keepalive-timeout:duration
    raft-read-timeout:duration raft-write-timeout:duration socket-reuse-port:boolean socket-reuse-address:boolean`,
  "Quorate has no separate limit on learners": "max-learners:integer",
  "Quorate has neither etcd's feature gates nor its downgrade procedure": "feature-gates downgrade-check-time:duration",
  "Quorate does not serve the v2 API": "enable-v2:boolean enable-v2v3 v2-deprecation",
  "Quorate's JSON gateway needs no client certificate of its own": "client-cert-file client-key-file",
  "Quorate does not compare a peer's source address with its certificate": "peer-skip-client-san-verification:boolean",
  "Quorate has one set of metrics, and no profiling or tracing": `
    metrics enable-pprof:boolean enable-distributed-tracing:boolean distributed-tracing-address
    distributed-tracing-service-name distributed-tracing-instance-id distributed-tracing-sampling-rate:integer`,
  "Quorate has one logger, which neither rotates files nor reports slow requests": `
    logger debug:boolean log-package-levels enable-log-rotation:boolean log-rotation-config-json
    warning-apply-duration:duration warning-unary-request-duration:duration`,
  "it only affects discovery": `
    discovery-fallback discovery-proxy discovery-srv-name discovery-dial-timeout:duration discovery-request-timeout:duration
    discovery-keepalive-time:duration discovery-keepalive-timeout:duration discovery-insecure-transport:boolean
    discovery-insecure-skip-tls-verify:boolean discovery-cert discovery-key discovery-cacert discovery-user discovery-password`,
  "it only affects the v2 proxy": `
    proxy-failure-wait:integer proxy-refresh-interval:integer proxy-dial-timeout:integer proxy-write-timeout:integer
    proxy-read-timeout:integer`,
  "etcd ignores it too": `
    cluster-active-size cluster-remove-delay cluster-sync-interval config force:boolean max-result-buffer max-retry-attempts
    peer-heartbeat-interval peer-election-timeout retry-interval snapshot:boolean v:boolean vv:boolean`,
};

const REFUSED: Readonly<Record<string, string>> = {
  "list the members in --initial-cluster, or use quorate serve --discover": `
    discovery discovery-srv discovery-token discovery-endpoints`,
  "run etcd grpc-proxy in front of the cluster instead": "proxy",
  "use one certificate that allows both serverAuth and clientAuth as --peer-cert-file": `
    peer-client-cert-file peer-client-key-file`,
};

function grouped(treatment: "ignored" | "refused", groups: Readonly<Record<string, string>>): Flag[] {
  return Object.entries(groups).flatMap(([reason, spellings]) =>
    spellings
      .trim()
      .split(/\s+/)
      .map((spelling) => ({ ...typed(spelling), treatment, reason })),
  );
}

export const FLAGS: readonly Flag[] = [
  ...Object.entries(SUPPORTED).map(([spelling, about]): Flag => ({ ...typed(spelling), treatment: "supported", about })),
  ...grouped("ignored", IGNORED),
  ...grouped("refused", REFUSED),
];

const FLAG_NAMES: readonly string[] = FLAGS.map(({ name }) => name);
export const HELP = "see quorate etcd --help";

/** Flags that were renamed, other than by dropping `experimental-`. */
const OLD_NAMES: ReadonlyMap<string, string> = new Map([["log-output", "log-outputs"]]);

/** Finds a flag by its current name, or by the `experimental-` name that it had before etcd 3.6. */
export function flagNamed(spelling: string): Flag | undefined {
  const name = OLD_NAMES.get(spelling) ?? spelling.replace(/^experimental-/, "");
  return FLAGS.find((flag) => flag.name === name);
}

/** The remedy for an unknown name. */
export function suggestion(name: string, spell: (flag: string) => string): string {
  const meant = nearestName(name.replace(/^experimental-/, ""), FLAG_NAMES);
  return meant === undefined ? HELP : `did you mean ${spell(meant)}?`;
}
