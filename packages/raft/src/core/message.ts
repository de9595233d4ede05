/**
 * The protocol messages: Raft's three RPCs as pairs of one-way messages, plus the extensions that a complete system needs.
 *
 * Every message carries its sender's term at the time of creation. The connection identifies the sender. Indexes and terms are
 * safe integers, but a message may be stale, duplicated, reordered or nonsensical. No message makes the core throw.
 */

import type { TransferRefusal } from "./election/transfer.js";
import type { MembershipChange, MembershipRefusal } from "./membership/membership-change.js";
import type { Entry, Index, MemberId, ProposedType, Term } from "./types.js";

/**
 * Asks whether the recipient would grant a vote in `proposedTerm`. Changes no state on either side (dissertation section 9.6).
 */
export interface RequestPreVote {
  readonly type: "RequestPreVote";
  /** The sender's currentTerm. */
  readonly term: Term;
  /** The term in which the sender would campaign: `term + 1`. */
  readonly proposedTerm: Term;
  readonly lastLogIndex: Index;
  readonly lastLogTerm: Term;
}

/** The response to a `RequestPreVote`. */
export interface RequestPreVoteResponse {
  readonly type: "RequestPreVoteResponse";
  /** The responder's currentTerm. A refused pre-candidate adopts it when it is higher. */
  readonly term: Term;
  /** The `proposedTerm` of the request. */
  readonly proposedTerm: Term;
  readonly voteGranted: boolean;
}

/** A candidate's request for a vote (Raft sections 5.2 and 5.4.1, Figure 2). */
export interface RequestVote {
  readonly type: "RequestVote";
  readonly term: Term;
  readonly lastLogIndex: Index;
  readonly lastLogTerm: Term;
  /** True if the old leader requested this election, which overrides leader stickiness (dissertation 4.2.3). */
  readonly leadershipTransfer: boolean;
}

/** The response to a `RequestVote`. */
export interface RequestVoteResponse {
  readonly type: "RequestVoteResponse";
  readonly term: Term;
  readonly voteGranted: boolean;
}

/** Replicates entries (Raft section 5.3, Figure 2). Without entries, it probes the follower's log or carries the commit index. */
export interface AppendEntries {
  readonly type: "AppendEntries";
  readonly term: Term;
  readonly prevLogIndex: Index;
  readonly prevLogTerm: Term;
  /** Contiguous, the first at `prevLogIndex + 1`. */
  readonly entries: readonly Entry[];
  readonly leaderCommit: Index;
  /** True if the leader uses leases. By acknowledging, a server promises not to vote for anyone else for an election timeout. */
  readonly leases: boolean;
}

/** The response to `AppendEntries`. */
export interface AppendEntriesResponse {
  readonly type: "AppendEntriesResponse";
  readonly term: Term;
  readonly success: boolean;
  /** The `prevLogIndex` of the request. */
  readonly prevLogIndex: Index;
  /** On success, `prevLogIndex` plus the number of entries. The follower's log is durable up to this index. Otherwise 0. */
  readonly matchIndex: Index;
  /**
   * On rejection, where the leader should try next: the follower's highest index at or below `prevLogIndex` whose term is at most
   * `prevLogTerm`, and that term. Otherwise 0. This is etcd's form of the optimization at the end of Raft section 5.3.
   */
  readonly hintIndex: Index;
  readonly hintTerm: Term;
}

/**
 * Asserts leadership. It is a separate small message, so that its response does not wait for the disk.
 */
export interface Heartbeat {
  readonly type: "Heartbeat";
  readonly term: Term;
  /** The lower of commitIndex and the recipient's matchIndex, so it never exceeds what the recipient is known to hold. */
  readonly leaderCommit: Index;
  /** The latest read confirmation round, or 0 if there has been none. The leader never reuses a number within a term. */
  readonly readRound: number;
  /** As in AppendEntries. */
  readonly leases: boolean;
}

/** The response to a `Heartbeat`. */
export interface HeartbeatResponse {
  readonly type: "HeartbeatResponse";
  readonly term: Term;
  readonly readRound: number;
  /** The follower promises not to vote for anyone else for an election timeout, so this response extends the leader's lease. */
  readonly grantsLease: boolean;
}

/**
 * Tells followers that the group is idle and heartbeats will stop. The leader's log ends here and is fully committed
 * (quiescence.ts).
 */
export interface Quiesce {
  readonly type: "Quiesce";
  readonly term: Term;
  readonly lastLogIndex: Index;
  readonly lastLogTerm: Term;
}

/** Identifies the bytes of a snapshot: two with the same length and hash are the same. */
export interface SnapshotContent {
  readonly length: number;
  /** The hash of the complete snapshot in hexadecimal, computed by the driver. */
  readonly hash: string;
}

/** Null matches nothing. A snapshot without a length and hash is identified only by its log position. */
export function isSameContent(one: SnapshotContent | null, other: SnapshotContent | null): boolean {
  return one === other || (one !== null && other !== null && one.length === other.length && one.hash === other.hash);
}

/** One chunk of a snapshot (Raft section 7, Figure 13), valid only for this leader, term, snapshot and offset. */
export interface InstallSnapshot {
  readonly type: "InstallSnapshot";
  readonly term: Term;
  readonly lastIncludedIndex: Index;
  readonly lastIncludedTerm: Term;
  /**
   * The length and hash of the complete snapshot, which let a new leader with an identical snapshot resume the transfer. Null
   * before protocol 5, where transfers cannot be resumed.
   */
  readonly content: SnapshotContent | null;
  /** The offset of `data` within the snapshot. An empty chunk beyond the end only asks which offset the follower expects. */
  readonly offset: number;
  readonly data: Uint8Array;
  readonly done: boolean;
}

/** The response to a snapshot chunk. */
export interface InstallSnapshotResponse {
  readonly type: "InstallSnapshotResponse";
  readonly term: Term;
  readonly lastIncludedIndex: Index;
  readonly lastIncludedTerm: Term;
  /** The offset wanted next (`continue`); otherwise 0. */
  readonly offset: number;
  /**
   * `continue` requests the chunk at `offset`. `installed` means that the snapshot is durable. `rejected` means that it was
   * invalid, and the transfer must start over.
   */
  readonly status: "continue" | "installed" | "rejected";
}

/** A follower's request for a read index, to serve a linearizable read (dissertation section 6.4). */
export interface ReadIndexRequest {
  readonly type: "ReadIndexRequest";
  readonly term: Term;
  /** Increases with every request, even across restarts, so a response from before a restart never matches a new request. */
  readonly requestId: number;
}

/** The response to a `ReadIndexRequest`. */
export interface ReadIndexResponse {
  readonly type: "ReadIndexResponse";
  readonly term: Term;
  readonly requestId: number;
  /** The read may be served from any state at or after this index. Null if the request was refused and should be retried. */
  readonly readIndex: Index | null;
}

/** Commands that a follower forwards to the leader. The request is never resent. */
export interface ProposeRequest {
  readonly type: "ProposeRequest";
  readonly term: Term;
  /** Increases with every request, even across restarts, so that the leader can discard duplicates. */
  readonly requestId: number;
  /** The type of entry to append. The leader stamps session requests with its own clock. */
  readonly entryType: ProposedType;
  readonly commands: readonly Uint8Array[];
  /**
   * Lets a driver that takes `proposeRequests` put several commands into one entry. It lists the positions of those that must not
   * share an entry with each other.
   */
  readonly apart?: readonly number[];
}

/** The response to a `ProposeRequest`. */
export interface ProposeResponse {
  readonly type: "ProposeResponse";
  readonly term: Term;
  readonly requestId: number;
  /** The index of the first command. The others follow consecutively. 0 if the request was refused. */
  readonly firstIndex: Index;
  /** The number of commands in each entry, if they share entries. Only for a request with `apart`. */
  readonly counts?: readonly number[];
  /**
   * The term of the new entries. The follower settles each command when it applies the entry with exactly this index and term.
   */
  readonly entryTerm: Term;
  /** Why nothing was appended, or null on success. After `transferring`, retry once the leader has changed. */
  readonly refusal: "notLeader" | "overloaded" | "tooLarge" | "transferring" | null;
}

/** Tells the target of a leadership transfer to campaign immediately. Sent once (dissertation section 3.10). */
export interface TimeoutNow {
  readonly type: "TimeoutNow";
  readonly term: Term;
}

/** A leadership transfer request that a follower forwards to the leader. */
export interface TransferRequest {
  readonly type: "TransferRequest";
  readonly term: Term;
  /** Increases with every request, even across restarts, so that the leader can discard duplicates. */
  readonly requestId: number;
  /** Null lets the leader choose the best voter. */
  readonly target: MemberId | null;
}

/** Sent only if the transfer fails. On success, the requester sees the new leader instead. */
export interface TransferResponse {
  readonly type: "TransferResponse";
  readonly term: Term;
  readonly requestId: number;
  /** Why the transfer was refused, or `failed` if it started but the target did not take over in time. */
  readonly refusal: TransferRefusal | "failed";
}

/** A membership change that a member forwards to the leader (membership.ts). The request is never resent. */
export interface ChangeRequest {
  readonly type: "ChangeRequest";
  readonly term: Term;
  /** Lets the leader discard duplicates, as in ProposeRequest. */
  readonly requestId: number;
  readonly change: MembershipChange;
  /** If not null, the change applies only if the latest configuration is at this index. */
  readonly expectedIndex: Index | null;
}

/** The response to a `ChangeRequest`. */
export interface ChangeResponse {
  readonly type: "ChangeResponse";
  readonly term: Term;
  readonly requestId: number;
  /** Where the configuration was appended, and in which term; 0 when refused. */
  readonly index: Index;
  readonly entryTerm: Term;
  readonly refusal: MembershipRefusal | null;
}

/**
 * Asks a peer for an entry that the sender has lost (damaged-log/repair.ts; FAST 2018). Index 0 names no entry, and only queries
 * the leader.
 */
export interface EntryStatusRequest {
  readonly type: "EntryStatusRequest";
  readonly term: Term;
  /** Increases with every request, even across restarts. */
  readonly requestId: number;
  /** The end of the sender's durable log. Any acknowledgements above this index no longer hold. */
  readonly durableIndex: Index;
  readonly index: Index;
  readonly entryTerm: Term;
}

/** The response to an `EntryStatusRequest`. */
export interface EntryStatusResponse {
  readonly type: "EntryStatusResponse";
  readonly term: Term;
  readonly requestId: number;
  /** The index and term of the requested entry. */
  readonly index: Index;
  readonly entryTerm: Term;
  /** `haveFaulty` means that the responder may have had the entry, but has lost or compacted it. */
  readonly status: "have" | "dontHave" | "haveFaulty";
  /** Whether the sender leads the message's term, and where its log ends. */
  readonly leading: boolean;
  readonly lastLogIndex: Index;
  /** The entry if the status is `have`, otherwise null. */
  readonly entry: Entry | null;
}

/** What members send to each other. */
export type Message =
  | RequestPreVote
  | RequestPreVoteResponse
  | RequestVote
  | RequestVoteResponse
  | AppendEntries
  | AppendEntriesResponse
  | Heartbeat
  | HeartbeatResponse
  | Quiesce
  | InstallSnapshot
  | InstallSnapshotResponse
  | ReadIndexRequest
  | ReadIndexResponse
  | ProposeRequest
  | ProposeResponse
  | ChangeRequest
  | ChangeResponse
  | TimeoutNow
  | TransferRequest
  | TransferResponse
  | EntryStatusRequest
  | EntryStatusResponse;

/** The names of the messages. */
export type MessageType = Message["type"];
