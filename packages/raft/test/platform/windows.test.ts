/** The Disk port's handling of Windows errors, with the platform injected. `npm run suite -- portability` covers whole stores. */
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { createDisk } from "../../src/platform/disk/disk.js";
import type { Disk, DiskCallback, DiskError } from "../../src/runtime/ports.js";

vi.mock("node:fs", async (original) => {
  const real = await original<typeof fs>();
  return {
    ...real,
    open: vi.fn<typeof fs.open>(real.open),
    rename: vi.fn<typeof fs.rename>(real.rename),
    unlink: vi.fn<typeof fs.unlink>(real.unlink),
  };
});

const { platform } = process;
let directory: string;
let disk: Disk;

beforeEach(() => {
  directory = fs.mkdtempSync(join(tmpdir(), "quorate-windows-"));
  fs.writeFileSync(join(directory, "old"), "");
  disk = createDisk(directory);
  Object.defineProperty(process, "platform", { value: "win32" });
});
afterEach(() => {
  Object.defineProperty(process, "platform", { value: platform });
  vi.useRealTimers();
  vi.resetAllMocks();
  fs.rmSync(directory, { recursive: true });
});

const outcome = (start: (done: DiskCallback) => void): Promise<DiskError | null> => new Promise(start);

function failWith(code: string): (...args: unknown[]) => void {
  return (...args) => (args.at(-1) as fs.NoParamCallback)(Object.assign(new Error(code), { code }));
}

test.each([
  ["EPERM", undefined],
  ["EISDIR", undefined],
  ["EIO", "EIO"],
  ["ENOENT", "ENOENT"],
])("syncing a directory ignores only a lack of support: %s", async (code, expected) => {
  vi.mocked(fs.open).mockImplementationOnce(failWith(code));
  expect((await outcome((done) => disk.syncDirectory("", done)))?.code).toBe(expected);
});

test("renames and removals wait for a file that is in use", async () => {
  vi.mocked(fs.rename).mockImplementationOnce(failWith("EPERM")).mockImplementationOnce(failWith("EBUSY"));
  expect(await outcome((done) => disk.rename("old", "new", done))).toBeNull();
  vi.mocked(fs.unlink).mockImplementationOnce(failWith("EACCES"));
  expect(await outcome((done) => disk.remove("new", done))).toBeNull();
  expect(fs.readdirSync(directory)).toEqual([]);
});

test("a rename gives up after a few seconds", async () => {
  vi.useFakeTimers();
  vi.mocked(fs.rename).mockImplementation(failWith("EPERM"));
  const result = outcome((done) => disk.rename("old", "new", done));
  vi.advanceTimersByTime(3000);
  expect((await result)?.code).toBe("EACCES");
});

test("other platforms report the same errors immediately", async () => {
  Object.defineProperty(process, "platform", { value: "linux" });
  vi.mocked(fs.rename).mockImplementationOnce(failWith("EPERM"));
  vi.mocked(fs.open).mockImplementationOnce(failWith("EPERM"));
  expect((await outcome((done) => disk.rename("old", "new", done)))?.code).toBe("EACCES");
  expect((await outcome((done) => disk.syncDirectory("", done)))?.code).toBe("EACCES");
});
