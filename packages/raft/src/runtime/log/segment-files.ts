/** Lists and reads the segment files of a log, and determines which are part of it. Changes nothing. */
import type { Disk } from "../ports.js";
import type { Task } from "../task.js";
import type { SegmentFile } from "./commit-file.js";
import type { SegmentToRead } from "./log-reader.js";
import { readExactly, sizeOf, withFile } from "./read.js";
import { decodeSegmentHeader, MAX_HEADER_BYTES } from "./segment.js";

/** How much of a header is read before its length is known. */
const HEADER_READ_BYTES = 64 * 1024;
/** A longer header is read again, with this many times as many bytes. */
const GROWTH = 8;

/**
 * The start of the newest run of consecutive IDs. Earlier files were left behind by a removal, or by the rewrite of a corrupt
 * log.
 */
export function newestRun(files: readonly SegmentFile[]): number {
  const first = files.findLastIndex(({ id }, index) => index > 0 && id !== (files[index - 1]?.id ?? 0) + 1);
  return Math.max(0, first);
}

export type SegmentHead =
  | { readonly size: number; readonly segment: SegmentToRead }
  /** `wrong` explains why the header is unreadable, phrased to follow the file's name. */
  | { readonly size: number; readonly segment: null; readonly wrong: string };

export function* readHead(disk: Disk, { id, path }: SegmentFile): Task<SegmentHead> {
  return yield* withFile(disk, path, function* (file): Task<SegmentHead> {
    const size = yield* sizeOf(file);
    let decoded = decodeSegmentHeader(yield* readExactly(file, 0, Math.min(size, HEADER_READ_BYTES)));
    for (let read = HEADER_READ_BYTES; !decoded.ok && read < Math.min(size, MAX_HEADER_BYTES); read *= GROWTH)
      decoded = decodeSegmentHeader(yield* readExactly(file, 0, Math.min(size, GROWTH * read)));
    if (!decoded.ok) return { size, segment: null, wrong: decoded.reason };
    const { header, length } = decoded.value;
    if (header.id !== id) return { size, segment: null, wrong: `has the header of segment ${header.id}` };
    return { size, segment: { path, header, headerLength: length } };
  });
}
