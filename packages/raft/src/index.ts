/**
 * @quorate/raft: Raft consensus for a Node.js program.
 *
 * ```ts
 * const counter = defineMachine({
 *   version: 1,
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
export { openReplica, type Replica, type ReplicaExtras } from "./replica.js";
export type { MachineStatus } from "./runtime/api/executor.js";
export type { MemberOptions, PeerOptions } from "./runtime/api/member-options.js";
export type { HostObjects, ObjectKinds } from "./runtime/api/object-kinds.js";
export type { DurableStorage, KeptRecord, Results } from "./runtime/api/state-machine.js";
export type { ErrorSubject, OptionNamer, Wording } from "./runtime/api/structured-error.js";
export type { Alarm } from "./runtime/discovery/member.js";
export type { Discover, DiscoveryOptions, ReplicaOptions } from "./runtime/discovery/options.js";
export type { ReplicaStatus } from "./runtime/discovery/replica-host.js";
export type { BackupCallOptions, RestoreGroupOptions } from "./runtime/facade/backup-api.js";
export type { NamePage } from "./runtime/facade/object-list.js";
export type { RetireOptions } from "./runtime/facade/placement-api.js";
export type { CreateGroupOptions, LocateOptions, RaftHost, RaftHostOptions, RaftHostStatus } from "./runtime/facade/raft-host.js";
export type { GroupRoute, RouteOptions } from "./runtime/facade/route.js";
export type { BackupHead } from "./runtime/group/snapshots/backup-file.js";
export type { ClusterBackup } from "./runtime/host/backups/cluster-backup.js";
export type { ClusterRestore } from "./runtime/host/backups/cluster-restore.js";
export type { BackupProgress, GroupFailure } from "./runtime/host/backups/manifest.js";
export type { GroupLocation } from "./runtime/host/locating/location.js";
export type { PlacementOptions } from "./runtime/host/placement/options.js";
export type { PlacementStatus, RetirementProgress, StuckGroup } from "./runtime/host/placement/status.js";
export {
  type AbortSignalLike,
  type ChangeOptions,
  type CloseOptions,
  type CommittedEntry,
  type ConfigurationStatus,
  type Consistency,
  type Divergence,
  type ErrorReason,
  type EventOptions,
  type Founder,
  type LeaderHint,
  type MemberStatus,
  type Membership,
  type MembershipProgress,
  type MembershipResult,
  type NewMember,
  type NodeBackupOptions,
  type NodeEvent,
  type NodeLogger,
  type NodeReadiness,
  type NodeStatus,
  type OpenSessionOptions,
  type Outcome,
  type OutOfReach,
  type PeerStatus,
  type PeerTlsOptions,
  type ProposeOptions,
  type ProposeResult,
  type PurgeOptions,
  type PurgeResult,
  RaftError,
  type RaftErrorCode,
  type RaftNode,
  type RaftNodeOptions,
  type ReadOptions,
  type Retry,
  type Session,
  type SessionPosition,
  type SessionStatus,
  type StateMachine,
  StructuredError,
  type TlsPolicy,
  type TransferOptions,
  withChecksums,
} from "./runtime/index.js";
export type { Degree } from "./runtime/log/finding.js";
export type { Owner } from "./runtime/log/owner-block.js";
export type { FoundEntry } from "./runtime/offline/found-log.js";
export type { RecoveryRequest } from "./runtime/offline/recover.js";
export type { FoundConfiguration, FoundGroup, FoundSnapshot } from "./runtime/offline/scan-directory.js";
export type { FoundSegment } from "./runtime/offline/scan-log.js";
export type { NewCluster, NewClusterMade } from "./runtime/offline/source-state.js";
export type { Identity, Joined } from "./runtime/process/identity.js";
export type { FounderRecord } from "./runtime/wire/notes.js";
