/** Creates a user's file. No lock protects its folder, so other processes and machines may be creating the same file. */

import { type Disk, DiskError, type DiskFile } from "../ports.js";
import { call, perform, type Task } from "../task.js";
import { remove } from "./replace-file.js";

/** Creates `<path>.<8 hex digits>.part` with the first unused number from `first` on. */
export function* createTemporary(
  disk: Disk,
  path: string,
  first: number,
): Task<{ readonly name: string; readonly file: DiskFile }> {
  for (let number = first; ; number += 1) {
    const name = `${path}.${(number >>> 0).toString(16).padStart(8, "0")}.part`;
    const file = yield* createIfAbsent(disk, name);
    if (file !== null) return { name, file };
  }
}

/**
 * Durably renames a file, unless `path` exists, in which case it returns false. A plain rename could replace a file that another
 * process has just reported as written.
 */
export function* publish(disk: Disk, temporary: string, path: string): Task<boolean> {
  const isLinked = yield* call<boolean>((done) =>
    disk.link === undefined ? done(null, false) : disk.link(temporary, path, (error) => done(null, error === null)),
  );
  if (isLinked) yield* remove(disk, temporary);
  else if (!(yield* reserveAndRename(disk, temporary, path))) return false;
  yield* perform((done) => disk.syncDirectory(path.slice(0, Math.max(0, path.lastIndexOf("/"))), done));
  return true;
}

/** Without hard links, an empty file reserves the name. A crash before the rename leaves that file behind. */
function* reserveAndRename(disk: Disk, temporary: string, path: string): Task<boolean> {
  const reservation = yield* createIfAbsent(disk, path);
  if (reservation === null) return false;
  try {
    yield* perform((done) => reservation.close(done));
    yield* perform((done) => disk.rename(temporary, path, done));
    return true;
  } catch (error) {
    yield* perform((done) => disk.remove(path, () => done(null)));
    throw error;
  }
}

function* createIfAbsent(disk: Disk, path: string): Task<DiskFile | null> {
  try {
    return yield* call<DiskFile>((done) => disk.open(path, "create", done));
  } catch (error) {
    if (error instanceof DiskError && error.code === "EEXIST") return null;
    throw error;
  }
}
