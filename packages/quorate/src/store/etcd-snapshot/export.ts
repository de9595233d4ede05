/** Converts the state of a store into an etcd database (schema.ts). */
import { encodeUtf8Lossy } from "@quorate/raft/internal/helpers";
import { compareBytes } from "../../protocol/keys.js";
import { type FrozenLeases, freezeLeases } from "../leases/records.js";
import type { KvMachine } from "../machine.js";
import { type RecordView, walkRecords } from "../mvcc/records.js";
import { sorting } from "../sorting.js";
import { STEP_KEYS, type Steps } from "../steps.js";
import { authBuckets } from "./auth-buckets.js";
import type { BoltEntry } from "./bolt-format.js";
import { type BoltBuckets, type BoltFile, planningBoltFile } from "./bolt-writer.js";
import { encodeAlarm, encodeLease, encodeRevision, encodeUint64, MEMBERSHIP_BUCKETS, MetaKey } from "./schema.js";

/**
 * Captures the state during this call. The returned steps and the file read only that frozen state, so the machine may continue
 * to apply commands and to compact.
 *
 * The file has no storage version. Every etcd from 3.4 on accepts that, and records its own.
 */
export function exportingToEtcd(machine: KvMachine): Steps<BoltFile> {
  const { records, currentRevision, compactedRevision, leases } = machine.mvcc;
  const view = records.freeze();
  // NOSPACE refers to this cluster's quota, and would keep the restored cluster from accepting writes.
  const alarms = machine.alarms.filter(({ type }) => type === "CORRUPT").map(encodeAlarm);
  return planning(freezeLeases(leases), {
    ...Object.fromEntries(MEMBERSHIP_BUCKETS.map((name) => [name, () => []])),
    ...authBuckets(machine.auth.toData()),
    alarm: () => alarms.sort(compareBytes).map((key) => ({ key, value: new Uint8Array(0) })),
    key: () => keyEntries(view, currentRevision, compactedRevision),
    meta: () => metaEntries(compactedRevision),
  });
}

function* planning({ ids, numbers }: FrozenLeases, buckets: BoltBuckets): Steps<BoltFile> {
  // bbolt orders the IDs as unsigned integers. Comparing their 32-bit halves avoids allocating a BigInt for each comparison.
  const [high, low] = [new Uint32Array(ids.length), new Uint32Array(ids.length)];
  const indexes: number[] = [];
  for (const id of ids) {
    high[indexes.length] = Number(BigInt.asUintN(32, id >> 32n));
    low[indexes.length] = Number(BigInt.asUintN(32, id));
    if (indexes.push(indexes.length) % STEP_KEYS === 0) yield;
  }
  const sorted = yield* sorting(
    indexes,
    (one, other) => (high[one] as number) - (high[other] as number) || (low[one] as number) - (low[other] as number),
  );
  function* lease(): Generator<BoltEntry, void, undefined> {
    for (const index of sorted) {
      const id = ids[index] as bigint;
      yield { key: encodeUint64(id), value: encodeLease({ id, ttl: numbers[index * 2] as number }) };
    }
  }
  return yield* planningBoltFile({ ...buckets, lease });
}

/** etcd derives the current revision from the last record and the compacted revision, one of which always has it. */
function* keyEntries(
  view: RecordView,
  revision: number,
  compactedRevision: number,
): Generator<BoltEntry | null, void, undefined> {
  for (const cursor of walkRecords(view, revision)) {
    if (cursor === null) yield null;
    else if (!cursor.isDead(compactedRevision)) {
      const { modRevision, sub, isTombstone, bytes, bodyStart, bodyLength } = cursor;
      yield { key: encodeRevision(modRevision, sub, isTombstone), value: bytes.subarray(bodyStart, bodyStart + bodyLength) };
    }
  }
}

function metaEntries(compactedRevision: number): readonly BoltEntry[] {
  if (compactedRevision < 0) return [];
  const value = encodeRevision(compactedRevision);
  return [MetaKey.finishedCompaction, MetaKey.scheduledCompaction].map((name) => ({ key: encodeUtf8Lossy(name), value }));
}
