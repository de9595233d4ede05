/** On-disk state machines leave a reserve of file descriptors, and the groups that do not fit wait for room. */
import { expect, test } from "vitest";
import { createHostApi } from "../../../src/runtime/facade/raft-host.js";
import { submitTransfer } from "../../../src/runtime/group/requests.js";
import { StateMachineDisk } from "../../../src/sim/ports/state-machine-disk.js";
import { CHANGE, ledgerOn, upTo } from "./recovery-world.js";
import { Ledger, type VirtualHost, VirtualHosts } from "./virtual-hosts.js";

const PER_MACHINE = 3;
const REASON = /too few file descriptors.*ulimit -n/;

/** The groups of host a are on disk, unless their name starts with "memory". `room` is the number of machines that fit there. */
function start(room: number, hosts = ["a"]) {
  const reserve = 32 + 2 * (hosts.length - 1);
  const descriptors = { room, machines: 0, peak: 0 };
  const databases = new Map<number, StateMachineDisk>();
  const stateMachine = (name: string, id: number): Ledger => {
    if (name.startsWith("memory")) return new Ledger();
    const database = databases.get(id) ?? new StateMachineDisk();
    databases.set(id, database);
    const ledger = ledgerOn(database) as Ledger & { durable: { close(): void } };
    descriptors.machines += 1;
    descriptors.peak = Math.max(descriptors.peak, descriptors.machines);
    ledger.durable.close = () => {
      descriptors.machines -= 1;
    };
    return ledger;
  };
  class World extends VirtualHosts {
    protected override boot(process: VirtualHost, seed?: number) {
      const ports = super.boot(process, seed);
      if (process.name !== "a") return ports;
      descriptors.machines = 0;
      descriptors.peak = 0;
      ports.disk.hasFreeDescriptors = (count) => reserve + PER_MACHINE * (descriptors.room - descriptors.machines) >= count;
      return ports;
    }
  }
  const world = new World(hosts, {
    options: { snapshotLogEntries: 5, trailingEntries: 0 },
    each: (name) => (name === "a" ? { stateMachine } : {}),
  });
  const status = () => createHostApi(world.at("a").host).status();
  const namesIn = (state: string) => status().groups.flatMap((group) => (group.state === state ? [group.name] : []));
  const restart = (): void => {
    world.kill("a");
    world.start("a");
    world.until("it is open", () => world.at("a").opened || world.at("a").refusal !== null);
    expect(world.at("a").refusal).toBeNull();
  };
  const remove = (name: string) => world.result((done) => world.at("a").host.remove(name, {}, done));
  return { world, descriptors, status, namesIn, restart, remove };
}

test("a group that does not fit stays unstarted with the reason, and starts once another is removed", () => {
  const { world, descriptors, status, namesIn, remove } = start(2);
  for (const name of ["g1", "g2"]) world.create("a", name);
  expect(() => world.create("a", "g3")).toThrow(REASON);
  expect(status().groups.at(-1)).toMatchObject({ name: "g3", state: "closed", failure: expect.stringMatching(REASON) });
  expect(status().host.warnings).toContainEqual(expect.stringMatching(REASON));
  expect(world.at("a").events.filter((event) => event.type === "warning" && REASON.test(event.message))).toHaveLength(1);
  world.write("a", "g1", 1);
  remove("g2");
  world.write("a", "g3", 1);
  expect([namesIn("running"), descriptors.machines]).toEqual([["g1", "g3"], 2]);
  expect(status().host.warnings).not.toContainEqual(expect.stringMatching(REASON));
});

test("an in-memory group is never refused, even after a restart", () => {
  const { world, namesIn, restart } = start(-10);
  world.create("a", "memory1");
  expect(() => world.create("a", "disk")).toThrow(REASON);
  world.create("a", "memory2");
  restart();
  world.run(2000);
  expect(namesIn("running")).toEqual(["memory1", "memory2"]);
});

test("a restart runs the groups that ran before, and a waiting group can be removed", () => {
  const { world, descriptors, namesIn, restart, remove } = start(0);
  expect(() => world.create("a", "older")).toThrow(REASON);
  descriptors.room = 1;
  world.create("a", "newer");
  expect(namesIn("running")).toEqual(["newer"]);
  restart();
  world.run(3000);
  expect(namesIn("running")).toEqual(["newer"]);
  remove("older");
  world.run(3000);
  expect(world.at("a").virtualDisk.paths.filter((path) => path.endsWith(".group"))).toHaveLength(1);
  expect(namesIn("closed")).toEqual([]);
});

test("after a restart with a lower limit, the waiting groups lose nothing, although the log is trimmed meanwhile", () => {
  const { world, descriptors, namesIn, restart, remove } = start(30);
  const names = upTo(20).map((number) => `g${number + 10}`);
  for (const name of names) {
    world.create("a", name);
    for (const value of upTo(7)) world.write("a", name, value);
  }
  const termOf = (name: string): number => world.node("a", name).status().currentTerm;
  const term = termOf("g30");
  descriptors.room = 3;
  restart();
  const { readiness } = world.at("a").host;
  world.run(5000);
  expect(namesIn("running")).toEqual(names.slice(0, 3));
  expect(descriptors.peak).toBe(4);
  expect(readiness.obstacle).toMatch(REASON);
  remove("g29");
  for (const value of upTo(100)) world.write("a", "g11", value, 50_000);
  expect(world.at("a").virtualDisk.paths.filter((path) => path.endsWith(".segment")).length).toBeLessThan(50);

  descriptors.room = 30;
  world.run(5000);
  const others = names.slice(1).filter((name) => name !== "g29");
  for (const name of others) world.write("a", name, 8);
  expect([readiness.obstacle, termOf("g30")]).toEqual([null, term + 1]);
  restart();
  world.run(2000);
  for (const name of others) expect(world.read("a", name), name).toEqual(upTo(8));
});

test("a group that cannot be recovered does not start empty once there is room", () => {
  const { world, descriptors, status, restart } = start(1);
  world.create("a", "g");
  world.write("a", "g", 1);
  const rolledBack = world.emptyDisk("a");
  rolledBack.copyFrom(world.at("a").virtualDisk);
  for (const value of upTo(20)) world.write("a", "g", value);
  world.kill("a");
  world.at("a").virtualDisk = rolledBack;
  descriptors.room = 0;
  restart();
  descriptors.room = 1;
  world.run(5000);
  expect(status().groups).toMatchObject([{ state: "closed", failure: expect.stringContaining("the end of the log is lost") }]);
  expect(descriptors.machines).toBe(0);
});

test("a group that was led by a host without room elects another leader, and that host catches up later", () => {
  const { world, descriptors, restart } = start(1, ["a", "b", "c"]);
  world.create("a", "g");
  world.write("a", "g", 1);
  world.result((done) => submitTransfer(world.node("a", "g"), "a", 5000, done));
  world.run(5000);
  descriptors.room = 0;
  restart();
  world.until("b has another leader", () => /^[bc]$/.test(world.node("b", "g").leader()?.name ?? ""), 10_000);
  for (const value of upTo(20).slice(1)) world.write("b", "g", value);
  expect(world.at("a").host.find("g")).toBeNull();
  descriptors.room = 1;
  world.run(5000);
  expect(world.read("a", "g")).toEqual(upTo(20));
});

test("a removed host advises keeping the data of a group that waits for descriptors", () => {
  const { world, descriptors, restart } = start(1, ["a", "b", "c"]);
  world.create("a", "g", ["a"]);
  world.write("a", "g", 1);
  descriptors.room = 0;
  restart();
  world.run(5000);
  const options = { ...CHANGE, force: true };
  world.result((done) => world.at("b").host.changeHosts({ kind: "members", remove: ["a"] }, options, done));
  world.run(5000);
  expect(world.at("a").host.root.failure).toContain('keep its data directory until it has been replaced in group "g"');
});
