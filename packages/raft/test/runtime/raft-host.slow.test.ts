/** Many groups in one process: what they share, and how they are isolated. */
import { describe, expect, it } from "vitest";
import type { WantedChange } from "../../src/runtime/group/membership/membership.js";
import { submitChange } from "../../src/runtime/group/requests.js";
import type { RaftError } from "../../src/runtime/index.js";
import { SeededRandom } from "../../src/sim/ports/random.js";
import { Ledger, type VirtualHost, VirtualHosts } from "./host/virtual-hosts.js";

const three = ["a", "b", "c"];

function roles({ host }: VirtualHost): Record<string, string> {
  return Object.fromEntries([...host.groups].map(({ record, node }) => [record.name, node.running?.raft.role ?? "none"]));
}

function resting({ host }: VirtualHost): number {
  return [...host.groups].filter(({ node }) => node.running?.raft.quiescent === true).length;
}

describe("many groups in one process", () => {
  it("a group that is created through one process exists on all, each with its own log", () => {
    const world = new VirtualHosts(three);
    world.create("a", "orders");
    world.create("b", "users");
    for (let value = 1; value <= 5; value += 1) world.write("c", "orders", value);
    world.write("a", "users", 100);
    for (const name of three) {
      world.until(
        `${name} has everything`,
        () => world.read(name, "orders").length === 5 && world.read(name, "users").length === 1,
      );
      expect(world.read(name, "orders")).toEqual([1, 2, 3, 4, 5]);
      expect(world.read(name, "users")).toEqual([100]);
    }
  });

  it("creating an existing group returns it, and reusing a removed name starts empty", () => {
    const world = new VirtualHosts(three);
    world.create("a", "orders");
    world.write("a", "orders", 1);
    world.create("b", "orders");
    expect(world.read("a", "orders")).toEqual([1]);
    let removed = false;
    world.at("c").host.remove("orders", {}, (error) => {
      removed = error === null;
    });
    world.until("it is gone everywhere", () => removed && world.hosts.every(({ host }) => [...host.groups].length === 0));
    world.create("b", "orders");
    world.write("b", "orders", 2);
    expect(world.read("b", "orders")).toEqual([2]);
  });

  it("invalid names, unknown members and too many groups are rejected with an explanation", () => {
    const world = new VirtualHosts(three, { options: { maxGroups: 1 } });
    const refusal = (name: string, members: readonly string[] | null): string => {
      let reported: RaftError | null = null;
      world.at("a").host.create(name, members, undefined, (error) => {
        reported = error;
      });
      const settled = reported as RaftError | null;
      return settled === null ? "" : `${settled.code}: ${settled.message}`;
    };
    world.create("a", "first");
    expect(refusal("", null)).toMatch(/^invalidArgument: group is ""/);
    expect(refusal("second", null)).toMatch(/^overloaded: there are already 1 groups/);
    const roomy = new VirtualHosts(three);
    roomy.create("a", "first");
    let reported: RaftError | null = null;
    roomy.at("a").host.create("second", ["a", "x"], undefined, (error) => {
      reported = error;
    });
    expect(reported).toMatchObject({ code: "unknownMember", outcome: "not-executed" });
  });

  it("idle groups quiesce and use no CPU time or messages, and a write wakes only its own group", () => {
    const world = new VirtualHosts(three);
    for (let group = 0; group < 20; group += 1) world.create("a", `g${group}`);
    world.until("all rest", () => world.hosts.every((host) => resting(host) === 20));
    world.run(2000);
    const delivered = world.network.delivered;
    const steps = world.scheduler.steps;
    world.run(10_000);
    // The only remaining traffic is the keepalives of three processes, ten times per second.
    expect(world.network.delivered - delivered).toBeLessThan(10 * 10 * 6 * 1.2);
    expect(world.scheduler.steps - steps).toBeLessThan(10 * 10 * 6 * 6);
    world.write("b", "g7", 1);
    for (const host of world.hosts) expect(resting(host)).toBeGreaterThanOrEqual(19);
  });

  it("a closing process transfers leadership of its groups, including quiescent ones", () => {
    const world = new VirtualHosts(three);
    for (let group = 0; group < 6; group += 1) world.create("a", `g${group}`);
    world.until("all rest", () => world.hosts.every((host) => resting(host) === 6));
    // The groups are quiescent, so no follower has responded recently.
    world.run(3000);
    let closed = false;
    world.at("a").host.close(() => {
      closed = true;
    }, true);
    world.until("it is closed", () => closed, 900);
    const others = [world.at("b"), world.at("c")].flatMap((host) => Object.values(roles(host)));
    expect(others.filter((role) => role === "leader")).toHaveLength(6);
  });

  it("quiescent groups elect a new leader soon after their leader's process is killed", () => {
    const world = new VirtualHosts(three);
    for (let group = 0; group < 9; group += 1) world.create("a", `g${group}`);
    world.until("all rest", () => world.hosts.every((host) => resting(host) === 9));
    expect(Object.values(roles(world.at("a")))).toContain("leader");
    world.kill("a");
    const led = (): boolean =>
      [...world.at("b").host.groups].every(({ record }) =>
        ["b", "c"].some((name) => world.node(name, record.name).running?.raft.role === "leader"),
      );
    world.until("every group has a leader again", led, 4000);
  });

  it("quiescent groups elect a new leader if their leader's connections stay open but go silent", () => {
    const world = new VirtualHosts(three);
    for (let group = 0; group < 6; group += 1) world.create("a", `g${group}`);
    world.until("all rest", () => world.hosts.every((host) => resting(host) === 6));
    const others = ["b", "c"];
    for (const name of others) {
      world.network.cut("a:7000", `${name}:7000`);
      world.network.cut(`${name}:7000`, "a:7000");
    }
    const led = (): boolean =>
      [...world.at("b").host.groups].every(({ record }) =>
        others.some((name) => world.node(name, record.name).running?.raft.role === "leader"),
      );
    world.until("every group has a leader among those that hear each other", led, 6000);
  });

  it("quiescent groups elect a new leader if their leader's process is paused while its kernel still accepts data", () => {
    const world = new VirtualHosts(three);
    for (let group = 0; group < 6; group += 1) world.create("a", `g${group}`);
    world.until("all rest", () => world.hosts.every((host) => resting(host) === 6));
    const names = Object.entries(roles(world.at("a"))).flatMap(([name, role]) => (role === "leader" ? [name] : []));
    expect(names).not.toEqual([]);
    world.at("a").clock.pause();
    const led = (): boolean =>
      names.every((name) => ["b", "c"].some((other) => world.node(other, name).running?.raft.role === "leader"));
    world.until("the others lead", led, 6000);
  });

  /** Makes every turn of a process slow, for this many milliseconds. */
  function busy(world: VirtualHosts, name: string, ms: number): void {
    for (let passed = 0; passed < ms; passed += 170) {
      world.at(name).clock.pause();
      world.run(160);
      world.at(name).clock.resume();
      world.run(10);
    }
  }

  it("a process with long event loop turns is not presumed dead", () => {
    const woken: string[] = [];
    const world = new VirtualHosts(three, {
      happened: (host, { name }, { type }) => type === "awake" && woken.push(`${host} ${name}`),
    });
    for (let group = 0; group < 6; group += 1) world.create("a", `g${group}`);
    world.until("all rest", () => world.hosts.every((host) => resting(host) === 6));
    woken.length = 0;
    busy(world, "a", 5000);
    expect(woken).toEqual([]);
  });

  it("a process that was paused does not presume the others dead", () => {
    const woken: string[] = [];
    const world = new VirtualHosts(three, {
      happened: (host, { name }, { type }) => type === "awake" && host === "b" && woken.push(name),
    });
    for (let group = 0; group < 6; group += 1) world.create("a", `g${group}`);
    world.until("all rest", () => world.hosts.every((host) => resting(host) === 6));
    // Start at different points between two keepalives, because timers may fire before pending input is read.
    for (let offset = 0; offset < 100; offset += 10) {
      world.until("all rest again", () => world.hosts.every((host) => resting(host) === 6));
      const follows = Object.entries(roles(world.at("b"))).flatMap(([name, role]) => (role === "follower" ? [name] : []));
      expect(follows).not.toEqual([]);
      world.run(offset);
      woken.length = 0;
      world.at("b").clock.pause();
      world.run(1200);
      world.at("b").clock.resume();
      world.run(50);
      expect(woken.filter((name) => follows.includes(name))).toEqual([]);
    }
  });

  it("a busy process still detects that its peers have gone silent", () => {
    const world = new VirtualHosts(three);
    for (let group = 0; group < 6; group += 1) world.create("a", `g${group}`);
    world.until("all rest", () => world.hosts.every((host) => resting(host) === 6));
    for (const name of ["b", "c"]) {
      world.network.cut("a:7000", `${name}:7000`);
      world.network.cut(`${name}:7000`, "a:7000");
    }
    expect(Object.values(roles(world.at("a")))).toContain("leader");
    busy(world, "a", 5000);
    expect(resting(world.at("a"))).toBe(0);
    expect(Object.values(roles(world.at("a")))).not.toContain("leader");
  });

  it("a group whose leader's node has failed elects another leader, although that process is alive", () => {
    const world = new VirtualHosts(three);
    world.create("a", "one");
    world.until("it rests", () => world.hosts.every((host) => resting(host) === 1));
    const leader = world.hosts.find((host) => roles(host)["one"] === "leader")?.name ?? "";
    world.node(leader, "one").fail("the machine threw");
    const others = three.filter((name) => name !== leader);
    world.until("another leads", () => others.some((name) => roles(world.at(name))["one"] === "leader"), 6000);
    expect(world.at(leader).events).toContainEqual({
      type: "warning",
      message: `group "one" has stopped on this node: the machine threw`,
    });
  });

  it("a machine that throws during a restart stops only its own group", () => {
    let isBroken = false;
    const applied = (): void => {
      if (isBroken) throw new Error("this machine is broken");
    };
    const world = new VirtualHosts(three, { applied });
    world.create("a", "bad");
    // Later entries persist the commit index of the first ones, which are therefore applied before any peer connects.
    for (let value = 0; value < 4; value += 1) world.write("a", "bad", value);
    isBroken = true;
    world.kill("b");
    world.start("b");
    world.until("the process is open", () => world.at("b").opened);
    expect(world.node("b", "bad").state).toBe("failed");
    expect(world.at("b").host.root.state).toBe("running");
  });

  it("a failing machine factory stops neither the process nor its other groups, even after a restart", () => {
    let isBroken = true;
    const stateMachine = (name: string): Ledger => {
      if (isBroken && name === "bad") throw new Error("its database is locked");
      return new Ledger();
    };
    const world = new VirtualHosts(three, { each: (name) => (name === "b" ? { stateMachine } : {}) });
    world.create("a", "good");
    world.create("a", "bad");
    world.write("a", "bad", 1);
    const message = expect.stringContaining("its database is locked");
    world.run(100);
    expect(world.at("b").events).toContainEqual({ type: "warning", message });
    world.write("b", "good", 7);
    world.write("c", "bad", 8);
    world.kill("b");
    world.start("b");
    world.until("it is open", () => world.at("b").opened);
    expect(world.at("b").host.find("bad")?.refusal).toEqual(message);
    world.write("b", "good", 7);
    world.write("c", "bad", 8);
    isBroken = false;
    world.kill("b");
    world.start("b");
    world.until("it has all of it", () => world.at("b").opened && world.read("b", "bad").length === 3);
    expect(world.read("b", "bad")).toEqual([1, 8, 8]);
  });

  it("a single-member group keeps its data while its machine cannot be created, however much other groups write", () => {
    let isBroken = false;
    const stateMachine = (name: string): Ledger => {
      if (isBroken && name === "bad") throw new Error("its database is locked");
      return new Ledger();
    };
    const world = new VirtualHosts(["a"], { options: { stateMachine, snapshotLogEntries: 5, trailingEntries: 0 } });
    world.create("a", "good");
    world.create("a", "bad");
    const values = Array.from({ length: 13 }, (_, index) => index);
    for (const value of values) world.write("a", "bad", value);
    for (isBroken of [true, true, false]) {
      world.kill("a");
      world.start("a");
      world.until("it is open", () => world.at("a").opened);
      for (let value = 0; value < 40; value += 1) world.write("a", "good", value, 8000);
    }
    world.until("it has applied all", () => world.read("a", "bad").length === values.length);
    expect(world.read("a", "bad")).toEqual(values);
    world.write("a", "bad", 99);
  });

  it("everything survives a power loss on all hosts, including groups that only the log records", () => {
    const world = new VirtualHosts(three);
    for (let group = 0; group < 5; group += 1) {
      world.create("a", `g${group}`);
      world.write("b", `g${group}`, group);
    }
    for (const name of three) world.losePower(name, new SeededRandom(7, name.charCodeAt(0)));
    for (const name of three) world.start(name);
    world.until("all are open", () => world.hosts.every(({ opened }) => opened));
    for (let group = 0; group < 5; group += 1) {
      world.write("c", `g${group}`, 100 + group);
      expect(world.read("c", `g${group}`)).toEqual([group, 100 + group]);
    }
  });

  it("a process that has lost its record of a group recovers the group from its log", () => {
    const world = new VirtualHosts(three);
    world.create("a", "one");
    for (let value = 1; value <= 3; value += 1) world.write("a", "one", value);
    world.run(1000);
    world.kill("b");
    const { virtualDisk } = world.at("b");
    const file = virtualDisk.paths.find((path) => path.endsWith(".group")) ?? "";
    let isGone = false;
    virtualDisk.mount().remove(file, () => {
      isGone = true;
    });
    world.until("the file is gone", () => isGone);
    virtualDisk.kill();
    world.start("b");
    world.until("the group is there again", () => (world.at("b").host.find("one")?.node.running ?? null) !== null);
    // The entries are there before any peer could have sent them.
    expect(world.node("b", "one").running?.raft.lastLogIndex).toBeGreaterThanOrEqual(4);
  });

  it("a process can be closed at every step of its start", () => {
    const world = new VirtualHosts(["a"], { options: { snapshotLogEntries: 5, trailingEntries: 0 } });
    world.create("a", "one");
    for (let value = 0; value < 12; value += 1) world.write("a", "one", value);
    world.run(1000);
    world.kill("a");
    let wasOpened = 0;
    // Each start that was interrupted leaves a segment that the next one reads.
    for (let steps = 0; wasOpened < 5 && steps < 300; steps += 3) {
      world.start("a");
      const { virtualDisk } = world.at("a");
      const from = virtualDisk.operations;
      world.until("it comes so far", () => world.at("a").opened || virtualDisk.operations - from >= steps);
      if (world.at("a").opened) wasOpened += 1;
      let isClosed = false;
      world.at("a").host.close(() => {
        isClosed = true;
      });
      world.until(`it is closed after ${steps} operations`, () => isClosed);
      world.run(10);
    }
    world.start("a");
    world.write("a", "one", 99);
    expect(world.read("a", "one")).toHaveLength(13);
  });

  it("an interrupted group removal completes at the next start", () => {
    const world = new VirtualHosts(three);
    world.create("a", "one");
    world.create("a", "two");
    world.run(1000);
    const { host } = world.at("c");
    world.at("a").host.remove("one", {}, () => undefined);
    world.until("c has heard of it", () => host.root.running?.runner.machine.find("one") === null);
    expect(world.at("c").virtualDisk.paths.filter((path) => path.endsWith(".group"))).toHaveLength(2);
    world.kill("c");
    world.start("c");
    world.until("c is open", () => world.at("c").opened);
    world.until("c has one group left", () => [...world.at("c").host.groups].length === 1, 5000);
  });

  it("a rarely written group does not prevent compaction of the shared log", () => {
    const world = new VirtualHosts(three, { options: { snapshotLogEntries: 50, trailingEntries: 10 } });
    world.create("a", "busy");
    world.create("a", "still");
    world.write("a", "still", 1);
    const segments = (name: string): number =>
      world.at(name).virtualDisk.paths.filter((path) => path.endsWith(".segment")).length;
    let max = 0;
    for (let value = 0; value < 600; value += 1) {
      world.write("a", "busy", value, 8000);
      max = Math.max(max, segments("a"));
    }
    // 600 x 8 kB fill about 75 segments of 64 KiB.
    expect(max).toBeLessThan(40);
    for (const name of three) world.kill(name);
    for (const name of three) world.start(name);
    world.write("b", "still", 2);
    expect(world.read("b", "still")).toEqual([1, 2]);
    world.write("b", "busy", 600);
    expect(world.read("b", "busy")).toHaveLength(601);
  });

  it("a process that leaves a group keeps its log, and may come back", () => {
    const world = new VirtualHosts(three);
    world.create("a", "one");
    const change = (wanted: WantedChange): void => {
      let done = false;
      const options = { expectedIndex: null, timeoutMs: 60_000, onProgress: null, untilCommitted: false };
      const ask = (): void => {
        submitChange(world.node("a", "one"), wanted, options, (error) => {
          if (error?.retry === "now") world.scheduler.schedule(100_000, ask);
          else if (error !== null) throw error;
          done = error === null;
        });
      };
      ask();
      world.until("the change is made", () => done, 70_000);
    };
    const add = [{ name: "c", address: "c:7000" }];
    for (let round = 1; round <= 3; round += 1) {
      change({ kind: "members", remove: ["c"] });
      world.write("a", "one", round);
      world.run(3000);
      expect(world.node("c", "one").state).toBe("joining");
      if (round === 2) {
        world.kill("c");
        world.start("c");
        world.until("c has the group again", () => world.at("c").host.find("one")?.state === "open");
      }
      change({ kind: "members", add });
      world.write("c", "one", 10 * round);
    }
    expect(world.read("c", "one")).toEqual([1, 10, 2, 20, 3, 30]);
    world.until("all rest", () => world.hosts.every((host) => resting(host) === 1));
  });

  it("a group that is removed while it starts stays removed", () => {
    // Removals arrive at every stage of a group's creation.
    for (let after = 0; after < 12; after += 1) {
      const world = new VirtualHosts(three);
      world.create("a", "first");
      const { host } = world.at("a");
      host.create("one", null, 5000, () => undefined);
      world.until("it is in the list", () => (host.root.running?.runner.machine.find("one") ?? null) !== null);
      world.run(after / 2);
      host.remove("one", {}, () => undefined);
      world.run(3000);
      for (const { name, host: each } of world.hosts) expect(each.find("one"), `${name}, ${after / 2} ms later`).toBeNull();
    }
  });

  it("creating a group that is removed concurrently fails instead of hanging", () => {
    const world = new VirtualHosts(three);
    world.create("a", "one");
    const { host } = world.at("a");
    let reported: RaftError | null = null;
    host.create("two", null, 5000, (error) => {
      reported = error;
    });
    host.remove("two", {}, () => undefined);
    world.run(10_000);
    expect(reported).toMatchObject({ code: "failed", outcome: "executed" });
  });

  it("a process that was added by name and has never connected cannot be an initial member of a group", () => {
    const world = new VirtualHosts(three, { standby: ["d"] });
    world.create("a", "one");
    world.kill("d");
    const wanted = { expectedIndex: null, timeoutMs: 60_000, onProgress: null, untilCommitted: false };
    const add = [{ name: "d", address: "d:7000" }];
    const { root } = world.at("a").host;
    submitChange(root, { kind: "members", add }, wanted, () => undefined);
    world.until("d is listed", () => root.running?.raft.configuration.members.length === 4);
    // The member ID of d is not known yet, so no node could ever cast its vote.
    expect(() => world.create("a", "two", ["a", "d"])).toThrow(/^d has not connected yet/);
  });

  it("a joining process knows every group, and votes in a group only when that group promotes it", () => {
    const world = new VirtualHosts(three, { standby: ["d"] });
    world.create("a", "one");
    world.write("a", "one", 1);
    const wanted = { expectedIndex: null, timeoutMs: 60_000, onProgress: null, untilCommitted: false };
    const add = [{ name: "d", address: "d:7000" }];
    submitChange(world.at("a").host.root, { kind: "members", add }, wanted, () => undefined);
    world.until("d is taken in, and knows the group", () => world.at("d").host.find("one") !== null);
    submitChange(world.node("a", "one"), { kind: "members", add, remove: ["c"] }, wanted, () => undefined);
    world.until("d votes in it", () => world.node("d", "one").state === "running" && world.read("d", "one").length === 1);
    world.write("d", "one", 2);
    expect(world.read("d", "one")).toEqual([1, 2]);
  });
});
