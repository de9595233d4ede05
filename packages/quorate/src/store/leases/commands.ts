/**
 * The commands for leases: their encoding, and what they change. The member that proposes a grant chooses the id and the time to
 * live.
 *
 *     leaseGrant    etcdserverpb.LeaseGrantRequest, with TTL and ID set, and optionally a deadline (field 1001), which older
 *                   builds skip
 *     leaseRevoke   etcdserverpb.LeaseRevokeRequest
 *     leaseRenew    ids (field 1, repeated); returns the TTL of each (field 1, repeated), 0 if there is no such lease
 *     leaseExpire   id (field 1), renewedAt (field 2): ends the lease if it was not renewed since
 */
import { LEASE_EXISTS, LEASE_NOT_FOUND, LEASE_TTL_TOO_LARGE, type StoreFault, TOO_MANY_LEASES } from "../../protocol/faults.js";
import { compareKeys } from "../../protocol/keys.js";
import { WireReader, WireWriter } from "../../protocol/wire-format.js";
import type { MvccStore } from "../mvcc/mvcc.js";
import { beginDone, encodeFault } from "../results.js";
import { sorting } from "../sorting.js";
import { STEP_KEYS, type Steps } from "../steps.js";
import { LEASES_LIMIT } from "./table.js";

/** In seconds, as in etcd. */
export const MAX_LEASE_TTL = 9_000_000_000;

export interface LeaseGrant {
  readonly id: bigint;
  readonly ttl: number;
  /** Only in a client's request: it asks for a deadline. */
  readonly isRealTime?: boolean;
  /** Only in the log; see `Lease.deadlineMs`. */
  readonly deadlineMs?: number;
}

const REAL_TIME_FIELD = 1000;
const DEADLINE_FIELD = 1001;

export interface LeaseExpiry {
  readonly id: bigint;
  readonly renewedAt: number;
}

export function encodeLeaseGrant({ id, ttl, deadlineMs = 0 }: LeaseGrant): Uint8Array {
  const writer = new WireWriter(32);
  writer.int64Field(1, ttl);
  writer.int64ExactField(2, id);
  writer.int64Field(DEADLINE_FIELD, deadlineMs);
  return writer.finish();
}

export function decodeLeaseGrant(bytes: Uint8Array, start = 0): LeaseGrant {
  const reader = new WireReader(bytes, start);
  let ttl = 0;
  let id = 0n;
  let isRealTime = false;
  let deadlineMs = 0;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x08) ttl = reader.int64();
    else if (tag === 0x10) id = reader.int64Exact();
    else if (tag === REAL_TIME_FIELD << 3) isRealTime = reader.bool();
    else if (tag === DEADLINE_FIELD << 3) deadlineMs = reader.int64();
    else reader.unknown(tag, 2);
  }
  return { id, ttl, isRealTime, deadlineMs };
}

export function encodeLeaseExpiry({ id, renewedAt }: LeaseExpiry): Uint8Array {
  const writer = new WireWriter(24);
  writer.int64ExactField(1, id);
  writer.int64Field(2, renewedAt);
  return writer.finish();
}

export function decodeLeaseExpiry(bytes: Uint8Array, start = 0): LeaseExpiry {
  const reader = new WireReader(bytes, start);
  let id = 0n;
  let renewedAt = 0;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x08) id = reader.int64Exact();
    else if (tag === 0x10) renewedAt = reader.int64();
    else reader.unknown(tag, 2);
  }
  return { id, renewedAt };
}

/** With one id, this is also an etcdserverpb.LeaseRevokeRequest. */
export function encodeLeaseIds(ids: readonly bigint[]): Uint8Array {
  const writer = new WireWriter(ids.length * 11);
  for (const id of ids) {
    writer.varint(0x08);
    writer.exactVarint(id);
  }
  return writer.finish();
}

export function decodeLeaseIds(bytes: Uint8Array, start = 0): bigint[] {
  const reader = new WireReader(bytes, start);
  const ids: bigint[] = [];
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x08) ids.push(reader.int64Exact());
    else reader.unknown(tag, 1);
  }
  return ids;
}

/** The response to `leaseRenew`: the time to live of each lease, in the order of the request. */
export function decodeRenewedTtls(body: Uint8Array): number[] {
  const reader = new WireReader(body);
  const ttls: number[] = [];
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x08) ttls.push(reader.int64());
    else reader.unknown(tag, 1);
  }
  return ttls;
}

export function applyLeaseGrant(store: MvccStore, command: Uint8Array, index: number): Uint8Array {
  const { id, ttl, deadlineMs } = decodeLeaseGrant(command, 1);
  const fault = grantFault(store, id, ttl);
  if (fault !== null) return encodeFault(fault);
  store.leases.grant(id, Math.max(1, ttl), index, deadlineMs);
  const writer = beginDone(store.currentRevision, 24);
  writer.int64ExactField(2, id);
  writer.int64Field(3, Math.max(1, ttl));
  return writer.finish();
}

function grantFault({ leases }: MvccStore, id: bigint, ttl: number): StoreFault | null {
  if (id === 0n) return LEASE_NOT_FOUND;
  if (ttl > MAX_LEASE_TTL) return LEASE_TTL_TOO_LARGE;
  if (leases.get(id) !== undefined) return LEASE_EXISTS;
  return leases.size < LEASES_LIMIT ? null : TOO_MANY_LEASES;
}

export function applyLeaseRenew(store: MvccStore, command: Uint8Array, index: number): Uint8Array {
  const ids = decodeLeaseIds(command, 1);
  const writer = beginDone(store.currentRevision, ids.length * 4);
  for (const id of ids) {
    writer.varint(0x08);
    writer.varint(store.leases.renew(id, index));
  }
  return writer.finish();
}

export function* applyingLeaseRevoke(store: MvccStore, command: Uint8Array): Steps<Uint8Array> {
  const id = decodeLeaseIds(command, 1).at(-1) ?? 0n;
  if (store.leases.get(id) === undefined) return encodeFault(LEASE_NOT_FOUND);
  yield* ending(store, id);
  return beginDone(store.currentRevision).finish();
}

export function* applyingLeaseExpire(store: MvccStore, command: Uint8Array): Steps<Uint8Array> {
  const { id, renewedAt } = decodeLeaseExpiry(command, 1);
  if (store.leases.get(id)?.renewedAt === renewedAt) {
    store.counts.expiredLeases += 1;
    yield* ending(store, id);
  }
  return beginDone(store.currentRevision).finish();
}

/** Deletes the keys of a lease at one revision, sorted, so that all members write the same history. */
function* ending(store: MvccStore, id: bigint): Steps<void> {
  const keys: string[] = [];
  for (const key of store.leases.keysOf(id)) {
    keys.push(key);
    if (keys.length % (16 * STEP_KEYS) === 0) yield;
  }
  store.leases.end(id);
  store.counts.deletes += keys.length;
  const sorted = yield* sorting(keys, compareKeys);
  for (const [index, key] of sorted.entries()) {
    if (index > 0 && index % STEP_KEYS === 0) yield;
    store.delete(key);
  }
  store.commit();
}
