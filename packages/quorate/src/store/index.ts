/**
 * A pure multi-version key-value store with etcd's semantics. The same code runs in the server, the simulator and a browser.
 * Start reading at machine.ts (the replicated state machine) and mvcc/mvcc.ts (the store itself).
 */
export * from "./auth/index.js";
export { type Alarm, AlarmType } from "./cluster/alarms.js";
export { alarmCommand, announcementCommand, leaseCheckpointCommand } from "./cluster/compat.js";
export {
  announcedVersion,
  FeatureVersion,
  raiseFeatureVersionCommand,
  SUPPORTED_FEATURE_VERSION,
} from "./cluster/feature-version.js";
export { startRevisionCommand } from "./cluster/start-revision.js";
export { commandText, commandWrites, quoted } from "./command-table.js";
export { CommandKind, decodeAttributes, encodeAttributes, encodeCommand, type MemberAttributes } from "./commands.js";
export {
  decodeLeaseExpiry,
  decodeLeaseGrant,
  decodeRenewedTtls,
  encodeLeaseExpiry,
  encodeLeaseGrant,
  encodeLeaseIds,
  type LeaseExpiry,
  MAX_LEASE_TTL,
} from "./leases/commands.js";
export { LEASE_POLL_MS, LeaseKeeper } from "./leases/keeper.js";
export type { Lease, LeaseTable } from "./leases/table.js";
export { type LeaseMember, LeaseTimer } from "./leases/timer.js";
export { KvMachine, type KvMachineOptions } from "./machine.js";
export { MAX_BUMPED_REVISION } from "./max-revision.js";
export { OperationCounts } from "./mvcc/counts.js";
export type { HistoryHash } from "./mvcc/history-hash.js";
export type { RangeChunk } from "./mvcc/range-chunk.js";
export { decodeResult, encodeResponseWithHeader, type ResponseOrigin } from "./results.js";
export { isStoreSnapshot } from "./snapshot/reader.js";
export { CHUNK_BYTES, SnapshotError } from "./snapshot/writer.js";
export { sorting } from "./sorting.js";
export { inOneGo, STEP_KEYS, type Steps } from "./steps.js";
export * from "./watch/index.js";
