/**
 * A removal marker is a file, such as `groups/000000000000002f.removed`, whose name records how far this host had applied the group
 * list when it last removed groups. After a restart, the list is replayed from an earlier index, at which those groups still exist.
 * Without the marker, the host would start them again, having forgotten its votes (rule 2 of reconcile-rules.ts).
 *
 * A removed group's file is renamed to the marker, so one step deletes the group and records that. Only the name of the highest marker
 * matters, so all files of a batch, and the previous marker, are renamed to the same name.
 */
import type { Index } from "../../../core/types.js";
import { ifThere, sizeOf, withFile } from "../../log/read.js";
import { writeSynced } from "../../log/replace-file.js";
import type { Disk, DiskFile } from "../../ports.js";
import { GROUPS_FOLDER } from "../../process/group-folders.js";
import { asError, call, perform, type Task, together } from "../../task.js";
import { groupFileOf, markerFileOf } from "./group-files.js";

/** Renames in one folder wait for each other anyway. More of them would only occupy the threads that other groups need. */
const MAX_RENAMES = 2;

export class RemovalMarkers {
  readonly #disk: Disk;
  /** The markers that may exist, in ascending order. A crash or a failed attempt can leave several. */
  #existing: readonly Index[] = [];
  #durable: Index = 0;
  #atStartup: Index = 0;

  constructor(disk: Disk) {
    this.#disk = disk;
  }

  /** Takes the markers that startup has found, and synced. */
  load(markers: readonly Index[]): void {
    this.#existing = markers.toSorted((a, b) => a - b);
    this.#durable = this.highest;
    this.#atStartup = this.highest;
  }

  /** The highest marker that may exist, or 0. */
  get highest(): Index {
    return this.#existing.at(-1) ?? 0;
  }

  /** The highest marker that startup has found, or 0. */
  get atStartup(): Index {
    return this.#atStartup;
  }

  /**
   * Durably removes the files of `groups`, and records the removals up to index `through`. Returns the errors of the groups whose
   * files remain. Only one call may be in progress.
   *
   * A marker is written even if this host has no file of a removed group. Otherwise it could start that group after a crash, while it
   * replays the list, although it had confirmed the removal.
   */
  *record(through: Index, groups: readonly number[]): Task<ReadonlyMap<number, Error>> {
    if (groups.length === 0 && through <= this.#durable) return new Map();
    // A higher marker from before a restart stays.
    const marker = Math.max(through, this.highest);
    const older = this.#existing.filter((index) => index < marker);
    // The new marker may exist even if the attempt fails.
    this.#existing = [...older, marker];
    const failures = yield* renameToMarker(this.#disk, marker, older, groups);
    this.#existing = [marker];
    this.#durable = marker;
    return failures;
  }

  /** A marker still has the content of a group's file, including the name. No call of `record` may be in progress. */
  *empty(): Task<void> {
    const disk = this.#disk;
    for (const path of this.#existing.map(markerFileOf)) {
      if (((yield* ifThere(withFile(disk, path, sizeOf))) ?? 0) === 0) continue;
      // If a crash could still undo the rename, the group's file would come back empty, and the host would refuse to start.
      yield* perform((done) => disk.syncDirectory(GROUPS_FOLDER, done));
      const file = yield* call<DiskFile>((done) => disk.open(path, "write", done));
      try {
        yield* perform((done) => file.truncate(0, done));
        yield* perform((done) => file.sync(done));
      } finally {
        yield* perform((done) => file.close(done));
      }
    }
  }
}

/** Any of the files may be missing, because an earlier attempt renamed it and then failed. */
function* renameToMarker(
  disk: Disk,
  marker: Index,
  older: readonly Index[],
  groups: readonly number[],
): Task<ReadonlyMap<number, Error>> {
  const failures = new Map<number, Error>();
  let renamed = 0;
  const rename = function* (path: string): Task<void> {
    if ((yield* ifThere(perform((done) => disk.rename(path, markerFileOf(marker), done)))) !== null) renamed += 1;
  };
  const renameFileOf = function* (group: number): Task<void> {
    try {
      yield* rename(groupFileOf(group));
    } catch (error) {
      failures.set(group, asError(error));
    }
  };
  for (const index of older) yield* rename(markerFileOf(index));
  yield* together(
    groups.map((group) => () => renameFileOf(group)),
    MAX_RENAMES,
  );
  if (renamed === 0) yield* createMarker(disk, marker);
  yield* perform((done) => disk.syncDirectory(GROUPS_FOLDER, done));
  return failures;
}

/** A marker that exists is never replaced, because it would be missing for a moment. */
function* createMarker(disk: Disk, marker: Index): Task<void> {
  if ((yield* ifThere(withFile(disk, markerFileOf(marker), function* () {}))) !== null) return;
  yield* perform((done) => disk.makeDirectory(GROUPS_FOLDER, done));
  yield* writeSynced(disk, markerFileOf(marker), function* () {});
  yield* perform((done) => disk.syncDirectory("", done));
}
