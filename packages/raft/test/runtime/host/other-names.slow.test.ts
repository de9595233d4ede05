/**
 * No group may be affected when a peer is dialed by address, because its name resolves elsewhere or its address has two names.
 */
import { expect, test } from "vitest";
import type { WantedChange } from "../../../src/runtime/group/membership/membership.js";
import { submitChange, submitProposal } from "../../../src/runtime/group/requests.js";
import type { NodeHost } from "../../../src/runtime/index.js";
import { commandOf, type Ledger, VirtualHosts } from "./virtual-hosts.js";

const THREE = ["a", "b", "c"];
const INITIAL_MEMBERS = THREE.map((name) => ({ name, address: `${name}:7000` }));

const raftOf = (world: VirtualHosts, host: string, group: string) => {
  const raft = world.node(host, group).running?.raft;
  if (raft === undefined) throw new Error(`${host} does not take part in ${group}`);
  return raft;
};

/** Transfers a group's leadership to this process. */
function lead(world: VirtualHosts, hosts: readonly string[], group: string, who: string): void {
  const target = raftOf(world, who, group);
  world.until(
    `${who} leads ${group}`,
    () => {
      for (const host of hosts) {
        const raft = raftOf(world, host, group);
        if (host !== who && raft.role === "leader" && !raft.transferring)
          world.node(host, group).running?.driver.feed((core, now) => core.transferLeadership(now, target.id));
      }
      return target.role === "leader";
    },
    60_000,
  );
}

function change(world: VirtualHosts, node: () => NodeHost<Ledger>, wanted: WantedChange): void {
  let isDone = false;
  const ask = (): void => {
    submitChange(node(), wanted, { expectedIndex: null, timeoutMs: 60_000, onProgress: null, untilCommitted: false }, (error) => {
      if (error?.retry === "never") throw error;
      if (error !== null) world.scheduler.schedule(100_000, ask);
      isDone = error === null;
    });
  };
  ask();
  world.until("the members are changed", () => isDone, 90_000);
}

/** Writes continuously, and reports the results. */
function writer(
  world: VirtualHosts,
  host: string,
  group: string,
): { slowestMs: number; isOver: boolean; readonly errors: string[] } {
  const seen = { slowestMs: 0, isOver: false, errors: [] as string[] };
  const write = (): void => {
    if (seen.isOver) return;
    const begun = world.scheduler.now();
    submitProposal(world.node(host, group), commandOf(1), 5000, (error) => {
      seen.slowestMs = Math.max(seen.slowestMs, (world.scheduler.now() - begun) / 1000);
      if (error !== null) seen.errors.push(error.code);
    });
    world.scheduler.schedule(500, write);
  };
  write();
  return seen;
}

test("a peer that is added to a second group by address is redialed, and in-flight commands to it settle at once", () => {
  const world = new VirtualHosts(THREE);
  world.create("a", "one");
  world.create("a", "two", ["a", "b"]);
  world.run(2000);
  lead(world, THREE, "one", "c");
  world.run(500);
  const seen = writer(world, "a", "one");
  world.run(500);
  change(world, () => world.node("a", "two"), { kind: "members", add: [{ address: "c:7000" }] });
  world.run(3000);
  seen.isOver = true;
  world.run(6000);
  expect(seen.slowestMs).toBeLessThan(100);
  expect(new Set(seen.errors)).toEqual(new Set(["leadershipLost"]));
});

test("a peer that has moved keeps its connection when the last group learns its address", () => {
  const world = new VirtualHosts(THREE, { each: () => ({ cluster: INITIAL_MEMBERS }) });
  world.create("a", "one");
  world.create("a", "two");
  world.run(2000);
  lead(world, THREE, "one", "a");
  lead(world, THREE, "two", "b");
  world.run(500);
  world.kill("c");
  Object.assign(world.at("c"), { address: "c:8000" });
  // Keep the second group's leader from learning the new address yet.
  const heals = [world.network.cut("b:7000", "c:8000"), world.network.cut("c:8000", "b:7000")];
  world.start("c");
  world.until("c is there", () => world.at("c").opened && world.at("c").host.find("one")?.state === "open");
  world.run(2000);
  lead(world, THREE, "one", "c");
  const addressIn = (group: string) => raftOf(world, "a", group).configuration.members.find(({ name }) => name === "c")?.address;
  expect([addressIn("one"), addressIn("two")]).toEqual(["c:8000", "c:7000"]);
  const seen = writer(world, "a", "one");
  world.run(1000);
  for (const heal of heals) heal();
  world.run(4000);
  seen.isOver = true;
  world.run(6000);
  expect([addressIn("one"), addressIn("two")]).toEqual(["c:8000", "c:8000"]);
  expect(seen.errors).toEqual([]);
  expect(seen.slowestMs).toBeLessThan(100);
});

test("a peer at a dead member's address is told what was applied, and its restart is detected at once", () => {
  const blocks: string[] = [];
  const world = new VirtualHosts(THREE, {
    standby: ["d"],
    sent: (from, payload) => {
      if ("group" in payload && payload.kind === "appliedBlock" && payload.group > 0) blocks.push(from);
    },
    each: (name) => ({ cluster: INITIAL_MEMBERS, ...(name === "d" ? { join: true } : {}) }),
  });
  world.kill("d");
  world.create("a", "one");
  world.run(2000);
  world.kill("c");
  Object.assign(world.at("d"), { address: "c:7000" });
  const root = (): NodeHost<Ledger> => world.at("a").host.root as unknown as NodeHost<Ledger>;
  change(world, root, { kind: "members", remove: ["c"] });
  world.start("d");
  change(world, root, { kind: "members", add: [{ name: "d", address: "c:7000" }] });
  world.run(1000);
  const members = ["a", "b", "d"];
  world.create("a", "two", members);
  world.until("all have the group", () => members.every((name) => world.at(name).host.find("two")?.state === "open"));
  lead(world, members, "two", "d");
  for (let value = 0; value < 300; value += 1) world.write("d", "two", value);
  expect(blocks.sort()).toEqual(["a:7000", "b:7000"]);
  const restarts: string[] = [];
  for (const name of ["a", "b"])
    world.listen(world.node(name, "two"), ({ type }) => type === "leaderRestarted" && restarts.push(name));
  world.kill("d");
  world.start("d");
  world.until("another leads", () => ["a", "b"].some((name) => raftOf(world, name, "two").role === "leader"));
  expect(restarts.sort()).toEqual(["a", "b"]);
});

test("a group's status lists only its own members", () => {
  const world = new VirtualHosts(THREE);
  world.create("a", "two", ["a", "b"]);
  world.write("a", "two", 1);
  world.run(60_000);
  expect(
    world
      .node("a", "two")
      .status()
      .peers.map(({ name }) => name),
  ).toEqual(["b"]);
});
