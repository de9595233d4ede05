/** Tolerating slowness must neither hide a failure nor waste a fast link. */
import { expect, test } from "vitest";
import { FAIR_WEATHER } from "../../../src/sim/ports/virtual-network.js";
import { Calls, SlowCluster } from "./slow-cluster.js";

const SLOW = { seed: 1, members: 3, mbit: 10, roundTripMs: 60, syncMs: 1 };
const writers = (count: number): string[] => Array<string>(count).fill("");

test.each([0, 1])("the window fills a long, fast link, with %i hops to the leader", (hops) => {
  const cluster = new SlowCluster({ ...SLOW, mbit: 1000, roundTripMs: 300 });
  const calls = new Calls();
  const latencyMs = 300 * (1 + hops);
  cluster.write(calls, cluster.node(cluster.roles()[hops] ?? ""), writers(20), 100_000);
  cluster.run(5 * latencyMs);
  const before = calls.done;
  cluster.run(5 * latencyMs);
  expect(calls.done - before).toBeGreaterThanOrEqual(0.9 * 5 * 20);
});

test("the window recovers when the round trip becomes much longer", () => {
  const cluster = new SlowCluster({ ...SLOW, mbit: 1000, roundTripMs: 2 });
  const calls = new Calls();
  cluster.write(calls, cluster.node(cluster.roles()[1]), writers(10), 100_000);
  cluster.run(50);
  cluster.network.setWeather({ ...FAIR_WEATHER, links: { bytesPerSecond: [125e6], latency: 150_000, receiptMicros: 400_000 } });
  cluster.run(12_000);
  const before = calls.done;
  cluster.run(3200);
  expect(calls.done - before).toBeGreaterThanOrEqual(45);
});

test("callers that time out do not make room for more, and are told why they waited", () => {
  const cluster = new SlowCluster(SLOW);
  const leader = cluster.node(cluster.roles()[0]);
  const [impatient, light] = [new Calls(), new Calls()];
  cluster.write(impatient, leader, writers(20), 100_000, 0, 200);
  cluster.write(light, leader, ["light"], 10);
  cluster.run(6000);
  expect([light.done > 5, light.slowestMs < 1000]).toEqual([true, true]);
  expect(impatient.errors.at(-1)?.message).toContain("Commands arrive faster than the cluster completes them");
});

test("a thousand callers of small commands do not all count as light", () => {
  const cluster = new SlowCluster(SLOW);
  const leader = cluster.node(cluster.roles()[0]);
  const light = new Calls();
  cluster.write(
    new Calls(),
    leader,
    Array.from({ length: 1000 }, (_, number) => `caller ${number}`),
    8000,
  );
  cluster.write(light, leader, ["light"], 50);
  cluster.run(3000);
  expect([light.done > 3, light.slowestMs < 1000]).toEqual([true, true]);
});

test("a response that is lost with the leader's connection does not block a follower on a busy link", () => {
  const cluster = new SlowCluster(SLOW);
  const [leader, follower] = cluster.roles();
  const calls = new Calls();
  cluster.write(new Calls(), cluster.node(leader), writers(1), 400_000);
  cluster.write(new Calls(), cluster.node(follower), writers(1), 300_000, 60_000, 60_000);
  cluster.run(290);
  cluster.network.refuse(cluster.at(leader).address, cluster.at(follower).address)();
  cluster.write(calls, cluster.node(follower), writers(1), 10_000);
  expect(cluster.runUntil(() => calls.done > 0, 4000)).toBe(true);
});

test("reads finish while their quorum depends on a follower with a long backlog", () => {
  const cluster = new SlowCluster(SLOW);
  const [leader, follower, other = ""] = cluster.roles();
  const [writes, reads] = [new Calls(), new Calls()];
  cluster.kill(follower);
  cluster.write(writes, cluster.node(leader), writers(4), 100_000);
  cluster.until("a backlog", () => writes.done > 100);
  writes.isStopped = true;
  cluster.start(follower);
  cluster.run(1000);
  cluster.kill(other);
  cluster.read(reads, cluster.node(leader), 0);
  cluster.run(6000);
  expect([reads.done > 1, reads.errors]).toEqual([true, []]);
});

test("a leader keeps its term while its writes wait for many slow syncs, and hands over when they stop", () => {
  // Five times the sync time of the published range stands in for five times the data.
  const cluster = new SlowCluster({ ...SLOW, mbit: 1000, roundTripMs: 2 });
  for (const name of cluster.names) cluster.at(name).virtualDisk.faults.extraSyncMicros = 250_000;
  const [leader, follower] = cluster.roles();
  const calls = new Calls();
  for (const name of [leader, follower]) cluster.write(calls, cluster.node(name), writers(32), 200_000, 0, 60_000);
  cluster.until("100 commands", () => calls.done >= 100, 60_000);
  expect(cluster.events.filter(({ type }) => type === "roleChanged")).toEqual([]);
  cluster.at(leader).virtualDisk.faults.extraSyncMicros = 600_000_000;
  cluster.until("the leader steps down", () => cluster.node(leader).running?.raft.role !== "leader", 2000);
});

test("the traffic of one group does not delay the election in another", () => {
  const cluster = new SlowCluster({ ...SLOW, groups: ["one", "two", "three", "four"] });
  const pairs = cluster.groups.flatMap((one) => cluster.groups.map((other) => [one, other] as const));
  const [busy, stopped] = pairs.find(([one, other]) => one !== other && cluster.roles(one)[0] === cluster.roles(other)[0]) ?? [];
  const [leader, ...followers] = cluster.roles(busy);
  cluster.write(new Calls(), cluster.node(leader, busy), writers(2), 500_000);
  cluster.write(new Calls(), cluster.node(leader, stopped), writers(1), 10);
  cluster.run(1000);
  // A real group tells its peers when it stops. This one stays silent, which only followers that are awake can notice.
  const isAwake = (name: string): boolean => cluster.node(name, stopped).running?.raft.quiescent === false;
  expect(cluster.runUntil(() => cluster.names.every(isAwake), 5000)).toBe(true);
  cluster.node(leader, stopped).running?.driver.stop();
  const hasLeader = (): boolean => followers.some((name) => cluster.node(name, stopped).running?.raft.role === "leader");
  expect(cluster.runUntil(hasLeader, 3500)).toBe(true);
});

test("a group elects a leader although its votes queue behind the data of another", () => {
  const cluster = new SlowCluster({ ...SLOW, groups: ["one", "two", "three"] });
  const [leader, ...survivors] = cluster.roles("one");
  const busy = cluster.groups.find((group) => cluster.roles(group)[0] !== leader);
  for (const name of survivors) cluster.write(new Calls(), cluster.node(name, busy), writers(2), 1_000_000, 0, 30_000);
  cluster.run(5000);
  cluster.kill(leader);
  const calls = new Calls();
  for (const name of survivors) cluster.write(calls, cluster.node(name, "one"), writers(1), 10, 0, 30_000);
  expect(cluster.runUntil(() => calls.done > 0, 30_000)).toBe(true);
});

test.each(["to", "from"])("a partition %s the leader is noticed in the middle of a long message", (direction) => {
  const cluster = new SlowCluster(SLOW);
  const [leader, ...followers] = cluster.roles();
  cluster.write(new Calls(), cluster.node(leader), writers(1), 2_000_000);
  cluster.run(500);
  for (const name of followers) {
    const [from, to] = direction === "to" ? [name, leader] : [leader, name];
    cluster.network.cut(cluster.at(from).address, cluster.at(to).address);
  }
  expect(cluster.runUntil(() => cluster.node(leader).running?.raft.role !== "leader", 1100)).toBe(true);
});

test("a follower whose backlog outgrows the bound warns that it needs one snapshot after another", () => {
  const options = { snapshotLogBytes: 1024, maxSnapshotLogBytes: 50_000, trailingEntries: 0 };
  const cluster = new SlowCluster({ ...SLOW, stateBytes: 1_500_000, options });
  const [leader, follower] = cluster.roles();
  const count = (text: string): number => cluster.events.filter((event) => JSON.stringify(event).includes(text)).length;
  cluster.kill(follower);
  cluster.write(new Calls(), cluster.node(leader), writers(1), 10_000);
  cluster.run(1500);
  cluster.start(follower);
  cluster.run(1000);
  while (count("snapshotRestored") < 2 && cluster.now < 30) {
    expect(count("one snapshot after another")).toBe(0);
    cluster.run(500);
  }
  expect(count("one snapshot after another")).toBe(1);
});
