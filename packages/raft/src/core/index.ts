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
export { isTransferring, type TransferEnd, type TransferRefusal } from "./election/transfer.js";
export { errorMessage } from "./error-message.js";
export * from "./event.js";
export { TABLE } from "./handlers.js";
export { InvariantViolation, invariant } from "./invariants.js";
export * from "./membership/configuration.js";
export { decodeConfiguration, encodeConfiguration } from "./membership/configuration-codec.js";
export type { MembershipOutcome } from "./membership/membership.js";
export type { MembershipChange, MembershipRefusal } from "./membership/membership-change.js";
export {
  isJoint,
  isLearner,
  isSoleVoter,
  isVoter,
  majority,
  quorumValue,
  replicationTargets,
  type VoteOutcome,
  voteOutcome,
} from "./membership/quorum.js";
export * from "./message.js";
export { checkOptions, DEFAULT_OPTIONS, type RaftOptions } from "./options.js";
export * from "./output.js";
export { Raft } from "./raft.js";
export type { LeaseRefusal } from "./reads/lease.js";
export { RaftLog } from "./replication/log.js";
export type { ProposeOutcome, ProposeRefusal } from "./replication/log-append.js";
export type { CatchUp, Inflight, Progress, RemovalNotice, SnapshotTransfer } from "./replication/progress.js";
export type { RaftStart } from "./start.js";
export type { ConfigurationAt } from "./state.js";
export * from "./types.js";
export { decodeUtf8, encodeUtf8Lossy } from "./utf8.js";
