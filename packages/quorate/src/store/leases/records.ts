/**
 * Leases in a snapshot: 3, id (8 bytes), time to live in seconds (8), renewedAt (8). The keys name their leases.
 *
 * The deadlines are not in these records, because older builds would refuse a new format, and an application that uses `ttlMs`
 * could then not be rolled back. They are an additional field of the snapshot's first cluster record, which older builds skip.
 * That record exists, because members announce their feature version before the first lease is granted.
 */
import { WireReader, WireWriter } from "../../protocol/wire-format.js";
import type { LeaseTable } from "./table.js";

export const LEASE_RECORD = 3;
export const LEASE_BYTES = 25;
const DEADLINES_FIELD = 1000;
const DEADLINE_BYTES = 8;

/** Typed arrays instead of objects, because there may be a million leases. */
export interface FrozenLeases {
  readonly ids: BigInt64Array;
  /** Two per lease: time to live and renewedAt. */
  readonly numbers: Float64Array;
  /** A big-endian double per lease. Empty if no lease has a deadline. */
  readonly deadlines: DataView;
}

export function freezeLeases(leases: LeaseTable): FrozenLeases {
  const ids = new BigInt64Array(leases.size);
  const numbers = new Float64Array(leases.size * 2);
  const deadlines = new DataView(new ArrayBuffer(leases.deadlineCount === 0 ? 0 : leases.size * DEADLINE_BYTES));
  let index = 0;
  for (const { id, ttl, renewedAt, deadlineMs } of leases.all()) {
    ids[index] = id;
    numbers[index * 2] = ttl;
    numbers[index * 2 + 1] = renewedAt;
    if (deadlineMs !== 0) deadlines.setFloat64(index * DEADLINE_BYTES, deadlineMs);
    index += 1;
  }
  return { ids, numbers, deadlines };
}

/** The field to append to the first cluster record. Empty if no lease has a deadline. */
export function encodeDeadlines({ deadlines }: FrozenLeases): Uint8Array {
  const writer = new WireWriter(deadlines.byteLength + 16);
  writer.bytesField(DEADLINES_FIELD, new Uint8Array(deadlines.buffer));
  return writer.finish();
}

/** The deadlines in the body of a cluster record, or null if it has none. */
export function decodeDeadlines(body: Uint8Array): DataView | null {
  const reader = new WireReader(body);
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === ((DEADLINES_FIELD << 3) | 2)) {
      const bytes = reader.view();
      return new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    }
    reader.skip(tag);
  }
  return null;
}

export function leaseRecord({ ids, numbers }: FrozenLeases, index: number): Uint8Array {
  const bytes = new Uint8Array(LEASE_BYTES);
  const view = new DataView(bytes.buffer);
  bytes[0] = LEASE_RECORD;
  view.setBigInt64(1, ids[index] ?? 0n);
  view.setBigUint64(9, BigInt(numbers[index * 2] ?? 0));
  view.setBigUint64(17, BigInt(numbers[index * 2 + 1] ?? 0));
  return bytes;
}

/** Returns false if the record is not a valid lease. */
export function restoreLease(leases: LeaseTable, view: DataView, start: number, deadlines: DataView | null): boolean {
  const id = view.getBigInt64(start + 1);
  const ttl = Number(view.getBigUint64(start + 9));
  const renewedAt = Number(view.getBigUint64(start + 17));
  if (id === 0n || ttl === 0 || !Number.isSafeInteger(ttl) || !Number.isSafeInteger(renewedAt)) return false;
  if (leases.get(id) !== undefined) return false;
  const offset = leases.size * DEADLINE_BYTES;
  if (deadlines !== null && offset + DEADLINE_BYTES > deadlines.byteLength) return false;
  leases.grant(id, ttl, renewedAt, deadlines?.getFloat64(offset));
  return true;
}
