/// <reference lib="esnext.disposable" preserve="true" />
/** The public types of RaftNode and their guarantees. ../group/group.ts assembles a node, and ../group/driver.ts runs it. */
import type { RaftEvent } from "../../core/event.js";
import type { Index, Role, Term } from "../../core/types.js";
import type { LeaderHint, RaftError } from "./errors.js";
import type { MachineStatus } from "./executor.js";
import type { PurgeOptions, PurgeResult } from "./purge.js";
import type { StateMachine } from "./state-machine.js";

/** The subset of `AbortSignal` that the library uses, so that its types do not depend on Node.js or the DOM. */
export interface AbortSignalLike {
  readonly aborted: boolean;
  readonly reason?: unknown;
  addEventListener(type: "abort", listener: () => void): void;
  removeEventListener(type: "abort", listener: () => void): void;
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
  /**
   * Makes one attempt on behalf of a remote client that numbers and retries its own commands, possibly on other nodes. Open the
   * session for it with `keepAlive: false`. The outcome of an error describes only this attempt. Cannot be combined with
   * `onlyInTerm`.
   */
  readonly session?: SessionPosition | undefined;
  /** The promise always settles within this time. At most 86,400,000 (one day), default 5,000. */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignalLike;
}

/** Identifies a command in a session. */
export interface SessionPosition {
  readonly id: Index;
  /** A retry has the same number. It must be less than `lowestWaiting` plus the session's `maxRequests`. */
  readonly sequence: number;
  /** The lowest sequence number that the client may still send. Commands below it fail with `sessionExpired` from now on. */
  readonly lowestWaiting: number;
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
  /** The range of sequence numbers that may be in flight: `maxSessionRequests` of the node that opened the session. */
  readonly maxRequests: number;
  /** The sequence number of the next command. To support `resume`, persist it together with the command before you propose. */
  readonly nextSequence: number;
  /**
   * Replicates a command, retrying until its outcome is known or `timeoutMs` has passed. Concurrent commands can execute in any
   * order. Fails with `sessionExpired` if the session has ended.
   */
  propose(command: Uint8Array, options?: Pick<ProposeOptions, "caller" | "signal" | "timeoutMs">): Promise<ProposeResult>;
  /** Resets the session's expiry time. Needed only for a session that was opened with `keepAlive: false`. */
  keepAlive(options?: Pick<ProposeOptions, "signal" | "timeoutMs">): Promise<void>;
  /** Stops using the session and keeping it alive, but leaves it open so that another client can `resume` it. */
  detach(): void;
  /** Ends the session and discards its stored results. */
  close(options?: Pick<ProposeOptions, "signal" | "timeoutMs">): Promise<void>;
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
  /** @internal Stops the query at a time limit, which is the node's default if `ms` is undefined. */
  readonly timeLimit?: { readonly ms: number | undefined; name(): string };
  /** @internal Marks a query of the library, which gets the machine itself. A query with a time limit is one too. */
  readonly isInternal?: true;
  readonly consistency?: Consistency;
  /** At most 86,400,000 (one day), default 5,000. */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignalLike;
}

/** Options for `transferLeadership`. */
export interface TransferOptions {
  /** The name of the voter that should lead. Defaults to the caught-up voter with the highest priority. */
  readonly to?: string;
  /** The promise always settles within this time. At most 86,400,000 (one day), default 5,000. */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignalLike;
}

/** Options of `node.events`. */
export interface EventOptions {
  /** Types of events to leave out. `entriesAppended`, `entriesDurable` and `commitAdvanced` occur with every batch of commands. */
  readonly except?: readonly Exclude<NodeEvent["type"], "dropped">[];
}

/** Options for `close`. */
export interface CloseOptions {
  /**
   * Whether the node first lets its pending commands finish and, if it leads, transfers leadership. That takes at most one election
   * timeout, capped at 5 seconds. Default true.
   */
  readonly handOver?: boolean;
}

/** This node's view of another member. */
export interface PeerStatus {
  readonly name: string;
  readonly address: string;
  readonly connected: boolean;
  /** Why the last attempt to connect failed, such as a DNS error. Absent while the peer is connected. The wording may change. */
  readonly dialFailure?: string;
  /**
   * The highest index that the peer is known to have stored durably. Like `nextIndex` (the next index to send) and `state`, it is
   * null unless this node is the leader.
   */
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
  /** Why the node that responds at the address of a new member cannot join, and the remedy. It is also in `warnings`. */
  readonly obstacle?: string | undefined;
}

/** A member to add. It does not have to be running yet, and joins when it starts. */
export interface NewMember {
  /** A unique name of 1 to 64 bytes. Defaults to the name that the node reports. */
  readonly name?: string;
  /** The `host:port` at which peers reach the member. */
  readonly address: string;
  /**
   * Accepts only the node whose data directory has this ID (16 hexadecimal digits). By default, any node at the address is
   * accepted.
   */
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
  /**
   * With `host.membership`, removes a host although groups lose their quorum, or have no leader to confirm that they keep it. A list
   * of names gives up only those groups, and the result's `warnings` name the groups that were given up. `true` also adds a voter
   * even if the leader is the only initial member and runs without `join`. Default false.
   */
  readonly force?: boolean | readonly string[];
}

/** Options for `node.backup`. */
export interface NodeBackupOptions {
  /**
   * Backs up everything that this member holds, without a quorum: its state and the rest of its log, committed or not. Writes that
   * have not reached this member are missing, so use it only to recover from a lost quorum. Default false.
   */
  readonly local?: boolean;
  /** A human-readable label of at most 64 bytes. Defaults to the current date and time. */
  readonly takenAt?: string;
}

/** The result of a membership change. */
export interface MembershipResult {
  /** The log index of the committed configuration that the call waited for. */
  readonly configurationIndex: Index;
  /** Present if removing a host left, or may have left, a group without a quorum or without voters. */
  readonly warnings?: readonly string[];
}

/** The progress of a membership change. */
export interface MembershipProgress {
  readonly configurationIndex: Index;
  readonly committed: boolean;
  /** Whether the cluster is in joint consensus, which requires a majority of both the old and the new voters. */
  readonly joint: boolean;
  /** The new voters that have not started yet. */
  readonly waitingFor: readonly string[];
  /** Why a reachable new voter cannot be added, and the remedy. */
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
 * - The leader is the only initial member, and must be restarted with `join` before voters are added: `invalidArgument`.
 * - The change may still be in progress, so use `wait` or `cancel`: `timeout`, `aborted`, `leadershipLost`, `resultUnavailable`.
 * - Another call canceled the change: `changeCancelled`.
 */
export interface Membership {
  /**
   * Adds voters. With `learner: true`, adds members that receive the log but do not vote.
   *
   * ```ts
   * await node.membership.add({ name: "d", address: "10.0.0.4:7400" });
   * ```
   */
  add(
    members: NewMember | readonly NewMember[],
    options?: ChangeOptions & { readonly learner?: boolean },
  ): Promise<MembershipResult>;
  remove(names: string | readonly string[], options?: ChangeOptions): Promise<MembershipResult>;
  /**
   * Removes and adds members atomically: the old members leave when the new ones become voters.
   *
   * ```ts
   * await node.membership.replace({ remove: ["c"], add: [{ name: "d", address: "10.0.0.4:7400" }] });
   * ```
   */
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
  /**
   * Cancels a change that is still waiting for its new voters, which remain as learners. Fails with `nothingToDo` if there is no
   * such change.
   */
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

/** The result of `RaftNode.readiness`. */
export interface NodeReadiness {
  readonly ready: boolean;
  /** What the node is waiting for, or null if it is ready. */
  readonly reason: string | null;
}

/** A command that had different effects on different members. See docs/guides/state-machine-interface.md. */
export interface Divergence {
  /** The command's log index. The states may have differed earlier without affecting a command. */
  readonly index: Index;
  /** The names of the members that agree with each other, largest side first. Members that have not been compared are omitted. */
  readonly sides: readonly (readonly string[])[];
}

/** A node's current view of itself and its cluster. */
export interface NodeStatus {
  readonly id: string;
  /** The ID of the data directory, as 16 hexadecimal digits. */
  readonly incarnation: string;
  /** The cluster ID, as 32 hexadecimal digits. */
  readonly clusterId: string;
  readonly boot: number;
  /**
   * The node's lifecycle state.
   *
   * - `founding`: the node is bootstrapping, and is waiting for the other initial members.
   * - `joining`: the node is waiting for a leader to add it.
   * - `removed`: the node is no longer a member.
   * - `failed`: the node has stopped, and `failure` gives the reason.
   */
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
  /** Present if the state machine comes from `defineMachine` with a `version`, once the cluster has bootstrapped. */
  readonly machine?: MachineStatus;
  /** The sorted names of the voters in the latest configuration. Empty during bootstrap. */
  readonly voters: readonly string[];
  readonly learners: readonly string[];
  readonly peers: readonly PeerStatus[];
  /** All members, including this node, sorted by name. Empty during bootstrap. */
  readonly members: readonly MemberStatus[];
  readonly configuration: ConfigurationStatus;
  /**
   * If part of the log was lost, describes the repair that the node is waiting for. The node neither votes nor leads until it is
   * repaired. Null if the log is intact.
   */
  readonly recovering: string | null;
  /**
   * Messages for the operator: all `obstacles` and `divergences`, options that put data at risk, and any problems found at
   * startup, such as a discarded torn write or a damaged snapshot.
   */
  readonly warnings: readonly string[];
  /**
   * The reasons why this node cannot serve requests, with remedies. Contains up to nine warnings issued since the node last knew
   * a leader, oldest first.
   */
  readonly obstacles: readonly string[];
  /** Where the members' state machines have diverged, according to the leader. At most eight, and empty once they are repaired. */
  readonly divergences: readonly Divergence[];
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
  /** Emitted on every member when the leader detects a divergence, and again whenever its sides change. */
  | ({ readonly type: "diverged" } & Divergence)
  | { readonly type: "divergenceResolved"; readonly index: Index }
  /** Emitted on the leader of a versioned machine, for each attempt at a migration or a conversion. */
  | { readonly type: "migrationStarted"; readonly version: number }
  | {
      readonly type: "migrationEnded";
      readonly version: number;
      readonly outcome: "finished" | "failed" | "interrupted";
      readonly ms: number;
    }
  | { readonly type: "loopLate"; readonly byMs: number }
  | { readonly type: "warning"; readonly message: string }
  | { readonly type: "failed"; readonly reason: string };

/**
 * A member of a cluster. Every member accepts commands, reads and membership changes, and forwards them to the leader if needed.
 */
export interface RaftNode<Machine extends StateMachine = StateMachine> extends AsyncDisposable {
  /**
   * Replicates a command, and resolves when it has been committed and applied on this node. The bytes are copied.
   *
   * ```ts
   * const { result, index } = await node.propose(new TextEncoder().encode("increment"));
   * ```
   */
  propose(command: Uint8Array, options?: ProposeOptions): Promise<ProposeResult>;
  /**
   * Opens a session, or resumes one with `resume`. Fails with `overloaded` if `maxSessions` sessions are already open.
   *
   * ```ts
   * const session = await node.openSession();
   * const { result } = await session.propose(command);
   * ```
   */
  openSession(options?: OpenSessionOptions): Promise<Session>;
  /**
   * Calls `query` with the state machine once the requested consistency level is satisfied. `query` must not modify the state.
   * With a machine from `defineMachine`, it cannot, and later commands do not change its result.
   *
   * ```ts
   * const value = await node.read((counter) => counter.value);
   * ```
   */
  read<T>(query: (machine: Machine) => T, options?: ReadOptions): Promise<T>;
  readonly membership: Membership;
  /**
   * Transfers leadership, and resolves with the name of the new leader. It works on any node, and resolves immediately if the
   * target already leads. Commands that are proposed during the transfer wait for the new leader.
   *
   * In addition to the errors of any call, it can reject with `transferring` (another transfer is in progress), `changePending`,
   * `unknownMember`, `notVoter`, `noTarget`, `transferFailed` or `notLeader` (no leader is known).
   *
   * ```ts
   * await node.transferLeadership({ to: "b" });
   * ```
   */
  transferLeadership(options?: TransferOptions): Promise<string>;
  /**
   * Steps down immediately without a successor, so the cluster has to wait for an election. Has no effect unless this node leads.
   */
  stepDown(): void;
  /**
   * Streams a backup that contains every write acknowledged before the call, in the file format that `restoreDirectory` reads.
   * A string stands for `{ takenAt }`. Leaving the loop early releases all resources.
   *
   * ```ts
   * await writeBackupFile("monday.backup", node.backup());
   * await writeBackupFile("survivor.backup", node.backup({ local: true })); // needs no quorum
   * ```
   */
  backup(options?: NodeBackupOptions | string): AsyncIterableIterator<Uint8Array> & AsyncDisposable;
  /**
   * Removes all data that was deleted or overwritten before the call from the disks of all members, instead of within `purgePeriodMs`.
   * Other calls continue meanwhile. The result names what is out of reach, such as a member that is down. On a host, it purges all groups.
   *
   * ```ts
   * const { outOfReach } = await node.purge();
   * for (const { member, message } of outOfReach) console.warn(member, message);
   * ```
   */
  purge(options?: PurgeOptions): Promise<PurgeResult>;
  status(): NodeStatus;
  /**
   * The node's metrics in Prometheus's text format. See docs/guides/monitoring.md.
   *
   * ```ts
   * app.get("/metrics", (_request, response) => response.type("text/plain").send(node.metrics()));
   * ```
   */
  metrics(): string;
  /**
   * Whether calls through this node succeed now, for a readiness probe. An ordinary election does not change the result. The first
   * call starts a background check, and reports that the node is not ready until that check has succeeded.
   *
   * ```ts
   * const { ready, reason } = node.readiness();
   * ```
   */
  readiness(): NodeReadiness;
  /**
   * Resolves if the node stops by itself, with an error whose code is `failed`, or `removed` if it was removed from its cluster.
   * It never rejects, and `close` leaves it pending. A stopped node does not restart, so close it and exit.
   *
   * ```ts
   * void node.failed.then(() => node.close()).then(() => process.exit(1));
   * ```
   */
  readonly failed: Promise<RaftError>;
  /**
   * Streams events from now on. Up to 1,024 events are buffered for a slow listener. Further events are replaced by one `dropped`
   * event that gives their count.
   *
   * ```ts
   * for await (const event of node.events()) if (event.type === "warning") console.warn(event.message);
   * ```
   */
  events(options?: EventOptions): AsyncIterableIterator<NodeEvent> & AsyncDisposable;
  /**
   * Transfers leadership if this node leads, lets pending commands finish, settles all other calls, and releases the data
   * directory and the port. If an automatic purge is in progress, the node first keeps running for up to a second. It is safe to call
   * more than once.
   *
   * ```ts
   * process.once("SIGTERM", () => void node.close());
   * ```
   */
  close(options?: CloseOptions): Promise<void>;
}
