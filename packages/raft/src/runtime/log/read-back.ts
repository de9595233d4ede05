/** Reads entries back from the segments of an open log, for groups that have stopped and cannot rewrite their own. */
import type { Entry, Index, LogItem } from "../../core/types.js";
import type { Disk } from "../ports.js";
import type { Task } from "../task.js";
import type { Segment } from "./full-segments.js";
import { LogReader, type SegmentToRead } from "./log-reader.js";
import { readWhole } from "./read.js";
import { type GroupBounds, segmentPath } from "./segment.js";
import { readHead } from "./segment-files.js";

const BYTES_PER_TURN = 1024 * 1024;

/**
 * Returns the entries within each group's bounds, or null for a group that has lost some. `segments` must include every segment with
 * such an entry, oldest first, so that the last record of an index is the current one. Throws at any damage, because the damaged
 * batch may have overwritten an entry. `rest` lets other work run.
 */
export function* readBack(
  disk: Disk,
  segments: readonly Segment[],
  groups: ReadonlyMap<number, GroupBounds>,
  rest: () => Task<void>,
): Task<ReadonlyMap<number, readonly Entry[] | null>> {
  const found = new Map([...groups.keys()].map((group) => [group, new Map<Index, LogItem>()]));
  for (const { id, path } of segments) {
    const [segment, next] = [yield* headOf(disk, id), yield* headOf(disk, id + 1)];
    let restAt = 0;
    for (const reading of new LogReader().read(segment, yield* readWhole(disk, path), next.header)) {
      if (reading.kind !== "batch") throw new Error(`${reading.finding.place}: ${reading.finding.what}`);
      for (const { group, item } of reading.batch.steps) if (item !== undefined) found.get(group)?.set(item.index, item);
      if (reading.at < restAt) continue;
      restAt = reading.at + BYTES_PER_TURN;
      yield* rest();
    }
  }
  return new Map(
    [...groups].map(([group, { start, last }]) => {
      const items = Array.from({ length: last.index - start.index }, (_, at) => found.get(group)?.get(start.index + 1 + at));
      return [group, items.every((item) => item !== undefined && item.type !== "lost") ? items : null];
    }),
  );
}

function* headOf(disk: Disk, id: number): Task<SegmentToRead> {
  const head = yield* readHead(disk, { id, path: segmentPath(id) });
  if (head.segment === null) throw new Error(`${segmentPath(id)} ${head.wrong}`);
  return head.segment;
}
