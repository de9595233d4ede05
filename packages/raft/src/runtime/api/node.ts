/// <reference lib="esnext.disposable" preserve="true" />
/** The public types of RaftNode and their guarantees. ../group/group.ts assembles a node, and ../group/driver.ts runs it. */
import type { RaftEvent } from "../../core/event.js";
import type { Index, Role, Term } from "../../core/types.js";
import type { LeaderHint } from "./errors.js";
import type { StateMachine } from "./state-machine.js";

/** The subset of `AbortSignal` that the library uses, so that its types do not depend on Node.js or the DOM. */
export interface AbortSignalLike {
  readonly aborted: boolean;
  readonly reason?: unknown;
  addEventListener(type: "abort", listener: () => void): void;
  removeEventListener(type: "abort", listener: () => void): void;
}

/** An initial member of the cluster. */
export interface Founder {
  /** A name of 1 to 64 bytes that is unique in the cluster. */
  readonly name: string;
  /** The `host:port` at which peers reach this member. */
  readonly address: string;
}

/** Mutual TLS between members. Both sides of a connection present a certificate from a trusted certificate authority (CA). */
export interface PeerTlsOptions {
  /** PEM file with this node's certificate, followed by those of intermediate authorities. It must name the host at which peers dial this node. */
  readonly certFile: string;
  /** A PEM file with the certificate's private key. */
  readonly keyFile: string;
  /** A PEM file with the CA certificate for members. Use a CA that issues certificates only to members. */
  readonly trustedCaFile: string;
  /** Also accepts members without TLS, and dials without it if needed: while a cluster switches to TLS. Default false. */
  readonly optional?: boolean;
}

/** Options for `openRaftNode`. */
export interface RaftNodeOptions<Machine extends StateMachine = StateMachine> {
  /** The name of this node. It is either listed in `cluster`, or is the name of a member that joins later. */
  readonly id: string;
  /** host:port on which peers reach this node. Default: the one in `cluster`; needed where this node is none of the founders. */
  readonly address?: string;
  /**
   * If true, the node does not bootstrap a cluster, and waits to be added with `membership.add`. Defaults to true if `id` is not
   * listed in `cluster`. Set it explicitly when an initial member that lost its disk and was removed rejoins under its old name.
   */
  readonly join?: boolean;
  /**
   * The 1 to 15 initial members, which must be the same on every node. To bootstrap the cluster, all of them must be running at
   * the same time. After that, a majority is enough.
   */
  readonly cluster: readonly Founder[];
  /** Part of the cluster's id, so that two clusters with the same names never talk to each other. Default "". At most 256 bytes. */
  readonly clusterToken?: string;
  /** Where the log, the snapshots and the identity live. Made if missing. One process at a time. */
  readonly directory: string;
  /** Creates an empty state machine. Called at startup and for each snapshot that the node receives. */
  readonly stateMachine: () => Machine;
  /** The `host:port` to listen on, if it differs from the address at which peers reach this node. */
  readonly listenAddress?: string;
  /** Enables TLS between members. If you replace the files, new connections use them within seconds. Disabled by default. */
  readonly tls?: PeerTlsOptions;

  /** The interval between a leader's heartbeats, at most half of `electionTimeoutMs`. 5 to 60,000, default 100. */
  readonly heartbeatIntervalMs?: number;
  /** A follower campaigns when it has heard no leader for a random time from one to two of these. 10 to 600,000, default 1,000. */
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
   * 65,536.
   */
  readonly maxPendingProposals?: number;
  /** Reads waiting here; beyond it read fails with `overloaded`. 1 to 1,000,000, default 65,536. */
  readonly maxPendingReads?: number;
  /**
   * The maximum number of committed but unapplied entries, on this node or on the leader. Beyond it, `propose` fails with
   * `overloaded`. 1 to 1,000,000,000, default 100,000.
   */
  readonly maxApplyLag?: number;
  /**
   * The maximum number of open sessions, enforced when a session is opened through this node. See docs/guides/sessions.md. 1 to
   * 1,000,000, default 1,000.
   */
  readonly maxSessions?: number;
  /**
   * The maximum range of sequence numbers that one session can have in flight. Applies to sessions opened through this node. 1 to
   * 4,096, default 64.
   */
  readonly maxSessionRequests?: number;
  /** Bytes of results kept for one session; counts for sessions opened through this node. 0 to 8 MiB, default 64 KiB. */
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
   * The node takes a snapshot after applying this many entries. If the state is large, it waits for up to ten times as many
   * entries, as long as they are smaller in total than the previous snapshot. 1 to 1,000,000,000, default 100,000.
   */
  readonly snapshotLogEntries?: number;
  /** Entries kept behind a snapshot for followers that are a little late. 0 to 1,000,000,000, default 10,000. */
  readonly trailingEntries?: number;
  /**
   * The maximum total size of the `trailingEntries`. A follower that needs older entries receives a snapshot, regardless of how
   * long it was away. 0 to 64 GiB, default 64 MiB.
   */
  readonly maxTrailingBytes?: number;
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
   * A leadership transfer without a named target chooses the voter with the highest priority. 0 to 100, default 1.
   *
   * A node with priority 0 is chosen only by name. It still starts an election after five election timeouts without a leader,
   * because it may be the only node whose log is recent enough to win.
   */
  readonly priority?: number;
  /** The size of a log segment file. The first few segments after startup are smaller. 64 KiB to 1 GiB, default 64 MiB. */
  readonly segmentBytes?: number;
}

/** Options for `propose`. */
export interface ProposeOptions {
  /**
   * Identifies the caller for fair queuing, in at most 256 characters. The node takes pending commands from its callers in
   * round-robin order. A named caller can use only as much of the queue as remains free, so it cannot starve the others. All
   * unnamed calls count as one caller, and each session counts as its own caller.
   */
  readonly caller?: string;
  /**
   * Appends the command only if this node is still the leader in the given term, and otherwise fails with `notLeader` without
   * executing it. Use this for commands that depend on uninterrupted leadership, such as expiring a lease. By default, a command
   * waits for the next leader.
   */
  readonly onlyInTerm?: Term;
  /** The promise always settles within this time. At most 86,400,000 (one day), default 5,000. */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignalLike;
}

/** The result of a command and its position in the log. */
export interface ProposeResult {
  /** The value that `apply` returned for this command on this node. */
  readonly result: Uint8Array;
  readonly index: Index;
  readonly term: Term;
}

/** Options for `openSession`. */
export interface OpenSessionOptions {
  /**
   * The session expires after being unused for this long. It is measured in cluster time, which advances only while there is a
   * leader. 1 to 604,800,000 (one week), default 60,000.
   */
  readonly expireAfterMs?: number;
  /**
   * Resumes a session after its client has restarted. Pass the session's ID and the sequence number of the first command whose
   * outcome the client does not know. If the client then proposes the same commands in the same order, they get the same sequence
   * numbers.
   */
  readonly resume?: { readonly id: Index; readonly nextSequence: number };
  /** Keeps the session alive automatically for as long as this node and the session object exist. Default true. */
  readonly keepAlive?: boolean;
  /** How long to keep trying to open the session. At most 86,400,000 (one day), default 5,000. */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignalLike;
}

/**
 * A client session (section 6.3 of the Raft dissertation). Each of its commands is executed at most once, however often it is
 * retried.
 */
export interface Session {
  readonly id: Index;
  readonly expireAfterMs: number;
  /** The sequence number of the next command. To support `resume`, persist it together with the command before you propose. */
  readonly nextSequence: number;
  /**
   * Replicates a command, retrying until its outcome is known or `timeoutMs` has passed. Concurrent commands can execute in any
   * order. Fails with `sessionExpired` if the session has ended.
   */
  propose(command: Uint8Array, options?: ProposeOptions): Promise<ProposeResult>;
  /** Resets the session's expiry time. Needed only for a session that was opened with `keepAlive: false`. */
  keepAlive(options?: ProposeOptions): Promise<void>;
  /** Stops using the session and keeping it alive, but leaves it open so that another client can `resume` it. */
  detach(): void;
  /** Ends the session and discards its stored results. */
  close(options?: ProposeOptions): Promise<void>;
}

/**
 * The consistency level of a read.
 *
 * - `linearizable` (default): sees every write that any node acknowledged before the read started (ReadIndex, section 6.4 of the
 *   Raft dissertation). It works on any node and costs one round of heartbeats, which concurrent reads share.
 * - `lease`: gives the same guarantee without any messages on a leader that holds a lease, provided that clock drift stays within
 *   `clockDriftPerMille` (section 6.4.1). It falls back to `linearizable` on a follower, during a leadership transfer, and in a
 *   cluster that was bootstrapped without `leases`.
 * - `{ atLeast: index }`: waits until this node has applied the index, and sends no messages. Use it to read your own writes.
 * - `stale`: reads this node's current state. `status().leaderHeardMs` indicates how stale that may be. After a restart, the read
 *   waits until the node has applied the entries that it knows to be committed, which on a sole voter is the whole log.
 */
export type Consistency = "linearizable" | "lease" | "stale" | { readonly atLeast: Index };

/** Options for `read`. */
export interface ReadOptions {
  readonly consistency?: Consistency;
  /** At most 86,400,000 (one day), default 5,000. */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignalLike;
}

/** Options for `transferLeadership`. */
export interface TransferOptions {
  /** The name of the voter that should lead. Defaults to the voter with the highest priority, and then the longest log. */
  readonly to?: string;
  /** The promise always settles within this time. At most 86,400,000 (one day), default 5,000. */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignalLike;
}

/** Options for `close`. */
export interface CloseOptions {
  /** Whether a leader transfers leadership before it closes, which takes at most one election timeout. Default true. */
  readonly handOver?: boolean;
}

/** This node's view of another member. */
export interface PeerStatus {
  readonly name: string;
  readonly address: string;
  readonly connected: boolean;
  /** On the leader: the highest index known to be durable there, and the next one to send. Elsewhere null. */
  readonly matchIndex: Index | null;
  readonly nextIndex: Index | null;
  readonly state: "probe" | "replicate" | "snapshot" | null;
}

/** A member of the latest configuration in the log. */
export interface MemberStatus {
  readonly name: string;
  readonly address: string;
  /** A random ID that is generated with the member's data directory, as 16 hexadecimal digits. */
  readonly incarnation: string;
  readonly voter: boolean;
  /** A learner receives the log but does not count toward the quorum. */
  readonly learner: boolean;
}

/** A member to add. It does not have to be running yet, and joins when it starts. */
export interface NewMember {
  /** A unique name of 1 to 64 bytes. Defaults to the name that the node reports. */
  readonly name?: string;
  /** The `host:port` at which peers reach the member. */
  readonly address: string;
  /** Sixteen hexadecimal digits: only the node with this data directory. Default: whichever answers at the address. */
  readonly incarnation?: string;
}

/** Options for membership changes. */
export interface ChangeOptions {
  /** Fails with `configurationMoved` unless the latest configuration has this index (`status().configuration.index`). */
  readonly expectedIndex?: Index;
  /**
   * How long to wait for the change, including the time for new members to catch up. A timeout does not cancel the change. At
   * most 86,400,000 (one day), default 60,000.
   */
  readonly timeoutMs?: number;
  /**
   * With `done` (the default), the call waits until the change is complete. With `committed`, it waits only until the first
   * configuration of the change is committed. The change is then durable, but new voters may still have to start and catch up.
   */
  readonly waitFor?: "done" | "committed";
  /** Aborts the wait, but does not cancel the change. */
  readonly signal?: AbortSignalLike;
  readonly onProgress?: (progress: MembershipProgress) => void;
}

/** The result of a membership change. */
export interface MembershipResult {
  /** The log index of the committed configuration that the call waited for. */
  readonly configurationIndex: Index;
}

/** The progress of a membership change. */
export interface MembershipProgress {
  readonly configurationIndex: Index;
  readonly committed: boolean;
  /** Whether the cluster is in joint consensus, which requires a majority of both the old and the new voters. */
  readonly joint: boolean;
  /** The new voters that have not started yet. */
  readonly waitingFor: readonly string[];
  /** Why a reachable new voter cannot be added, and the remedy. Reported only on the leader. */
  readonly obstacles: readonly string[];
  /** The new voters that are catching up. `matchIndex` is null unless this node is the leader. */
  readonly catchingUp: readonly { readonly name: string; readonly matchIndex: Index | null; readonly lastLogIndex: Index }[];
}

/**
 * Changes the cluster's membership (chapter 4 of the Raft dissertation). The methods work on any node. Each call makes one atomic
 * change, which can affect several members, and resolves when the whole change is committed. New voters first catch up as
 * learners. Only one change can be in progress at a time.
 *
 * Calls reject with a `RaftError`:
 *
 * - The change was not made: `changePending`, `termNotCommitted`, `transferring`, `configurationMoved`, `unknownMember`,
 *   `alreadyMember`, `formerMember`, `addressTaken`, `memberTwice`, `noVoterLeft`, `votersNotReady`, `tooManyMembers`,
 *   `nothingToDo`.
 * - The change may still be in progress, so use `wait` or `cancel`: `timeout`, `aborted`, `leadershipLost`, `resultUnavailable`.
 * - Another call canceled the change: `changeCancelled`.
 */
export interface Membership {
  /** Adds voters. With `learner: true`, adds members that receive the log but do not vote. */
  add(
    members: NewMember | readonly NewMember[],
    options?: ChangeOptions & { readonly learner?: boolean },
  ): Promise<MembershipResult>;
  remove(names: string | readonly string[], options?: ChangeOptions): Promise<MembershipResult>;
  /** Removes and adds members atomically: the old members leave when the new ones become voters. */
  replace(
    change: { readonly remove: readonly string[]; readonly add: readonly NewMember[] },
    options?: ChangeOptions,
  ): Promise<MembershipResult>;
  /** Promotes learners to voters once they have caught up. */
  promote(names: string | readonly string[], options?: ChangeOptions): Promise<MembershipResult>;
  /** Demotes voters to learners. */
  demote(names: string | readonly string[], options?: ChangeOptions): Promise<MembershipResult>;
  /** Changes the address at which peers reach a member. */
  readdress(name: string, address: string, options?: ChangeOptions): Promise<MembershipResult>;
  /** Cancels a change that still waits for its new voters; they stay, as learners. `nothingToDo` if there is none. */
  cancel(options?: ChangeOptions): Promise<MembershipResult>;
  /** Waits until no change is in progress. */
  wait(options?: ChangeOptions): Promise<MembershipResult>;
}

/** The state of the latest configuration in this node's log. */
export interface ConfigurationStatus {
  /** The log index of the configuration. It is 0 for the initial configuration, or if the node has none. */
  readonly index: Index;
  readonly committed: boolean;
  readonly joint: boolean;
  /** The members affected by a change that is waiting for its new voters to catch up, or null if there is no such change. */
  readonly staged: {
    readonly promote: readonly string[];
    readonly remove: readonly string[];
    readonly demote: readonly string[];
  } | null;
}

/** Session statistics for this node. */
export interface SessionStatus {
  /** The number of sessions in this node's session table. */
  readonly open: number;
  /** The number of retries that received a stored result since this node started. */
  readonly answeredAgain: number;
  /** How many of the retries in `answeredAgain` were appended by a different leader than the original request. */
  readonly answeredAcrossTerms: number;
  readonly expired: number;
  /** The number of sessions that were rejected because of `maxSessions`. */
  readonly refused: number;
}

/** A node's current view of itself and its cluster. */
export interface NodeStatus {
  readonly id: string;
  /** The ID of the data directory, as 16 hexadecimal digits. */
  readonly incarnation: string;
  /** The cluster ID, as 32 hexadecimal digits. */
  readonly clusterId: string;
  readonly boot: number;
  /** `founding`: waits for the other founders. `joining`: waits until a leader adds it. `removed`: no member any more. `failed`: see `failure`. */
  readonly state: "founding" | "joining" | "running" | "removed" | "failed" | "closed";
  readonly failure: string | null;
  readonly role: Role;
  readonly currentTerm: Term;
  readonly leader: LeaderHint | null;
  /** Whether this leader is transferring leadership. Commands wait until the transfer completes or is aborted. */
  readonly transferring: boolean;
  readonly commitIndex: Index;
  readonly lastApplied: Index;
  readonly lastLogIndex: Index;
  readonly durableIndex: Index;
  readonly snapshotIndex: Index;
  readonly firstLogIndex: Index;
  /**
   * Milliseconds since this node last heard from the leader or, on the leader, from a quorum. Null if no leader is known. A
   * `stale` read can be older than this if the node's replication is lagging.
   */
  readonly leaderHeardMs: number | null;
  /** The remaining duration of this leader's lease, or null if it holds none. */
  readonly leaseMs: number | null;
  readonly pendingProposals: number;
  readonly pendingReads: number;
  readonly sessions: SessionStatus;
  /** The sorted names of the voters in the latest configuration. Empty during bootstrap. */
  readonly voters: readonly string[];
  readonly learners: readonly string[];
  readonly peers: readonly PeerStatus[];
  /** All members, including this node, sorted by name. Empty during bootstrap. */
  readonly members: readonly MemberStatus[];
  readonly configuration: ConfigurationStatus;
  /** What this node waits for because part of its log is lost; null: the log is whole. Until it is repaired, the node neither votes nor leads. */
  readonly recovering: string | null;
  /**
   * Messages for the operator: all `obstacles`, and any problems found at startup, such as a discarded torn write or a damaged
   * snapshot.
   */
  readonly warnings: readonly string[];
  /**
   * The reasons why this node cannot serve requests, with remedies. Contains up to nine warnings issued since the node last knew
   * a leader, oldest first.
   */
  readonly obstacles: readonly string[];
  /** Write-ahead log activity since this node started. */
  readonly log: { readonly syncs: number; readonly batches: number; readonly entries: number; readonly bytes: number };
  /** The total size of the commands held in memory. See docs/reference/limits.md for its bounds. */
  readonly logBytesInMemory: number;
}

/** An event from `events()`: a Raft protocol event, a node event, or `dropped` if the listener fell behind. */
export type NodeEvent =
  | RaftEvent
  | { readonly type: "dropped"; readonly count: number }
  | { readonly type: "founded"; readonly voters: readonly string[] }
  | { readonly type: "snapshotTaken"; readonly lastIncludedIndex: Index; readonly bytes: number }
  | { readonly type: "snapshotRestored"; readonly lastIncludedIndex: Index }
  | { readonly type: "peerConnected"; readonly name: string; readonly boot: number }
  | { readonly type: "peerDisconnected"; readonly name: string; readonly reason: string }
  | { readonly type: "removed"; readonly reason: string }
  /**
   * Emitted on the leader when a follower has applied different entries than the leader, starting at an index between `first` and
   * `last`. The event does not say which of the two nodes is wrong. It is emitted once per follower.
   */
  | { readonly type: "appliedDiffers"; readonly name: string; readonly first: Index; readonly last: Index }
  | { readonly type: "loopLate"; readonly byMs: number }
  | { readonly type: "warning"; readonly message: string }
  | { readonly type: "failed"; readonly reason: string };

/** One member of a cluster. Any member takes commands, reads and changes, and hands them to the leader where that is needed. */
export interface RaftNode<Machine extends StateMachine = StateMachine> extends AsyncDisposable {
  /** Replicates a command, which is copied; resolves when it is committed and applied here. Any node will do. */
  propose(command: Uint8Array, options?: ProposeOptions): Promise<ProposeResult>;
  /** Opens a session, or resumes one with `resume`. Fails with `overloaded` if `maxSessions` sessions are already open. */
  openSession(options?: OpenSessionOptions): Promise<Session>;
  /** Calls `query` with the state machine at a moment that satisfies the consistency asked for. `query` must not change it. */
  read<T>(query: (machine: Machine) => T, options?: ReadOptions): Promise<T>;
  readonly membership: Membership;
  /**
   * Transfers leadership, and resolves with the name of the new leader. It works on any node, and resolves immediately if the
   * target already leads. Commands that are proposed during the transfer wait for the new leader.
   *
   * In addition to the errors of any call, it can reject with `transferring` (another transfer is in progress), `changePending`,
   * `unknownMember`, `notVoter`, `noTarget`, `transferFailed` or `notLeader` (no leader is known).
   */
  transferLeadership(options?: TransferOptions): Promise<string>;
  /** Gives up leadership at once, without a successor, so the cluster waits for an election. Does nothing on a node that does not lead. */
  stepDown(): void;
  /**
   * Streams a backup that contains every write acknowledged before the call, in the file format that `restoreDirectory` reads.
   * `takenAt` is a human-readable label of at most 64 bytes. Leaving the loop early releases all resources.
   */
  backup(takenAt?: string): AsyncIterableIterator<Uint8Array>;
  status(): NodeStatus;
  /** A live stream of events from now on. Holds at most 1,024 for a slow listener; beyond that yields one `dropped`. */
  events(): AsyncIterableIterator<NodeEvent>;
  /** Hands over if it leads, answers all waiting calls, and releases the directory and the port. Safe to call twice. */
  close(options?: CloseOptions): Promise<void>;
}
