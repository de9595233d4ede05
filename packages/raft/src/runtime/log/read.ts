/** Reading files, of which some may be missing. */
import { type Disk, DiskError, type DiskFile } from "../ports.js";
import { call, perform, runTask, type Task } from "../task.js";

/** Opens a file for reading, and always closes it afterwards. */
export function* withFile<T>(disk: Disk, path: string, body: (file: DiskFile) => Task<T>): Task<T> {
  const file = yield* call<DiskFile>((done) => disk.open(path, "read", done));
  try {
    return yield* body(file);
  } finally {
    yield* perform((done) => file.close(done));
  }
}

export function* sizeOf(file: DiskFile): Task<number> {
  return yield* call<number>((done) => file.size(done));
}

/**
 * Reads bytes that must exist, given the file's size. A short read is an I/O error, not corruption (rule: a short read proves
 * nothing).
 */
export function* readExactly(file: DiskFile, position: number, length: number, space?: Uint8Array): Task<Uint8Array> {
  const bytes = yield* call<Uint8Array>((done) => file.read(position, length, done, space));
  if (bytes.length !== length)
    throw new Error(
      `${file.path}: read ${bytes.length} bytes at offset ${position}, but expected ${length}; check the disk and restart`,
    );
  return bytes;
}

/** The whole file, or its first `max` bytes. The result may be a view of `space`, if that is large enough. */
export function* readWhole(disk: Disk, path: string, max = Number.MAX_SAFE_INTEGER, space?: Uint8Array): Task<Uint8Array> {
  return yield* withFile(disk, path, function* (file) {
    const length = Math.min(yield* sizeOf(file), max);
    return yield* readExactly(file, 0, length, length <= (space?.length ?? 0) ? space : undefined);
  });
}

/** Returns null if the file or directory does not exist. */
export function* ifThere<T>(task: Task<T>): Task<T | null> {
  try {
    return yield* task;
  } catch (error) {
    if (error instanceof DiskError && error.code === "ENOENT") return null;
    throw error;
  }
}

/** Names in a folder that may be missing. */
export function* listFolder(disk: Disk, folder: string): Task<readonly string[]> {
  return (yield* ifThere(call<readonly string[]>((done) => disk.list(folder, done)))) ?? [];
}

/**
 * Reads `[start, end)` in parts of `partBytes`. The next part is read while `each` processes the current one. With `spaces`, two
 * buffers of that size, a part is valid only until `each` returns. Otherwise a large file causes many full garbage collections.
 */
export function* readParts(
  file: DiskFile,
  start: number,
  end: number,
  partBytes: number,
  each: (bytes: Uint8Array) => Task<void>,
  spaces: readonly Uint8Array[] = [],
): Task<void> {
  const readPart = (at: number) => readExactly(file, at, Math.min(partBytes, end - at), spaces[((at - start) / partBytes) % 2]);
  const read = (at: number) => (at < end ? inBackground(() => readPart(at)) : null);
  let next = read(start);
  try {
    for (let at = start + partBytes; next !== null; at += partBytes) {
      const bytes = yield* call(next);
      next = read(at);
      yield* each(bytes);
    }
  } finally {
    // The caller may close the file only when no read is in flight.
    const pending = next;
    if (pending !== null) yield* perform((done) => pending(() => done(null)));
  }
}

/** The `spaces` for `readParts`. A file that takes one read needs none. */
export function readSpaces(length: number, partBytes: number): readonly Uint8Array[] {
  return length > partBytes ? [new Uint8Array(partBytes), new Uint8Array(partBytes)] : [];
}

type Finished<T> = (error: Error | null, result: T | null) => void;

/** Starts a task now. Returns an operation that waits for its result. */
function inBackground<T>(body: () => Task<T>): (done: Finished<T>) => void {
  let outcome: Parameters<Finished<T>> | null = null;
  let waiting: Finished<T> | null = null;
  runTask(body, (...result) => {
    outcome = result;
    waiting?.(...result);
  });
  return (done) => {
    if (outcome === null) waiting = done;
    else done(...outcome);
  };
}
