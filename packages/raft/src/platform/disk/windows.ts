/** Where the Disk port has to work differently on Windows. docs/reference/platforms.md says how this code is tested. */
import { createHash } from "node:crypto";
import { once } from "node:events";
import * as fs from "node:fs";
import { createServer } from "node:net";
import type { DirectoryLock } from "./directory-lock.js";
import { watchFileIdentity } from "./file-identity.js";

type Done = (error: NodeJS.ErrnoException | null) => void;

/**
 * Locks a directory with a named pipe, because Node.js has no Unix sockets on Windows. Only one process can create a pipe of a given
 * name, and the kernel removes it when that process exits. Returns null if another process holds the lock.
 */
export async function lockWithPipe(directory: string): Promise<DirectoryLock | null> {
  // The native call resolves junctions, substituted drives, short names and case, so all paths to a directory give one name.
  const hash = createHash("sha256").update(fs.realpathSync.native(directory)).digest("hex");
  const isIntact = watchFileIdentity(directory);
  const server = createServer((socket) => socket.destroy());
  try {
    await once(server.listen({ path: `\\\\.\\pipe\\quorate-lock-${hash}`, exclusive: true }), "listening");
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "EADDRINUSE") return null;
    throw error;
  }
  server.unref();
  return { isIntact, release: (done) => void server.close(() => done()) };
}

/** The errors of a file system that cannot flush a directory, or of a directory that this user may not open for writing. */
const CANNOT_FLUSH: ReadonlySet<string | undefined> = new Set(["EPERM", "EACCES", "EISDIR", "EINVAL", "ENOTSUP"]);

/**
 * Windows flushes only handles with write access, and does not promise to flush directories at all. If it refuses, names are as
 * durable as the file system's journal makes them. Real failures, such as EIO, are still reported.
 */
export function flushDirectory(path: string, done: Done): void {
  const finish: Done = (error) => done(CANNOT_FLUSH.has(error?.code) ? null : error);
  fs.open(path, "r+", (error, descriptor) => {
    if (error !== null) return finish(error);
    fs.fsync(descriptor, (syncError) => fs.close(descriptor, (closeError) => finish(syncError ?? closeError ?? null)));
  });
}

const IN_USE: ReadonlySet<string | undefined> = new Set(["EPERM", "EACCES", "EBUSY"]);
/** The delays double up to this one, so they add up to about 2.5 seconds. */
const MAX_RETRY_DELAY_MS = 1280;

/** Retries a rename or a removal, which fail while a virus scanner or the search indexer has the file open. */
export function retryWhileInUse(attempt: (done: Done) => void, done: Done, delayMs = 5): void {
  attempt((error) => {
    if (!IN_USE.has(error?.code) || delayMs > MAX_RETRY_DELAY_MS) done(error);
    else setTimeout(() => retryWhileInUse(attempt, done, delayMs * 2), delayMs);
  });
}
