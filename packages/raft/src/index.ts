/**
 * @quorate/raft: Raft consensus for a Node.js program.
 *
 * ```ts
 * const counter = defineMachine({
 *   version: 1,
 *   strict: true,
 *   initial: { count: 0 },
 *   commands: { add: (state, by: number) => (state.count += by) },
 * });
 * const node = await openRaftNode({ id: "a", cluster, directory: "data/a", stateMachine: counter });
 * const count = await counter.client(node).add(5);
 * ```
 */

export type { Index, Micros, Role, Term } from "./core/index.js";
export * from "./machine/index.js";
export {
  type BackupSummary,
  backUpDirectory,
  checkBackup,
  type DirectoryBackup,
  type Finding,
  type InitialMember,
  importDirectory,
  inspectDirectory,
  loadBackup,
  loadDirectory,
  type OfflineProgress,
  type ProgressOptions,
  planRecovery,
  type RecoveryMade,
  type RecoveryPlan,
  Refusal,
  type RestoreMade,
  recoverDirectory,
  restoreDirectory,
  type ScannedDirectory,
  type StateRewrite,
  writeBackupFile,
} from "./offline.js";
export { type OpenExtras, openRaftHost, openRaftNode } from "./open.js";
export { askClusterId } from "./platform/tcp/ask-cluster-id.js";
export { openReplica, type Replica, type ReplicaExtras, validateReplicaOptions } from "./replica.js";
export {
  type AbortSignalLike,
  type Alarm,
  type ChangeOptions,
  type ClusterView,
  type CommittedEntry,
  type ConfigurationStatus,
  type Consistency,
  type CreateGroupOptions,
  type Discover,
  type DiscoveryOptions,
  type Divergence,
  type DurableStorage,
  type ErrorReason,
  type EventOptions,
  type Founder,
  type GroupLocation,
  type KeptRecord,
  type LeaderHint,
  type LocateOptions,
  type MachineStatus,
  type MemberHealth,
  type MemberOptions,
  type MemberStatus,
  type Membership,
  type MembershipPolicy,
  type MembershipProgress,
  type MembershipResult,
  type NewMember,
  type NodeBackupOptions,
  type NodeEvent,
  type NodeLogger,
  type NodeReadiness,
  type NodeStatus,
  type OpenSessionOptions,
  type PeerOptions,
  type PeerStatus,
  type PeerTlsOptions,
  type ProposeOptions,
  type ProposeResult,
  planMembership,
  RaftError,
  type RaftErrorCode,
  type RaftHost,
  type RaftHostOptions,
  type RaftHostStatus,
  type RaftNode,
  type RaftNodeOptions,
  type ReadOptions,
  type ReplicaOptions,
  type ReplicaStatus,
  type Session,
  type SessionPosition,
  type SessionStatus,
  type StateMachine,
  StructuredError,
  type TlsPolicy,
  withChecksums,
} from "./runtime/index.js";
