/** Which process gets a directory when several start at once. fifty-starts.slow.test.ts does this with fifty real processes. */
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import type { DirectoryLock } from "../../src/platform/disk/directory-lock.js";

type Module = typeof import("../../src/platform/disk/directory-lock.js");

let directory = "";
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "quorate-lock-"));
});
afterEach(() => {
  vi.doUnmock("node:fs");
  vi.doUnmock("node:net");
  vi.unstubAllEnvs();
  rmSync(directory, { recursive: true, force: true });
});

/** Loads the module again, like another process. The process id is the same, as in two containers on one volume. */
async function anotherStarter(): Promise<Module> {
  vi.resetModules();
  return await import("../../src/platform/disk/directory-lock.js");
}

const release = (lock: DirectoryLock): Promise<void> => new Promise((done) => lock.release(done));

test("exactly one of several processes with the same ID acquires the directory, and keeps it", async () => {
  const starters = [await anotherStarter(), await anotherStarter(), await anotherStarter()];
  for (let round = 0; round < 40; round += 1) {
    const locks = await Promise.all(starters.map((starter) => starter.lockDirectory(directory)));
    const held = locks.filter((lock) => lock !== null);
    expect(held.length).toBe(1);
    // Later ones find the owner, and not the socket of one that gave up.
    expect(await starters[round % 3]?.lockDirectory(directory)).toBeNull();
    await Promise.all(held.map(release));
  }
});

test("the owner removes what killed processes left behind", async ({ skip }) => {
  skip(process.platform === "win32", "needs Unix domain sockets");
  writeFileSync(join(directory, "lock.tmp-123-1"), "");
  const { lockDirectory } = await anotherStarter();
  const lock = await lockDirectory(directory);
  expect(readdirSync(directory)).toEqual(["lock.1"]);
  if (lock !== null) await release(lock);
  expect(readdirSync(directory)).toEqual([]);
});

test("the owner keeps the directory when a slow process leaves a lock file with a higher number", async () => {
  const { lockDirectory } = await anotherStarter();
  const lock = await lockDirectory(directory);
  // The socket that such a process leaves behind, or has found before the owner came.
  writeFileSync(join(directory, "lock.5"), "");
  expect(await (await anotherStarter()).lockDirectory(directory)).toBeNull();
  if (lock !== null) await release(lock);
});

test.for([
  ["EACCES", /cannot tell whether .* permission denied for .*lock\.1, .* run as root.*chown/],
  ["EMFILE", /cannot tell whether .*lock\.1 failed with EMFILE/],
  ["EAGAIN", /another process uses this data directory/],
] as const)("a lock that responds with %s is reported as what it proves", async ([code, message], { skip }) => {
  skip(process.platform === "win32", "needs Unix domain sockets");
  writeFileSync(join(directory, "lock.1"), "");
  const net = await vi.importActual<typeof import("node:net")>("node:net");
  vi.doMock("node:net", () => ({ ...net, connect: () => new net.Socket().destroy(Object.assign(new Error(code), { code })) }));
  vi.resetModules();
  const { inspectDirectory } = await import("../../src/offline.js");
  const error = await inspectDirectory(directory).catch((thrown: unknown) => thrown);
  expect(error).toMatchObject({ message: expect.stringMatching(message) });
  expect(Reflect.get(error as object, "reason")).toBe(code === "EAGAIN" ? "directoryLocked" : undefined);
  expect(readdirSync(directory)).toEqual(["lock.1"]);
});

test("a lock that is a regular file is dead, also if connecting fails as on macOS", async ({ skip }) => {
  skip(process.platform === "win32", "needs Unix domain sockets");
  writeFileSync(join(directory, "lock.5"), "");
  const net = await vi.importActual<typeof import("node:net")>("node:net");
  const error = Object.assign(new Error("not a socket"), { code: "ENOTSOCK" });
  vi.doMock("node:net", () => ({ ...net, connect: () => new net.Socket().destroy(error) }));
  const lock = await (await anotherStarter()).lockDirectory(directory);
  expect(readdirSync(directory)).toEqual(["lock.6"]);
  if (lock !== null) await release(lock);
});

/** Loads the module as on macOS, which has no /proc. Records the socket addresses that it uses. */
async function starterWithoutProc(addresses: string[]): Promise<Module> {
  const [fs, net] = [await import("node:fs"), await import("node:net")];
  vi.doMock("node:fs", () => ({ ...fs, existsSync: (path: string) => !path.startsWith("/proc") && fs.existsSync(path) }));
  vi.doMock("node:net", () => ({
    connect: (path: string) => {
      addresses.push(path);
      return net.connect(path);
    },
    createServer: (listener: () => void) => ({
      listen: (options: { readonly path: string }) => {
        addresses.push(options.path);
        return net.createServer(listener).listen(options);
      },
    }),
  }));
  return await anotherStarter();
}

test.for([69, 70, 73, 74, 200])(
  "without /proc, a path of %i bytes is locked through socket addresses that fit",
  async (bytes, { skip }) => {
    skip(process.platform === "win32", "needs Unix domain sockets");
    const long = join(directory, "d".repeat(Math.max(1, bytes - directory.length - 1)));
    mkdirSync(long);
    // A temporary directory that is too long itself must not be used.
    vi.stubEnv("TMPDIR", long);
    const addresses: string[] = [];
    const [usual, mac] = [await anotherStarter(), await starterWithoutProc(addresses)];
    for (const [owner, other] of [
      [usual, mac],
      [mac, usual],
      [mac, mac],
    ]) {
      const lock = await owner?.lockDirectory(long);
      // Every version looks for this socket.
      expect(readdirSync(long)).toEqual(["lock.1"]);
      expect(await other?.lockDirectory(long)).toBeNull();
      if (lock) await release(lock);
    }
    expect(addresses.length).toBeGreaterThan(0);
    expect(addresses.filter((path) => path.length > 103 || path.startsWith("/proc"))).toEqual([]);
  },
);
