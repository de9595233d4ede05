/** Many groups share one network. Groups may have different addresses for a process, and individual messages may be lost. */
import { expect, it } from "vitest";
import type { Raft } from "../../../src/core/index.js";
import type { WantedChange } from "../../../src/runtime/group/membership/membership.js";
import { submitChange } from "../../../src/runtime/group/requests.js";
import type { NodeHost, StateMachine } from "../../../src/runtime/index.js";
import { VirtualHosts } from "./virtual-hosts.js";

const three = ["a", "b", "c"];

function change<Machine extends StateMachine>(world: VirtualHosts, node: NodeHost<Machine>, wanted: WantedChange): void {
  let done = false;
  const options = { expectedIndex: null, timeoutMs: 60_000, onProgress: null, untilCommitted: false };
  submitChange(node, wanted, options, (error) => {
    if (error !== null) throw error;
    done = true;
  });
  world.until("the change is made", () => done, 70_000);
}

/** A group's core on this host, or null if it does not exist yet. */
const raftOf = (world: VirtualHosts, name: string, group: string): Raft | null =>
  world.at(name).host.find(group)?.node.running?.raft ?? null;

const leads = (world: VirtualHosts, group: string, names = three): string | undefined =>
  names.find((name) => raftOf(world, name, group)?.role === "leader");

const rests = (world: VirtualHosts, group: string): boolean =>
  three.every((name) => raftOf(world, name, group)?.quiescent === true);

function restart(world: VirtualHosts, name: string, address = world.at(name).address): void {
  world.kill(name);
  Object.assign(world.at(name), { address });
  world.start(name);
  world.until("it is open", () => world.at(name).opened);
}

it("a process that has been readdressed in only one group is reachable in all groups", () => {
  const world = new VirtualHosts(three);
  world.create("a", "one");
  change(world, world.at("b").host.root, { kind: "readdress", name: "a", address: "x:7000" });
  restart(world, "a", "x:7000");
  // After the restart, b loads each group's peer addresses from disk, starting with the group list.
  restart(world, "b");
  world.run(5000);
  world.kill("c");
  world.write("b", "one", 1);
  world.create("b", "two");
  world.write("a", "two", 2);
  // Once every group has the new address, the old one is no longer dialed.
  world.start("c");
  change(world, world.node("b", "one"), { kind: "readdress", name: "a", address: "x:7000" });
  world.kill("c");
  world.write("b", "one", 3);
  expect(world.read("b", "one")).toEqual([1, 3]);
});

it("a stall is detected in a leader that has moved and is dialed by address", () => {
  const world = new VirtualHosts(three);
  world.create("a", "one");
  restart(world, "a", "x:7000");
  world.until("all have it", () => three.every((name) => raftOf(world, name, "one") !== null));
  for (let attempt = 0; attempt < 20 && leads(world, "one") !== "a"; attempt += 1) {
    const { raft } = world.node("a", "one").running ?? {};
    const { driver } = world.node(leads(world, "one") ?? "b", "one").running ?? {};
    if (raft !== undefined) driver?.feed((core, now) => core.transferLeadership(now, raft.id));
    world.run(1000);
  }
  expect(leads(world, "one")).toBe("a");
  world.until("it rests", () => rests(world, "one"));
  const term = world.node("b", "one").running?.raft.currentTerm;
  world.run(10_000);
  expect([rests(world, "one"), world.node("b", "one").running?.raft.currentTerm]).toEqual([true, term]);
  world.at("a").clock.pause();
  world.until("another leads", () => leads(world, "one", ["b", "c"]) !== undefined, 6000);
});

it("a quiescent group elects a new leader even if a follower missed the notice that the leader's node failed", () => {
  const world = new VirtualHosts(three);
  world.create("a", "one");
  world.until("it rests", () => rests(world, "one"));
  const leader = leads(world, "one") ?? "";
  const others = three.filter((name) => name !== leader);
  // The leader's outgoing connection to this peer breaks, and is redialed a moment later.
  const mend = world.network.refuse(`${leader}:7000`, `${others[0]}:7000`);
  world.run(10);
  world.node(leader, "one").fail("the machine threw");
  world.run(10);
  mend();
  world.until("another leads", () => leads(world, "one", others) !== undefined, 6000);
});
