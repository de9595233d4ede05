/**
 * Gives one process exclusive use of a data directory. Node has no flock, and a PID file can go stale. The lock is therefore a
 * listening Unix socket, which the kernel closes when the process exits for any reason.
 *
 * The sockets are numbered: `lock.1`, `lock.2` and so on. A starting process connects to each, and a successful connection means
 * that the owner is alive. If all are dead, the process hard-links its own socket to the next number, which only one process can
 * do. It then checks again, and backs off if a higher number has appeared or a lower one is alive, because a slow process may
 * have derived its number from an owner that has since exited. Only the lock's owner removes lower, dead sockets.
 *
 * A socket is visible to only one kernel. On a network file system, a process on another machine finds no listener and acquires
 * the lock too.
 */
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { closeSync, existsSync, linkSync, openSync, readdirSync, symlinkSync, unlinkSync } from "node:fs";
import { connect, createServer, type Server } from "node:net";
import { tmpdir } from "node:os";
import { join, resolve as resolvePath } from "node:path";
import { watchFileIdentity } from "./file-identity.js";
import { lockWithPipe } from "./windows.js";

/** A held lock on a directory. */
export interface DirectoryLock {
  /** False once the path no longer leads to the locked directory, in which case another process can lock that path. */
  isIntact(): boolean;
  release(done: () => void): void;
}

/** The longest path of a Unix socket on macOS and the BSDs, without its terminating zero. Linux allows four bytes more. */
const MAX_SOCKET_PATH_BYTES = 103;
const ATTEMPTS = 200;

/** Returns null if another process holds the lock. Throws if that cannot be determined. */
export async function lockDirectory(directory: string): Promise<DirectoryLock | null> {
  if (process.platform === "win32") return lockWithPipe(directory);
  const { path: sockets, dispose } = shortPathTo(directory);
  try {
    for (let attempt = 0; attempt < ATTEMPTS; attempt += 1) {
      const highest = highestLock(directory);
      if (await isHeld(directory, sockets)) return null;
      const lock = await claim(directory, sockets, highest + 1);
      if (lock !== null) return lock;
    }
    return null;
  } finally {
    dispose();
  }
}

/** Whether a process holds the lock. It writes nothing, so it cannot keep a node from starting. False on Windows. */
export async function isDirectoryLocked(directory: string): Promise<boolean> {
  if (process.platform === "win32") return false;
  const { path: sockets, dispose } = shortPathTo(directory);
  return await isHeld(directory, sockets).finally(dispose);
}

/**
 * A path to the directory that is short enough for socket addresses. The sockets themselves stay in the directory, so processes
 * exclude each other however they reach it.
 */
export function shortPathTo(directory: string): { readonly path: string; readonly dispose: () => void } {
  const fits = (path: string): boolean => Buffer.byteLength(join(path, temporaryName())) <= MAX_SOCKET_PATH_BYTES;
  if (fits(directory)) return { path: directory, dispose: () => {} };
  if (existsSync("/proc/self/fd")) {
    const descriptor = openSync(directory, "r");
    return { path: `/proc/self/fd/${descriptor}`, dispose: () => closeSync(descriptor) };
  }
  // macOS has no /proc, and its /dev/fd/N cannot be used as a directory. The link is needed only while the lock is acquired.
  const name = `quorate-${randomBytes(6).toString("hex")}`;
  const path = join(fits(join(tmpdir(), name)) ? tmpdir() : "/tmp", name);
  symlinkSync(resolvePath(directory), path);
  return { path, dispose: () => removeQuietly(path) };
}

function lockNumbers(directory: string): number[] {
  return readdirSync(directory)
    .map((name) => /^lock\.(\d{1,15})$/.exec(name)?.[1])
    .filter((digits) => digits !== undefined)
    .map(Number)
    .sort((a, b) => a - b);
}

function highestLock(directory: string): number {
  return lockNumbers(directory).at(-1) ?? 0;
}

/** Whether the owner of any number other than `own` is alive. Number 0 is the control socket, and not a lock. */
async function isHeld(directory: string, sockets: string, own = 0): Promise<boolean> {
  for (const number of lockNumbers(directory).reverse())
    if (number !== 0 && number !== own && (await isAlive(directory, sockets, `lock.${number}`))) return true;
  return false;
}

/** The errors of a connection to a socket that was listening: its queue was full, or it has just been closed. */
const LISTENING: ReadonlySet<string | undefined> = new Set(["EAGAIN", "ECONNRESET", "EPIPE"]);

/** The errors that prove that nobody listens. For a file that is not a socket, Linux reports ECONNREFUSED, and macOS ENOTSOCK. */
const DEAD: ReadonlySet<string | undefined> = new Set(["ECONNREFUSED", "ENOENT", "ENOTSOCK"]);

/** Rejects if an error proves nothing either way. */
function isAlive(directory: string, sockets: string, name: string): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const socket = connect(join(sockets, name));
    socket.once("connect", () => {
      socket.destroy();
      resolve(true);
    });
    socket.once("error", (error: NodeJS.ErrnoException) => {
      if (DEAD.has(error.code)) resolve(false);
      else if (LISTENING.has(error.code)) resolve(true);
      else reject(undecidedError(join(directory, name), error));
    });
  });
}

/** The error has no code, because the offline tools take EACCES for a read-only directory, which they use without the lock. */
function undecidedError(path: string, cause: NodeJS.ErrnoException): Error {
  const isDenied = cause.code === "EACCES" || cause.code === "EPERM";
  const why = isDenied
    ? `permission denied for ${path}, which another user has created, for example in a run as root. If no such process is running, make user ${process.geteuid?.()} the owner of the directory and all its files (chown -R)`
    : `connecting to ${path} failed with ${cause.code}`;
  return new Error(`cannot tell whether this directory is in use: ${why}`, { cause });
}

const TEMPORARY = "lock.tmp-";

/** The name is random, because processes in different containers can have the same PID. */
function temporaryName(): string {
  return `${TEMPORARY}${randomBytes(12).toString("hex")}`;
}

/** Returns null if another process won the race, in which case the caller must check again. */
async function claim(directory: string, sockets: string, number: number): Promise<DirectoryLock | null> {
  const temporary = temporaryName();
  // Without `exclusive`, the primary process of node:cluster would hold the socket, and close it when the worker disconnects.
  const server = createServer((socket) => socket.destroy()).listen({ path: join(sockets, temporary), exclusive: true });
  await once(server, "listening");
  server.unref();
  const own = join(directory, `lock.${number}`);
  let linked = false;
  try {
    linkSync(join(directory, temporary), own);
    linked = true;
  } catch (error) {
    // ENOENT means that another process has since locked the directory and removed this socket.
    if (!["EEXIST", "ENOENT"].includes((error as NodeJS.ErrnoException).code ?? "")) {
      await close(server);
      throw error;
    }
  } finally {
    removeQuietly(join(directory, temporary));
  }
  // If this check fails, the caller's next one reports why.
  if (linked && highestLock(directory) === number && !(await isHeld(directory, sockets, number).catch(() => true))) {
    for (const lower of lockNumbers(directory)) if (lower < number) removeQuietly(join(directory, `lock.${lower}`));
    for (const name of readdirSync(directory)) if (name.startsWith(TEMPORARY)) removeQuietly(join(directory, name));
    const isIntact = watchFileIdentity(own);
    return {
      isIntact,
      release(done) {
        // In a replaced directory, this name can be another owner's lock.
        if (isIntact()) removeQuietly(own);
        server.close(() => done());
      },
    };
  }
  if (linked) removeQuietly(own);
  await close(server);
  return null;
}

function close(server: Server): Promise<void> {
  return new Promise((resolve) => {
    server.close(() => resolve());
  });
}

function removeQuietly(path: string): void {
  try {
    unlinkSync(path);
  } catch {
    // The file is already gone.
  }
}
