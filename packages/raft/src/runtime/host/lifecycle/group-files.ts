/**
 * Records which groups a data directory holds. Each group that the host has opened has a small checksummed file, such as
 * `groups/0000002a.group`, with its name and initial members. Its snapshots are in `groups/0000002a/snapshots`.
 *
 * The file is durable before the group sends its first message, and is the first thing to go when the group is removed
 * (removal-fence.ts). Startup therefore knows every group whose votes are in the log, without asking any peer.
 *
 * File: magic u32, format u16, length u32, crc32c u32, then the record (see `writeGroup`). Format 2 is for a group that is closed
 * (group-closer.ts), and continues with its report: lastIndex u64, lastTerm u64, and the two lists of voters. Format 3 is for a group
 * that has a tombstone (group-eraser.ts), and continues with the tombstone, the state of the data u8, and an optional report. Every start
 * of a group first rewrites its file without a report, so a group that may have run again is never taken for closed.
 */

import { ByteReader, decoding } from "../../../core/bytes.js";
import type { Index } from "../../../core/types.js";
import { crc32c } from "../../crc32c.js";
import { encodeChecked, PREFIX_BYTES } from "../../log/checked-fields.js";
import { GROUP } from "../../log/group-log.js";
import { listFolder, readWhole } from "../../log/read.js";
import { REMEDY } from "../../log/remedy.js";
import { writeSynced } from "../../log/replace-file.js";
import type { Disk } from "../../ports.js";
import { folderOf, GROUPS_FOLDER, groupsIn } from "../../process/group-folders.js";
import { perform, type Task, together } from "../../task.js";
import { type Field, listOf, oneOf, optional, struct, text, u64 } from "../../wire/fields.js";
import type { GroupReport } from "../../wire/host-notes.js";
import { MAX_MEMBER_ID_BYTES } from "../../wire/messages.js";
import type { Tombstone } from "../../wire/notes.js";
import { TOMBSTONE } from "../../wire/notes.js";
import type { GroupRecord } from "../list/group-record.js";
import { readGroup, writeGroup } from "../list/group-record.js";

const MAGIC = 0x50555247;
const FORMAT = 1;
const FORMAT_CLOSED = 2;
const FORMAT_TOMBSTONE = 3;

const VOTERS = listOf(text(MAX_MEMBER_ID_BYTES), 64, "voters");
const REPORT: Field<Omit<GroupReport, "group" | "isRunning">> = struct({
  lastIndex: u64,
  lastTerm: u64,
  voters: VOTERS,
  votersOutgoing: VOTERS,
});

/** What the directory holds of a group with a tombstone: data that is being deleted, none, or what it has received since its return. */
const DATA_STATES = ["obsolete", "deleted", "new"] as const;

/** It stays until the group is removed, or a later one replaces it. */
export interface StoredTombstone extends Tombstone {
  readonly data: (typeof DATA_STATES)[number];
}

/** Whether nothing may be read of the group but its file, its term and its vote. */
export function isEmptied(tombstone: StoredTombstone | null | undefined): boolean {
  return tombstone != null && tombstone.data !== "new";
}

export interface GroupFile {
  readonly record: GroupRecord;
  /** What this host knew of the group when it closed it. Null if the group is not closed. */
  readonly closedWith: GroupReport | null;
  readonly tombstone: StoredTombstone | null;
}

export const groupFileOf = (group: number): string => `${folderOf(group)}.group`;
export const fenceFileOf = (through: Index): string => `${GROUPS_FOLDER}/${through.toString(16).padStart(16, "0")}.removed`;

export interface GroupFiles {
  readonly files: readonly GroupFile[];
  /** The indexes in the names of the removal fences. A crash can leave several. */
  readonly fences: readonly Index[];
  /** The groups that have a folder or an unfinished file, whether or not they have a record. */
  readonly folders: readonly number[];
}

/** Throws if a file is corrupt, because only that file identifies the owner of the group's votes in the log. */
export function* readGroupFiles(disk: Disk): Task<GroupFiles> {
  const names = yield* listFolder(disk, GROUPS_FOLDER);
  if (names.length === 0) return { files: [], fences: [], folders: [] };
  // A killed process may have left these names only in the cache, and groups are about to write beneath them.
  yield* perform((done) => disk.syncDirectory(GROUPS_FOLDER, done));
  const numbersIn = (pattern: RegExp): number[] =>
    names.filter((name) => pattern.test(name)).map((name) => Number.parseInt(name, 16));
  return {
    files: yield* together(groupsIn(names).map((group) => () => readGroupFile(disk, group))),
    fences: numbersIn(/^[0-9a-f]{16}\.removed$/),
    folders: numbersIn(/^[0-9a-f]{8}(\.group\.tmp)?$/).filter((group) => group !== GROUP),
  };
}

export function* readGroupFile(disk: Disk, group: number): Task<GroupFile> {
  const path = groupFileOf(group);
  const bytes = yield* readWhole(disk, path);
  const decoded = decoding(() => {
    const reader = new ByteReader(bytes);
    const [magic, format, length] = [reader.u32(), reader.u16(), reader.u32()];
    if (magic !== MAGIC || format < FORMAT || format > FORMAT_TOMBSTONE || length !== bytes.length - PREFIX_BYTES) return null;
    if (reader.u32() !== crc32c(bytes, PREFIX_BYTES, bytes.length)) return null;
    const record = readGroup(reader, group);
    const tombstone = format === FORMAT_TOMBSTONE ? { ...TOMBSTONE.read(reader), data: oneOf(DATA_STATES).read(reader) } : null;
    const report = format === FORMAT ? null : (tombstone === null ? REPORT : optional(REPORT)).read(reader);
    reader.end();
    return { record, closedWith: report === null ? null : { group, isRunning: false, ...report }, tombstone };
  });
  if (decoded.ok && decoded.value !== null) return decoded.value;
  throw new Error(`${disk.location}/${path} is damaged: the group that these votes belong to is unknown. ${REMEDY}`);
}

/** Durable when it returns, with the folders for the groups' snapshots. */
export function* writeGroupFiles(disk: Disk, files: readonly Omit<GroupFile, "closedWith">[]): Task<void> {
  yield* together(files.map((file) => () => writeGroupFile(disk, file)));
  yield* perform((done) => disk.syncDirectory(GROUPS_FOLDER, done));
  yield* perform((done) => disk.syncDirectory("", done));
}

/** Replaces the files of groups that have been closed. */
export function* writeClosedFiles(disk: Disk, files: readonly GroupFile[]): Task<void> {
  yield* together(files.map((file) => () => replaceGroupFile(disk, file)));
  yield* perform((done) => disk.syncDirectory(GROUPS_FOLDER, done));
}

function* writeGroupFile(disk: Disk, { record, tombstone }: Omit<GroupFile, "closedWith">): Task<void> {
  const folder = folderOf(record.group);
  yield* perform((done) => disk.makeDirectory(`${folder}/snapshots`, done));
  yield* perform((done) => disk.syncDirectory(folder, done));
  yield* replaceGroupFile(disk, { record, closedWith: null, tombstone });
}

function* replaceGroupFile(disk: Disk, { record, closedWith, tombstone }: GroupFile): Task<void> {
  const format = tombstone !== null ? FORMAT_TOMBSTONE : closedWith !== null ? FORMAT_CLOSED : FORMAT;
  const content = encodeChecked(MAGIC, format, (fields) => {
    writeGroup(fields, record);
    if (tombstone !== null) {
      TOMBSTONE.write(fields, tombstone);
      oneOf(DATA_STATES).write(fields, tombstone.data);
      optional(REPORT).write(fields, closedWith);
    } else if (closedWith !== null) REPORT.write(fields, closedWith);
  });
  const path = groupFileOf(record.group);
  const temporary = `${path}.tmp`;
  yield* writeSynced(disk, temporary, content);
  yield* perform((done) => disk.rename(temporary, path, done));
}
