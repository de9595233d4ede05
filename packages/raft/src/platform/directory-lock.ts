/**
 * Locks a data directory for one process (rule: one process for each directory). Node has no flock, and a file with a process id
 * becomes stale. A listening Unix socket does not: the system closes it when its process ends, for whatever reason.
 *
 * The sockets are numbered: `lock.1`, `lock.2`, and so on. A starting process connects to them; if one answers, its owner is
 * alive. If none does, the process gives its own socket the next number with a hard link, which only one process can do. Then it
 * looks again. It gives way if a higher number appeared meanwhile, or if the owner of a lower one is alive: a slow process may
 * have counted on from an owner that has left. Only the owner removes lower, dead sockets.
 *
 * A socket is known to one kernel. On a network file system, a process on another machine finds no listener and takes the
 * directory too.
 */
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { closeSync, existsSync, linkSync, openSync, readdirSync, symlinkSync, unlinkSync } from "node:fs";
import { connect, createServer, type Server } from "node:net";
import { tmpdir } from "node:os";
import { join, resolve as resolvePath } from "node:path";

export interface DirectoryLock {
  release(done: () => void): void;
}

/** The longest path of a Unix socket on macOS and the BSDs, without its terminating zero. Linux allows four bytes more. */
const MAX_SOCKET_PATH_BYTES = 103;
const ATTEMPTS = 200;

/** Null: another process has the lock. Throws the system's error if that can't be determined. */
export async function lockDirectory(directory: string): Promise<DirectoryLock | null> {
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

/**
 * A path to the directory that is short enough for socket addresses. The sockets themselves stay in the directory, so processes
 * exclude each other however they reach it.
 */
function shortPathTo(directory: string): { readonly path: string; readonly dispose: () => void } {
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

/** Whether the owner of any number other than `own` is alive. */
async function isHeld(directory: string, sockets: string, own = 0): Promise<boolean> {
  for (const number of lockNumbers(directory).reverse())
    if (number !== own && (await isAlive(join(sockets, `lock.${number}`)))) return true;
  return false;
}

/** Any answer except "nobody listens" and "no such file" may come from a living owner. */
function isAlive(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(path);
    socket.once("connect", () => {
      socket.destroy();
      resolve(true);
    });
    socket.once("error", (error: NodeJS.ErrnoException) => resolve(error.code !== "ECONNREFUSED" && error.code !== "ENOENT"));
  });
}

const TEMPORARY = "lock.tmp-";

/** Random, because processes in two containers can have the same id. */
function temporaryName(): string {
  return `${TEMPORARY}${randomBytes(12).toString("hex")}`;
}

/** Null: another process was faster, so look again. */
async function claim(directory: string, sockets: string, number: number): Promise<DirectoryLock | null> {
  const temporary = temporaryName();
  const server = createServer((socket) => socket.destroy()).listen(join(sockets, temporary));
  await once(server, "listening");
  server.unref();
  const own = join(directory, `lock.${number}`);
  let linked = false;
  try {
    linkSync(join(directory, temporary), own);
    linked = true;
  } catch (error) {
    // The socket is gone: another process has taken the directory since, and has removed it.
    if (!["EEXIST", "ENOENT"].includes((error as NodeJS.ErrnoException).code ?? "")) {
      await close(server);
      throw error;
    }
  } finally {
    removeQuietly(join(directory, temporary));
  }
  if (linked && highestLock(directory) === number && !(await isHeld(directory, sockets, number))) {
    for (const lower of lockNumbers(directory)) if (lower < number) removeQuietly(join(directory, `lock.${lower}`));
    for (const name of readdirSync(directory)) if (name.startsWith(TEMPORARY)) removeQuietly(join(directory, name));
    return {
      release(done) {
        removeQuietly(own);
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
    // Already removed, or never there.
  }
}
