/** Voters capture a large snapshot at the same index, but write it one after another. */
import { expect, test } from "vitest";
import { submitProposal } from "../../src/runtime/group/requests.js";
import type { RaftNodeOptions } from "../../src/runtime/index.js";
import { Tally, VirtualNodes } from "./virtual-nodes.js";

const MEBIBYTE = 1024 * 1024;
const CHUNK = new Uint8Array(MEBIBYTE);
const NAMES = ["a", "b", "c"];
const ENTRIES = 30;

/** Three voters whose state has `chunks` MiB, and whose first snapshot has just been captured. */
function startSnapshot(chunks: number, options: Partial<RaftNodeOptions<Tally>> = {}) {
  /** How many chunks each member has produced. */
  const produced = new Map<string, number>();
  const machineOf = (name: string) => (): Tally =>
    Object.assign(new Tally(), {
      *snapshot() {
        for (let count = 0; count < chunks; count += 1) {
          produced.set(name, (produced.get(name) ?? 0) + 1);
          yield CHUNK;
        }
      },
    });
  const nodes = new VirtualNodes(NAMES, { snapshotLogEntries: ENTRIES, ...options }, (name) => ({
    stateMachine: machineOf(name),
  }));
  const leader = nodes.node(nodes.lead()).host;
  const write = (count: number, bytes = 1): void => {
    for (let left = count; left > 0; left -= 1) submitProposal(leader, new Uint8Array(bytes), 5000, () => undefined);
    nodes.run(200);
  };
  write(ENTRIES - leader.status().lastLogIndex);
  const indexes = (): number[] => nodes.nodes.map(({ host }) => host.status().snapshotIndex);
  return { nodes, write, indexes, produced: () => NAMES.map((name) => produced.get(name)) };
}

test("voters write a large snapshot in turns, at the same index, while commands continue", () => {
  const { nodes, write, indexes, produced } = startSnapshot(9);
  // Only its first 8 MiB reveal that the first snapshot is large.
  expect(produced()).toEqual([9, 8, 8]);
  expect(indexes()).toEqual([ENTRIES, 0, 0]);
  nodes.run(1000);
  expect(indexes()).toEqual([ENTRIES, ENTRIES, 0]);
  nodes.run(1000);
  expect(indexes()).toEqual([ENTRIES, ENTRIES, ENTRIES]);

  write(ENTRIES + 1);
  expect(produced()).toEqual([18, 9, 9]);
  expect(nodes.nodes.map(({ host }) => host.status().lastApplied)).toEqual(NAMES.map(() => 2 * ENTRIES + 1));
  nodes.run(1200);
  expect(produced()).toEqual([18, 18, 9]);
  nodes.run(1200);
  expect(indexes()).toEqual(NAMES.map(() => 2 * ENTRIES));
});

test.each([
  ["is small", 7, {}],
  ["must not hold memory for long", 9, { snapshotLogBytes: MEBIBYTE }],
])("no voter delays a snapshot that %s", (_what, chunks, options) => {
  expect(startSnapshot(chunks, options).indexes()).toEqual([ENTRIES, ENTRIES, ENTRIES]);
});

test.each([
  ["entries", ENTRIES / 3, 1],
  ["bytes", 3, 2 * MEBIBYTE],
])("a voter stops waiting when the log has grown by its share of %s", (_what, count, bytes) => {
  const { write, indexes } = startSnapshot(9, { snapshotLogBytes: 16 * MEBIBYTE });
  write(count, bytes);
  expect(indexes()).toEqual([ENTRIES, ENTRIES, 0]);
  write(count, bytes);
  expect(indexes()).toEqual([ENTRIES, ENTRIES, ENTRIES]);
});

test("a backup is not delayed, whether it finds a pending snapshot or starts a new one", () => {
  const { nodes, write } = startSnapshot(9);
  const { host } = nodes.node("c");
  for (const _ of ["waiting", "new"]) {
    const errors: unknown[] = [];
    host.openBackup("", (error, source) => {
      errors.push(error);
      source?.close();
    });
    nodes.run(200);
    expect(errors).toEqual([null]);
    write(1);
  }
});

test("a snapshot for a log barrier is not delayed", () => {
  const { nodes, write } = startSnapshot(9);
  const { host } = nodes.node("c");
  Object.assign(host.running?.runner.machine ?? {}, { logBarrier: ENTRIES + 1 });
  write(1);
  expect(host.status().firstLogIndex).toBeGreaterThan(ENTRIES + 1);
});

test("a follower that cannot get the previous snapshot, because it is damaged, does not wait for the next", () => {
  const { nodes, write, indexes } = startSnapshot(9);
  nodes.run(2000);
  write(ENTRIES);
  expect(indexes()).toEqual([2 * ENTRIES, ENTRIES, ENTRIES]);
  nodes.node("c").host.running?.snapshots.replace(ENTRIES);
  nodes.run(200);
  expect(indexes()).toEqual([2 * ENTRIES, ENTRIES, 2 * ENTRIES]);
});

test("a voter that is killed while it waits recovers from its log", () => {
  const { nodes, indexes } = startSnapshot(9);
  nodes.kill("c");
  nodes.start("c");
  nodes.until("c has its snapshot", () => indexes()[2] === ENTRIES);
  expect(nodes.node("c").host.running?.runner.machine.count).toBe(nodes.node("a").host.running?.runner.machine.count);
});
