/** Reads entries back from the segments of an open log, for groups that have stopped, and so no longer have them in memory. */
import type { Index, LogItem } from "../../core/types.js";
import type { Disk } from "../ports.js";
import { asError, type Task } from "../task.js";
import type { ReadBatch } from "./batch.js";
import type { Segment } from "./full-segments.js";
import { LogReader, type SegmentToRead } from "./log-reader.js";
import { readWhole } from "./read.js";
import { aligned, SECTOR_BYTES } from "./record.js";
import { type GroupBounds, segmentPath } from "./segment.js";
import { readHead } from "./segment-files.js";

const BYTES_PER_TURN = 1024 * 1024;

export interface SegmentToScan extends Segment {
  /** Only for the active segment: the end of its durable batches. */
  readonly position?: number;
}

/**
 * Returns the entries within each group's bounds. `segments` must include every segment with such an entry, oldest first, so that the
 * last record of an index is the current one. Any damage fails all groups that have entries in that segment, because the damaged
 * batch may have overwritten one. `rest` lets other work run, and throws to cancel.
 */
export function* readBack(
  disk: Disk,
  segments: readonly SegmentToScan[],
  groups: ReadonlyMap<number, GroupBounds>,
  rest: () => Task<void>,
): Task<ReadonlyMap<number, readonly LogItem[] | Error>> {
  const found = new Map([...groups.keys()].map((group) => [group, new Map<Index, LogItem>()]));
  const failures = new Map<number, Error>();
  const take = ({ steps }: ReadBatch): void => {
    for (const { group, item } of steps) if (item !== undefined) found.get(group)?.set(item.index, item);
  };
  for (const segment of segments) {
    try {
      yield* scan(disk, segment, take, rest);
    } catch (error) {
      for (const group of groups.keys()) if (segment.highest.has(group)) failures.set(group, asError(error));
      yield* rest();
    }
  }
  return new Map(
    [...groups].map(([group, { start, last }]) => {
      const items = Array.from({ length: last.index - start.index }, (_, at) => found.get(group)?.get(start.index + 1 + at));
      const isWhole = items.every((item) => item !== undefined);
      return [group, failures.get(group) ?? (isWhole ? items : new Error("some of them were lost earlier"))];
    }),
  );
}

function* scan(
  disk: Disk,
  { id, path, position }: SegmentToScan,
  take: (batch: ReadBatch) => void,
  rest: () => Task<void>,
): Task<void> {
  const segment = yield* headOf(disk, id);
  const next = position === undefined ? (yield* headOf(disk, id + 1)).header : null;
  let restAt = 0;
  for (const reading of new LogReader().read(segment, yield* readWhole(disk, path, position), next, false)) {
    if (reading.kind !== "batch") throw new Error(`${reading.finding.place}: ${reading.finding.what}`);
    take(reading.batch);
    if (aligned(reading.at + reading.batch.length, SECTOR_BYTES) === position) return;
    if (reading.at < restAt) continue;
    restAt = reading.at + BYTES_PER_TURN;
    yield* rest();
  }
  if (position !== undefined) throw new Error(`${path}: its batches end before byte ${position}`);
}

function* headOf(disk: Disk, id: number): Task<SegmentToRead> {
  const head = yield* readHead(disk, { id, path: segmentPath(id) });
  if (head.segment === null) throw new Error(`${segmentPath(id)} ${head.wrong}`);
  return head.segment;
}
