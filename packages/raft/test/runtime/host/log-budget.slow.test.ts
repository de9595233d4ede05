/** The groups of a host share one budget for their logs, which must not cost a follower a transfer that matters. */
import { expect, test, vi } from "vitest";
import type { RaftHostOptions } from "../../../src/runtime/facade/raft-host.js";
import { submitTransfer } from "../../../src/runtime/group/requests.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import { StateMachineDisk, storageOn } from "../../../src/sim/ports/state-machine-disk.js";
import { Ledger, VirtualHosts } from "./virtual-hosts.js";

const KIB = 1024;
const BUDGET = 512 * KIB;
const COMMAND_BYTES = 8 * KIB;
const GROUPS = Array.from({ length: 10 }, (_, number) => `g${number}`);

function hosts(names: readonly string[], options: Partial<RaftHostOptions<Ledger>> = {}) {
  const events: { host: string; type: string }[] = [];
  const world = new VirtualHosts(names, {
    options: { snapshotLogBytes: BUDGET / 2, maxTrailingBytes: BUDGET / 2, ...options },
    happened: (host, _record, { type }) => events.push({ host, type }),
  });
  for (const group of GROUPS) world.create("a", group);
  let next = 0;
  /** Writes to each group in turn. 20 rounds stay below every limit of a single group. */
  const write = (rounds: number, groups = GROUPS): void => {
    for (const group of Array.from({ length: rounds }, () => groups).flat()) {
      world.write("a", group, ++next, COMMAND_BYTES);
      world.run(5);
    }
    world.run(500);
  };
  const logBytes = (name: string): number =>
    GROUPS.reduce((sum, group) => sum + world.node(name, group).status().logBytesInMemory, 0);
  const count = (type: string, host?: string): number =>
    events.filter((event) => event.type === type && event.host === (host ?? event.host)).length;
  const leadAll = (): void => {
    for (const group of GROUPS) world.result((done) => submitTransfer(world.node("a", group), "a", 5000, done));
  };
  return { world, write, logBytes, count, leadAll };
}

/** A state of 200 KiB. */
class Large extends Ledger {
  override snapshot(): Iterable<Uint8Array> {
    return [...super.snapshot(), new Uint8Array(200 * KIB)];
  }
  override restore(chunk: Uint8Array): void {
    if (chunk.some((byte) => byte !== 0)) super.restore(chunk);
  }
}

class OnDisk extends Ledger {
  readonly durable = storageOn(
    new StateMachineDisk(),
    { chunks: () => [], fill() {}, beginRestore() {} },
    { later: (_delay, body) => body(), syncMicros: 0 },
  );
}

test("every host stays within the budget, and no follower needs a snapshot", () => {
  const { world, write, logBytes, count } = hosts(["a", "b", "c"]);
  for (let turn = 0; turn < 3; turn += 1) {
    write(20);
    for (const { name } of world.hosts) expect(logBytes(name)).toBeLessThan(1.05 * BUDGET);
  }
  expect(count("snapshotRestored")).toBe(0);
  // A group that is asked gives up most of at least its equal share.
  expect(count("snapshotTaken", "a")).toBeLessThan((600 * COMMAND_BYTES) / ((0.75 * BUDGET) / (GROUPS.length + 1)));
});

test.each([1, 4])("the padding of small batches is bounded on disk (busy groups: %d)", (busy) => {
  const { world, count } = hosts(["a"], { segmentBytes: 1024 * KIB, stateMachine: () => new Large() });
  const groups = GROUPS.slice(0, busy);
  let peak = 0;
  for (let value = 1; value <= 12_000; value += 1) {
    world.write("a", groups[value % busy] ?? "", value);
    peak = Math.max(peak, world.at("a").virtualDisk.usedBytes);
  }
  // The slack is 16 MiB with these options, and the batches take 47 MiB.
  expect(peak).toBeLessThan((20 * 1024 + 7 * GROUPS.length * 220) * KIB);
  expect(count("snapshotTaken")).toBeLessThanOrEqual(GROUPS.length + 2 * busy);
  const before = GROUPS.map((group) => world.read("a", group));
  world.losePower("a", new SeededRandom(busy, 1));
  world.start("a");
  world.run(5000);
  expect(GROUPS.map((group) => world.read("a", group))).toEqual(before);
});

test("rarely written on-disk groups do not retain the segments of a busy group", () => {
  const { world } = hosts(["a"], {
    segmentBytes: 1024 * KIB,
    stateMachine: (name) => (name === "g0" ? new Ledger() : new OnDisk()),
  });
  for (let value = 1; value <= 500; value += 1) {
    world.write("a", "g0", value, 64 * KIB);
    for (const group of ["g1", "g2"]) world.write("a", group, value);
    world.run(10);
    expect(world.at("a").virtualDisk.usedBytes).toBeLessThan(22 * 1024 * KIB);
  }
});

test("a host within the budget takes no early snapshot", () => {
  const { write, count } = hosts(["a"]);
  write(6);
  expect(count("snapshotTaken")).toBe(0);
});

test.each([1, 2, 3])("a restart after a power loss loads about twice the budget at most, and loses nothing (seed %d)", (seed) => {
  const { world, write } = hosts(["a"]);
  // Each group falls silent with a long log between its two snapshots.
  for (const group of GROUPS) write(40 + seed, [group]);
  const before = GROUPS.map((group) => world.read("a", group));
  world.losePower("a", new SeededRandom(seed, 1));
  world.start("a");
  const loaded = new Map<string, number>();
  world.until("every group has started", () => {
    for (const { record, node } of world.at("a").host.groups)
      if (node.running !== null && !loaded.has(record.name)) loaded.set(record.name, node.running.raft.logBytes);
    return loaded.size === GROUPS.length;
  });
  expect([...loaded.values()].reduce((sum, bytes) => sum + bytes)).toBeLessThan(2.5 * BUDGET);
  world.run(3000);
  expect(GROUPS.map((group) => world.read("a", group))).toEqual(before);
});

test("a follower that is away misses entries, but the leader stays within the budget", () => {
  const { world, write, logBytes, leadAll } = hosts(["a", "b", "c"]);
  leadAll();
  world.kill("c");
  write(20);
  expect(logBytes("a")).toBeLessThan(1.05 * BUDGET);
  world.start("c");
  world.run(5000);
  for (const group of GROUPS) expect(world.read("c", group)).toEqual(world.read("a", group));
});

test("a restarting follower gets the entries that it has missed if they are smaller than the snapshot", () => {
  const { world, write, logBytes, count, leadAll } = hosts(["a", "b", "c"], { stateMachine: () => new Large() });
  leadAll();
  write(20);
  world.kill("c");
  write(22);
  expect(logBytes("a")).toBeLessThan(BUDGET + GROUPS.length * 202 * KIB);
  world.start("c");
  world.run(5000);
  for (const group of GROUPS) expect(world.read("c", group)).toEqual(world.read("a", group));
  expect(count("snapshotRestored")).toBe(0);
});

test("a connected follower keeps the entries that it lacks, and the leader frees them afterwards", () => {
  const { world, write, logBytes, count, leadAll } = hosts(["a", "b", "c"], { trailingEntries: 0 });
  leadAll();
  const { faults } = world.at("c").virtualDisk;
  faults.extraSyncMicros = 4_000_000;
  write(20);
  expect([logBytes("a") > 3 * BUDGET, count("snapshotTaken", "a")]).toEqual([true, 0]);
  faults.extraSyncMicros = 0;
  world.run(8000);
  expect([logBytes("a") < 1.05 * BUDGET, count("snapshotRestored")]).toEqual([true, 0]);
});

test("an on-disk group syncs early, and keeps its trailing entries", () => {
  const { write, logBytes } = hosts(["a"], { stateMachine: () => new OnDisk(), trailingEntries: 5 });
  write(20);
  const trailingBytes = GROUPS.length * 5 * COMMAND_BYTES;
  expect(logBytes("a")).toBeGreaterThan(trailingBytes);
  expect(logBytes("a")).toBeLessThan(BUDGET + trailingBytes);
});

test("an on-disk group releases the entries that it has compacted while its log was being rewritten", () => {
  const { world, write } = hosts(["a"], { stateMachine: () => new OnDisk(), trailingEntries: 0 });
  const groups = GROUPS.map((group) => world.node("a", group).running ?? expect.unreachable());
  const unreleasedBytes = (): number => groups.reduce((sum, { snapshots }) => sum + snapshots.compaction.unreleasedBytes, 0);
  const rewrites = groups.map(({ raft }) => vi.spyOn(raft, "isLogStartDurable", "get").mockReturnValue(false));
  write(20);
  expect(unreleasedBytes()).toBeGreaterThan(BUDGET);
  for (const rewrite of rewrites) rewrite.mockRestore();
  world.run(1000);
  expect(unreleasedBytes()).toBeLessThanOrEqual(BUDGET);
});

test("a host that cannot write snapshots retries rarely, and returns to its budget", () => {
  const { world, write, logBytes, count } = hosts(["a"]);
  write(6);
  for (const group of GROUPS) world.write("a", group, 0, 2 * COMMAND_BYTES);
  const { faults } = world.at("a").virtualDisk;
  faults.full = true;
  world.run(30_000);
  expect(logBytes("a")).toBeGreaterThan(BUDGET);
  expect(count("warning")).toBeLessThanOrEqual(4 * GROUPS.length);
  faults.full = false;
  world.run(11_000);
  expect(logBytes("a")).toBeLessThan(BUDGET);
});

test.each([{ trailingEntries: 10_001 }, { snapshotLogEntries: 100_001 }])(
  "every group keeps its own limits with %o",
  (raised) => {
    const { write, logBytes, count } = hosts(["a"], raised);
    write(20);
    expect([logBytes("a"), count("snapshotTaken")]).toEqual([200 * COMMAND_BYTES, 0]);
  },
);

test("a group whose snapshot did not fit waits for space before it tries again", () => {
  const { world, write, logBytes, count } = hosts(["a"]);
  const { virtualDisk } = world.at("a");
  virtualDisk.capacity = virtualDisk.usedBytes;
  virtualDisk.before = (kind, path) => (kind === "open" && path.includes("taking") ? "ENOSPC" : null);
  write(20);
  world.run(60_000);
  expect(count("warning")).toBe(GROUPS.length);
  virtualDisk.capacity = Number.POSITIVE_INFINITY;
  virtualDisk.before = null;
  world.run(2000);
  expect(logBytes("a")).toBeLessThan(1.05 * BUDGET);
});
