/**
 * The history of one key: a chain of records from the newest to the oldest that compaction has left. The index has the newest.
 *
 * To find an old revision without visiting each newer one, a record also has a jump to an older record, as in a skew-binary list
 * (Myers, "An applicative random-access stack", 1983). The depth of a record determines its jump, so appending needs only the
 * previous record, older records never change, and a search takes about 2 log n steps. Compaction removes the old end of the
 * chain without changing the rest: a link to a removed record leads below the compacted revision, which nobody may read.
 */
import { NO_RECORD, type RecordCursor, type RecordHead, type RecordLog } from "./records.js";

const DEPTH_LIMIT = 0xffff_ffff;

/**
 * The index entry for a newest record: its reference, which is negative for a tombstone, so that scans see which keys exist
 * without reading the records.
 */
export function indexEntry(reference: number, tombstone: boolean): number {
  return tombstone ? -reference - 1 : reference;
}

export function entryReference(entry: number): number {
  return entry < 0 ? -entry - 1 : entry;
}

export function isTombstoneEntry(entry: number): boolean {
  return entry < 0;
}

/**
 * Sets `previous`, `depth` and `jump` of the record after `newest` (NO_RECORD: the first one), and marks `newest` as superseded
 * by it. Moves `cursor` to `newest`, if there is one, and moves `probe`.
 */
export function linkAfter(log: RecordLog, newest: number, head: RecordHead, cursor: RecordCursor, probe: RecordCursor): void {
  head.previous = NO_RECORD;
  head.jump = NO_RECORD;
  head.depth = 1;
  if (!log.find(newest, cursor)) return;
  cursor.supersededAt = head.modRevision;
  head.previous = newest;
  head.jump = newest;
  head.depth = cursor.depth === DEPTH_LIMIT ? 1 : cursor.depth + 1;
  if (!jumpsOverOne(head.depth)) head.jump = log.find(cursor.jump, probe) ? probe.jump : NO_RECORD;
}

/**
 * A depth is a sum of weights 2^k - 1 in descending order, of which only the smallest may occur twice. A record jumps over as
 * many records as its smallest weight. Returns whether that is one; otherwise the record jumps to where the previous record's
 * jump leads.
 */
function jumpsOverOne(depth: number): boolean {
  // A depth has at most 32 bits, and the largest weight in it has as many ones as it has bits, or one fewer.
  for (let rest = depth; ;) {
    if (rest <= 2) return true;
    const ones = -1 >>> Math.clz32(rest);
    if (rest === ones) return false;
    rest -= ones >>> 1;
  }
}

/**
 * Moves the cursor to the newest record at or below `revision` in the chain that begins at `newest`, and returns its reference,
 * or NO_RECORD if compaction has left none. Also moves `probe`.
 */
export function findAt(log: RecordLog, newest: number, revision: number, cursor: RecordCursor, probe: RecordCursor): number {
  let reference = newest;
  for (;;) {
    if (!log.find(reference, cursor)) return NO_RECORD;
    if (cursor.modRevision <= revision) return reference;
    const { jump } = cursor;
    reference = log.find(jump, probe) && probe.modRevision > revision ? jump : cursor.previous;
  }
}
