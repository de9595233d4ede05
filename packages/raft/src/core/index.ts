/**
 * @quorate/raft/core: the Raft algorithm, without disk, network or clock. raft.ts is the entry point, state.ts holds the state
 * under the names of the paper's Figure 2, and handlers.ts dispatches messages by role. Each decision has its own file:
 *
 * - Granting votes: election/vote.ts
 * - Becoming leader: election/campaign.ts
 * - Replicating the log: replication/append-entries.ts
 * - Committing entries: replication/commit.ts
 * - Changing membership: membership/membership.ts
 * - Serving reads: reads/read-index.ts, reads/lease.ts
 * - Catching up with snapshots: snapshot/sending.ts, snapshot/snapshot.ts
 * - Repairing a corrupt log: damaged-log/repair.ts
 */
export { readStamp } from "./cluster-time.js";
export type { RepairStatus } from "./damaged-log/repair.js";
export type { TransferEnd, TransferRefusal } from "./election/transfer.js";
export type { IgnoreReason, RaftEvent, VoteRefusal } from "./event.js";
export { InvariantViolation } from "./invariants.js";
export { type Configuration, type MemberRecord, NO_CONFIGURATION, type StagedChange } from "./membership/configuration.js";
export { decodeConfiguration, encodeConfiguration } from "./membership/configuration-codec.js";
export type { MembershipOutcome } from "./membership/membership.js";
export type { MembershipChange, MembershipRefusal } from "./membership/membership-change.js";
export { isJoint, isLearner, isVoter } from "./membership/quorum.js";
export type {
  AppendEntries,
  AppendEntriesResponse,
  ChangeRequest,
  ChangeResponse,
  EntryStatusRequest,
  EntryStatusResponse,
  Heartbeat,
  HeartbeatResponse,
  InstallSnapshot,
  InstallSnapshotResponse,
  Message,
  MessageType,
  ProposeRequest,
  ProposeResponse,
  Quiesce,
  ReadIndexRequest,
  ReadIndexResponse,
  RequestPreVote,
  RequestPreVoteResponse,
  RequestVote,
  RequestVoteResponse,
  SnapshotContent,
  TimeoutNow,
  TransferRequest,
  TransferResponse,
} from "./message.js";
export { checkOptions, DEFAULT_OPTIONS, type RaftOptions, type RaftStartOptions } from "./options.js";
export * from "./output.js";
export { Raft } from "./raft.js";
export type { LeaseRefusal } from "./reads/lease.js";
export type { ProposeOutcome, ProposeRefusal } from "./replication/log-append.js";
export type { CatchUp, Inflight, Progress, RemovalNotice, SnapshotTransfer } from "./replication/progress.js";
export type { RaftStart } from "./start.js";
export type { ConfigurationAt } from "./state.js";
export {
  type Entry,
  type EntryType,
  type HardState,
  type Index,
  type LogItem,
  type LogPosition,
  type LostEntry,
  type MemberId,
  type Micros,
  NO_POSITION,
  type ProposedType,
  type Role,
  type Term,
} from "./types.js";
