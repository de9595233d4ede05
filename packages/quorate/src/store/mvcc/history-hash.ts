/**
 * The hash of the history, as in etcd's HashKV. Stores with the same history have the same hash, in Quorate and in etcd. It is
 * the CRC-32C of "key" (the name of etcd's bucket), followed by each record in order of revisions: the revision as the key in
 * etcd's database, and the mvccpb.KeyValue.
 *
 * After a compaction, etcd leaves out records up to the compacted revision, unless they are the newest of their key at the
 * requested revision. It always leaves out a tombstone at the compacted revision: versions before 3.4.34 and 3.5.16 deleted it,
 * newer ones keep it.
 *
 * Since 3.5.5, etcd also computes a hash during each compaction, and returns it for exactly that revision. It covers what the
 * compaction deletes, so a hash at that revision is the same before and after. `CompactionHashes` does the same.
 */

import { encodeUtf8Lossy } from "@quorate/raft/internal/helpers";
import { crc32c } from "@quorate/raft/runtime";
import { COMPACTED, FUTURE_REVISION, type StoreFault } from "../../protocol/faults.js";
import { STEP_KEYS, type Steps } from "../steps.js";
import { type RecordCursor, type RecordLog, type RecordView, walkRecords } from "./records.js";

const BUCKET = encodeUtf8Lossy("key");
const UNDERSCORE = 0x5f;
const TOMBSTONE_MARK = 0x74;
const TWO_TO_32 = 4_294_967_296;
/** As in etcd. */
const MAX_COMPACTION_HASHES = 10;

export interface HistoryHash {
  readonly hash: number;
  readonly revision: number;
  /** -1 if nothing was ever compacted. */
  readonly compactedRevision: number;
  readonly currentRevision: number;
}

type KnownHash = Omit<HistoryHash, "currentRevision">;

/** The parts of the store (mvcc.ts) that a hash depends on. */
interface HashedStore {
  readonly records: RecordLog;
  readonly compactionHashes: CompactionHashes;
  readonly currentRevision: number;
  readonly compactedRevision: number;
}

/** The hashes of this member's latest compactions. As in etcd, they are not replicated and do not survive a restart. */
export class CompactionHashes {
  private readonly known: KnownHash[] = [];
  private pending: { readonly revision: number; readonly steps: Steps<KnownHash> } | null = null;

  get busy(): boolean {
    return this.pending !== null;
  }

  /**
   * Starts to hash the records that a compaction to `revision` finds. A pending hash keeps its slabs in memory, so a compaction
   * that arrives before the previous hash is complete gets none.
   */
  start(records: RecordLog, compactedRevision: number, revision: number): void {
    this.pending ??= { revision, steps: hashing(records.freeze(), compactedRevision, revision, true) };
  }

  /** Hashes about one slab, which keeps pace with a step of sweeping. */
  step(): void {
    const step = this.pending?.steps.next();
    if (step?.done !== true) return;
    this.pending = null;
    this.known.push(step.value);
    if (this.known.length > MAX_COMPACTION_HASHES) this.known.shift();
  }

  *lookUp(revision: number): Steps<KnownHash | undefined> {
    while (this.pending?.revision === revision) {
      this.step();
      yield;
    }
    return this.known.find((each) => each.revision === revision);
  }
}

/** Hashes up to the revision `asked` (0: the current one), as the store is at the first step. */
export function* hashingHistory(store: HashedStore, asked: number): Steps<HistoryHash | StoreFault> {
  const known = asked > 0 ? yield* store.compactionHashes.lookUp(asked) : undefined;
  const { currentRevision, compactedRevision } = store;
  if (known !== undefined) return { ...known, currentRevision };
  if (asked > 0 && asked < compactedRevision) return COMPACTED;
  if (asked > currentRevision) return FUTURE_REVISION;
  const revision = asked === 0 ? currentRevision : asked;
  return { ...(yield* hashing(store.records.freeze(), compactedRevision, revision, false)), currentRevision };
}

function* hashing(records: RecordView, compactedRevision: number, revision: number, isCompaction: boolean): Steps<KnownHash> {
  const isNewest = (cursor: RecordCursor): boolean =>
    !cursor.isTombstone && (cursor.supersededAt === 0 || cursor.supersededAt > revision);
  const isKept = (cursor: RecordCursor): boolean => isNewest(cursor) || (isCompaction && cursor.modRevision === revision);
  // If no record is kept at the revision, etcd leaves nothing out. A compaction also keeps the tombstones of its own revision.
  let leavesOut: boolean | null = null;
  let crc = crc32c(BUCKET);
  const head = new Uint8Array(18);
  const headView = new DataView(head.buffer);
  head[8] = UNDERSCORE;
  head[17] = TOMBSTONE_MARK;
  for (const cursor of walkRecords(records, revision, isCompaction ? Number.POSITIVE_INFINITY : STEP_KEYS)) {
    if (cursor === null) {
      yield;
      continue;
    }
    const { modRevision, isTombstone, sub } = cursor;
    if (cursor.isDead(compactedRevision) || (isTombstone && modRevision === compactedRevision)) continue;
    if (modRevision <= compactedRevision && !isNewest(cursor)) {
      leavesOut ??= yield* someRecord(records, revision, isKept);
      if (leavesOut) continue;
    }
    headView.setUint32(0, Math.floor(modRevision / TWO_TO_32));
    headView.setUint32(4, modRevision % TWO_TO_32);
    headView.setUint32(13, sub);
    crc = crc32c(head, 0, isTombstone ? 18 : 17, crc);
    crc = crc32c(cursor.bytes, cursor.bodyStart, cursor.bodyStart + cursor.bodyLength, crc);
  }
  return { hash: crc, revision, compactedRevision };
}

function* someRecord(records: RecordView, revision: number, isWanted: (cursor: RecordCursor) => boolean): Steps<boolean> {
  for (const cursor of walkRecords(records, revision)) {
    if (cursor === null) yield;
    else if (isWanted(cursor)) return true;
  }
  return false;
}
