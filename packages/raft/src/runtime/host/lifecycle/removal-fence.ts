/**
 * The removal fence is a file, such as `groups/000000000000002f.removed`, whose name records how far this host had applied the
 * group list when it last removed groups. After a restart, the list is replayed from an earlier index, at which those groups
 * still exist. Without the fence, the host would start them again, having forgotten its votes (rule 2 of reconcile-rules.ts).
 *
 * A removed group's file is renamed to the fence, so one step deletes the group and records that. Only the name of the highest
 * fence matters, so all files of a batch, and the previous fence, are renamed to the same name.
 */
import type { Index } from "../../../core/types.js";
import { ifThere, sizeOf, withFile } from "../../log/read.js";
import { writeSynced } from "../../log/replace-file.js";
import type { Disk, DiskFile } from "../../ports.js";
import { GROUPS_FOLDER } from "../../process/group-folders.js";
import { asError, call, perform, type Task, together } from "../../task.js";
import { fenceFileOf, groupFileOf } from "./group-files.js";

/** Renames in one folder wait for each other anyway. More of them would only occupy the threads that other groups need. */
const MAX_RENAMES = 2;

export class RemovalFence {
  readonly #disk: Disk;
  /** The fences that may exist, in ascending order. A crash or a failed attempt can leave several. */
  #existing: readonly Index[] = [];
  #durable: Index = 0;
  #atStartup: Index = 0;

  constructor(disk: Disk) {
    this.#disk = disk;
  }

  /** Takes the fences that startup has found, and synced. */
  load(fences: readonly Index[]): void {
    this.#existing = fences.toSorted((a, b) => a - b);
    this.#durable = this.highest;
    this.#atStartup = this.highest;
  }

  /** The highest fence that may exist, or 0. */
  get highest(): Index {
    return this.#existing.at(-1) ?? 0;
  }

  /** The highest fence that is known to survive a crash, or 0. */
  get durable(): Index {
    return this.#durable;
  }

  /** The highest fence that startup has found, or 0. */
  get atStartup(): Index {
    return this.#atStartup;
  }

  /**
   * Durably removes the files of `groups`, and records the removals up to index `through`. Returns the errors of the groups whose
   * files remain. Only one call may be in progress.
   *
   * A fence is written even if this host has no file of a removed group. Otherwise it could start that group after a crash, while
   * it replays the list, although it had confirmed the removal.
   */
  *advance(through: Index, groups: readonly number[]): Task<ReadonlyMap<number, Error>> {
    if (groups.length === 0 && through <= this.#durable) return new Map();
    // A higher fence from before a restart stays.
    const fence = Math.max(through, this.highest);
    const older = this.#existing.filter((index) => index < fence);
    // The new fence may exist even if the attempt fails.
    this.#existing = [...older, fence];
    const failures = yield* renameToFence(this.#disk, fence, older, groups);
    this.#existing = [fence];
    this.#durable = fence;
    return failures;
  }

  /** A fence still has the content of a group's file, including the name. No call of `advance` may be in progress. */
  *empty(): Task<void> {
    const disk = this.#disk;
    for (const path of this.#existing.map(fenceFileOf)) {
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
function* renameToFence(
  disk: Disk,
  fence: Index,
  older: readonly Index[],
  groups: readonly number[],
): Task<ReadonlyMap<number, Error>> {
  const failures = new Map<number, Error>();
  let renamed = 0;
  const rename = function* (path: string): Task<void> {
    if ((yield* ifThere(perform((done) => disk.rename(path, fenceFileOf(fence), done)))) !== null) renamed += 1;
  };
  const renameFileOf = function* (group: number): Task<void> {
    try {
      yield* rename(groupFileOf(group));
    } catch (error) {
      failures.set(group, asError(error));
    }
  };
  for (const index of older) yield* rename(fenceFileOf(index));
  yield* together(
    groups.map((group) => () => renameFileOf(group)),
    MAX_RENAMES,
  );
  if (renamed === 0) yield* createFence(disk, fence);
  yield* perform((done) => disk.syncDirectory(GROUPS_FOLDER, done));
  return failures;
}

/** A fence that exists is never replaced, because it would be missing for a moment. */
function* createFence(disk: Disk, fence: Index): Task<void> {
  if ((yield* ifThere(withFile(disk, fenceFileOf(fence), function* () {}))) !== null) return;
  yield* perform((done) => disk.makeDirectory(GROUPS_FOLDER, done));
  yield* writeSynced(disk, fenceFileOf(fence), function* () {});
  yield* perform((done) => disk.syncDirectory("", done));
}
