/** Leases in a snapshot: 3, id (8 bytes), time to live in seconds (8), renewedAt (8). The keys name their leases. */
import type { LeaseTable } from "./table.js";

export const LEASE_RECORD = 3;
export const LEASE_BYTES = 25;

/** Typed arrays instead of objects, because there may be a million leases. */
export interface FrozenLeases {
  readonly ids: BigInt64Array;
  /** Two per lease: time to live and renewedAt. */
  readonly numbers: Float64Array;
}

export function freezeLeases(leases: LeaseTable): FrozenLeases {
  const ids = new BigInt64Array(leases.size);
  const numbers = new Float64Array(leases.size * 2);
  let place = 0;
  for (const { id, ttl, renewedAt } of leases.all()) {
    ids[place] = id;
    numbers[place * 2] = ttl;
    numbers[place * 2 + 1] = renewedAt;
    place += 1;
  }
  return { ids, numbers };
}

export function leaseRecord({ ids, numbers }: FrozenLeases, place: number): Uint8Array {
  const bytes = new Uint8Array(LEASE_BYTES);
  const view = new DataView(bytes.buffer);
  bytes[0] = LEASE_RECORD;
  view.setBigInt64(1, ids[place] ?? 0n);
  view.setBigUint64(9, BigInt(numbers[place * 2] ?? 0));
  view.setBigUint64(17, BigInt(numbers[place * 2 + 1] ?? 0));
  return bytes;
}

/** Returns false if the record is not a valid lease. */
export function restoreLease(leases: LeaseTable, view: DataView, start: number): boolean {
  const id = view.getBigInt64(start + 1);
  const ttl = Number(view.getBigUint64(start + 9));
  const renewedAt = Number(view.getBigUint64(start + 17));
  if (id === 0n || ttl === 0 || !Number.isSafeInteger(ttl) || !Number.isSafeInteger(renewedAt)) return false;
  if (leases.get(id) !== undefined) return false;
  leases.grant(id, ttl, renewedAt);
  return true;
}
