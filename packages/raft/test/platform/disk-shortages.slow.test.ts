/** The real disk when the process is short of descriptors or threads. */
import crypto from "node:crypto";
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import threads, { Worker } from "node:worker_threads";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import type { Disk, DiskCallback, DiskFile } from "../../src/runtime/ports.js";

let folder = "";
let disk: Disk;
beforeEach(async () => {
  folder = fs.mkdtempSync(join(tmpdir(), "disk-"));
  // Each test starts without a worker.
  vi.resetModules();
  disk = (await import("../../src/platform/disk/disk.js")).createDisk(folder);
});
afterEach(() => {
  vi.restoreAllMocks();
  syncBuiltinESMExports();
  fs.rmSync(folder, { recursive: true, force: true });
});

const failure = (code: string): Error => Object.assign(new Error(code), { code });
const outcome = (start: (done: DiskCallback) => void): Promise<string> =>
  new Promise((resolve) => start((error) => resolve(error?.message ?? "ok")));
const create = async (): Promise<DiskFile> => (await promisify(disk.open.bind(disk))("file", "create")) ?? expect.unreachable();

const NEED_DESCRIPTORS: Readonly<Record<string, (done: DiskCallback) => void>> = {
  open: (done) => disk.open("file", "create", (error, file) => (file === null ? done(error) : file.close(done))),
  list: (done) => disk.list("", done),
  makeDirectory: (done) => disk.makeDirectory("folder", done),
  syncDirectory: (done) => disk.syncDirectory("", done),
};

test.each(Object.keys(NEED_DESCRIPTORS).flatMap((name) => ["EMFILE", "ENFILE"].map((code) => [name, code])))(
  "%s waits after %s, but only while the node is running",
  async (name, code) => {
    const operation = NEED_DESCRIPTORS[name] ?? expect.unreachable();
    let refusals = 0;
    const refuse = (...args: unknown[]): void => {
      refusals += 1;
      setImmediate(args.at(-1) as (error: Error) => void, failure(code));
    };
    for (const call of ["open", "readdir"] as const) vi.spyOn(fs, call).mockImplementation(refuse);
    syncBuiltinESMExports();

    disk.waitForDescriptors?.(true);
    const abandoned = outcome(operation);
    await vi.waitUntil(() => refusals > 2, 30_000);
    disk.waitForDescriptors?.(false);
    expect(await abandoned).toContain(code);

    disk.waitForDescriptors?.(true);
    const completed = outcome(operation);
    await vi.waitUntil(() => disk.shortage?.()?.includes("file descriptors"), 30_000);
    vi.restoreAllMocks();
    syncBuiltinESMExports();
    expect(await completed).toBe("ok");
    expect(disk.shortage?.() ?? "").not.toContain("file descriptors");
  },
);

/** From now on, syncs and probes stay in the pool. Returns the syncs. */
function fillPool(): { readonly descriptor: number; readonly finish: fs.NoParamCallback }[] {
  const stuck: ReturnType<typeof fillPool> = [];
  vi.spyOn(fs, "fdatasync").mockImplementation((descriptor, finish) => void stuck.push({ descriptor, finish }));
  vi.spyOn(crypto, "randomBytes").mockImplementation(() => undefined);
  syncBuiltinESMExports();
  return stuck;
}

const IS_LINUX = process.platform === "linux";

test.runIf(IS_LINUX)("a stuck sync is repeated through another descriptor, and its late failure is not lost", async () => {
  const file = await create();
  const stuck = fillPool();
  const sent = vi.spyOn(Worker.prototype, "postMessage");
  expect(await outcome((done) => file.sync(done))).toBe("ok");
  const { descriptor, finish } = stuck[0] ?? expect.unreachable();
  const other = expect.toSatisfy(
    (each: number) => each !== descriptor && fs.fstatSync(each).ino === fs.fstatSync(descriptor).ino,
  );
  expect(sent.mock.calls.map(([call]): unknown => call)).toEqual([{ name: "fdatasync", args: [other] }]);

  finish(failure("EIO"));
  expect(await outcome((done) => file.sync(done))).toContain("EIO");
  await outcome((done) => file.close(done));
});

test.runIf(IS_LINUX)("a worker that cannot start is tried again", async () => {
  const file = await create();
  let attempts = 0;
  const refusing = vi.spyOn(threads, "Worker").mockImplementation(function refuse() {
    attempts += 1;
    refusing.mockRestore();
    syncBuiltinESMExports();
    throw failure("ERR_WORKER_INIT_FAILED");
  });
  fillPool();
  expect([await outcome((done) => file.sync(done)), attempts]).toEqual(["ok", 1]);
  await outcome((done) => file.close(done));
});

test.runIf(IS_LINUX)("a descriptor stays open until its abandoned sync has returned", async () => {
  const file = await create();
  const stuck = fillPool();
  await outcome((done) => file.sync(done));
  const { descriptor, finish } = stuck[0] ?? expect.unreachable();
  const closed = vi.spyOn(fs, "closeSync");
  syncBuiltinESMExports();
  expect(await outcome((done) => file.close(done))).toBe("ok");
  expect(fs.fstatSync(descriptor).isFile()).toBe(true);
  finish(null);
  expect(closed).toHaveBeenCalledWith(descriptor);
});

test.runIf(IS_LINUX)("other calls run once, outside the pool, with their usual results", async () => {
  const file = await create();
  fillPool();
  await outcome((done) => file.write(1, Uint8Array.of(1, 2, 3, 4).subarray(1, 3), done, true));
  expect(await promisify(file.read.bind(file))(0, 10)).toEqual(Uint8Array.of(0, 2, 3));
  expect(await promisify(file.size.bind(file))()).toBe(3);
  await outcome((done) => file.close(done));
  expect(await outcome((done) => disk.rename("file", "other", done))).toBe("ok");
  expect(await outcome((done) => disk.remove("file", done))).toContain("ENOENT");
  expect(await outcome((done) => disk.makeDirectory("other", done))).toContain("ENOTDIR");
  expect(await outcome((done) => disk.makeDirectory("a/b", done))).toBe("ok");
  expect(await promisify(disk.list.bind(disk))("")).toEqual(["a", "other"]);
});

test.runIf(IS_LINUX).each([
  ["succeeds", "create", "ok"],
  ["fails", "read", "EBADF"],
] as const)("a write that %s in the worker leaves no copy of its bytes in memory", async (_, mode, result) => {
  fs.writeFileSync(join(folder, "read"), "");
  const file = (await promisify(disk.open.bind(disk))(mode, mode)) ?? expect.unreachable();
  fillPool();
  const data = new Uint8Array(1_000_000);
  const before = process.memoryUsage().arrayBuffers;
  for (let count = 0; count < 20; count += 1) expect(await outcome((done) => file.write(0, data, done, true))).toContain(result);
  expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(5 * data.length);
  await outcome((done) => file.close(done));
});

test("a small write and its sync take a single thread pool task", async () => {
  const file = await create();
  // Only the pool's own delay could cause a probe.
  vi.useFakeTimers({ toFake: ["setTimeout"] });
  const [syncs, probes] = [vi.spyOn(fs, "fdatasync"), vi.spyOn(crypto, "randomBytes")];
  syncBuiltinESMExports();
  const result = await outcome((done) => file.write(0, new Uint8Array(100), () => file.sync(done)));
  vi.useRealTimers();
  expect([result, syncs.mock.calls.length, probes.mock.calls.length]).toEqual(["ok", 1, 0]);
  await outcome((done) => file.close(done));
});
