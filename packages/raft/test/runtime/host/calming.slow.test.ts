/** Idle groups return to quiescence after every fault, and a host does not wake all of them at once. */
import { expect, test } from "vitest";
import { FAIR_WEATHER } from "../../../src/sim/ports/virtual-network.js";
import { Fleet } from "./fleet.js";

const failGroups = (fleet: Fleet, name: string): void => {
  for (const { node } of fleet.at(name).host.groups) node.fail("its machine threw");
};

const FAULTS: [string, (fleet: Fleet, name: string) => unknown][] = [
  ["is killed", (fleet, name) => fleet.kill(name)],
  ["closes", (fleet, name) => fleet.close(name)],
  ["is paused", (fleet, name) => fleet.at(name).clock.pause()],
  ["has failed replicas", failGroups],
];

test.each(FAULTS)("idle groups have leaders and quiesce while a host %s", (_title, inject) => {
  const fleet = new Fleet("abc", 6);
  inject(fleet, "c");
  fleet.run(6000);
  expect(fleet.leads("a") + fleet.leads("b")).toBe(6);
  expect(fleet.awake("a") + fleet.awake("b")).toBe(0);
});

test.each(FAULTS)("a quiescent leader steps down once a second host %s", (_title, inject) => {
  const fleet = new Fleet("abc", 6);
  for (const name of "cb") {
    inject(fleet, name);
    fleet.run(6000);
  }
  expect(fleet.leads("a")).toBe(0);
});

test.each(["failed", "were closed"])("peers learn of replicas that %s while their host was reconnecting", (how) => {
  const fleet = new Fleet("abc", 6);
  const heals = ["a", "b"].map((name) => fleet.network.refuse(fleet.at("c").address, fleet.at(name).address));
  if (how === "failed") failGroups(fleet, "c");
  else for (const { node } of fleet.at("c").host.groups) node.close(() => undefined);
  // This is too short to count as a silence.
  fleet.run(100);
  for (const heal of heals) heal();
  fleet.run(6000);
  expect(fleet.leads("a") + fleet.leads("b")).toBe(6);
  fleet.kill("b");
  fleet.run(6000);
  expect(fleet.leads("a")).toBe(0);
});

test("idle groups take no turn for a host that is not their member", () => {
  const fleet = new Fleet("abcdef", 12);
  // The hosts a and d share no group.
  const drivers = [...fleet.at("d").host.groups].flatMap(({ node }) => node.running?.driver ?? []);
  let turns = 0;
  for (const driver of drivers) driver.afterTurn = () => turns++;
  const { clock } = fleet.at("a");
  for (const step of [() => clock.pause(), () => clock.resume(), () => fleet.kill("a"), () => fleet.start("a")]) {
    step();
    fleet.run(6000);
  }
  expect(drivers).toHaveLength(6);
  expect(turns).toBe(0);
});

test("a leader that is elected after a host has died does not wait for that host", () => {
  const fleet = new Fleet("abc", 3);
  fleet.kill("c");
  fleet.until("all groups have leaders", () => fleet.leads("a") + fleet.leads("b") === 3);
  fleet.run(600);
  expect(fleet.awake("a")).toBe(0);
});

test("a host that ends a silence is a successor again", () => {
  const fleet = new Fleet("abc", 1);
  fleet.transfer("a", "g0", "a");
  fleet.at("c").clock.pause();
  fleet.run(1500);
  fleet.at("c").clock.resume();
  fleet.run(1000);
  expect(fleet.cores("a")[0]?.successors(0)).toHaveLength(2);
});

test.each([1, 2, 3, 4, 5, 6])("groups quiesce on links whose round trip exceeds the heartbeat interval (seed %i)", (seed) => {
  const fleet = new Fleet("abc", 1, { seed });
  fleet.network.setWeather({ ...FAIR_WEATHER, links: { bytesPerSecond: [1e8], latency: 200_000, receiptMicros: 400_000 } });
  fleet.write("a", "g0", 1);
  fleet.run(3000);
  expect(fleet.awake("a")).toBe(0);
});

test("the elections after the loss of a host are paced, and a group with a caller goes first", () => {
  const fleet = new Fleet("abc", 600);
  fleet.close("b");
  fleet.start("b");
  fleet.run(8000);
  // A leader that wakes late must not take its wait for the silence of its followers.
  expect(fleet.leads("b")).toBe(0);
  expect(fleet.cores("c").filter(({ currentTerm }) => currentTerm > 2)).toHaveLength(0);
  const orphans = [...fleet.at("c").host.groups].filter(({ node }) => node.running?.raft.role === "leader");
  fleet.kill("c");
  fleet.run(150);
  const waiting = orphans.map(({ record }) => record.name).filter((name) => fleet.node("a", name).leader()?.name === "c");
  expect(waiting.length).toBeGreaterThan(0);
  const start = fleet.now;
  fleet.write("a", waiting[0] as string, 1);
  expect(fleet.now - start).toBeLessThan(0.05);
  fleet.run(6000);
  expect(fleet.leads("a") + fleet.leads("b")).toBe(600);
  expect(fleet.awake("a")).toBe(0);
});

test("groups without a quorum step down promptly, stop campaigning, and recover when a host returns", () => {
  let campaigns = 0;
  const fleet = new Fleet("abc", 450, {
    happened: (_host, _group, { type }) => {
      if (type === "electionTimeout") campaigns += 1;
    },
  });
  for (const name of "bc") fleet.kill(name);
  // The pacer wakes 128 of a's 156 groups at once, and each round takes an election timeout and a few heartbeat intervals.
  fleet.run(2400);
  expect(fleet.leads("a")).toBe(0);
  fleet.run(2600);
  campaigns = 0;
  fleet.run(5000);
  expect(campaigns).toBe(0);
  fleet.start("b");
  fleet.run(8000);
  expect(fleet.leads("a") + fleet.leads("b")).toBe(450);
});

test("a caller whose replica cannot win the election does not wait for the pacer of another host", () => {
  const fleet = new Fleet("abc", 1);
  fleet.transfer("a", "g0", "c");
  fleet.kill("b");
  fleet.write("a", "g0", 1);
  fleet.run(1000);
  // From now on, the queue on a never advances.
  Object.assign(fleet.node("a", "g0").hostProcess.pacer ?? {}, { review: () => undefined });
  fleet.kill("c");
  fleet.start("b");
  fleet.write("b", "g0", 2);
  expect(fleet.read("b", "g0")).toEqual([1, 2]);
});

test("a closing host refuses calls to all its groups at once, although it hands them over a few at a time", async () => {
  const fleet = new Fleet("abc", 130);
  const host = fleet.api("a");
  const closed = host.close();
  await expect(host.group("g129")?.propose(new Uint8Array(4))).rejects.toMatchObject({ code: "closed", outcome: "not-executed" });
  await fleet.settled(closed);
  expect(fleet.leads("b") + fleet.leads("c")).toBe(130);
});

test("a host's metrics count its groups, and have the series of the selected groups only", () => {
  const fleet = new Fleet("abcd", 4);
  const host = fleet.api("a");
  const groupsIn = (text: string) => [...new Set(Array.from(text.matchAll(/group="(\w+)"/g), ([, name]) => name))];
  expect(groupsIn(host.metrics())).toEqual(["g0", "g2", "g3"]);
  expect(host.metrics({ groups: [] })).toContain('quorate_raft_groups{member="a"} 4');
  expect(groupsIn(host.metrics({ groups: [] }))).toEqual([]);
  expect(host.metrics({ groups: ["g2", "absent", "g2"] }).match(/_up\{.*group=.*/g)).toEqual(['_up{member="a",group="g2"} 1']);
  fleet.node("a", "g0").fail("its machine threw");
  fleet.transfer("a", "g2", "a");
  fleet.transfer("a", "g3", "b");
  // An isolated write would not keep the group awake.
  for (const command of [1, 2]) fleet.write("a", "g3", command);
  const gauges = host.metrics({ groups: [] }).matchAll(/^quorate_raft_host_(\w+)\S+ (\d+)/gm);
  const counts = Object.fromEntries(Array.from(gauges, ([, name, value]) => [name, Number(value)]));
  expect(counts).toMatchObject({ replicas: 3, leaders: 1, leaderless_groups: 1, awake_groups: 1 });
});
