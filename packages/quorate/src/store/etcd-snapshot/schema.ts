/**
 * How etcd 3.4 to 3.7 lays out its data in bbolt. Integers are big-endian.
 *
 *     bucket      key                                              value
 *     key         revision (8), "_", sub (8), "t" for a tombstone   mvccpb.KeyValue
 *     meta        scheduledCompactRev, finishedCompactRev          a revision, as above
 *                 storageVersion (since 3.6)                       text, such as 3.6.0
 *     lease       lease ID (8)                                     ID (field 1), TTL (field 2)
 *     alarm       member ID (field 1), alarm type (field 2)        empty
 *     auth...     see auth-buckets.ts
 *
 * The other buckets and meta keys describe the members and the Raft log, which a restore replaces.
 */
import { WireReader, WireWriter } from "../../protocol/wire-format.js";
import { type Alarm, AlarmType } from "../cluster/alarms.js";
import type { LeaseGrant } from "../leases/commands.js";
import { corrupt, EtcdSnapshotError, viewOf } from "./bolt-format.js";

export const MEMBERSHIP_BUCKETS = ["cluster", "members", "members_removed"] as const;
export const DATA_BUCKETS = ["alarm", "auth", "authRoles", "authUsers", "key", "lease", "meta"] as const;

export const MetaKey = {
  finishedCompaction: "finishedCompactRev",
  scheduledCompaction: "scheduledCompactRev",
  storageVersion: "storageVersion",
} as const;

/** Leaves half of the safe integers for later writes. */
const MAX_REVISION = 2 ** 52;
const REVISION_BYTES = 17;
const UNDERSCORE = 0x5f;
const TOMBSTONE_MARK = 0x74;
const TWO_TO_32 = 4_294_967_296;

export interface Revision {
  readonly main: number;
  readonly sub: number;
  readonly isTombstone: boolean;
}

export function encodeRevision(main: number, sub = 0, isTombstone = false): Uint8Array {
  const bytes = new Uint8Array(REVISION_BYTES + (isTombstone ? 1 : 0));
  putUint32(bytes, 0, Math.floor(main / TWO_TO_32));
  putUint32(bytes, 4, main % TWO_TO_32);
  bytes[8] = UNDERSCORE;
  putUint32(bytes, 13, sub);
  if (isTombstone) bytes[REVISION_BYTES] = TOMBSTONE_MARK;
  return bytes;
}

/** A DataView would move each of these small arrays off the heap, which takes far longer than the rest of an export. */
function putUint32(bytes: Uint8Array, at: number, value: number): void {
  for (let offset = 0; offset < 4; offset += 1) bytes[at + offset] = value >>> (24 - 8 * offset);
}

export function decodeRevision(bytes: Uint8Array): Revision {
  const view = viewOf(bytes);
  const isTombstone = bytes.length === REVISION_BYTES + 1 && bytes[REVISION_BYTES] === TOMBSTONE_MARK;
  if ((bytes.length !== REVISION_BYTES && !isTombstone) || bytes[8] !== UNDERSCORE || view.getUint32(9) !== 0)
    throw corrupt("it has a malformed revision");
  const main = view.getUint32(0) * TWO_TO_32 + view.getUint32(4);
  if (main > MAX_REVISION)
    throw new EtcdSnapshotError(
      `has the revision ${view.getBigUint64(0)}, but Quorate imports revisions only up to ${MAX_REVISION}: copy the keys with etcdctl make-mirror instead`,
    );
  return { main, sub: view.getUint32(13), isTombstone };
}

export function encodeUint64(value: bigint): Uint8Array {
  const bytes = new Uint8Array(8);
  const unsigned = BigInt.asUintN(64, value);
  putUint32(bytes, 0, Number(unsigned >> 32n));
  putUint32(bytes, 4, Number(unsigned & 0xffff_ffffn));
  return bytes;
}

/** Leases and alarms are both messages of two integers. */
function encodePair(first: bigint, second: number): Uint8Array {
  const writer = new WireWriter(24);
  writer.int64ExactField(1, first);
  writer.int64Field(2, second);
  return writer.finish();
}

function decodePair(bytes: Uint8Array): readonly [bigint, number] {
  const reader = new WireReader(bytes);
  let first = 0n;
  let second = 0;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x08) first = reader.int64Exact();
    else if (tag === 0x10) second = reader.int64();
    else reader.skip(tag);
  }
  return [first, second];
}

export function encodeLease({ id, ttl }: LeaseGrant): Uint8Array {
  return encodePair(id, ttl);
}

/** Ignores the remaining TTL, which etcd records only if lease checkpoints are enabled. A lease may expire late, but not early. */
export function decodeLease(bytes: Uint8Array): LeaseGrant {
  const [id, ttl] = decodePair(bytes);
  return { id, ttl };
}

export function encodeAlarm({ memberId, type }: Alarm): Uint8Array {
  return encodePair(memberId, AlarmType[type]);
}

/** Returns null for etcd's alarm type NONE, which has no effect. */
export function decodeAlarm(bytes: Uint8Array): Alarm | null {
  const [id, number] = decodePair(bytes);
  const type = number === AlarmType.NOSPACE ? "NOSPACE" : number === AlarmType.CORRUPT ? "CORRUPT" : null;
  return type === null ? null : { memberId: BigInt.asUintN(64, id), type };
}
