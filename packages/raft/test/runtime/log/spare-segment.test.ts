/** An obsolete segment is recycled as the next segment, and none of its old content may survive. */
import { describe, expect, test } from "vitest";
import { SpareSegment } from "../../../src/runtime/log/spare-segment.js";
import { runTask, type Task } from "../../../src/runtime/task.js";
import { STOPPED_CLOCK } from "../../sim/crash-points/run-sync.js";
import { BytesDisk } from "./bytes-disk.js";
import { entry, type Opened, open, StillClock, state } from "./log-harness.js";

const SIZE = 3 * 4096;

function run<T>(task: () => Task<T>): { readonly error: Error | null; readonly value: T | null } {
  const ended: { error: Error | null; value: T | null }[] = [];
  runTask(task, (error, value) => ended.push({ error, value }));
  return ended[0] ?? { error: new Error("it has not ended"), value: null };
}

function diskWith(...paths: readonly string[]): BytesDisk {
  const disk = new BytesDisk();
  for (const path of paths) disk.files.set(path, new Uint8Array(SIZE).fill(7));
  return disk;
}

const created = (disk: BytesDisk): number => disk.operations.filter(({ kind }) => kind === "open").length;

test("an old segment of the same size is zeroed and recycled as the next one", () => {
  const disk = diskWith("log/1.segment", "log/2.segment");
  const spare = new SpareSegment(disk, STOPPED_CLOCK);
  for (const path of ["log/1.segment", "log/2.segment"]) expect(run(() => spare.reuse(path)).error).toBeNull();
  expect([...disk.files.keys()]).toEqual(["log/used.tmp"]);
  expect(run(() => spare.take(SIZE, SIZE)).value?.size).toBe(SIZE);
  expect(created(disk)).toBe(0);
  expect([...disk.files]).toEqual([["log/prepared.tmp", new Uint8Array(SIZE)]]);
});

test.each([
  ["a smaller old segment is extended and recycled", 2 * SIZE, 0],
  ["a larger old segment is not recycled", SIZE / 3, 1],
])("%s", (_, size, files) => {
  const disk = diskWith("log/1.segment");
  const spare = new SpareSegment(disk, STOPPED_CLOCK);
  run(() => spare.reuse("log/1.segment"));
  expect(run(() => spare.take(size, size)).value?.size).toBe(size);
  expect(created(disk)).toBe(files);
  expect([...disk.files]).toEqual([["log/prepared.tmp", new Uint8Array(size)]]);
});

test("a segment whose removal is not durable is not overwritten, because a crash might restore its name", () => {
  const disk = diskWith("log/1.segment");
  const spare = new SpareSegment(disk, STOPPED_CLOCK);
  disk.before = ({ kind }) => (kind === "syncDirectory" ? "EIO" : null);
  expect(run(() => spare.reuse("log/1.segment")).error).not.toBeNull();
  run(() => spare.take(SIZE, SIZE));
  expect(disk.files.get("log/used.tmp")).toEqual(new Uint8Array(SIZE).fill(7));
  // The next sync succeeds, which proves nothing about the failed one.
  disk.before = () => null;
  expect(run(() => spare.reuse("log/1.segment")).error).toBeNull();
  run(() => spare.take(SIZE, SIZE));
  expect(disk.files.get("log/used.tmp")).toEqual(new Uint8Array(SIZE).fill(7));
  disk.files.set("log/2.segment", new Uint8Array(SIZE).fill(7));
  run(() => spare.reuse("log/2.segment"));
  run(() => spare.take(SIZE, SIZE));
  expect([...disk.files]).toEqual([["log/prepared.tmp", new Uint8Array(SIZE)]]);
});

test("a segment that could not be recycled is recycled the next time", () => {
  const disk = diskWith("log/1.segment");
  const spare = new SpareSegment(disk, STOPPED_CLOCK);
  run(() => spare.reuse("log/1.segment"));
  disk.before = ({ kind }) => (kind === "rename" ? "ENOSPC" : null);
  expect(run(() => spare.take(SIZE, SIZE)).error).not.toBeNull();
  disk.before = () => null;
  expect(run(() => spare.take(SIZE, SIZE)).value?.size).toBe(SIZE);
  expect([...disk.files]).toEqual([["log/prepared.tmp", new Uint8Array(SIZE)]]);
});

test("while one segment is being recycled, the next old segment is removed instead of replacing it", () => {
  const disk = diskWith("log/1.segment", "log/2.segment");
  const spare = new SpareSegment(disk, STOPPED_CLOCK);
  run(() => spare.reuse("log/1.segment"));
  disk.before = ({ kind, path }) => {
    if (kind === "rename" && path === "log/prepared.tmp") {
      disk.before = () => null;
      run(() => spare.reuse("log/2.segment"));
      expect(disk.files.has("log/2.segment")).toBe(false);
      expect(disk.files.has("log/used.tmp")).toBe(true);
    }
    return null;
  };
  run(() => spare.take(SIZE, SIZE));
  expect([...disk.files]).toEqual([["log/prepared.tmp", new Uint8Array(SIZE)]]);
});

describe("throttled preparation of the next segment", () => {
  const MEBIBYTE = 1024 * 1024;

  /** Each reading advances this clock by 2 ms. Its timers never fire, so a pause lasts until it is interrupted. */
  class SlowClock extends StillClock {
    #now = 0;
    override now(): number {
      this.#now += 2000;
      return this.#now;
    }
  }

  function writing(log: Opened, from: number, count: number): void {
    const data = new Uint8Array(100_000).fill(1);
    for (let index = from; index < from + count; index += 1) log.append(state(1), [entry(index, 1, data)]);
  }

  /** The active segment of 1 MiB is half full, and the first chunk of the spare is ready. */
  function resting(): { readonly disk: BytesDisk; readonly log: Opened; readonly prepared: () => number } {
    const disk = new BytesDisk();
    const log = open(disk, undefined, 4 * MEBIBYTE, new SlowClock());
    writing(log, 1, 8);
    const prepared = (): number => disk.files.get("log/prepared.tmp")?.length ?? 0;
    expect(prepared()).toBe(MEBIBYTE / 8);
    return { disk, log, prepared };
  }

  test("stops pausing when the log is full, and writes the rest in large chunks", () => {
    const { disk, log } = resting();
    const before = disk.operations.length;
    writing(log, 9, 5);
    expect(log.durable).toHaveLength(13);
    const chunks = disk.operations.slice(before).filter(({ kind, path }) => kind === "write" && path === "log/prepared.tmp");
    // The remaining zeros, and the beginning of the segment.
    expect(chunks).toHaveLength(2);
  });

  /** Starts filling 8 MiB when the active segment is 3/8 full, so 1 MiB is due for each further sixteenth. */
  function filling(disk: BytesDisk): SpareSegment {
    const spare = new SpareSegment(disk, new SlowClock());
    run(() => spare.reuse("log/1.segment"));
    spare.keepUp(6 / 16);
    run(() => spare.prepare(8 * MEBIBYTE));
    return spare;
  }

  test("cuts a pause short and writes larger slices when it falls two mebibytes behind the log", () => {
    const disk = new BytesDisk();
    const spare = filling(disk);
    const mebibytes = [6, 8, 9, 10, 13, 14].map((sixteenths) => {
      spare.keepUp(sixteenths / 16);
      return disk.bytesOf("log/prepared.tmp").length / MEBIBYTE;
    });
    expect(mebibytes).toEqual([0.125, 0.125, 2.125, 2.125, 6.125, 8]);
    expect(disk.operations.filter(({ kind }) => kind === "write")).toHaveLength(5);
  });

  test("writes slices as large as the log's batches", () => {
    const disk = new BytesDisk();
    const spare = new SpareSegment(disk, new SlowClock());
    spare.keepUp(0.5, MEBIBYTE);
    run(() => spare.prepare(8 * MEBIBYTE));
    expect(disk.bytesOf("log/prepared.tmp")).toHaveLength(MEBIBYTE);
  });

  test("erases all of an old segment, even with slices of different sizes", () => {
    const disk = new BytesDisk();
    disk.files.set("log/1.segment", new Uint8Array(8 * MEBIBYTE).fill(7));
    const spare = filling(disk);
    for (let part = 25; part <= 56; part += 1) spare.keepUp(part / 64);
    expect(created(disk)).toBe(0);
    expect(Buffer.alloc(8 * MEBIBYTE).equals(disk.bytesOf("log/prepared.tmp"))).toBe(true);
    expect(disk.operations.at(-1)?.kind).toBe("sync");
  });

  test("follows the log's progress, and finishes before the log is full", () => {
    const { log, prepared } = resting();
    writing(log, 9, 4);
    expect(prepared()).toBe(2 * MEBIBYTE);
  });

  test("does not delay closing the log", () => {
    const { disk, log, prepared } = resting();
    const before = disk.operations.filter(({ kind }) => kind === "write").length;
    let closed = false;
    log.log.close(() => {
      closed = true;
    });
    expect([closed, prepared()]).toEqual([true, 0]);
    expect(disk.operations.filter(({ kind }) => kind === "write")).toHaveLength(before);
  });
});
