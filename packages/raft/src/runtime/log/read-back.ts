/** Reads entries back from the segments of an open log, for groups that have stopped, and so no longer have them in memory. */
import type { Index, LogItem } from "../../core/types.js";
import type { Disk } from "../ports.js";
import { asError, type Task } from "../task.js";
import { stepOf } from "./batch.js";
import type { EntryRun } from "./entry-runs.js";
import type { Segment } from "./full-segments.js";
import { readExactly, withFile } from "./read.js";
import { readHeader, readPayload, recordBytes } from "./record.js";
import type { GroupBounds } from "./segment.js";

/** A run with entries of a group's current log. */
interface LiveRun {
  readonly run: EntryRun;
  /** The entries after this index were overwritten. */
  readonly through: Index;
}

/**
 * Returns the entries within each group's bounds, including placeholders, and reads only their own records. `segments` must include
 * every segment with such an entry, oldest first. `rest` lets other work run, and throws to cancel.
 */
export function* readBack(
  disk: Disk,
  segments: readonly Segment[],
  groups: ReadonlyMap<number, GroupBounds>,
  rest: () => Task<void>,
): Task<ReadonlyMap<number, readonly LogItem[] | Error>> {
  // The log goes on changing during the reads.
  const plans = Array.from(groups, ([group, bounds]) => ({ group, bounds, plan: liveRuns(segments, group, bounds) }));
  const results = new Map<number, readonly LogItem[] | Error>();
  for (const { group, bounds, plan } of plans) {
    try {
      results.set(group, yield* readGroup(disk, plan, bounds));
    } catch (error) {
      results.set(group, asError(error));
    }
    yield* rest();
  }
  return results;
}

/** An entry replaces the one at its index and all later ones, so the search goes from the newest run to the oldest. */
function liveRuns(segments: readonly Segment[], group: number, { start, last }: GroupBounds): Map<Segment, LiveRun[]> {
  const plan = new Map<Segment, LiveRun[]>();
  let through = last.index;
  for (const segment of segments.toReversed()) {
    const live: LiveRun[] = [];
    for (const run of segment.runs.get(group)?.toReversed() ?? []) {
      if (through <= start.index || run.first > through) continue;
      live.push({ run, through });
      through = run.first - 1;
    }
    if (live.length > 0) plan.set(segment, live);
  }
  return plan;
}

function* readGroup(disk: Disk, plan: Map<Segment, LiveRun[]>, { start, last }: GroupBounds): Task<readonly LogItem[]> {
  const found = new Map<Index, LogItem>();
  for (const [segment, live] of plan)
    yield* withFile(disk, segment.path, function* (file) {
      for (const { run, through } of live) {
        const bytes = yield* readExactly(file, run.from, run.to - run.from);
        for (const item of itemsIn(bytes, segment, run, Math.min(run.last, through))) found.set(item.index, item);
      }
    });
  const items = Array.from({ length: last.index - start.index }, (_, at) => found.get(start.index + 1 + at));
  if (items.every((item) => item !== undefined)) return items;
  throw new Error("some of them were lost earlier");
}

function* itemsIn(bytes: Uint8Array, { id, path }: Segment, run: EntryRun, through: Index): Iterable<LogItem> {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  for (let index = run.first, at = 0; index <= through; index += 1) {
    const header = readHeader(bytes, view, at);
    // A recycled file has intact records of its earlier segment wherever the disk has lost a write.
    const isExpected = header?.segment === id && header.group === run.group && header.index === index;
    const payload = isExpected ? readPayload(bytes, at, header) : null;
    const item = header === null || payload === null ? undefined : stepOf(header, payload).item;
    if (header === null || item === undefined) throw new Error(`${path} at byte ${run.from + at}: entry ${index} is damaged`);
    yield item;
    at += recordBytes(header.payloadLength);
  }
}
