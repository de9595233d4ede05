/**
 * The Disk port on Node's file system.
 *
 * Small writes go to the page cache on the calling thread, which usually costs no more than a memory copy. They cost about ten
 * times as much when the kernel has to allocate pages first, so background writes use the thread pool. Syncs also use the thread
 * pool, so that a stalled disk blocks neither heartbeats nor the application. A file is always synced through a descriptor that
 * was open when it was written. file-calls.ts takes over when the thread pool is full.
 */
import * as fs from "node:fs";
import { basename, dirname, join } from "node:path";
import { accelerateCrc32c } from "../../runtime/crc32c.js";
import {
  type Disk,
  type DiskCallback,
  DiskError,
  type DiskErrorCode,
  type DiskFile,
  type DiskResult,
} from "../../runtime/ports.js";
import { nativeCrc32c } from "../native-crc32c.js";
import { hasFreeDescriptors, lacksDescriptors } from "../process/descriptors.js";
import { type DirectoryLock, lockDirectory } from "./directory-lock.js";
import { canBypassPool, type Done, fileCalls, realTimers } from "./file-calls.js";
import { absolutePath } from "./paths.js";
import { flushDirectory, retryWhileInUse } from "./windows.js";

const WORDS: Readonly<Record<Exclude<DiskErrorCode, "OTHER">, string>> = {
  ENOENT: "there is no such file or directory",
  EEXIST: "it already exists",
  ENOSPC: "no space is left on the disk; free some space, and the operation will be retried",
  EIO: "the disk reported an I/O error",
  EACCES: "permission denied; give this user write access, or choose another directory",
  EROFS: "the file system is read-only; mount it writable, or choose another directory",
  ENOTDIR: "a component of the path is not a directory; choose another directory",
};

/** Up to this size, a write to the page cache takes less time than a trip through the thread pool. */
const SYNCHRONOUS_WRITE_BYTES = 1024 * 1024;

/** Node's read and write calls take signed 32-bit lengths. */
const MAX_BYTES_PER_CALL = 2 ** 30;

/** The delay before another attempt to get a file descriptor. */
const DESCRIPTOR_RETRY_MS = 50;

type SystemError = NodeJS.ErrnoException;

export function diskError(error: SystemError, operation: string, path: string): DiskError {
  const code = error.code === "EPERM" ? "EACCES" : error.code === "EDQUOT" ? "ENOSPC" : (error.code ?? "");
  if (Object.hasOwn(WORDS, code))
    return new DiskError(code as keyof typeof WORDS, operation, path, WORDS[code as keyof typeof WORDS]);
  return new DiskError("OTHER", operation, path, error.message);
}

/** Adapts a DiskCallback to a Node callback, converting the system error to a DiskError. */
function ended(operation: string, path: string, callback: DiskCallback): (error?: SystemError | null) => void {
  return (error) => callback(error == null ? null : diskError(error, operation, path));
}

class RealFile implements DiskFile {
  readonly path: string;
  readonly #descriptor: number;
  /**
   * A second descriptor, for syncs outside the thread pool. Linux reports a failed write-back once to each descriptor that was open
   * at the time. If two threads synced through the same one, only one of them would learn of the failure.
   */
  #second: number | null;
  /** Once a sync has failed, all later ones fail, because a sync whose result was no longer needed may have taken their error. */
  #syncFailure: SystemError | null = null;
  /** The syncs in flight, including those whose result is no longer needed. */
  #syncing = 0;
  #afterSyncs: (() => void) | null = null;

  constructor(path: string, descriptor: number, second: number | null) {
    this.path = path;
    this.#descriptor = descriptor;
    this.#second = second;
  }

  read(position: number, length: number, callback: DiskResult<Uint8Array>, space?: Uint8Array): void {
    const bytes = space?.subarray(0, length) ?? new Uint8Array(length);
    const step = (at: number): void => {
      const chunk = bytes.subarray(at, at + MAX_BYTES_PER_CALL);
      fileCalls.run("read", [this.#descriptor, chunk, 0, chunk.length, position + at], (error, count) => {
        if (error !== null) callback(diskError(error, "read", this.path), null);
        else if (count > 0 && at + count < length) step(at + count);
        else callback(null, bytes.subarray(0, at + count));
      });
    };
    step(0);
  }

  write(position: number, data: Uint8Array, callback: DiskCallback, inBackground = false): void {
    if (data.length <= SYNCHRONOUS_WRITE_BYTES && !inBackground) {
      const write = (): void => {
        for (let at = 0; at < data.length;) at += fs.writeSync(this.#descriptor, data, at, data.length - at, position + at);
      };
      return callback(this.#attempt("write", write));
    }
    const step = (at: number): void => {
      const chunk = data.subarray(at, at + MAX_BYTES_PER_CALL);
      fileCalls.run("write", [this.#descriptor, chunk, 0, chunk.length, position + at], (error, count) => {
        if (error !== null) callback(diskError(error, "write", this.path));
        else if (at + count < data.length) step(at + count);
        else callback(null);
      });
    };
    step(0);
  }

  sync(callback: DiskCallback): void {
    this.#syncInThread(ended("fdatasync", this.path, (failure) => callback(failure ?? this.#checkLinked())));
  }

  /** If the sync is stuck in the thread pool, it is repeated outside. Either result is valid, so the first one is reported. */
  #syncInThread(done: Done): void {
    let isReported = false;
    const begin = (): Done => {
      this.#syncing += 1;
      return (error) => {
        this.#syncing -= 1;
        this.#syncFailure ??= error;
        if (this.#syncing === 0) this.#afterSyncs?.();
        if (isReported) return;
        isReported = true;
        done(this.#syncFailure);
      };
    };
    const second = this.#second;
    if (fileCalls.usesWorker) fileCalls.run("fdatasync", [second ?? this.#descriptor], begin());
    // An abandoned sync is still in the pool, and could take this one's error. That happens only if the worker has crashed.
    else if (this.#syncing > 0) done(new Error("the thread for disk I/O has exited"));
    else {
      const repeat = second === null ? null : () => fileCalls.run("fdatasync", [second], begin());
      fileCalls.inPool("fdatasync", [this.#descriptor], begin(), repeat);
    }
  }

  /** A deleted file can still be written and synced, but no restart finds its data. */
  #checkLinked(): DiskError | null {
    return this.#attempt("fdatasync", () => {
      if (fs.fstatSync(this.#descriptor).nlink === 0) throw new Error("the file was deleted while it was in use");
    });
  }

  /** Runs a system call on this thread. */
  #attempt(operation: string, body: () => void): DiskError | null {
    try {
      body();
      return null;
    } catch (error) {
      return diskError(error as SystemError, operation, this.path);
    }
  }

  truncate(length: number, callback: DiskCallback): void {
    fileCalls.run("ftruncate", [this.#descriptor, length], ended("ftruncate", this.path, callback));
  }

  size(callback: DiskResult<number>): void {
    fileCalls.run("fstat", [this.#descriptor], (error, stats) =>
      error === null ? callback(null, stats.size) : callback(diskError(error, "fstat", this.path), null),
    );
  }

  close(callback: DiskCallback): void {
    const close = (done: DiskCallback): void => {
      const second = this.#second;
      this.#second = null;
      // This is quick, because the descriptor has written nothing and is not the file's last one.
      if (second !== null) this.#attempt("close", () => fs.closeSync(second));
      fileCalls.run("close", [this.#descriptor], ended("close", this.path, done));
    };
    if (this.#syncing === 0) return close(callback);
    // An abandoned sync still needs the descriptor's number, which must not be given to another file before then.
    this.#afterSyncs = () => {
      this.#afterSyncs = null;
      close(() => undefined);
    };
    callback(null);
  }
}

/** Returns null if the descriptor would be of no use or is unavailable. A sync that is stuck in the thread pool then waits. */
function openAgain(path: string, mode: keyof typeof FLAGS): number | null {
  try {
    return canBypassPool() && mode !== "read" ? fs.openSync(path, "r") : null;
  } catch {
    return null;
  }
}

const LOCK_TAKEN = "another process uses this data directory: stop it first, or choose another directory";
const LOCK_LOST =
  "the data directory, or its lock file, was deleted, renamed or replaced while in use. Put the directory back and restart, or treat it as a lost disk";

const NO_DESCRIPTORS = "the process has run out of file descriptors; close some files or connections, or raise ulimit -n";
const POOL_FULL =
  "Node's thread pool is full; run fewer tasks in it at once, such as password hashes, or raise UV_THREADPOOL_SIZE";

const FLAGS = { read: "r", write: "r+", create: "wx+" } as const;

export function createDisk(directory: string): Disk {
  // Every node and offline tool creates a disk before it computes a checksum.
  accelerateCrc32c(nativeCrc32c);
  // Absolute, because the process may change its working directory.
  const location = absolutePath(directory);
  let lock: DirectoryLock | null = null;
  const at = (path: string): string => join(location, path);
  const checkLock = (): DiskError | null =>
    lock === null || lock.isIntact() ? null : new DiskError("OTHER", "lock", location, LOCK_LOST);
  /** Once the lock is lost, the paths can lead to another node's files, which must be neither read nor changed. */
  const isRefused = (callback: (error: DiskError, result: null) => void): boolean => {
    const error = checkLock();
    if (error !== null) callback(error, null);
    return error !== null;
  };
  /** Runs a rename or a removal. An error names the last path. */
  const changeName = (name: "rename" | "unlink" | "rmdir", paths: [string] | [string, string], callback: DiskCallback): void => {
    if (isRefused(callback)) return;
    const attempt = (done: fs.NoParamCallback): void => fileCalls.run(name, paths, done);
    const done = ended(name, paths[1] ?? paths[0], callback);
    if (process.platform === "win32") retryWhileInUse(attempt, done);
    else attempt(done);
  };
  let waitsForDescriptors = false;
  /** The number of operations that are waiting for a descriptor. */
  let starved = 0;
  /** Runs an operation that needs a descriptor. It has had no effect if it got none, so it is safe to repeat. */
  const withDescriptor = <T>(mayRun: () => boolean, attempt: (done: Done<T>) => void, done: Done<T>): void => {
    let isStarved = false;
    const setStarved = (value: boolean): void => {
      starved += Number(value) - Number(isStarved);
      isStarved = value;
    };
    const next = (): void => {
      if (!mayRun()) return setStarved(false);
      attempt((error, result) => {
        setStarved(waitsForDescriptors && lacksDescriptors(error));
        if (isStarved) realTimers.setTimeout(next, DESCRIPTOR_RETRY_MS);
        else done(error, result);
      });
    };
    next();
  };
  return {
    location,
    checkLock,
    waitForDescriptors(isOn) {
      waitsForDescriptors = isOn;
    },
    hasFreeDescriptors,
    shortage: () => (starved > 0 ? NO_DESCRIPTORS : fileCalls.isPoolFull ? POOL_FULL : null),
    freeBytes: (callback) => readFreeBytes(location, callback),
    open(path, mode, callback) {
      withDescriptor<number>(
        () => !isRefused(callback),
        (done) => fileCalls.run("open", [at(path), FLAGS[mode], 0o600], done),
        (error, descriptor) => {
          if (error !== null) callback(diskError(error, "open", at(path)), null);
          else callback(null, new RealFile(at(path), descriptor, openAgain(at(path), mode)));
        },
      );
    },
    list(path, callback) {
      withDescriptor<string[]>(
        () => true,
        (done) => fileCalls.run("readdir", [at(path)], done),
        (error, names) => (error === null ? callback(null, names.sort()) : callback(diskError(error, "list", at(path)), null)),
      );
    },
    makeDirectory(path, callback) {
      const make = (done: Done): void => createDurably(at(path), done);
      withDescriptor(() => !isRefused(callback), make, ended("mkdir", at(path), callback));
    },
    rename: (from, to, callback) => changeName("rename", [at(from), at(to)], callback),
    remove: (path, callback) => changeName("unlink", [at(path)], callback),
    removeDirectory: (path, callback) => changeName("rmdir", [at(path)], callback),
    syncDirectory(path, callback) {
      const sync = (done: Done): void => syncFolder(at(path), done);
      withDescriptor(() => !isRefused(callback), sync, ended("fsync", at(path), callback));
    },
    lock(callback) {
      createDurably(location, (error) => {
        if (error?.code === "ENOENT")
          return callback(
            new DiskError("ENOENT", "mkdir", location, "a directory cannot be created there; choose another directory"),
          );
        if (error !== null) return callback(diskError(error, "mkdir", location));
        lockDirectory(location).then(
          (taken) => {
            lock = taken;
            callback(taken === null ? new DiskError("EEXIST", "lock", location, LOCK_TAKEN, "directoryLocked") : null);
          },
          ended("lock", location, callback),
        );
      });
    },
    unlock(callback) {
      const held = lock;
      lock = null;
      if (held === null) callback(null);
      else held.release(() => callback(null));
    },
  };
}

/** Splits a file path into a Disk for its directory and a file name, so that Disk-based functions can work on a single file. */
export function locateFile(file: string): { readonly disk: Disk; readonly name: string } {
  const path = absolutePath(file);
  const at = (name: string): string => join(dirname(path), name);
  const link: Disk["link"] = (from, to, callback) => fileCalls.run("link", [at(from), at(to)], ended("link", at(to), callback));
  return { disk: { ...createDisk(dirname(path)), link }, name: basename(path) };
}

function syncFolder(path: string, done: (error: SystemError | null) => void): void {
  if (process.platform === "win32") return flushDirectory(path, done);
  fileCalls.run("open", [path, "r"], (error, descriptor) => {
    if (error !== null) return done(error);
    fileCalls.run("fsync", [descriptor], (syncError) =>
      fileCalls.run("close", [descriptor], (closeError) => done(syncError ?? closeError ?? null)),
    );
  });
}

/** Creates a directory and any missing parents, and syncs the parent of each so that the new names are durable. */
function createDurably(path: string, done: (error: SystemError | null) => void, parentIsThere = false): void {
  fileCalls.run("mkdir", [path, { mode: 0o700 }], (error) => {
    if (error === null) return syncFolder(dirname(path), done);
    if (error.code === "EEXIST") {
      return fileCalls.run("stat", [path], (failure, stats) => {
        if (failure !== null) return done(failure);
        if ((stats.mode & fs.constants.S_IFMT) !== fs.constants.S_IFDIR)
          return done(Object.assign(new Error("not a directory"), { code: "ENOTDIR" }));
        // Another process may have created the directory and been killed before syncing its parent. If the parent cannot be
        // synced at all, because it is unreadable or on a read-only file system, the directory must have existed for some time.
        syncFolder(dirname(path), (unsynced) => done(unsynced?.code === "EIO" || lacksDescriptors(unsynced) ? unsynced : null));
      });
    }
    // Some file systems, such as /proc, return ENOENT although the parent exists. Retrying would loop forever.
    if (error.code !== "ENOENT" || parentIsThere || dirname(path) === path) return done(error);
    createDurably(dirname(path), (parentError) => (parentError === null ? createDurably(path, done, true) : done(parentError)));
  });
}

function readFreeBytes(location: string, callback: DiskResult<number>): void {
  fileCalls.run("statfs", [location], (error, stats) => {
    if (error !== null) return callback(diskError(error, "statfs", location), null);
    // A file system without a size, such as ramfs, reports no blocks. A count that has overflowed is negative.
    if (stats.blocks <= 0 || stats.bavail < 0)
      return callback(new DiskError("OTHER", "statfs", location, "the free space is unknown"), null);
    // Blocks are counted in `frsize`, which older runtimes omit. On virtiofs, `bsize` is 256 times as large.
    callback(null, stats.bavail * (stats.frsize || stats.bsize));
  });
}
