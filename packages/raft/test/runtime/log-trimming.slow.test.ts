/** The on-disk log is trimmed to stay in proportion to the state, at any load. */
import { stride } from "@quorate/test-support";
import { describe, expect, test } from "vitest";
import { defineMachine } from "../../src/index.js";
import { submitProposal } from "../../src/runtime/group/requests.js";
import { SeededRandom } from "../../src/sim/ports/random.js";
import { StateMachineDisk, storageOn } from "../../src/sim/ports/state-machine-disk.js";
import { Tally, VirtualNodes } from "./virtual-nodes.js";

const MEBIBYTE = 1024 * 1024;
const DEFAULT_SEGMENTS = { segmentBytes: 64 * MEBIBYTE };

/** Commits commands one at a time, so that each has a batch of its own. */
function commit(world: VirtualNodes, name: string, count: number, bytes = 1): void {
  const command = new Uint8Array(bytes).fill(7);
  for (let done = 0; done < count;) {
    const before = done;
    submitProposal(world.node(name).host, command, 5000, (error) => {
      expect(error).toBeNull();
      done += 1;
    });
    world.until("the command is committed", () => done > before);
  }
}

function bytesOnDisk(world: VirtualNodes, name: string): number {
  return world.node(name).virtualDisk.usedBytes;
}

function snapshotsTaken(world: VirtualNodes, name: string): number {
  return world.node(name).events.filter(({ type }) => type === "snapshotTaken").length;
}

/** The number of commands applied, modulo 256, once the node has restarted. */
function countAfterRestart(world: VirtualNodes, name: string): number {
  world.start(name);
  world.lead();
  world.run(300);
  return (world.node(name).host.running?.runner.machine.count ?? Number.NaN) & 255;
}

test("neither an early nor a regular snapshot delays a migration", () => {
  const grow = (state: string[], mebibytes = 1): void => void state.push("x".repeat(mebibytes * MEBIBYTE));
  const options = { initial: [] as string[], commands: { grow } };
  const first = defineMachine({ version: 1, ...options });
  const second = defineMachine({ version: 2, ...options, migrations: { 2: (state: string[]) => grow(state) } });
  let definition = first;
  const world = new VirtualNodes(["a", "b"], { ...DEFAULT_SEGMENTS, snapshotLogBytes: 16 * MEBIBYTE }, () => ({
    stateMachine: definition as never,
  }));
  const upgrade = (name: string): void => {
    definition = second;
    world.kill(name);
    world.start(name);
  };
  let done = 0;
  const { host } = world.node(world.lead());
  for (let count = 0; count < 24; count += 1) submitProposal(host, first.prepare("grow", 0.5).command, 5000, () => (done += 1));
  world.until("the state has grown", () => done === 24);
  upgrade("a");
  world.run(8000);
  expect([snapshotsTaken(world, "a"), snapshotsTaken(world, "b")]).toEqual([0, 1]);
  upgrade("b");
  const a = world.node("a").host;
  world.until("the migration has finished", () => a.executor?.status().stateVersion === 2);
  world.until("a snapshot follows", () => snapshotsTaken(world, "a") > 0);
  expect(world.node("a").events.find(({ type }) => type === "snapshotTaken")).toMatchObject({
    lastIncludedIndex: a.running?.raft.lastApplied,
  });
});

test("the log is still trimmed after a migration has failed", () => {
  const options = { initial: {}, commands: { look() {} } };
  let definition = defineMachine({ version: 1, ...options }) as never;
  const world = new VirtualNodes(["a"], DEFAULT_SEGMENTS, () => ({ stateMachine: definition }));
  commit(world, world.lead(), 1);
  definition = defineMachine({ version: 2, ...options, migrations: { 2: () => expect.unreachable() } }) as never;
  world.kill("a");
  world.start("a");
  commit(world, world.lead(), 5000);
  expect(world.node("a").host.executor?.status().stateVersion).toBe(1);
  expect(snapshotsTaken(world, "a")).toBeGreaterThan(0);
});

test("a state that has shrunk frees its snapshots on request, even if one is being written", () => {
  let stateBytes = 8 * MEBIBYTE;
  class Padded extends Tally {
    override snapshot(): Iterable<Uint8Array> {
      return [new Uint8Array(stateBytes).fill(this.count)];
    }
  }
  const world = new VirtualNodes(["a"], { ...DEFAULT_SEGMENTS, stateMachine: () => new Padded() });
  commit(world, world.lead(), 1);
  const { snapshots } = world.node("a").host.running ?? expect.unreachable();
  snapshots.take();
  snapshots.earlySnapshots.request(stateBytes / 2 + 1000);
  world.run(5000);
  expect(snapshotsTaken(world, "a")).toBe(1);
  commit(world, "a", 1);
  snapshots.take();
  stateBytes = 1;
  commit(world, "a", 1);
  snapshots.earlySnapshots.request(stateBytes);
  world.run(5000);
  expect(bytesOnDisk(world, "a")).toBeLessThan(5 * MEBIBYTE);
  expect(world.node("a").virtualDisk.paths.filter((path) => path.endsWith(".snapshot"))).toHaveLength(2);
  world.kill("a");
  expect(countAfterRestart(world, "a")).toBe(3);
});

test.each([
  ["space is freed", 8, 8, 100, 3000],
  ["space is freed for a state that has grown", 1, 8, 100, 3000],
  ["the state has shrunk", 8, 1, 0, 600_000],
])("an early snapshot that did not fit waits until %s", (_, firstMib, lastMib, freedMib, withinMs) => {
  let [mebibytes, attempts] = [firstMib, 0];
  class Padded extends Tally {
    override snapshot(): Iterable<Uint8Array> {
      attempts += 1;
      return Array<Uint8Array>(mebibytes).fill(new Uint8Array(MEBIBYTE));
    }
  }
  const world = new VirtualNodes(["a"], { ...DEFAULT_SEGMENTS, stateMachine: () => new Padded() });
  commit(world, world.lead(), 10, MEBIBYTE);
  world.run(10_000);
  commit(world, "a", 18, MEBIBYTE);
  const { virtualDisk } = world.node("a");
  virtualDisk.capacity = virtualDisk.usedBytes + 5 * MEBIBYTE;
  virtualDisk.before = (kind) => (kind === "write" && virtualDisk.usedBytes >= virtualDisk.capacity ? "ENOSPC" : null);
  [mebibytes, attempts] = [8, 0];
  world.run(300_000);
  expect([attempts, snapshotsTaken(world, "a")]).toEqual([1, 1]);
  mebibytes = lastMib;
  virtualDisk.capacity += freedMib * MEBIBYTE;
  world.run(withinMs);
  expect([attempts, snapshotsTaken(world, "a")]).toEqual([2, 2]);
});

describe("the directory, while commands arrive one at a time", () => {
  /** A member with a snapshot of this many MiB. `write` returns the peak size of its directory in MiB. */
  function memberWith(mebibytes: number, options = {}, names = ["a"]) {
    class Padded extends Tally {
      override snapshot(): Iterable<Uint8Array> {
        return Array<Uint8Array>(mebibytes).fill(new Uint8Array(MEBIBYTE).fill(this.count));
      }
    }
    const world = new VirtualNodes(names, { ...DEFAULT_SEGMENTS, stateMachine: () => new Padded(), ...options });
    const leader = world.lead();
    world.run(300);
    for (const { host } of world.nodes) host.running?.snapshots.take();
    world.run(20_000);
    const write = (count: number, { pauseMs = 1, bytes = 1 } = {}): number => {
      let peak = 0;
      for (let done = 0; done < count; done += 1) {
        commit(world, leader, 1, bytes);
        world.run(pauseMs);
        peak = Math.max(peak, ...names.map((name) => bytesOnDisk(world, name)));
      }
      return peak / MEBIBYTE;
    };
    return { world, write, trims: () => snapshotsTaken(world, leader) - 1 };
  }

  test("stays in proportion to the state, with few snapshots", () => {
    const { world, write, trims } = memberWith(4);
    expect(write(12_000)).toBeLessThan(6 * 4 + 24);
    expect(trims()).toBe(2);
    world.kill("a");
    expect(countAfterRestart(world, "a")).toBe(12_000 & 255);
  });

  test.each([
    [10, 7000],
    [66, 14_000],
  ])("fits a volume of four times a state of %d MiB, plus 16 MiB", (mebibytes, commands) => {
    const { world, write, trims } = memberWith(mebibytes);
    world.node("a").virtualDisk.capacity = (4 * mebibytes + 16) * MEBIBYTE;
    expect(write(commands)).toBeLessThan(4 * mebibytes + 16);
    expect(trims()).toBeGreaterThan(0);
  });

  test("fits a small volume even if the node is busy", () => {
    const { world, trims } = memberWith(1);
    const { host, virtualDisk } = world.node("a");
    virtualDisk.capacity = 60 * MEBIBYTE;
    for (let batch = 0; batch < 16_000; batch += 1) {
      for (let count = 0; count < 5; count += 1) submitProposal(host, Uint8Array.of(1), 5000, () => undefined);
      commit(world, "a", 1);
      expect(virtualDisk.usedBytes).toBeLessThan(virtualDisk.capacity);
    }
    expect(trims()).toBeGreaterThan(0);
  });

  test("is trimmed without waiting for a turn if the volume is nearly full", () => {
    const { world, write } = memberWith(10, {}, ["a", "b", "c", "d", "e"]);
    for (const { virtualDisk } of world.nodes) virtualDisk.capacity = 56 * MEBIBYTE;
    expect(write(450, { bytes: 100_000, pauseMs: 25 })).toBeLessThan(56);
  });

  test("is trimmed again after a failure, at once and then rarely", () => {
    const { world, write } = memberWith(1);
    const { virtualDisk, events } = world.node("a");
    virtualDisk.before = (kind, path) => (kind === "open" && path.includes("taking") ? "ENOSPC" : null);
    write(250, { bytes: 100_000, pauseMs: 60 });
    expect(events.filter(({ type }) => type === "warning").length).toBeOneOf([5, 6]);
    virtualDisk.before = null;
    world.run(15_000);
    expect(bytesOnDisk(world, "a")).toBeLessThan(8 * MEBIBYTE);
  });

  test("is trimmed soon after a brief lack of space", () => {
    const { world, write, trims } = memberWith(1);
    const { virtualDisk, events } = world.node("a");
    virtualDisk.before = (kind, path) => (kind === "open" && path.includes("taking") ? "ENOSPC" : null);
    write(12, { bytes: MEBIBYTE });
    world.until("three failures", () => events.filter(({ type }) => type === "warning").length === 3);
    virtualDisk.before = null;
    world.run(2500);
    expect(trims()).toBe(1);
  });

  test("loses its obsolete snapshots before it needs space for another", () => {
    const { world, write, trims } = memberWith(1);
    const { virtualDisk } = world.node("a");
    const snapshots = (): number => virtualDisk.paths.filter((path) => path.endsWith(".snapshot")).length;
    virtualDisk.before = (kind, path) => (kind === "remove" && path.endsWith(".snapshot") ? "EIO" : null);
    write(12, { bytes: MEBIBYTE });
    world.run(5000);
    expect([trims(), snapshots()]).toEqual([1, 3]);
    virtualDisk.before = (kind, path) => (kind === "write" && path.includes("taking") && snapshots() > 2 ? "ENOSPC" : null);
    write(12, { bytes: MEBIBYTE });
    world.run(5000);
    expect([trims(), snapshots()]).toEqual([2, 2]);
  });

  test("of an on-disk state machine holds 4 KiB for each entry since its last sync", () => {
    class OnDisk extends Tally {
      readonly durable = storageOn(
        new StateMachineDisk(),
        { chunks: () => [], fill() {}, beginRestore() {} },
        { later: (_delay, body) => body(), syncMicros: 0 },
      );
    }
    const { write } = memberWith(0, {
      stateMachine: () => new OnDisk(),
      snapshotLogEntries: 3000,
      trailingEntries: 300,
      segmentBytes: 2 * MEBIBYTE,
    });
    expect(write(12_000)).toBeLessThan((3300 * 4) / 1024 + 4 * 2);
  });
});

describe("the log of a small state", () => {
  test("stays below 16 MB while commands arrive one at a time, and survives a damaged snapshot", () => {
    const world = new VirtualNodes(["a"], DEFAULT_SEGMENTS);
    world.lead();
    for (let round = 0; round < 10; round += 1) {
      commit(world, "a", 500);
      expect(bytesOnDisk(world, "a")).toBeLessThan(16_000_000);
    }
    world.kill("a");
    const { virtualDisk } = world.node("a");
    const snapshots = virtualDisk.paths.filter((path) => path.endsWith(".snapshot")).sort();
    expect(snapshots).toHaveLength(2);
    virtualDisk.damage(snapshots[1] ?? "", (bytes) => bytes.fill(1, bytes.length - 8));
    expect(countAfterRestart(world, "a")).toBe(5000 & 255);
  });

  test("is left alone during a burst, and shrinks on every member once the cluster is idle", () => {
    const names = ["a", "b", "c"];
    const world = new VirtualNodes(names, DEFAULT_SEGMENTS);
    const leader = world.lead();
    commit(world, leader, 80, MEBIBYTE / 4);
    expect(snapshotsTaken(world, leader)).toBe(0);
    world.run(3000);
    for (const name of names) expect(bytesOnDisk(world, name)).toBeLessThan(5 * MEBIBYTE);
    commit(world, leader, 1);
    world.run(10_000);
    for (const name of names) expect(snapshotsTaken(world, name)).toBe(1);
  });

  test("keeps its trailing entries in memory, so that a restarted follower needs no snapshot", () => {
    const names = ["a", "b", "c"];
    const world = new VirtualNodes(names, DEFAULT_SEGMENTS);
    const leader = world.lead();
    const follower = names.find((name) => name !== leader) ?? "";
    commit(world, leader, 7, MEBIBYTE);
    world.kill(follower);
    commit(world, leader, 3, MEBIBYTE);
    world.run(3000);
    expect(bytesOnDisk(world, leader)).toBeLessThan(5 * MEBIBYTE);
    expect(countAfterRestart(world, follower)).toBe(10);
    expect(world.node(follower).events.filter(({ type }) => type === "snapshotRestored")).toEqual([]);
  });

  test("stays writable if the disk has no space for a smaller segment", () => {
    const world = new VirtualNodes(["a"], DEFAULT_SEGMENTS);
    commit(world, world.lead(), 9, MEBIBYTE);
    commit(world, "a", 1);
    const { virtualDisk, events } = world.node("a");
    world.until("two snapshot files", () => virtualDisk.paths.filter((path) => path.endsWith(".snapshot")).length === 2);
    virtualDisk.faults.full = true;
    world.run(2000);
    expect(events.filter(({ type }) => type === "warning")).toEqual([]);
    expect(world.leader).toBe("a");
    virtualDisk.faults.full = false;
    commit(world, "a", 1);
  });

  test("is retained if an option asks for a long log", () => {
    const world = new VirtualNodes(["a"], { ...DEFAULT_SEGMENTS, snapshotLogEntries: 1_000_000 });
    commit(world, world.lead(), 12, MEBIBYTE);
    world.run(10_000);
    expect(snapshotsTaken(world, "a")).toBe(0);
  });

  test("loses nothing if the power fails while it is trimmed", () => {
    const template = new VirtualNodes(["a"], DEFAULT_SEGMENTS);
    commit(template, template.lead(), 9, MEBIBYTE);
    template.kill("a");
    let isTrimmed = false;
    for (let operations = 0; !isTrimmed; operations += 3 * stride()) {
      const world = new VirtualNodes(["a"], DEFAULT_SEGMENTS);
      const { virtualDisk } = world.node("a");
      world.kill("a");
      virtualDisk.copyFrom(template.node("a").virtualDisk);
      world.start("a");
      world.until("a snapshot", () => snapshotsTaken(world, "a") > 0);
      const last = virtualDisk.operations + operations;
      isTrimmed = !world.scheduler.runUntil(() => virtualDisk.operations >= last, 2_000_000);
      if (isTrimmed) expect(bytesOnDisk(world, "a")).toBeLessThan(5 * MEBIBYTE);
      world.kill("a");
      virtualDisk.powerLoss(new SeededRandom(operations, 1));
      expect(countAfterRestart(world, "a")).toBe(9);
    }
  });
});
