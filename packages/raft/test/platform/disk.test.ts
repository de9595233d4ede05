/** The system calls that the real disk port makes. */
import fs, { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { createDisk } from "../../src/platform/index.js";
import type { DiskFile } from "../../src/runtime/ports.js";

const GIBIBYTE = 2 ** 30;

let folder = "";
const { open, fsync } = fs;
/** The folders and files that were synced, in order. */
let synced: string[] = [];

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), "disk-"));
  synced = [];
  const paths = new Map<number, string>();
  fs.open = ((path: string, ...rest: readonly unknown[]) => {
    const done = rest.at(-1) as (error: Error | null, descriptor: number) => void;
    (open as (...given: readonly unknown[]) => void)(path, ...rest.slice(0, -1), (error: Error | null, descriptor: number) => {
      paths.set(descriptor, path);
      done(error, descriptor);
    });
  }) as typeof fs.open;
  fs.fsync = ((descriptor: number, done: (error: Error | null) => void) => {
    synced.push(paths.get(descriptor) ?? "");
    fsync(descriptor, done);
  }) as typeof fs.fsync;
  syncBuiltinESMExports();
});
afterEach(() => {
  fs.open = open;
  fs.fsync = fsync;
  syncBuiltinESMExports();
  rmSync(folder, { recursive: true, force: true });
});

const locked = (directory: string): Promise<void> =>
  new Promise((resolve, reject) => {
    const disk = createDisk(directory);
    disk.lock((error) => (error === null ? disk.unlock(() => resolve()) : reject(error)));
  });

test("creating a data directory syncs its parent, and every new ancestor", async () => {
  await locked(join(folder, "one", "two"));
  expect(synced).toEqual([folder, join(folder, "one")]);
});

test("an existing directory is synced too, because its creator may have been killed before syncing it", async () => {
  mkdirSync(join(folder, "data"));
  await locked(join(folder, "data"));
  expect(synced).toEqual([folder]);
});

/** Like the system's calls: refuses a length of more than 32 bits, and needs no memory. */
const bounded = (calls: number[]) =>
  ((...given: readonly unknown[]) => {
    const length = given[3] as number;
    if (length > 2 ** 31 - 1) throw new RangeError(`The value of "length" is out of range: ${length}`);
    calls.push(given[4] as number);
    (given[5] as (error: null, count: number) => void)(null, length);
  }) as never;

const created = (name: string): Promise<DiskFile> =>
  new Promise((resolve, reject) => {
    createDisk(folder).open(name, "create", (error, file) =>
      file === null ? reject(error ?? new Error("nothing")) : resolve(file),
    );
  });

test("a small write completes synchronously, unless it is a background write", async () => {
  const file = await created("small");
  const isOver = (position: number, ...inBackground: readonly [boolean?]): Promise<boolean> =>
    new Promise((resolve) => {
      let hasReturned = false;
      file.write(position, Buffer.from("abc"), () => resolve(!hasReturned), ...inBackground);
      hasReturned = true;
    });
  expect(await isOver(0)).toBe(true);
  expect(await isOver(3, true)).toBe(false);
  await new Promise((resolve) => {
    file.close(resolve);
  });
  expect(fs.readFileSync(join(folder, "small"), "utf8")).toBe("abcabc");
});

test("files larger than 2 GiB are read and written in chunks", async () => {
  const { read, write } = fs;
  const [reads, writes]: [number[], number[]] = [[], []];
  const file = await created("large");
  fs.read = bounded(reads);
  fs.write = bounded(writes);
  syncBuiltinESMExports();
  try {
    const bytes = await new Promise<Uint8Array>((resolve, reject) => {
      file.read(4096, 2.5 * GIBIBYTE, (error, found) =>
        found === null ? reject(error ?? new Error("nothing")) : resolve(found),
      );
    });
    expect(bytes.length).toBe(2.5 * GIBIBYTE);
    await new Promise((resolve) => {
      file.write(0, bytes, resolve);
    });
  } finally {
    fs.read = read;
    fs.write = write;
    syncBuiltinESMExports();
    await new Promise((resolve) => {
      file.close(resolve);
    });
  }
  expect(reads).toEqual([4096, 4096 + GIBIBYTE, 4096 + 2 * GIBIBYTE]);
  expect(writes).toEqual([0, GIBIBYTE, 2 * GIBIBYTE]);
});

const freeBytes = (): Promise<number | null> =>
  new Promise((resolve) => createDisk(folder).freeBytes?.((_error, bytes) => resolve(bytes)));

test("the free space of a real volume is reported in bytes", async () => {
  const { bavail, bsize } = fs.statfsSync(folder);
  // Other tests write to the same volume.
  expect(((await freeBytes()) ?? 0) / (bavail * bsize)).toBeCloseTo(1, 0);
});

test.each([
  [{ bsize: 4096, blocks: 100, bavail: 10 }, 40_960],
  [{ bsize: 4096, blocks: 100, bavail: 0 }, 0],
  [{ bsize: 2 ** 20, frsize: 4096, blocks: 100, bavail: 10 }, 40_960],
  [{ bsize: 4096, frsize: 0, blocks: 100, bavail: 10 }, 40_960],
  [{ bsize: 4096, blocks: 0, bavail: 0 }, null],
  [{ bsize: 4096, blocks: -100, bavail: 10 }, null],
  [{ bsize: 4096, blocks: 100, bavail: -10 }, null],
])("the free space for %j is %s", async (stats, expected) => {
  const fake = (_path: string, done: (error: null, result: object) => void): void => void setImmediate(done, null, stats);
  const statfs = vi.spyOn(fs, "statfs").mockImplementation(fake as never);
  syncBuiltinESMExports();
  onTestFinished(() => {
    statfs.mockRestore();
    syncBuiltinESMExports();
  });
  expect(await freeBytes()).toBe(expected);
});
