/** Reads and writes etcd's snapshot files: a bbolt database, followed by its SHA-256 hash. */
import { createHash, randomBytes } from "node:crypto";
import { existsSync, lstatSync, readSync } from "node:fs";
import { type FileHandle, open, rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { publishFile } from "@quorate/raft/internal/node";
import { SHA256_BYTES } from "../../api/maintenance/etcd-snapshot.js";
import { BoltReader, EtcdSnapshotError, type Imported, importingFromEtcd } from "../../store/etcd-snapshot/index.js";
import { CommandFailure } from "../failure.js";
import type { Chunk } from "./download.js";
import { refuseKinds } from "./file-kind.js";
import type { ProgressDisplay } from "./progress.js";

/** Every page size is a multiple of this, so the file's size shows whether a hash follows the database. */
const SECTOR_BYTES = 512;
const READ_BYTES = 1024 * 1024;

export interface ReadOptions {
  readonly skipHashCheck: boolean;
  readonly maxMemoryBytes: number;
}

/** Throws for a file that is recognizably something else. */
export function refuseUnlessEtcdSnapshot(path: string): void {
  const database = join(path, "member", "snap", "db");
  refuseKinds(path, {
    backup: "is a Quorate backup, not an etcd snapshot: use quorate restore",
    empty: "is empty: create a snapshot with etcdctl snapshot save",
    directory: existsSync(database)
      ? `is a data directory of etcd: create a snapshot with etcdctl snapshot save, or stop etcd and import ${database} with --skip-hash-check`
      : "is a directory: specify a file from etcdctl snapshot save",
  });
}

export async function readEtcdSnapshot(path: string, options: ReadOptions, progress: ProgressDisplay): Promise<Imported> {
  const file = await open(path, "r");
  try {
    const before = await file.stat();
    const { size } = before;
    // This validates the meta pages, so that a truncated or foreign file is not reported as a hash mismatch.
    const reader = new BoltReader({ size, read: (position, length) => readExactly(file, position, length) });
    if (!options.skipHashCheck) await verifyHash(file, path, size, progress);
    const steps = importingFromEtcd(reader, options.maxMemoryBytes);
    let step = steps.next();
    for (; step.done !== true; step = steps.next()) {
      progress.onProgress({ activity: "reading", path, bytes: reader.bytesRead, totalBytes: size });
      await setImmediate();
    }
    if ((await file.stat()).mtimeMs !== before.mtimeMs)
      throw new EtcdSnapshotError("changed while it was read: stop etcd first, or use etcdctl snapshot save");
    return step.value;
  } catch (error) {
    throw error instanceof EtcdSnapshotError ? new CommandFailure(`${path} ${error.message}`, 1, error) : error;
  } finally {
    await file.close();
  }
}

function readExactly(file: FileHandle, position: number, length: number): Uint8Array {
  // Not a Buffer, whose `subarray` is several times slower.
  const bytes = new Uint8Array(length);
  for (let at = 0; at < length;) {
    const count = readSync(file.fd, bytes, at, length - at, position + at);
    if (count === 0) throw new EtcdSnapshotError("became shorter while it was read: wait until it is complete");
    at += count;
  }
  return bytes;
}

async function verifyHash(file: FileHandle, path: string, size: number, progress: ProgressDisplay): Promise<void> {
  if (size % SECTOR_BYTES !== SHA256_BYTES)
    throw new EtcdSnapshotError(
      "does not end with a SHA-256 hash, so it is truncated or was copied from member/snap/db: for such a copy, add --skip-hash-check",
    );
  const end = size - SHA256_BYTES;
  const hash = createHash("sha256");
  for (let at = 0; at < end; at += READ_BYTES) {
    progress.onProgress({ activity: "verifying", path, bytes: at, totalBytes: size });
    hash.update(readExactly(file, at, Math.min(READ_BYTES, end - at)));
    await setImmediate();
  }
  if (!hash.digest().equals(readExactly(file, end, SHA256_BYTES)))
    throw new EtcdSnapshotError("is corrupt (its SHA-256 hash does not match): copy it again, or take a new snapshot");
}

function alreadyExists(path: string): CommandFailure {
  return new CommandFailure(`${path} already exists: an export never overwrites a file; choose another name`);
}

export function refuseExisting(path: string): void {
  if (lstatSync(path, { throwIfNoEntry: false }) !== undefined) throw alreadyExists(path);
  if (!existsSync(dirname(path))) throw new CommandFailure(`the directory ${dirname(path)} does not exist: create it first`);
}

/** A name next to `path` that no other run uses. */
export function temporaryName(path: string): string {
  return `${path}.${randomBytes(4).toString("hex")}.part`;
}

/** Returns the file's size. The file gets its name only after it has been synced and verified. */
export async function writeEtcdSnapshot(path: string, chunks: AsyncIterable<Chunk>, progress: ProgressDisplay): Promise<number> {
  const temporary = temporaryName(path);
  const file = await open(temporary, "wx+", 0o600);
  try {
    let bytes = 0;
    try {
      for await (const { blob, remainingBytes } of chunks) {
        await file.writeFile(blob);
        bytes += blob.length;
        progress.onProgress({ activity: "writing", path, bytes, totalBytes: bytes + remainingBytes });
      }
      await file.sync();
      await verifyHash(file, path, bytes, progress);
    } finally {
      await file.close();
    }
    if (!(await publishFile(temporary, path))) throw alreadyExists(path);
    return bytes;
  } catch (error) {
    if (error instanceof EtcdSnapshotError)
      throw new CommandFailure(`${path} was not written: the data failed verification; try again`, 1, error);
    // Errors of a file descriptor do not name the file.
    throw error instanceof Error && "syscall" in error ? Object.assign(error, { path }) : error;
  } finally {
    await rm(temporary, { force: true });
  }
}
