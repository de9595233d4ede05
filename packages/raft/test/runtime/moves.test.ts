/** Some or all members of a cluster restart at addresses that differ from those in the log. */
import { describe, expect, test } from "vitest";
import type { WantedChange } from "../../src/runtime/group/membership/membership.js";
import { submitChange, submitTransfer } from "../../src/runtime/group/requests.js";
import type { Founder } from "../../src/runtime/index.js";
import { VirtualNodes } from "./virtual-nodes.js";

/** The nodes and their startup settings, which a test may change between restarts. */
class World {
  readonly addresses = new Map<string, string>();
  initialMembers: readonly Founder[];
  readonly nodes: VirtualNodes;

  /** The first nodes are initial members, and the others join. */
  constructor(initialMembers: readonly string[], joining: readonly string[] = []) {
    for (const name of [...initialMembers, ...joining]) this.addresses.set(name, `${name}:7000`);
    this.initialMembers = this.named(initialMembers);
    const options = { snapshotLogEntries: 5, trailingEntries: 0 };
    this.nodes = new VirtualNodes([...initialMembers, ...joining], options, (name) => ({
      cluster: this.initialMembers,
      address: this.at(name),
      join: joining.includes(name),
    }));
    for (const name of joining) this.change({ kind: "members", add: [{ name, address: this.at(name) }] });
    this.write(6);
  }

  at(name: string): string {
    return this.addresses.get(name) ?? "";
  }

  named(names: readonly string[]): readonly Founder[] {
    return names.map((name) => ({ name, address: this.at(name) }));
  }

  get leader(): string | null {
    return this.nodes.nodes.find(({ host, clock }) => clock.isAlive && host.running?.raft.role === "leader")?.name ?? null;
  }

  until(what: string, isSo: () => boolean): void {
    this.nodes.until(what, isSo, 60_000);
  }

  write(count: number): void {
    for (let at = 0; at < count; at += 1) {
      this.until("a leader", () => this.leader !== null);
      const outcome = this.nodes.propose(this.leader ?? "");
      this.until("a write", () => outcome.settled !== null);
    }
  }

  /** Submits a change to the leader, and waits for it to complete. */
  change(wanted: WantedChange): void {
    this.write(1);
    let done = false;
    const asked = { expectedIndex: null, timeoutMs: 60_000, onProgress: null, untilCommitted: false, force: true };
    submitChange(this.nodes.node(this.leader ?? "").host, wanted, asked, (error) => {
      if (error !== null) throw error;
      done = true;
    });
    this.until("the change", () => done);
  }

  stop(...names: readonly string[]): void {
    for (const name of names) this.nodes.kill(name);
  }

  /** Starts a node at an address, which may have belonged to another node. */
  start(name: string, address = this.at(name)): void {
    this.addresses.set(name, address);
    Object.assign(this.nodes.node(name), { address });
    this.nodes.start(name);
  }

  /** Each member's address, according to this node's log. */
  listed(name: string): ReadonlyMap<string, string> {
    const members = this.nodes.node(name).host.running?.raft.configuration.members ?? [];
    return new Map(members.map((member) => [member.name, member.address]));
  }

  /** Every node knows a leader, and the current address of every member. */
  settles(...names: readonly string[]): void {
    const isSettled = (name: string): boolean => {
      const listed = this.listed(name);
      return names.every((each) => listed.get(each) === this.at(each));
    };
    this.until("all are listed where they are", () => names.every(isSettled));
    this.write(1);
  }

  warnings(name: string): readonly string[] {
    return this.nodes.node(name).events.flatMap((event) => (event.type === "warning" ? [event.message] : []));
  }
}

describe("when all members have moved", () => {
  test("they find each other through the one known initial member, and the log records their new addresses", () => {
    const world = new World(["a"], ["b", "c"]);
    world.stop("a", "b", "c");
    world.addresses.set("a", "a2:7001");
    world.initialMembers = world.named(["a"]);
    for (const name of ["a", "b", "c"]) world.start(name, `${name}2:7001`);
    world.settles("a", "b", "c");
    // From now on, the addresses in the log are sufficient.
    world.stop("a", "b", "c");
    world.start("b");
    world.start("c");
    world.write(1);
  });

  test("the only member that all others know introduces them to each other, even if it lacks committed entries", () => {
    const world = new World(["a"], ["b", "c", "d", "e"]);
    world.stop("a");
    world.write(6);
    world.stop("b", "c", "d", "e");
    world.addresses.set("a", "a2:7001");
    world.initialMembers = world.named(["a"]);
    for (const name of ["a", "b", "c", "d", "e"]) world.start(name, `${name}2:7001`);
    world.settles("a", "b", "c", "d", "e");
  });

  test("a member that starts late and knows only a follower learns the leader's address", () => {
    const world = new World(["a"], ["b", "c"]);
    world.stop("a", "b", "c");
    world.initialMembers = [{ name: "a", address: "a2:7001" }];
    for (const name of ["a", "b"]) world.start(name, `${name}2:7001`);
    world.settles("a", "b");
    world.initialMembers = [{ name: "a", address: world.at(world.leader === "a" ? "b" : "a") }];
    world.start("c", "c2:7001");
    world.settles("a", "b", "c");
  });

  test("and no initial member is left, they report the addresses that they tried, and reconnect through any member's address", () => {
    const world = new World(["a"], ["b", "c", "d"]);
    world.change({ kind: "members", remove: ["a"] });
    world.write(10);
    world.stop("a", "b", "c", "d");
    world.initialMembers = [{ name: "a", address: "a2:7001" }];
    for (const name of ["b", "c", "d"]) world.start(name, `${name}2:7001`);
    world.until("they say it", () => ["b", "c", "d"].every((name) => world.warnings(name).length > 0));
    expect(world.warnings("b").at(-1)).toMatch(
      /^no leader is known, and c, d cannot be reached\. Tried: c:7000, d:7000, a2:7001: connection refused\. Check that they are running\. If they have moved, put the new address of any member/,
    );
    world.stop("b", "c", "d");
    world.initialMembers = [{ name: "a", address: "c2:7001" }];
    for (const name of ["b", "c", "d"]) world.start(name);
    world.settles("b", "c", "d");
  });
});

test("two members that have swapped addresses are told apart, and each keeps its vote", () => {
  const world = new World(["a", "b", "c"]);
  world.stop("a", "b", "c");
  const [a, b] = [world.at("a"), world.at("b")];
  world.addresses.set("a", b);
  world.addresses.set("b", a);
  world.initialMembers = world.named(["a", "b", "c"]);
  for (const name of ["a", "b", "c"]) world.start(name);
  world.write(10);
  world.until("all follow", () => world.nodes.leader !== null);
});

test("an empty node at a member's former address is not mistaken for that member", () => {
  const world = new World(["a"], ["b", "c"]);
  const { incarnation } = world.nodes.node("c").host.status();
  world.stop("a", "b", "c");
  world.addresses.set("a", "a2:7001");
  world.initialMembers = world.named(["a"]);
  world.start("a");
  world.nodes.node("c").virtualDisk.wipe();
  world.start("c");
  world.nodes.run(20_000);
  expect(world.leader).toBeNull();
  world.start("b", "b2:7001");
  world.write(3);
  const members = world.nodes.node("a").host.status().members;
  expect(members.find(({ name }) => name === "c")).toMatchObject({ incarnation, address: "c:7000" });
  expect(world.nodes.node("c").host.status().lastApplied).toBe(0);
});

test("a member does not revert an address that an operator has set ahead of its move", () => {
  const world = new World(["a", "b", "c"]);
  world.change({ kind: "readdress", name: "b", address: "b2:7001" });
  world.until("it is listed", () => world.listed("c").get("b") === "b2:7001");
  world.stop("a");
  world.start("a");
  world.nodes.run(20_000);
  expect(world.listed("c").get("b")).toBe("b2:7001");
  world.stop("b");
  world.start("b", "b2:7001");
  world.settles("a", "b", "c");
});

describe("before the first snapshot and the first membership change", () => {
  const NAMES = ["a", "b", "c", "d", "e"];

  /** Each member lists itself at its current address, and the others at their initial ones. */
  function start(own: Record<string, string> = {}) {
    const nodes = new VirtualNodes(NAMES, {}, (id) => ({
      cluster: NAMES.map((name) => ({ name, address: (name === id ? own[id] : undefined) ?? `${name}:7000` })),
    }));
    nodes.run(1000);
    const move = (name: string, address: string): void => {
      own[name] = address;
      nodes.kill(name);
      Object.assign(nodes.node(name), { address });
      nodes.start(name);
      nodes.run(3000);
    };
    const listed = (name: string) => [
      ...new Set(nodes.nodes.map(({ host }) => host.status().members[NAMES.indexOf(name)]?.address)),
    ];
    return { nodes, move, listed };
  }

  test("a move is recorded, and so is that of a member that missed the record", () => {
    const { nodes, move, listed } = start();
    nodes.kill("d");
    move("c", "c2:7001");
    move("d", "d2:7001");
    expect([listed("c"), listed("d")]).toEqual([["c2:7001"], ["d2:7001"]]);
    expect(nodes.nodes.flatMap(({ host }) => host.status().warnings)).toEqual([]);
  });

  test("a move does not spread an address at which only the leader lists itself", () => {
    const { nodes, move } = start({ a: "container:7000" });
    expect(nodes.lead()).toBe("a");
    move("c", "c2:7001");
    const calls = NAMES.map((name) => nodes.propose(name));
    nodes.run(1000);
    expect(calls.map(({ settled }) => settled?.error)).toEqual(NAMES.map(() => null));
    expect(nodes.node("b").host.status().members[0]?.address).toBe("a:7000");
  });

  test("the outage of a proxy is not taken for a move", () => {
    const { nodes, move } = start({ c: "direct:7001" });
    move("c", "direct:7001");
    expect(nodes.lead()).toBe("a");
    expect(nodes.node("a").host.status().configuration.index).toBe(0);
  });

  test.each([
    ["the leader restarts", "a", "a:7000"],
    ["the member behind it gets another address", "c", "c:7002"],
  ])("the outage of a proxy is not taken for a move if %s", (_, name, address) => {
    const { nodes, move } = start({ c: "c:7001" });
    move("c", "c:7001");
    move(name, address);
    nodes.result((done) => submitTransfer(nodes.node(nodes.lead()).host, "a", 5000, done));
    nodes.run(1000);
    expect(nodes.node("a").host.status().configuration.index).toBe(0);
  });
});
