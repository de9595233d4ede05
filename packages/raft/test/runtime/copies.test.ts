/** A static cluster must tell a member that has moved from a process that runs on a copy of its data directory. */
import { expect, test } from "vitest";
import type { Founder, NodeHost } from "../../src/runtime/index.js";
import { SeededRandom } from "../../src/sim/ports/random.js";
import { VirtualDisk } from "../../src/sim/ports/virtual-disk.js";
import { startHost } from "./start-host.js";
import { Tally, VirtualNodes } from "./virtual-nodes.js";

const NAMES = ["a", "b", "c"];

function initialMembers(moved: readonly string[]): Founder[] {
  return NAMES.map((name) => ({ name, address: moved.includes(name) ? `${name}2:7000` : `${name}:7000` }));
}

class World {
  readonly nodes: VirtualNodes;
  readonly leader: string;
  readonly followers: [string, string];

  constructor(names = NAMES) {
    this.nodes = new VirtualNodes(names, { snapshotLogEntries: 5, trailingEntries: 0 });
    this.leader = this.nodes.lead();
    this.followers = names.filter((name) => name !== this.leader) as [string, string];
    // A snapshot records the addresses, which until then come only from the options.
    for (let count = 0; count < 10; count += 1) this.write();
  }

  write(): void {
    const outcome = this.nodes.propose(this.leader);
    this.nodes.until("a write", () => outcome.settled !== null);
    if (outcome.settled?.error) throw outcome.settled.error;
  }

  /** Starts a node at `${name}2`, on a copy of the member's disk. It announces the address that `cluster` gives for it. */
  startElsewhere(name: string, cluster: readonly Founder[]): { host: NodeHost<Tally>; disk: VirtualDisk } {
    const { scheduler, network } = this.nodes;
    const random = new SeededRandom(7, name.charCodeAt(0));
    const disk = new VirtualDisk({ scheduler, random, location: `/${name}2` });
    disk.copyFrom(this.nodes.node(name).virtualDisk);
    const options = { id: name, cluster, directory: name, stateMachine: () => new Tally(), segmentBytes: 65_536 };
    const { host } = startHost({ scheduler, network, random, disk, address: `${name}2:7000` }, options, () => undefined);
    return { host, disk };
  }

  addressOf(name: string): string | undefined {
    return this.nodes
      .node(this.leader)
      .host.status()
      .members.find((member) => member.name === name)?.address;
  }
}

test.each([
  ["at a new address", (world: World) => [world.followers[0]], true],
  ["of the leader", (world: World) => [world.leader], true],
  ["with the original's command line", (world: World) => [world.leader], false],
  ["of every member", () => NAMES, true],
])(
  "a copy of a member's directory %s is told to stop, and causes no election or disconnection",
  (_title, choose, hasOwnAddress) => {
    const world = new World();
    const names = choose(world);
    for (const node of world.nodes.nodes) node.events.length = 0;
    const copies = names.map((name) => world.startElsewhere(name, initialMembers(hasOwnAddress ? names : [])));
    world.nodes.run(20_000);
    for (const [index, { host, disk }] of copies.entries()) {
      expect(host.failure).toMatch(`(${names[index]} is already running at`);
      expect(disk.paths).toContain("do-not-start");
    }
    const disturbances = ["leaderChanged", "peerDisconnected", "configurationChanged"];
    expect(world.nodes.nodes.flatMap(({ events }) => events.filter(({ type }) => disturbances.includes(type)))).toEqual([]);
    world.write();
  },
);

test("a member without a quorum does not mistake copies for the members that it cannot reach", () => {
  const world = new World();
  const [isolated, other] = world.followers;
  const copied = [world.leader, other];
  world.nodes.partition([isolated, ...copied.map((name) => `${name}2`)], copied);
  world.nodes.run(5000);
  const { host } = world.nodes.node(isolated);
  const { currentTerm, lastLogIndex } = host.status();
  const copies = copied.map((name) => world.startElsewhere(name, initialMembers(copied)));
  world.nodes.run(30_000);
  expect(copies.map((copy) => copy.host.status().role)).toContain("leader");
  expect(host.status()).toMatchObject({ currentTerm, lastLogIndex, leader: null });
});

test("a quorum accepts a member's move from an unresponsive address, but only after five election timeouts", () => {
  const world = new World();
  const [mover] = world.followers;
  world.nodes.kill(mover);
  world.nodes.partition([mover], [...NAMES, `${mover}2`]);
  world.startElsewhere(mover, initialMembers([mover]));
  world.nodes.run(4500);
  expect(world.addressOf(mover)).toBe(`${mover}:7000`);
  world.nodes.run(2500);
  expect(world.addressOf(mover)).toBe(`${mover}2:7000`);
});

test("a follower that has missed a move does not stop the moved member when the old machine boots again", () => {
  const world = new World();
  const [mover, stale] = world.followers;
  for (const name of world.followers) world.nodes.kill(name);
  const { host } = world.startElsewhere(mover, initialMembers([mover]));
  world.nodes.run(5000);
  const { network } = world.nodes;
  // The two that return can connect, but cannot hold an election, and hear nothing from the leader.
  for (const name of world.followers) network.slow(`${name}:7000`, `${name === mover ? stale : mover}:7000`, 60_000_000);
  const heals = [mover, stale].map((name) => network.refuse(`${name}:7000`, `${world.leader}:7000`));
  heals.push(network.refuse(`${world.leader}:7000`, `${stale}:7000`), network.refuse(`${stale}:7000`, `${mover}2:7000`));
  const dial = network.refuse(`${mover}2:7000`, `${stale}:7000`);
  for (const name of world.followers) world.nodes.start(name);
  world.nodes.run(300);
  dial();
  world.nodes.run(3000);
  for (const heal of heals) heal();
  world.nodes.run(10_000);
  expect(host.failure).toBeNull();
  expect(world.nodes.node(mover).host.failure).toMatch("is a copy of");
  expect(world.nodes.node(stale).host.status().members).toMatchObject(initialMembers([mover]));
});

test("one of two voters can move from an unresponsive address", () => {
  const world = new World(["a", "b"]);
  const [mover] = world.followers;
  world.nodes.kill(mover);
  world.nodes.partition([mover], [...NAMES, `${mover}2`]);
  const { host } = world.startElsewhere(mover, initialMembers([mover]).slice(0, 2));
  world.nodes.until("a leader", () => host.leader() !== null);
  expect(host.failure).toBeNull();
});

test("all members can move although their old addresses are unresponsive", () => {
  const world = new World();
  for (const name of NAMES) world.nodes.kill(name);
  world.nodes.partition(NAMES, ["a2", "b2", "c2"]);
  const moved = NAMES.map((name) => world.startElsewhere(name, initialMembers(NAMES)).host);
  world.nodes.run(8000);
  for (const host of moved) expect(host.status().members).toMatchObject(initialMembers(NAMES));
});

test("members that reach each other under other addresses than they announce connect", () => {
  const aliases = (own: string) =>
    NAMES.map((name) => ({ name, address: name === own ? `${name}.internal:7000` : `${name}:7000` }));
  const nodes = new VirtualNodes(NAMES, {}, (name) => ({ cluster: aliases(name) }));
  nodes.lead();
  for (const name of NAMES) nodes.kill(name);
  for (const name of NAMES) nodes.start(name);
  const outcome = nodes.propose(nodes.lead());
  nodes.until("a write", () => outcome.settled !== null);
  expect(outcome.settled?.error).toBeNull();
});
