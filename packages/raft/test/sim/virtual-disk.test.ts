/** The virtual disk must lose data and fail like a real one: what it must keep, what it may lose, and what it may misreport. */
import { expect, test } from "vitest";
import type { Disk, DiskError, DiskFile } from "../../src/runtime/ports.js";
import { Scheduler, SeededRandom, VirtualDisk } from "../../src/sim/index.js";

const SECTOR = 512;

class Harness {
  readonly scheduler = new Scheduler();
  readonly chance: SeededRandom;
  readonly virtualDisk: VirtualDisk;
  disk: Disk;

  constructor(seed = 1) {
    this.chance = new SeededRandom(seed, 9);
    this.virtualDisk = new VirtualDisk({ scheduler: this.scheduler, random: new SeededRandom(seed), location: "/disk" });
    this.disk = this.virtualDisk.mount();
  }

  /** Runs one operation to its end and returns its error. */
  do(operation: (done: (error: DiskError | null) => void) => void): string | null {
    let outcome: string | null | undefined;
    operation((error) => {
      outcome = error === null ? null : error.code;
    });
    this.scheduler.runUntil(() => outcome !== undefined, 10_000_000);
    if (outcome === undefined) throw new Error("the operation never ended");
    return outcome;
  }

  get<T>(operation: (done: (error: DiskError | null, result: T | null) => void) => void): T {
    let result: T | null = null;
    const code = this.do((done) =>
      operation((error, got) => {
        result = got;
        done(error);
      }),
    );
    if (code !== null || result === null) throw new Error(`failed: ${code}`);
    return result;
  }

  create(path: string): DiskFile {
    return this.get((done) => this.disk.open(path, "create", done));
  }

  /** A file with a durable name and synced content. */
  settled(path: string, content: Uint8Array): DiskFile {
    const file = this.create(path);
    this.do((done) => file.write(0, content, done));
    this.do((done) => file.sync(done));
    this.do((done) => this.disk.syncDirectory("", done));
    return file;
  }

  content(path: string): Uint8Array | null {
    return this.virtualDisk.files.get(path) ?? null;
  }
}

const filled = (length: number, value: number): Uint8Array => new Uint8Array(length).fill(value);

test("synced data survives every power loss; other data is kept or lost sector by sector", () => {
  const outcomes = new Set<string>();
  for (let seed = 1; seed <= 60; seed += 1) {
    const harness = new Harness(seed);
    const file = harness.settled("f", filled(3 * SECTOR, 1));
    harness.do((done) => file.write(SECTOR, filled(2 * SECTOR, 2), done));
    harness.virtualDisk.powerLoss(harness.chance);
    const bytes = harness.content("f") ?? new Uint8Array(0);
    expect(bytes.slice(0, SECTOR)).toEqual(filled(SECTOR, 1));
    outcomes.add(`${bytes[SECTOR]}${bytes[2 * SECTOR]}`);
  }
  expect([...outcomes].sort()).toEqual(["11", "12", "21", "22"]);
});

test("a write may be torn in the middle of a sector", () => {
  let torn = 0;
  for (let seed = 1; seed <= 40; seed += 1) {
    const harness = new Harness(seed);
    const file = harness.settled("f", filled(SECTOR, 1));
    harness.do((done) => file.write(0, filled(SECTOR, 2), done));
    harness.virtualDisk.powerLoss(harness.chance, { keepPerMille: 0, torn: true, garbles: false });
    const bytes = harness.content("f") ?? new Uint8Array(0);
    const cut = bytes.indexOf(1);
    if (cut > 0 && bytes.slice(cut).every((byte) => byte === 1)) torn += 1;
  }
  expect(torn).toBeGreaterThan(5);
});

test("a failed sync leaves the cache unchanged, and a later successful sync does not cover the dropped sectors", () => {
  let lost = 0;
  for (let seed = 1; seed <= 40; seed += 1) {
    const harness = new Harness(seed);
    const file = harness.settled("f", filled(4 * SECTOR, 1));
    harness.do((done) => file.write(0, filled(4 * SECTOR, 2), done));
    harness.virtualDisk.faults.failingSyncs = 1;
    expect(harness.do((done) => file.sync(done))).toBe("EIO");
    expect(harness.do((done) => file.sync(done))).toBe(null);
    expect(harness.content("f")).toEqual(filled(4 * SECTOR, 2));
    harness.virtualDisk.powerLoss(harness.chance, { keepPerMille: 1000, torn: false, garbles: false });
    if (harness.content("f")?.includes(1) === true) lost += 1;
    // Once written again, the data is durable as usual.
    const again = new Harness(seed);
    const other = again.settled("f", filled(SECTOR, 1));
    again.do((done) => other.write(0, filled(SECTOR, 2), done));
    again.virtualDisk.faults.failingSyncs = 1;
    again.do((done) => other.sync(done));
    again.do((done) => other.write(0, filled(SECTOR, 3), done));
    again.do((done) => other.sync(done));
    again.virtualDisk.powerLoss(again.chance);
    expect(again.content("f")).toEqual(filled(SECTOR, 3));
  }
  expect(lost).toBeGreaterThan(20);
});

test("unsynced directory changes may be lost, but are never reordered", () => {
  const outcomes = new Set<string>();
  for (let seed = 1; seed <= 40; seed += 1) {
    const harness = new Harness(seed);
    harness.settled("a", filled(1, 1));
    harness.do((done) => harness.disk.rename("a", "b", done));
    harness.create("c");
    harness.virtualDisk.powerLoss(harness.chance);
    outcomes.add(harness.virtualDisk.paths.join(""));
  }
  expect([...outcomes].sort()).toEqual(["a", "b", "bc"]);
});

test("a killed process loses no completed write, and gets no more callbacks", () => {
  const harness = new Harness();
  const file = harness.settled("f", filled(1, 1));
  let called = false;
  file.write(0, filled(1, 2), () => {
    called = true;
  });
  harness.virtualDisk.kill();
  harness.scheduler.runUntil(() => false, 1_000_000);
  expect(called).toBe(false);
  expect(harness.content("f")).toEqual(filled(1, 2));
});

test("a full disk rejects writes and new files, and a short read returns fewer bytes", () => {
  const harness = new Harness();
  const file = harness.settled("f", filled(100, 1));
  harness.virtualDisk.faults.full = true;
  expect(harness.do((done) => file.write(0, filled(100, 2), done))).toBe("ENOSPC");
  expect(harness.do((done) => harness.disk.open("g", "create", (error) => done(error)))).toBe("ENOSPC");
  harness.virtualDisk.repair();
  expect(harness.do((done) => file.write(0, filled(100, 3), done))).toBe(null);
  harness.virtualDisk.faults.shortReads = 1;
  expect(harness.get<Uint8Array>((done) => file.read(0, 100, done)).length).toBeLessThan(100);
  expect(harness.get<Uint8Array>((done) => file.read(0, 100, done)).length).toBe(100);
});

test("a synchronous disk completes a write before the call returns, and a sync too if the node may block", () => {
  const scheduler = new Scheduler();
  const virtualDisk = new VirtualDisk({ scheduler, random: new SeededRandom(1), location: "/disk", answersAtOnce: true });
  const reported: string[] = [];
  virtualDisk.mount().open("a", "create", (_error, file) => {
    file?.write(0, new Uint8Array(SECTOR).fill(1), () => reported.push("written"));
    file?.sync(() => reported.push("synced"), true);
    expect([reported, virtualDisk.isDirty]).toEqual([["written", "synced"], false]);
    file?.sync(() => reported.push("synced later"));
    expect(reported.length).toBe(2);
  });
  scheduler.runUntil(() => false, 1_000_000);
  expect(reported).toEqual(["written", "synced", "synced later"]);
});
