/**
 * Atomic file replacement. A file is renamed into place only once it is durable, so a crash leaves either the old or the new
 * content.
 */
import type { Disk, DiskFile } from "../ports.js";
import { call, perform, type Task } from "../task.js";
import { ifThere } from "./read.js";

/** Durable under its name when this returns. */
export function* replaceFile(disk: Disk, path: string, content: Uint8Array): Task<void> {
  const temporary = `${path}.tmp`;
  yield* writeSynced(disk, temporary, content);
  yield* renameDurably(disk, temporary, path);
}

/**
 * Writes and syncs a file. `content` is its bytes, or a function that writes them. The file's name may still be lost in a crash.
 */
export function* writeSynced(disk: Disk, path: string, content: Uint8Array | ((file: DiskFile) => Task<void>)): Task<void> {
  const file = yield* createEmpty(disk, path);
  try {
    if (content instanceof Uint8Array) yield* perform((done) => file.write(0, content, done));
    else yield* content(file);
    yield* perform((done) => file.sync(done));
  } finally {
    yield* perform((done) => file.close(done));
  }
}

/** Durably renames a file within one directory. */
export function* renameDurably(disk: Disk, temporary: string, path: string): Task<void> {
  yield* perform((done) => disk.rename(temporary, path, done));
  yield* perform((done) => disk.syncDirectory(path.slice(0, Math.max(0, path.lastIndexOf("/"))), done));
}

/** Creates an empty file. An abandoned file may still have this name, because even removal can fail on a full disk. */
export function* createEmpty(disk: Disk, path: string): Task<DiskFile> {
  yield* remove(disk, path);
  return yield* call<DiskFile>((done) => disk.open(path, "create", done));
}

/** Ignores a missing file. */
export function* remove(disk: Disk, path: string): Task<void> {
  yield* ifThere(perform((done) => disk.remove(path, done)));
}
