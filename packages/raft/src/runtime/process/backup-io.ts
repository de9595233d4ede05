/** Writes and verifies the file of one group's backup, for running hosts and for the offline tools. */
import { decoding } from "../../core/bytes.js";
import { Refusal } from "../api/refusal.js";
import { type BackupContent, BackupReader, type BackupSummary } from "../group/snapshots/backup-file.js";
import { createTemporary, publish } from "../log/new-file.js";
import { ifThere, readExactly, readParts, readSpaces, sizeOf, withFile } from "../log/read.js";
import type { Disk } from "../ports.js";
import { perform, type Task } from "../task.js";

const READ_BYTES = 256 * 1024;

/** Passes the bytes of a backup to `put`, in order. */
export type Fill = (put: (bytes: Uint8Array) => Task<void>) => Task<void>;

/**
 * Writes the bytes from `fill` to a temporary file of its own, syncs and verifies it, and then renames it to `path`. With a random
 * `nonce`, no other run takes the temporary name, even if somebody deletes the file.
 */
export function* writeBackup(target: Disk, path: string, fill: Fill, nonce = 0): Task<BackupSummary> {
  const exists = `${target.location}/${path} already exists: a backup never overwrites a file; choose another name`;
  if ((yield* ifThere(withFile(target, path, sizeOf))) !== null) throw new Refusal(exists);
  const { name: part, file } = yield* createTemporary(target, path, nonce);
  try {
    try {
      let at = 0;
      yield* fill(function* (bytes) {
        yield* perform((done) => file.write(at, bytes, done));
        at += bytes.length;
      });
      yield* perform((done) => file.sync(done));
    } finally {
      yield* perform((done) => file.close(done));
    }
    const summary = yield* readBackup(target, part);
    if (!(yield* publish(target, part, path))) throw new Refusal(exists);
    return summary;
  } catch (error) {
    yield* perform((done) => target.remove(part, () => done(null)));
    throw error;
  }
}

/** Reads and verifies a whole backup. */
export function* readBackup(disk: Disk, path: string, content: BackupContent = {}): Task<BackupSummary> {
  const reader = new BackupReader(content);
  const checked = <T>(body: () => T): T => {
    const read = decoding(body);
    if (read.ok) return read.value;
    throw new Refusal(`${disk.location}/${path} ${read.reason}: it is not an intact backup, and nothing was changed`);
  };
  const push = function* (bytes: Uint8Array): Task<void> {
    checked(() => reader.push(bytes));
  };
  yield* withFile(disk, path, function* (file) {
    const size = yield* sizeOf(file);
    yield* readParts(file, 0, size, READ_BYTES, push, readSpaces(size, READ_BYTES));
  });
  return checked(() => reader.finish());
}

export function* forEachChunk(disk: Disk, path: string, each: (bytes: Uint8Array) => Task<void>, max = READ_BYTES): Task<void> {
  yield* withFile(disk, path, function* (file) {
    const size = yield* sizeOf(file);
    for (let at = 0; at < size; at += max) yield* each(yield* readExactly(file, at, Math.min(max, size - at)));
  });
}
