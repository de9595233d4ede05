/**
 * Commits several segments atomically. A change that exceeds one segment must still be all or nothing, or half of a rewritten log
 * could replace the whole log.
 *
 * The segments are written and synced under `.tmp` names. A *commit file* with their IDs is then renamed into place, which makes
 * them part of the log. Finally, the segments are renamed and the commit file is removed. Startup completes these steps if it
 * finds a commit file, and otherwise removes the temporary segments.
 *
 * The commit file uses the name of the last possible segment, and a format above `FORMAT_VERSION`. An older version therefore
 * refuses the directory without changing it, and can open it normally once the commit has finished.
 *
 * Commit file: magic and format as in a segment, length u32, crc32c u32 over the rest, first id u64, number of segments u32.
 */
import { ByteReader, DecodeError, decoding } from "../../core/bytes.js";
import { crc32c } from "../crc32c.js";
import type { Disk } from "../ports.js";
import { perform, type Task } from "../task.js";
import { encodeChecked, PREFIX_BYTES } from "./checked-fields.js";
import { FORMAT_VERSION } from "./owner-block.js";
import { listFolder, readWhole } from "./read.js";
import { LogDamage } from "./recovery.js";
import { renameDurably, writeSynced } from "./replace-file.js";
import { LOG_FOLDER, SEGMENT_MAGIC, segmentId, segmentPath } from "./segment.js";

const COMMIT_ID = Number.MAX_SAFE_INTEGER;
const COMMIT_PATH = segmentPath(COMMIT_ID);
const COMMIT_FORMAT = FORMAT_VERSION + 1;
const FIELD_BYTES = 12;

/** The temporary path of a segment before it is committed. */
export function pendingPath(id: number): string {
  return `${segmentPath(id)}.tmp`;
}

export interface SegmentFile {
  readonly id: number;
  readonly path: string;
}

export interface LogFolder {
  /** In the order of their ids. */
  readonly segments: readonly SegmentFile[];
  /** Segments that are committed but not yet renamed. Null if there is no commit file. */
  readonly pending: readonly SegmentFile[] | null;
  /** Paths of everything else. */
  readonly others: readonly string[];
}

/** Classifies the files in the log directory, which may not exist. Changes nothing. */
export function* readLogFolder(disk: Disk): Task<LogFolder> {
  const names = yield* listFolder(disk, LOG_FOLDER);
  const isCommitted = names.some((name) => segmentId(name) === COMMIT_ID);
  const named = names.map(segmentId).filter((id): id is number => id !== null && id !== COMMIT_ID);
  const segments = named.map((id) => ({ id, path: segmentPath(id) }));
  const committed = isCommitted ? yield* readCommit(disk) : [];
  const pending = committed.filter((id) => !named.includes(id)).map((id) => ({ id, path: pendingPath(id) }));
  const known = new Set([COMMIT_PATH, ...[...segments, ...pending].map(({ path }) => path)]);
  return {
    segments: [...segments, ...pending].sort((one, other) => one.id - other.id),
    pending: isCommitted ? pending : null,
    others: names.map((name) => `${LOG_FOLDER}/${name}`).filter((path) => !known.has(path)),
  };
}

function* readCommit(disk: Disk): Task<readonly number[]> {
  const bytes = yield* readWhole(disk, COMMIT_PATH);
  const decoded = decoding(() => {
    const reader = new ByteReader(bytes);
    if (reader.u32() !== SEGMENT_MAGIC || reader.u16() !== COMMIT_FORMAT || reader.u32() !== FIELD_BYTES)
      throw new DecodeError("has an invalid header");
    if (reader.u32() !== crc32c(bytes, PREFIX_BYTES)) throw new DecodeError("has a wrong checksum");
    const read = { first: reader.u64(), count: reader.u32() };
    reader.end();
    return read;
  });
  if (!decoded.ok) throw new LogDamage(COMMIT_PATH, `it records which segments were written together, but ${decoded.reason}`);
  const { first, count } = decoded.value;
  return Array.from({ length: count }, (_, index) => first + index);
}

/** Writes the commit file under a temporary name. The segments must already be synced under their pending names. */
export function* prepareCommit(disk: Disk, first: number, count: number): Task<void> {
  const content = encodeChecked(SEGMENT_MAGIC, COMMIT_FORMAT, (fields) => {
    fields.u64(first);
    fields.u32(count);
  });
  yield* writeSynced(disk, pendingPath(COMMIT_ID), content);
  // The segments' names must be durable before the commit file's name is.
  yield* perform((done) => disk.syncDirectory(LOG_FOLDER, done));
}

/** The commit point, after which the segments are part of the log. */
export function* commitSegments(disk: Disk): Task<void> {
  yield* renameDurably(disk, pendingPath(COMMIT_ID), COMMIT_PATH);
}

/** Renames committed segments, and removes the commit file. It is safe to repeat after a crash at any point. */
export function* nameSegments(disk: Disk, pending: readonly SegmentFile[]): Task<void> {
  for (const { id, path } of pending) yield* perform((done) => disk.rename(path, segmentPath(id), done));
  yield* perform((done) => disk.syncDirectory(LOG_FOLDER, done));
  yield* perform((done) => disk.remove(COMMIT_PATH, done));
  yield* perform((done) => disk.syncDirectory(LOG_FOLDER, done));
}
