/** The files of a group after its process exits during the group's creation or removal. */

import { expect, it } from "vitest";
import { submitProposal } from "../../../src/runtime/group/requests.js";
import { encodeRemove } from "../../../src/runtime/host/list/group-list.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import { VirtualHosts } from "./virtual-hosts.js";

const three = ["a", "b", "c"];

function remove(world: VirtualHosts, name: string, group: string): void {
  let isRemoved = false;
  world.at(name).host.remove(group, { timeoutMs: 20_000 }, (error) => {
    if (error !== null) throw error;
    isRemoved = true;
  });
  world.until(`${group} is removed`, () => isRemoved);
}

const has = (world: VirtualHosts, name: string, group: string): boolean => world.at(name).host.find(group) !== null;

it("a removed group never returns with an empty log, even if the group list is replayed from the start", () => {
  const begun: string[] = [];
  const world = new VirtualHosts(three, {
    happened: (host, { name }, event) => {
      if (name === "old" && event.type === "termChanged") begun.push(`${host}: term ${event.previous} to ${event.term}`);
    },
  });
  world.create("a", "old");
  world.write("a", "old", 1);
  world.create("a", "other");
  remove(world, "a", "old");
  world.until("it is gone everywhere", () => three.every((name) => !has(world, name, "old")));
  // Write enough to start a new segment, whose header omits the group.
  for (let value = 0; value < 40; value += 1) world.write("a", "other", value, 3000);
  const other = world.hosts.find(({ host }) => host.root.running?.raft.role !== "leader")?.name ?? "";
  world.run(2000);
  for (let start = 0; start < 3; start += 1) {
    // The process cannot learn the group list's commit index.
    for (const name of three) world.kill(name);
    begun.length = 0;
    world.start(other);
    world.until("it is open", () => world.at(other).opened);
    world.run(3000);
    expect(begun, `start ${start}`).toEqual([]);
    expect(has(world, other, "old"), `start ${start}`).toBe(false);
  }
});

/** Returns whether the group list at the process's next start predated the last removal, which is the usual case. */
function removedByOlderList(seed: number): boolean {
  const world = new VirtualHosts(three, { seed });
  world.create("a", "first");
  world.create("a", "second");
  world.create("a", "other");
  world.run(2000);
  const at = world.at("c");
  const idOf = (name: string): string => (at.host.find(name)?.record.group ?? 0).toString(16).padStart(8, "0");
  const [first, second] = [`groups/${idOf("first")}.group`, `groups/${idOf("second")}.group`];
  // The second group is removed first, but its file stays until the first group's file is gone and the process exits.
  at.virtualDisk.before = (_kind, _path, renamedFrom) => (renamedFrom === second ? "EIO" : null);
  // Earlier releases logged a removal as one entry.
  const removeAtOnce = (name: string) =>
    world.result((done) => submitProposal(world.at("a").host.root, encodeRemove(name), undefined, done));
  removeAtOnce("second");
  world.run(500);
  removeAtOnce("first");
  world.until("the first is gone", () => !at.virtualDisk.paths.includes(first) && !has(world, "c", "first"));
  // Write enough to start a new segment, whose header omits the group.
  for (let value = 0; value < 40; value += 1) world.write("a", "other", value, 3000);
  expect(at.virtualDisk.paths).toContain(second);
  const fences = (): string[] => at.virtualDisk.paths.filter((path) => path.endsWith(".removed"));
  const highest = fences();
  for (const name of three) world.kill(name);
  at.virtualDisk.before = null;
  // The process receives no later entries of the list, so it knows only of the second group's removal.
  world.start("c");
  world.until("it is open", () => at.opened);
  world.until("the second is gone", () => !at.virtualDisk.paths.includes(second));
  world.run(3000);
  expect([has(world, "c", "first"), fences()], `seed ${seed}`).toEqual([false, highest]);
  return (at.host.root.running?.runner.machine.find("first") ?? null) !== null;
}

it("a removed group does not return when the replayed list removes another group", () => {
  expect([1, 2, 3, 4, 5, 6, 7, 8].map(removedByOlderList)).toContain(true);
});

it("a removal that fails halfway is retried until it succeeds", () => {
  const world = new VirtualHosts(three);
  world.create("a", "old");
  let failures = 0;
  world.at("b").virtualDisk.before = (kind, path) => {
    if (kind !== "syncDirectory" || path !== "groups" || failures > 0 || world.at("a").host.find("old") !== null) return null;
    failures += 1;
    return "EIO";
  };
  remove(world, "a", "old");
  world.create("a", "new");
  world.until("the new one is everywhere", () => three.every((name) => has(world, name, "new")), 10_000);
  expect(failures).toBe(1);
  world.until("the old one is gone", () => !has(world, "b", "old"), 10_000);
});

it("creating a group that cannot be persisted times out, and a retry finds the group", () => {
  const world = new VirtualHosts(three);
  world.run(3000);
  const { virtualDisk, host } = world.at("b");
  virtualDisk.before = (kind, path) => (kind === "open" && path.endsWith(".group.tmp") ? "ENOSPC" : null);
  const reported: (string | null)[] = [];
  const create = (): void => {
    host.create("one", null, 2000, (error) => reported.push(error === null ? null : `${error.code}, ${error.outcome}`));
  };
  create();
  world.run(2500);
  expect(reported).toEqual(["timeout, executed"]);
  virtualDisk.before = null;
  create();
  world.until("it is open", () => reported.length === 2);
  expect(reported[1]).toBeNull();
});

it("a group's file that a killed process left unsynced is made durable before the group resumes", () => {
  const world = new VirtualHosts(three, { options: { snapshotLogEntries: 5, trailingEntries: 0 } });
  let isFound = false;
  const { virtualDisk } = world.at("b");
  virtualDisk.before = (kind, path) => {
    // Killed between the rename and the sync of the folder.
    if (kind === "syncDirectory" && path === "groups" && !isFound) {
      isFound = true;
      world.scheduler.schedule(0, () => world.kill("b"));
    }
    return null;
  };
  world.create("a", "one");
  world.until("it was killed", () => isFound && !world.at("b").clock.isAlive);
  virtualDisk.before = null;
  world.start("b");
  for (let value = 0; value < 30; value += 1) world.write("b", "one", value, 3000);
  // All unsynced data is lost.
  world.losePower("b", Object.assign(new SeededRandom(1, 1), { below: () => 0 }));
  world.start("b");
  world.until("it is open", () => world.at("b").opened);
  expect(world.at("b").events.filter(({ type }) => type === "warning")).toEqual([]);
  expect(world.node("b", "one").running?.raft.recovering).toBe(null);
});

it("a removed group's leftover log entries are not treated as corruption", () => {
  const world = new VirtualHosts(three, { options: { snapshotLogEntries: 5, trailingEntries: 0 } });
  world.create("a", "old");
  world.create("a", "other");
  for (let value = 0; value < 60; value += 1) world.write("a", "old", value, 3000);
  remove(world, "a", "old");
  world.until("it is gone everywhere", () => three.every((name) => !has(world, name, "old")));
  for (const name of three) world.kill(name);
  for (const name of three) world.start(name);
  world.until("all are open", () => world.hosts.every(({ opened }) => opened));
  world.write("b", "other", 100);
  for (const name of three) expect(world.node(name, "other").status().warnings, name).toEqual([]);
});

it("closing a process while a group starts or stops completes only when all its work has ended", () => {
  const there = new Set<string>();
  let after = 0;
  for (; after < 100; after += 1) {
    const world = new VirtualHosts(three);
    world.create("a", "old");
    world.until("it is there", () => has(world, "b", "old"));
    const { virtualDisk, host } = world.at("b");
    const { operations } = virtualDisk;
    world.at("a").host.create("new", null, 5000, () => undefined);
    world.at("a").host.remove("old", {}, () => undefined);
    if (!world.scheduler.runUntil(() => virtualDisk.operations >= operations + after, 3_000_000)) break;
    const nodes = [...host.groups].map(({ node }) => node);
    let closedAt: number | null = null;
    host.close(() => {
      closedAt = virtualDisk.operations;
    });
    world.until("it is closed", () => closedAt !== null);
    world.run(3000);
    expect(virtualDisk.operations, `closed after ${after} operations`).toBe(closedAt);
    for (const node of [...nodes, ...[...host.groups].map((each) => each.node)])
      expect(node.state, `closed after ${after} operations`).toBe("closed");
    for (const { record } of host.groups) there.add(record.name);
  }
  expect(after).toBeGreaterThan(20);
  expect([...there].sort()).toEqual(["new", "old"]);
});

it("a process can be closed while its groups load their snapshots", () => {
  const world = new VirtualHosts(three, { options: { snapshotLogEntries: 5, trailingEntries: 0 } });
  world.create("a", "one");
  for (let value = 0; value < 30; value += 1) world.write("b", "one", value, 3000);
  for (let after = 0; after < 10; after += 1) {
    world.kill("b");
    world.start("b");
    const { virtualDisk, host } = world.at("b");
    world.until("the list is open", () => host.root.running !== null);
    const { operations } = virtualDisk;
    if (!world.scheduler.runUntil(() => virtualDisk.operations >= operations + after, 3_000_000)) break;
    let isClosed = false;
    host.close(() => {
      isClosed = true;
    });
    world.until("it is closed", () => isClosed);
    world.run(3000);
    for (const { node } of host.groups) expect(node.state, `closed after ${after} operations`).toBe("closed");
  }
});
