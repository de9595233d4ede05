/**
 * @quorate/raft/runtime: the platform-independent node. `openHost` opens a node on any implementation of the five ports, with a
 * callback API, and `createNodeApi` wraps it in promises. Node.js programs should import `openRaftNode` from @quorate/raft
 * instead.
 */
export { withChecksums } from "./api/checksums.js";
export * from "./api/errors.js";
export type { MachineStatus } from "./api/executor.js";
export { checkOptionNames } from "./api/given-options.js";
export type { MemberOptions, PeerOptions } from "./api/member-options.js";
export type * from "./api/node.js";
export type * from "./api/node-options.js";
export { checkAddress, checkName, checkNodeOptions, type NodeOptions } from "./api/options.js";
export { isEveryAddress } from "./api/reachable-address.js";
export { checkSecret } from "./api/secret.js";
export type { CommittedEntry, DurableStorage, KeptRecord, Results, StateMachine } from "./api/state-machine.js";
export { type ErrorReason, type ErrorSubject, type OptionNamer, StructuredError, type Wording } from "./api/structured-error.js";
export type { Stopwatch } from "./api/time-limit.js";
export { clusterIdOf } from "./cluster-id.js";
export { crc32c } from "./crc32c.js";
export * from "./deprecated.js";
export type { Alarm } from "./discovery/member.js";
export {
  checkReplicaOptions,
  type Discover,
  type DiscoveryOptions,
  type ReplicaOptions,
  type ReplicaSettings,
} from "./discovery/options.js";
export { type ClusterView, type MemberHealth, type MembershipPolicy, planMembership } from "./discovery/policy.js";
export { ReplicaHost, type ReplicaListener, type ReplicaPorts, type ReplicaStatus } from "./discovery/replica-host.js";
export { createNodeApi } from "./facade/node-api.js";
export type { RetireOptions } from "./facade/placement-api.js";
export {
  type CreateGroupOptions,
  createGroupHost,
  createHostApi,
  type LocateOptions,
  type RaftHost,
  type RaftHostOptions,
  type RaftHostStatus,
} from "./facade/raft-host.js";
export type { GroupRoute, RouteOptions } from "./facade/route.js";
export { Group } from "./group/group.js";
export { decodeSessionEntry } from "./group/session-table/request.js";
export { type ClientSession, openClientSession } from "./group/sessions/client-session.js";
export type { NodeStorage } from "./group/storage.js";
export { GroupHost } from "./host/group-host.js";
export type { HostedGroup } from "./host/local-groups.js";
export type { GroupLocation } from "./host/location.js";
export type { PlacementOptions } from "./host/placement/options.js";
export type { PlacementStatus, RetirementProgress, StuckGroup } from "./host/placement/status.js";
export type { GroupLog, GroupLogHandler, RecoveredGroup } from "./log/group-log.js";
export type { Owner } from "./log/owner-block.js";
export { LogDamage } from "./log/recovery.js";
export { incarnationText, memberId, memberName } from "./member-id.js";
export * from "./offline/index.js";
export * from "./ports.js";
export { openStorage, type StorageOptions } from "./process/data-directory.js";
export type { Identity, Joined } from "./process/identity.js";
export { awaitsFounders } from "./process/imported.js";
export { NodeHost, openHost } from "./process/node-host.js";
export { runTask, type Task } from "./task.js";
export { PROTOCOL_VERSION } from "./wire/handshake.js";
export { encodeMessage } from "./wire/messages.js";
export type { FounderRecord, FoundingNotice } from "./wire/notes.js";
export { decodeMessage } from "./wire/payload.js";
