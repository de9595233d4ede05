/** The events of a core. Logs, metrics and the simulator's checks all consume this one stream. */

import type { RepairStatus } from "./damaged-log/repair.js";
import type { TransferEnd } from "./election/transfer.js";
import type { Configuration } from "./membership/configuration.js";
import type { MessageType, TransferResponse } from "./message.js";
import type { LeaseRefusal } from "./reads/lease.js";
import type { Progress } from "./replication/progress.js";
import type { Index, LogPosition, MemberId, Role, Term } from "./types.js";

/** The reasons in `roleChanged` events that the simulator counts. */
export const STEP_DOWN = {
  peerAhead: "a peer is in a higher term",
  voteRequested: "received a vote request with a higher term",
  entryRequested: "received a repair request with a higher term",
  higherTerm: "received a message with a higher term",
  preVoteLost: "a quorum rejected its pre-vote request",
  notVoter: "it is no longer a voter",
  noSpace: "no space for the log",
  diskStalled: "a disk write has stalled for an election timeout",
} as const;

/** Why a message was ignored. All but `malformed` are normal in a network that delays, duplicates and reorders messages. */
export type IgnoreReason =
  | "staleTerm"
  | "staleResponse"
  | "wrongRole"
  | "notMember"
  | "leaderAlive"
  | "malformed"
  | "belowCommit"
  | "unknownRequest"
  | "notExpected"
  | "beyondLog"
  | "overloaded"
  | "repeated"
  | "notVoter";

/** Why a server does not vote for a candidate. */
export type VoteRefusal =
  | "votedForOther"
  | "logNotUpToDate"
  | "staleTerm"
  | "leaderAlive"
  | "justStarted"
  | "leasePromised"
  | "noConfiguration"
  | "recovering";

/** An event emitted by a core, for logs, metrics and checks. */
export type RaftEvent =
  | { readonly type: "roleChanged"; readonly role: Role; readonly previous: Role; readonly term: Term; readonly reason: string }
  | { readonly type: "termChanged"; readonly term: Term; readonly previous: Term }
  | { readonly type: "leaderChanged"; readonly leader: MemberId | null; readonly term: Term }
  | { readonly type: "electionTimeout"; readonly term: Term }
  | { readonly type: "voteCast"; readonly candidate: MemberId; readonly term: Term }
  | {
      readonly type: "voteRefused";
      readonly candidate: MemberId;
      readonly term: Term;
      readonly reason: VoteRefusal;
      readonly preVote: boolean;
    }
  | {
      readonly type: "voteReceived";
      readonly voter: MemberId;
      readonly granted: boolean;
      readonly term: Term;
      readonly preVote: boolean;
    }
  /** Lost entries and their successors were restored to the log unchanged. */
  | { readonly type: "entriesRestored"; readonly first: Index; readonly last: Index; readonly term: Term }
  | { readonly type: "entriesAppended"; readonly first: Index; readonly last: Index; readonly term: Term }
  | { readonly type: "logTruncated"; readonly from: Index; readonly previousLast: Index }
  | { readonly type: "entriesDurable"; readonly durableIndex: Index }
  | { readonly type: "commitAdvanced"; readonly commitIndex: Index; readonly term: Term }
  | {
      readonly type: "appendRefused";
      readonly peer: MemberId;
      readonly prevLogIndex: Index;
      readonly hintIndex: Index;
      readonly hintTerm: Term;
    }
  | ({ readonly type: "progressChanged"; readonly peer: MemberId } & Readonly<Pick<Progress, "state" | "nextIndex">>)
  | ({ readonly type: "configurationChanged"; readonly index: Index } & Pick<
      Configuration,
      "voters" | "votersOutgoing" | "learners"
    >)
  | { readonly type: "configurationCommitted"; readonly index: Index }
  /** This member was permanently removed by the committed configuration at `index`. */
  | { readonly type: "memberRemoved"; readonly index: Index }
  /** A learner awaiting promotion finished a catch-up round. `done` means that it is close enough to be promoted. */
  | {
      readonly type: "catchUpRound";
      readonly peer: MemberId;
      readonly round: number;
      readonly target: Index;
      readonly tookMicros: number;
      readonly done: boolean;
    }
  /** The leader stopped replicating to a removed member. `told` means that the member knows of its removal. */
  | { readonly type: "farewellEnded"; readonly peer: MemberId; readonly told: boolean }
  /** `lease` is true if a lease confirmed the read without a round trip. */
  | { readonly type: "readConfirmed"; readonly id: number; readonly readIndex: Index; readonly lease: boolean }
  /** A read could not use the lease, and falls back to a heartbeat round. */
  | { readonly type: "leaseRefused"; readonly reason: LeaseRefusal }
  | { readonly type: "quorumLost"; readonly term: Term }
  /** The group is idle, and its heartbeats have stopped. Occasional commands and reads cause neither this event nor `awake`. */
  | { readonly type: "quiescent"; readonly term: Term }
  | { readonly type: "awake"; readonly term: Term }
  /** The leader refused a connection, so its process may have exited. `held` means that a promised lease delays the campaign. */
  | { readonly type: "leaderRefused"; readonly leader: MemberId; readonly term: Term; readonly held: boolean }
  /** The leader has restarted. `hadPromise` means that this voided a lease promised to it. */
  | { readonly type: "leaderRestarted"; readonly leader: MemberId; readonly term: Term; readonly hadPromise: boolean }
  | { readonly type: "transferStarted"; readonly target: MemberId; readonly term: Term }
  | { readonly type: "transferEnded"; readonly target: MemberId; readonly term: Term; readonly reason: TransferEnd }
  | ({ readonly type: "transferAnswered"; readonly from: MemberId } & Pick<TransferResponse, "requestId" | "refusal">)
  | { readonly type: "snapshotSending"; readonly peer: MemberId; readonly lastIncludedIndex: Index }
  | { readonly type: "snapshotSent"; readonly peer: MemberId; readonly lastIncludedIndex: Index }
  /** A snapshot transfer resumed at `offset`, either after a reconnect or under a new leader. */
  | {
      readonly type: "snapshotResumed";
      readonly peer: MemberId;
      readonly lastIncludedIndex: Index;
      readonly offset: number;
      readonly after: "reconnect" | "newLeader";
    }
  /** A partial snapshot, received up to `offset`, was discarded. */
  | { readonly type: "snapshotDropped"; readonly lastIncludedIndex: Index; readonly offset: number }
  | {
      readonly type: "snapshotInstalled";
      readonly lastIncludedIndex: Index;
      readonly lastIncludedTerm: Term;
      readonly keptSuffix: boolean;
    }
  | { readonly type: "logCompacted"; readonly purgedIndex: Index }
  /** The leader detected that a follower's disk was rolled back without the follower's knowledge. */
  | { readonly type: "durableRegressed"; readonly peer: MemberId; readonly matchIndex: Index; readonly durableIndex: Index }
  /** The leader learned that a follower has lost entries that it had acknowledged. */
  | { readonly type: "followerRecovering"; readonly peer: MemberId; readonly matchIndex: Index; readonly durableIndex: Index }
  /** This server learned that its disk was rolled back: it acknowledged committed entries that its log now lacks. */
  | { readonly type: "diskWentBack"; readonly leader: MemberId; readonly acknowledged: Index; readonly lastIndex: Index }
  /** This server has lost an entry, knows no leader, and is querying its peers. Includes their responses so far. */
  | ({ readonly type: "recoveryWaits" } & LogPosition & Pick<RepairStatus, "answers">)
  /** The log has been repaired. damaged-log/repair.ts describes the values of `how`. */
  | { readonly type: "recovered"; readonly how: "copied" | "discarded" | "led"; readonly lastIndex: Index }
  /** `applied` went backwards, so the loop around the core has probably applied entries out of order. Stop the member. */
  | { readonly type: "appliedOutOfOrder"; readonly index: Index; readonly lastApplied: Index }
  | { readonly type: "messageIgnored"; readonly from: MemberId; readonly message: MessageType; readonly reason: IgnoreReason }
  | { readonly type: "invariantViolated"; readonly invariant: string; readonly detail: string };

/** The names of the events. */
export type RaftEventType = RaftEvent["type"];
