/** Groups follow the hosts: growing, shrinking, and moves that cannot proceed. */
import { expect, onTestFinished, test, vi } from "vitest";
import { Raft } from "../../../../src/core/index.js";
import { define } from "../fleet.js";
import { upTo } from "../recovery-world.js";
import type { Ledger, VirtualHostsOptions } from "../virtual-hosts.js";
import { backupWith, PlacedHosts } from "./placed-hosts.js";

function expectPlaced(world: PlacedHosts, replicas = 3): void {
  for (const group of world.groups) {
    expect(world.votersOf(group)).toBe(world.computedVotersOf(group));
    expect(world.configurationOf(group).members).toHaveLength(replicas);
    expect(world.valuesOf(group)).toEqual([1]);
  }
}

const indexesOf = (world: PlacedHosts) => world.groups.map((group) => world.leaderOf(group)?.running?.raft.configurationIndex);

test("new hosts take their share with only the necessary moves, and then nothing moves", () => {
  const added = new Set<string>();
  const happened: VirtualHostsOptions["happened"] = (_host, { name }, event) => {
    if (event.type === "configurationChanged" && event.learners.length > 0) added.add(`${name} ${event.index}`);
  };
  const world = new PlacedHosts("abc", "def", { happened }).populate(40);
  world.changeHosts({ add: "def" });
  world.settle();
  expectPlaced(world);
  expect(added.size).toBe(["d", "e", "f"].flatMap((name) => world.groupsOn(name)).length);
  const hosts = "abcdef".split("").map((name) => ({ name, zone: name, retiring: false, replicas: world.groupsOn(name).length }));
  expect(world.status("e")).toMatchObject({ replicas: 3, moving: 0, stuck: 0, hosts });

  world.run(60_000);
  expect(world.leads("d")).toBeGreaterThan(0);
  const before = indexesOf(world);
  world.kill("f");
  world.run(120_000);
  expect(indexesOf(world)).toEqual(before);
  expect(world.status()).toMatchObject({ settled: true, moving: 0 });
});

test("the number of replicas changes once every host has the new one, and so placement ends", () => {
  const world = new PlacedHosts("abcde").populate(6);
  for (const replicas of [5, 1, 3]) {
    const before = world.status().replicas;
    for (const name of "abcd") world.restart(name, { placement: { replicas } });
    world.run(15_000);
    expect(world.status().replicas).toBe(before);
    expect(world.at("a").host.root.status().warnings.join()).toContain(`set placement.replicas to ${replicas} on e`);
    world.restart("e", { placement: { replicas } });
    world.run(5000);
    world.settle();
    expectPlaced(world, replicas);
    expect(world.at("a").host.root.status().warnings).toEqual([]);
  }
  for (const name of "abcde") world.restart(name, { placement: undefined });
  world.run(10_000);
  expect(world.at("a").host.placer.status()).toBeNull();
  world.create("a", "manual", ["a", "b"]);
  world.run(10_000);
  expect(world.votersOf("manual")).toBe("ab");
});

test("a move waits for a target that is down, but a new group takes the next host, and moves back", () => {
  const world = new PlacedHosts("abcd");
  world.kill("d");
  world.run(2000);
  world.populate(8).run(60_000);
  const waiting = world.groups.filter((group) => world.computedVotersOf(group).includes("d"));
  expect(world.groups.map((group) => world.votersOf(group))).toEqual(world.groups.map(() => "abc"));
  expect(world.status()).toMatchObject({ moving: waiting.length, stuck: waiting.length, settled: false });
  expect(world.status("b").stuckGroups).toContainEqual({ name: waiting[0], reason: "d is down: start it, or retire it" });
  world.start("d");
  world.settle();
  expectPlaced(world);
});

test("a move without progress is cancelled together with its learner, and retried", () => {
  const world = new PlacedHosts("abc", "d").populate(4);
  const stateMachine = (): never => {
    throw new Error("no database");
  };
  world.restart("d", { stateMachine });
  world.changeHosts({ add: "d" });
  world.until("a move has started", () => world.groupsOn("d").length > 0);
  const [group = ""] = world.groupsOn("d");
  world.until("it is cancelled", () => world.configurationOf(group).staged === null, 60_000);
  expect(world.configurationOf(group)).toMatchObject({ learners: [], members: { length: 3 } });
  world.run(2000);
  expect(world.status().stuckGroups).toContainEqual({
    name: group,
    reason: expect.stringContaining("a move to d made no progress"),
  });
  world.overrides.delete("d");
  world.restart("d");
  world.settle();
  expectPlaced(world);
});

test("no group moves to code that is older than its state", () => {
  const newer = define({ version: 2, migrations: { 2: (state: object) => state } }) as unknown as () => Ledger;
  const promoted: string[] = [];
  const world = new PlacedHosts("abc", "d", {
    each: (name) => ({ stateMachine: name === "d" ? (define() as unknown as () => Ledger) : newer }),
    happened: (_host, { name }, event) => {
      if (event.type === "configurationChanged" && event.voters.some((id) => id.startsWith("d#"))) promoted.push(name);
    },
  });
  for (const group of ["g0", "g1", "g2", "g3"]) world.create("a", group);
  world.run(3000);
  // Canceling a move needs a read of the list of groups, which can take longer than the learner needs to catch up.
  const cancellation = vi.spyOn(Raft.prototype, "abandonChange").mockReturnValue({ refusal: "transferring" });
  onTestFinished(() => cancellation.mockRestore());
  world.changeHosts({ add: "d" });
  world.run(10_000);
  cancellation.mockRestore();
  world.run(50_000);
  expect(promoted).toEqual([]);
  expect(world.status().stuckGroups[0]?.reason).toContain("the code on d is older");
  world.restart("d", { stateMachine: newer });
  world.settle();
  expect(promoted).not.toEqual([]);
});

test("one of three hosts is lost with its disk, and returns under its name", () => {
  const world = new PlacedHosts("abc").populate(6);
  world.kill("c");
  world.run(5000);
  expect(() => world.retire("c")).toThrow(/would leave 2 hosts for 3 replicas: first add a host.*remove it instead/);
  world.changeHosts({ remove: "c" });
  world.wipe("c");
  world.changeHosts({ add: "c" });
  world.settle();
  expectPlaced(world);
  for (const group of world.groups) expect(world.configurationOf(group).voters).toContain(world.idOf("c"));
});

test("a restored group has all its voters when the call resolves, wherever it belongs", () => {
  const world = new PlacedHosts("abcde");
  const backup = backupWith(12);
  for (const group of ["r0", "r1", "r2", "r3"]) {
    world.restore("a", group, backup);
    expect(world.configurationOf(group).voters).toHaveLength(3);
  }
  world.settle();
  expect(world.groupsOn("a").length).toBeLessThan(4);
  for (const group of world.groups) expect(world.valuesOf(group)).toEqual(upTo(12));
});

test("a restore says why its group cannot get all its voters, and can be repeated", () => {
  const world = new PlacedHosts("abc");
  world.kill("c");
  world.run(5000);
  expect(() => world.restore("a", "r", backupWith(1))).toThrow("needs all its voters, which include c");
  world.start("c");
  world.settle();
  world.restore("a", "r", backupWith(1));
  expect(world.votersOf("r")).toBe("abc");
});

test("a host that is full gets no new group, and moves wait for it", () => {
  const world = new PlacedHosts("abcd", "", { options: { maxGroups: 100_000 } });
  let replicaCount = 10_000;
  Object.defineProperty(world.at("d").host, "replicaCount", { get: () => replicaCount });
  // The first creation starts the survey that reports the counts.
  world.create("a", "first");
  world.run(2000);
  world.populate(8).run(30_000);
  expect(world.groupsOn("d")).toEqual([]);
  expect(world.status().stuckGroups[0]?.reason).toBe("d already has 10000 replicas: add a host");
  replicaCount = 0;
  world.settle();
  expectPlaced(world);
});

test("a learner is not promoted while it recovers a damaged log", () => {
  const world = new PlacedHosts("ab", "c").populate(1);
  world.changeHosts({ add: "c" });
  const progressOfC = () => world.leaderOf("g0")?.running?.raft.progress.get(world.idOf("c"));
  world.until("c is a learner", () => progressOfC() !== undefined);
  Object.assign(progressOfC() ?? {}, { recoveringAt: world.at("a").clock.now() + 10_000_000 });
  world.run(10_000);
  expect(world.votersOf("g0")).toBe("ab");
  world.settle();
  expectPlaced(world);
});
