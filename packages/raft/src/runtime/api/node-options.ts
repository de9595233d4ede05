/** The options of `openRaftNode`. options.ts validates them and fills in the defaults. */
import type { StateMachine } from "./state-machine.js";

/** An initial member of the cluster. */
export interface Founder {
  /** A name of 1 to 64 bytes that is unique in the cluster. */
  readonly name: string;
  /** The `host:port` at which peers reach this member. */
  readonly address: string;
}

/** Mutual TLS between members. Both sides of a connection present a certificate from a trusted certificate authority (CA). */
export interface PeerTlsOptions {
  /**
   * A PEM file with this node's certificate, followed by any intermediate certificates. The certificate must list the host that
   * peers use to reach this node.
   */
  readonly certFile: string;
  /** A PEM file with the certificate's private key. */
  readonly keyFile: string;
  /** A PEM file with the CA certificate for members. Use a CA that issues certificates only to members. */
  readonly trustedCaFile: string;
  /**
   * Also accepts plaintext connections, and falls back to plaintext for peers without TLS. Use this only while migrating a
   * cluster to TLS. It authenticates nobody, so beyond loopback it needs `insecure`. Default false.
   */
  readonly optional?: boolean;
  /** Further restrictions on peer connections. */
  readonly policy?: TlsPolicy;
}

/** Restricts TLS connections beyond the check against the trusted CA. */
export interface TlsPolicy {
  /** The oldest accepted protocol version. Default "TLSv1.2". */
  readonly minVersion?: "TLSv1.2" | "TLSv1.3";
  /** The newest accepted protocol version. Default "TLSv1.3". */
  readonly maxVersion?: "TLSv1.2" | "TLSv1.3";
  /** The cipher suites, as in the `ciphers` option of `node:tls`. Defaults to those of Node.js. */
  readonly ciphers?: string;
  /**
   * Judges the other side's verified certificate, followed by its issuers, each in DER encoding. Returns null to accept it, or a
   * reason such as "its certificate is revoked".
   */
  readonly judge?: (chain: readonly Uint8Array[]) => string | null;
  /** Makes it a warning, instead of an error, if peers would refuse this member's own certificate. Default false. */
  readonly allowsUnfitCertificate?: boolean;
  /** @internal As in etcd, connections stay open after their CA has been removed from the CA file. */
  readonly keepsConnections?: boolean;
}

/** A logger such as `console`, or one from pino or winston. See docs/guides/monitoring.md. */
export interface NodeLogger {
  debug?(message: string): unknown;
  info(message: string): unknown;
  warn(message: string): unknown;
  error(message: string): unknown;
}

/** Options for `openRaftNode`. */
export interface RaftNodeOptions<Machine extends StateMachine = StateMachine> {
  /** The name of this node. It is either listed in `cluster`, or is the name of a member that joins later. */
  readonly id: string;
  /**
   * The `host:port` at which peers reach this node. Defaults to its address in `cluster`, and is required if the node is not
   * listed there.
   */
  readonly address?: string;
  /**
   * If true, a node with an empty directory does not bootstrap a cluster, and waits to be added with `membership.add`. It does
   * not affect a member that has data, so you can leave it on after the first start. Defaults to true if `id` is not listed in
   * `cluster`. If `cluster` lists only this node, restart the node with it before you add voters. Until then, the node refuses
   * to add them, because it would bootstrap a second cluster if it lost its disk.
   */
  readonly join?: boolean;
  /**
   * The 1 to 15 initial members, which must be the same on every node. To bootstrap the cluster, all of them must be running at
   * the same time. After that, a majority is enough.
   */
  readonly cluster: readonly Founder[];
  /**
   * Part of the cluster ID. Distinct tokens keep two clusters with the same member names from connecting to each other. At most
   * 256 bytes, default "".
   */
  readonly clusterToken?: string;
  /**
   * The data directory for the log, snapshots and node identity. It is created if missing. Only one process can use it at a time.
   */
  readonly directory: string;
  /** Creates an empty state machine. Called at startup and for each snapshot that the node receives. */
  readonly stateMachine: () => Machine;
  /** The `host:port` to listen on, if it differs from the address at which peers reach this node. */
  readonly listenAddress?: string;
  /** Enables TLS between members. If you replace the files, new connections use them within seconds. Disabled by default. */
  readonly tls?: PeerTlsOptions;
  /**
   * A random string that all members share, such as the output of `openssl rand -hex 32`. It encrypts and authenticates peer
   * connections without certificates, and cannot be combined with `tls`. At least 32 characters. A peer port beyond loopback needs
   * one of the two, or `insecure`.
   *
   * To rotate it, pass several secrets, as a list or separated by commas. The node connects with the first and accepts all.
   */
  readonly secret?: string | readonly string[] | undefined;
  /**
   * Lets the peer port listen beyond loopback without `secret` or mandatory `tls`. Anyone who can reach the port can then read and
   * overwrite all data. Default false.
   */
  readonly insecure?: boolean | undefined;
  /** Receives elections, snapshots, warnings and failures. By default, the node logs nothing. */
  readonly logger?: NodeLogger | undefined;
  /**
   * Lets `quorate status`, `member` and `backup` reach this member with `--data`, through a Unix socket in `directory` that only this
   * process's user and root can open. Default true.
   */
  readonly localSocket?: boolean | undefined;

  /** The interval between a leader's heartbeats, at most half of `electionTimeoutMs`. 5 to 60,000, default 100. */
  readonly heartbeatIntervalMs?: number;
  /**
   * A follower starts an election after hearing from no leader for a random time between one and two election timeouts. 10 to
   * 600,000, default 1,000.
   */
  readonly electionTimeoutMs?: number;
  /** The maximum size of a command. 1 byte to 64 MiB, default 2 MiB. */
  readonly maxEntryBytes?: number;
  /**
   * The maximum total size of this node's pending proposals. Beyond it, `propose` fails with `overloaded`. 1 byte to 4 GiB,
   * default 64 MiB.
   */
  readonly maxPendingBytes?: number;
  /**
   * The maximum number of this node's pending proposals. Beyond it, `propose` fails with `overloaded`. 1 to 1,000,000, default
   * 65,536. In a small heap, the default is one for each 16 KiB of the heap limit, or for each 64 KiB on a host.
   */
  readonly maxPendingProposals?: number;
  /**
   * The maximum number of this node's pending reads. Beyond it, `read` fails with `overloaded`. 1 to 1,000,000, default 65,536.
   * In a small heap, the default shrinks like that of `maxPendingProposals`.
   */
  readonly maxPendingReads?: number;
  /**
   * The maximum number of committed but unapplied commands, on this node or on the leader. Beyond it, `propose` fails with
   * `overloaded`. 1 to 1,000,000,000, default 100,000.
   */
  readonly maxApplyLag?: number;
  /**
   * The maximum number of open sessions, enforced when a session is opened through this node. See docs/guides/errors.md. 1 to
   * 1,000,000, default 1,000.
   */
  readonly maxSessions?: number;
  /**
   * The maximum range of sequence numbers that one session can have in flight. Applies to sessions opened through this node. 1 to
   * 4,096, default 64.
   */
  readonly maxSessionRequests?: number;
  /**
   * The maximum total size of the results stored for one session. Applies to sessions opened through this node. 0 to 8 MiB,
   * default 64 KiB.
   */
  readonly maxSessionResultBytes?: number;
  /**
   * The node takes a snapshot when the log applied since the previous snapshot reaches both this size and the size of that
   * snapshot. 1 KiB to 64 GiB, default 64 MiB.
   */
  readonly snapshotLogBytes?: number;
  /**
   * The node takes a snapshot when the log applied since the previous snapshot reaches this size, however large that snapshot
   * was. This bounds memory use, because the log stays in memory until then. 1 KiB to 1 TiB, default 1 TiB.
   */
  readonly maxSnapshotLogBytes?: number;
  /**
   * The node takes a snapshot after applying this many commands. If the state is large, it waits for up to ten times as many
   * commands, as long as they are smaller in total than the previous snapshot. 1 to 1,000,000,000, default 100,000.
   */
  readonly snapshotLogEntries?: number;
  /**
   * The number of commands to keep after a snapshot has covered them, so that a slightly lagging follower can catch up from the
   * log. A node that takes an early snapshot to save disk space keeps them only in memory, unless this is above its
   * default. 0 to 1,000,000,000, default 10,000.
   */
  readonly trailingEntries?: number;
  /**
   * The maximum total size of the `trailingEntries`. A follower that needs older entries receives a snapshot, regardless of how
   * long it was away. 0 to 64 GiB, default 64 MiB.
   */
  readonly maxTrailingBytes?: number;
  /**
   * The longest time that a running member keeps deleted or overwritten data on its disk. Every half period, a member that has
   * written anything replaces its log and snapshots by the current state. 1,000 to 315,360,000,000, default 86,400,000
   * (one day).
   */
  readonly purgePeriodMs?: number;
  /** The size of the chunks in which a snapshot is sent to a follower, one at a time. 1 byte to 16 MiB, default 1 MiB. */
  readonly snapshotChunkBytes?: number;
  /**
   * Limits the total rate at which this node, as leader, sends snapshots to its followers. Entries and heartbeats are not counted
   * or delayed. 64 KiB to 1 TiB, default 1 TiB (effectively unlimited).
   */
  readonly snapshotBytesPerSecond?: number;
  /**
   * Enables leader leases for reads. All initial members must use the same value and, if leases are enabled, the same
   * `electionTimeoutMs`. A node with different values is treated as belonging to another cluster.
   *
   * Leases slow down failover: after hearing from the leader, a follower votes for no other candidate for one election timeout,
   * even if the leader has crashed. Default false.
   */
  readonly leases?: boolean;
  /**
   * The maximum rate, in thousandths, at which a node's clock may run faster or slower than real time. Leases are shortened
   * accordingly. Greater drift can make lease reads stale, but affects no other guarantee. 0 to 500, default 100.
   */
  readonly clockDriftPerMille?: number;
  /**
   * Decides where leadership goes in a transfer without a named target, as when the leader shuts down. Among the caught-up
   * voters, the highest priority wins. Give a distant member `priority: 0`. 0 to 100, default 1.
   *
   * A voter is caught up if every committed entry that it lacks is in flight. If no voter is, the leader chooses among those that
   * respond. Ties go to the highest rank in a host's group, and otherwise to the longest log. Priorities alone trigger a transfer
   * only with `balanceLeaders`.
   *
   * A node with priority 0 is chosen only by name. It still starts an election after five election timeouts without a leader,
   * because it may be the only node whose log is recent enough to win.
   */
  readonly priority?: number;
  /** The size of a log segment file. Segments are smaller while the log is short or grows slowly. 64 KiB to 1 GiB, default 64 MiB. */
  readonly segmentBytes?: number;
}
