/**
 * Writes new segments. A change that does not fit in one segment spans several, which are committed atomically (commit-file.ts).
 */
import type { Index, LogItem } from "../../core/types.js";
import { DiskError, type DiskFile } from "../ports.js";
import { asError, perform, type Task } from "../task.js";
import { batchBytes, encodeBatch, type GroupWrite, isFromScratch } from "./batch.js";
import { commitSegments, nameSegments, pendingPath, prepareCommit } from "./commit-file.js";
import { addRuns, type EntryRuns } from "./entry-runs.js";
import type { Segment } from "./full-segments.js";
import type { LogOptions } from "./log-options.js";
import type { Owner } from "./owner-block.js";
import { aligned, SECTOR_BYTES } from "./record.js";
import { createEmpty } from "./replace-file.js";
import { EMPTY_BOUNDS, encodeSegmentHeader, type GroupBounds, LOG_FOLDER, segmentPath } from "./segment.js";

/** The state at the end of the log, which the next segment's header records. Everything before it is durable. */
export interface LogEnd {
  readonly id: number;
  readonly sequence: number;
  readonly checksum: number;
  readonly groups: ReadonlyMap<number, GroupBounds>;
}

export interface ActiveSegment extends Segment {
  readonly file: DiskFile;
  /** Where the next batch goes. */
  position: number;
}

export interface WrittenSegment {
  readonly segment: ActiveSegment;
  /** The state of the log before and after this segment. */
  readonly from: LogEnd;
  readonly end: LogEnd;
}

/** The overhead per entry, and per write. */
const ITEM_BYTES = 96;
const WRITE_BYTES = 512;

/** Splits writes into batches of at most `maxBytes`. A single larger entry gets a batch of its own. */
export function inBatches(writes: readonly GroupWrite[], maxBytes: number): readonly (readonly GroupWrite[])[] {
  const batches: GroupWrite[][] = [[]];
  let bytes = 0;
  let count = 0;
  for (const { group, batch } of writes) {
    const { hardState } = batch;
    const begin = (logStart: GroupWrite["batch"]["logStart"]): LogItem[] => {
      const entries: LogItem[] = [];
      batches.at(-1)?.push({ group, batch: { hardState, logStart, entries } });
      bytes += WRITE_BYTES;
      return entries;
    };
    let entries = begin(batch.logStart);
    for (const item of batch.entries) {
      const size = ITEM_BYTES + (item.type === "lost" ? 0 : item.data.length);
      if (count > 0 && bytes + size > maxBytes) {
        batches.push([]);
        bytes = 0;
        count = 0;
        entries = begin(null);
      }
      bytes += size;
      count += 1;
      entries.push(item);
    }
  }
  return batches;
}

/** A group's log bounds after the batch has been appended. */
export function boundsAfter(before: GroupBounds, { hardState, logStart, entries }: GroupWrite["batch"]): GroupBounds {
  let { start, last } = before;
  if (logStart !== null) {
    const { position, keepSuffix } = logStart;
    // The start moves back only if the log is erased.
    if (position.index > start.index || (isFromScratch(logStart) && entries.length === 0)) start = position;
    if (!keepSuffix || last.index < position.index) last = position;
  }
  const end = entries.at(-1);
  return { hardState, start, last: end === undefined ? last : { index: end.index, term: end.term } };
}

/** The bounds to record in a header. While a log is being rewritten, its released position may lie beyond its current end. */
export function recordedBounds({ hardState, start, last }: GroupBounds): GroupBounds {
  return { hardState, start: start.index > last.index ? last : start, last };
}

/** The header for a segment that continues the log. Its length does not depend on the segment's contents. */
export function headerAt({ id, sequence, checksum, groups }: LogEnd, owner: Owner, size = 0, durableThrough = 0): Uint8Array {
  const recorded = new Map([...groups].map(([group, bounds]) => [group, recordedBounds(bounds)]));
  const location = { id, size, firstSequence: sequence, prevChecksum: checksum };
  return encodeSegmentHeader({ ...owner, ...location, durableThrough, groups: recorded });
}

/**
 * Writes and syncs a segment under a temporary name, with as many batches from `left` as fit, and at least one. It removes them
 * from `left`. With `continues`, the remaining space stays available for later batches. Otherwise the segment ends with its last
 * batch.
 */
export function* writeSegment(
  file: DiskFile,
  owner: Owner,
  from: LogEnd,
  left: (readonly GroupWrite[])[],
  space: number,
  continues: boolean,
): Task<WrittenSegment> {
  const { id } = from;
  const groups = new Map(from.groups);
  const highest = new Map<number, Index>();
  const runs: EntryRuns = new Map();
  let { sequence, checksum } = from;
  let position = headerAt(from, owner).length;
  for (let next = left[0]; next !== undefined; next = left[0]) {
    const needed = batchBytes(next);
    if (sequence > from.sequence && position + needed > space) break;
    left.shift();
    const bytes = new Uint8Array(needed);
    const slot = { segment: id, sequence, durableThrough: sequence - 1, prevChecksum: checksum };
    const written = encodeBatch(bytes, position, slot, next);
    const at = position;
    position = aligned(at + written.length, SECTOR_BYTES);
    yield* perform((done) => file.write(at, bytes.subarray(0, position - at), done));
    sequence = written.nextSequence;
    checksum = written.checksum;
    addRuns(runs, written.runs);
    for (const { group, batch } of next) {
      groups.set(group, boundsAfter(groups.get(group) ?? EMPTY_BOUNDS, batch));
      for (const { index } of batch.entries) highest.set(group, Math.max(highest.get(group) ?? 0, index));
    }
  }
  const size = continues ? space : position;
  yield* perform((done) => file.write(0, headerAt(from, owner, size, sequence - 1), done));
  yield* perform((done) => file.sync(done));
  const segment = { id, path: segmentPath(id), file, size, position, highest, runs };
  return { segment, from, end: { id: id + 1, sequence, checksum, groups } };
}

/**
 * Returns the segments in order, with the last one still open. An error before the commit leaves the log unchanged. A later error
 * must not be retried, because only a restart can tell whether the commit took effect.
 */
export function* writeMultiSegment(
  { disk, owner, segmentBytes }: LogOptions,
  from: LogEnd,
  batches: readonly (readonly GroupWrite[])[],
): Task<readonly WrittenSegment[]> {
  const written: WrittenSegment[] = [];
  const left = [...batches];
  let end = from;
  let open: DiskFile | null = null;
  try {
    while (left.length > 0) {
      if (open !== null) yield* closeAnyway(open);
      open = null;
      open = yield* createEmpty(disk, pendingPath(end.id));
      const next: WrittenSegment = yield* writeSegment(open, owner, end, left, segmentBytes, false);
      written.push(next);
      end = next.end;
    }
    yield* prepareCommit(disk, from.id, written.length);
  } catch (error) {
    if (open !== null) yield* closeAnyway(open);
    for (let id = from.id; id <= end.id; id += 1) yield* perform((done) => disk.remove(pendingPath(id), () => done(null)));
    throw error;
  }
  try {
    yield* commitSegments(disk);
    yield* nameSegments(
      disk,
      written.map(({ from: { id } }) => ({ id, path: pendingPath(id) })),
    );
  } catch (error) {
    throw new DiskError("OTHER", "rename", LOG_FOLDER, asError(error).message);
  }
  return written;
}

/** Closes a file and ignores errors, because its content is either synced or abandoned. */
function* closeAnyway(file: DiskFile): Task<void> {
  yield* perform((done) => file.close(() => done(null)));
}
