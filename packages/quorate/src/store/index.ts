/**
 * A pure multi-version key-value store with etcd's semantics. The same code runs in the server, the simulator and a browser.
 * Begin reading at machine.ts (the replicated state machine) and mvcc.ts (the store itself).
 */
export { type Alarm, type AlarmName, AlarmType, alarmOf, encodeAlarm } from "./alarms.js";
export * from "./candidate-search.js";
export * from "./candidates.js";
export {
  checkDeleteRangeRequest,
  checkPutRequest,
  checkRangeRequest,
  checkTxnRequest,
  isReadOnly,
  isSerializable,
  MAX_TXN_OPS,
  mayPut,
} from "./checks.js";
export {
  CLIENT_URL_LIMIT_BYTES,
  CLIENT_URLS_LIMIT,
  CommandKind,
  decodeAttributes,
  encodeAttributes,
  encodeCommand,
  type MemberAttributes,
  NAME_LIMIT_BYTES,
} from "./commands.js";
export * from "./faults.js";
export { encodeKnowsLeases, knowsLeases, startThatKnowsLeases } from "./features.js";
export type { HistoryHash } from "./history-hash.js";
export * from "./kv-codec.js";
export { leaseCheckpointOf } from "./lease-checkpoint.js";
export {
  decodeLeaseExpiry,
  decodeLeaseGrant,
  decodeLeaseIds,
  decodeRenewedTtls,
  encodeLeaseExpiry,
  encodeLeaseGrant,
  encodeLeaseIds,
  type LeaseExpiry,
  type LeaseGrant,
  MAX_LEASE_TTL,
} from "./lease-commands.js";
export { LeaseKeeper, LOOK_EVERY_MS } from "./lease-keeper.js";
export { decodeLeaseList } from "./lease-list.js";
export { LeaseRequest, type Validity } from "./lease-request.js";
export { type LeaseMember, LeaseTimer } from "./lease-timer.js";
export { LEASES_LIMIT, type Lease, type LeaseTable } from "./leases.js";
export { KvMachine, type KvMachineOptions, MAX_BUMPED_REVISION, MEMBERS_LIMIT, type RangeResult } from "./machine.js";
export * from "./operations.js";
export { LENGTH_DELIMITED, ProtobufError, VARINT, WireReader, WireWriter } from "./protobuf.js";
export * from "./protocol.js";
export { type CommandResult, decodeResult, encodeFault, encodeResponseWithHeader, type ResponseOrigin } from "./results.js";
export { PIECE_BYTES, SnapshotError } from "./snapshot.js";
export { sorting } from "./sorting.js";
export { inOneGo, STEP_KEYS, type Steps } from "./steps.js";
export * from "./watch/index.js";
