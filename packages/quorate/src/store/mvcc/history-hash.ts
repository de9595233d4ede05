/**
 * The hash of the history, as in etcd's HashKV. Stores with the same history have the same hash, in Quorate and in etcd. It is
 * the CRC-32C of "key" (the name of etcd's bucket), followed by each record in order of revisions: the revision as the key in
 * etcd's database, and the mvccpb.KeyValue.
 *
 * After a compaction, etcd leaves out records up to the compacted revision, unless they are the newest of their key at the
 * requested revision. It always leaves out a tombstone at the compacted revision: versions before 3.4.34 and 3.5.16 deleted it,
 * newer ones keep it.
 *
 * One difference remains. Since 3.5.5, etcd stores the hash that it computes during a compaction, and returns it for exactly the
 * revisions of the last ten compactions. That hash includes what the compaction deleted; this one does not.
 */

import { encodeUtf8Lossy } from "@quorate/raft/core";
import { crc32c } from "@quorate/raft/runtime";
import { COMPACTED, FUTURE_REVISION, type StoreFault } from "../../protocol/faults.js";
import { STEP_KEYS, type Steps } from "../steps.js";
import type { MvccStore } from "./mvcc.js";
import { RecordCursor, type RecordView, recordBytes } from "./records.js";

const BUCKET = encodeUtf8Lossy("key");
const UNDERSCORE = 0x5f;
const TOMBSTONE_MARK = 0x74;
const TWO_TO_32 = 4_294_967_296;
/** Takes a few milliseconds. */
const STEP_BYTES = 1 << 20;

export interface HistoryHash {
  readonly hash: number;
  readonly revision: number;
  /** -1 if nothing was ever compacted. */
  readonly compactedRevision: number;
  readonly currentRevision: number;
}

/** Hashes up to the revision `asked` (0: the current one), as the store is at the first step. */
export function* hashingHistory(store: MvccStore, asked: number): Steps<HistoryHash | StoreFault> {
  const { currentRevision, compactedRevision } = store;
  if (asked > 0 && asked < compactedRevision) return COMPACTED;
  if (asked > currentRevision) return FUTURE_REVISION;
  const revision = asked === 0 ? currentRevision : asked;
  const records = store.records.freeze();
  const isNewest = (cursor: RecordCursor): boolean =>
    !cursor.isTombstone && (cursor.supersededAt === 0 || cursor.supersededAt > revision);
  // If no key is left at the revision, etcd leaves nothing out.
  let leavesOut: boolean | null = null;
  let crc = crc32c(BUCKET);
  const head = new Uint8Array(18);
  const headView = new DataView(head.buffer);
  head[8] = UNDERSCORE;
  head[17] = TOMBSTONE_MARK;
  for (const cursor of walking(records, revision)) {
    if (cursor === null) {
      yield;
      continue;
    }
    const { modRevision, isTombstone, sub } = cursor;
    if (cursor.isDead(compactedRevision) || (isTombstone && modRevision === compactedRevision)) continue;
    if (modRevision <= compactedRevision && !isNewest(cursor)) {
      leavesOut ??= yield* finding(records, revision, isNewest);
      if (leavesOut) continue;
    }
    headView.setUint32(0, Math.floor(modRevision / TWO_TO_32));
    headView.setUint32(4, modRevision % TWO_TO_32);
    headView.setUint32(13, sub);
    crc = crc32c(head, 0, isTombstone ? 18 : 17, crc);
    crc = crc32c(cursor.bytes, cursor.bodyStart, cursor.bodyStart + cursor.bodyLength, crc);
  }
  return { hash: crc, revision, compactedRevision, currentRevision };
}

function* finding(records: RecordView, revision: number, isWanted: (cursor: RecordCursor) => boolean): Steps<boolean> {
  for (const cursor of walking(records, revision)) {
    if (cursor === null) yield;
    else if (isWanted(cursor)) return true;
  }
  return false;
}

/** Yields a cursor on each record up to a revision, in order, and null when it is time for a pause. */
function* walking({ slabs, lastUsed }: RecordView, revision: number): Generator<RecordCursor | null, void, undefined> {
  const cursor = new RecordCursor();
  let count = 0;
  let bytes = 0;
  for (const [position, slab] of slabs.entries()) {
    const end = position === slabs.length - 1 ? lastUsed : slab.used;
    for (let offset = 0; offset < end; ) {
      cursor.stand(slab, offset / 8);
      if (cursor.modRevision > revision) return;
      const size = recordBytes(cursor.bodyLength);
      offset += size;
      bytes += size;
      count += 1;
      yield cursor;
      if (bytes < STEP_BYTES && count < STEP_KEYS) continue;
      bytes = 0;
      count = 0;
      yield null;
    }
  }
}
