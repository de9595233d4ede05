/** A group's name is freed, and its data deleted, only once the group can no longer acknowledge a write or serve a lease read. */
import { describe, expect, test } from "vitest";
import { submitQuery } from "../../../src/runtime/group/requests.js";
import type { GroupList } from "../../../src/runtime/host/list/group-list.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import { Fleet } from "./fleet.js";
import { CHANGE, upTo } from "./recovery-world.js";
import { Ledger, type VirtualHostsOptions } from "./virtual-hosts.js";

const listOn = (fleet: Fleet, name: string) => fleet.at(name).host.root.running?.runner.machine as GroupList;
const filesOn = (fleet: Fleet, name: string) =>
  fleet.at(name).virtualDisk.paths.filter((path) => path.startsWith("groups/") && !path.endsWith(".removed"));

function split(fleet: Fleet, names: string): () => void {
  const heals = fleet.hosts.flatMap((from) =>
    fleet.hosts
      .filter((to) => names.includes(from.name) !== names.includes(to.name))
      .map((to) => fleet.network.cut(from.address, to.address)),
  );
  return () => {
    for (const heal of heals) heal();
  };
}

/** Five hosts, with the group g on c, d and e. Host d leads it. */
function start(given: VirtualHostsOptions = {}): Fleet {
  const fleet = new Fleet("abcde", 0, given);
  fleet.create("a", "g", ["c", "d", "e"]);
  fleet.write("d", "g", 1);
  fleet.transfer("d", "g", "d");
  return fleet;
}

/** The removal of g has begun, and cannot finish, because d and e are down. */
async function stuck(given: VirtualHostsOptions = {}): Promise<Fleet> {
  const fleet = start(given);
  for (const name of "de") fleet.kill(name);
  fleet.run(3000);
  await expect(fleet.settled(fleet.api("b").removeGroup("g", { timeoutMs: 2000 }))).rejects.toMatchObject({
    code: "timeout",
    outcome: "unknown",
    message: expect.stringMatching(/waiting for d, e\. Start these hosts.* Only if they are permanently lost.* force$/),
  });
  return fleet;
}

describe("a removal that the group's quorum has not heard of", () => {
  test("keeps the name and the data, and finishes without its caller", async () => {
    const fleet = start();
    const heal = split(fleet, "de");
    fleet.run(3000);
    await expect(fleet.settled(fleet.api("a").removeGroup("g"))).rejects.toMatchObject({ code: "timeout" });
    fleet.write("d", "g", 2);
    fleet.create("a", "h", ["a"]);
    await fleet.settled(fleet.api("a").removeGroup("h"));
    fleet.run(1000);
    expect(filesOn(fleet, "c")).toEqual(expect.arrayContaining(["groups/stopped", expect.stringMatching(/\.group$/)]));
    fleet.kill("a");
    heal();
    fleet.run(5000);
    expect(Array.from("bcde", (name) => [listOn(fleet, name).isTaken("g"), filesOn(fleet, name)])).toEqual(
      Array(4).fill([false, []]),
    );
  });

  test("hides the group, and is reported by every host", async () => {
    const fleet = await stuck();
    for (const host of Array.from("abc", (name) => fleet.api(name))) {
      expect([host.group("g"), await fleet.settled(host.locate("g")), host.status().groups]).toEqual([null, null, []]);
      await expect(fleet.settled(host.route("g").propose(new Uint8Array(4)))).rejects.toMatchObject({ reason: "groupNotFound" });
      expect(host.status().host.warnings).toContainEqual(
        expect.stringContaining('the removal of group "g" has not finished: it is waiting for d, e'),
      );
    }
  });

  test("delays a creation of that name, and a second removal, until one of the hosts is started", async () => {
    const fleet = await stuck();
    await expect(fleet.settled(fleet.api("a").createGroup("g"))).rejects.toMatchObject({
      code: "timeout",
      outcome: "not-executed",
      message: expect.stringContaining("until its removal has finished: it is waiting for d, e"),
    });
    const calls = Promise.all([fleet.api("c").removeGroup("g"), fleet.api("a").createGroup("g")]);
    await fleet.pass(500);
    fleet.start("e");
    await fleet.settled(calls);
    fleet.write("a", "g", 2);
    expect([fleet.read("a", "g"), fleet.api("a").status().host.warnings.join()]).toEqual([
      [2],
      expect.not.stringContaining("removal"),
    ]);
  });

  test("counts towards maxGroups", async () => {
    const fleet = await stuck({ options: { maxGroups: 1 } });
    await expect(fleet.settled(fleet.api("a").createGroup("h"))).rejects.toMatchObject({ code: "overloaded" });
  });

  test("continues after an abort", async () => {
    const fleet = await stuck();
    const abort = new AbortController();
    const call = fleet.api("a").removeGroup("g", { signal: abort.signal });
    await fleet.pass(200);
    abort.abort();
    await expect(call).rejects.toMatchObject({ code: "aborted", outcome: "unknown" });
  });

  test("is ended by force, with a warning", async () => {
    const fleet = await stuck();
    await fleet.settled(fleet.api("a").removeGroup("g", { force: true }));
    fleet.run(1000);
    expect([listOn(fleet, "c").isTaken("g"), filesOn(fleet, "c")]).toEqual([false, []]);
    expect(fleet.at("a").events).toContainEqual({ type: "warning", message: expect.stringMatching(/^d, e did not confirm/) });
  });

  test("survives a snapshot of the list, and a restart of all hosts", async () => {
    const fleet = await stuck({ options: { snapshotLogEntries: 5, trailingEntries: 0 } });
    for (const number of upTo(10)) fleet.create("a", `other${number}`, ["a"]);
    for (const name of "abc") fleet.losePower(name, new SeededRandom(1));
    for (const name of "abc") fleet.start(name);
    fleet.run(5000);
    expect(Array.from("abc", (name) => listOn(fleet, name).removing.size)).toEqual([1, 1, 1]);
    fleet.start("d");
    fleet.run(3000);
    expect([listOn(fleet, "d").isTaken("g"), filesOn(fleet, "c"), filesOn(fleet, "d")]).toEqual([false, [], []]);
  });

  test("needs force if the voters were removed from the cluster, because they may still run", async () => {
    const fleet = new Fleet("abc", 0);
    fleet.create("c", "g", ["c"]);
    split(fleet, "c");
    fleet.run(3000);
    fleet.result((done) => fleet.at("a").host.changeHosts({ kind: "members", remove: ["c"] }, { ...CHANGE, force: true }, done));
    await expect(fleet.settled(fleet.api("a").removeGroup("g"))).rejects.toThrow(
      "removed from the cluster (c) may still be serving",
    );
    fleet.write("c", "g", 1);
    await fleet.settled(fleet.api("a").removeGroup("g", { force: true }));
  });
});

describe("a host", () => {
  test("that has reported never runs the group again, although its replayed list still has it", () => {
    const fleet = start();
    const { number } = fleet.node("c", "g");
    for (const name of "de") fleet.kill(name);
    fleet.run(3000);
    fleet.at("a").host.remove("g", {}, () => undefined);
    fleet.until("c has reported", () => filesOn(fleet, "c").includes("groups/stopped"));
    fleet.run(20);
    // All unsynced data is lost.
    for (const name of "abc") fleet.losePower(name, Object.assign(new SeededRandom(1), { below: () => 0 }));
    // Host d campaigns in g, but group 0 has no majority.
    for (const name of "cd") fleet.start(name);
    fleet.run(5000);
    expect(listOn(fleet, "c").has(number), "the replayed list").toBe(true);
    expect([fleet.at("c").host.nodeOf(number), fleet.leads("d")]).toEqual([undefined, 0]);
  });

  test("reports only once its stop is durable", async () => {
    const fleet = new Fleet("abc", 0);
    fleet.create("c", "g", ["c"]);
    const { virtualDisk } = fleet.at("c");
    virtualDisk.before = (kind, path) => (kind === "rename" && path.endsWith("stopped") ? "EIO" : null);
    await expect(fleet.settled(fleet.api("a").removeGroup("g"))).rejects.toThrow("waiting for c");
    virtualDisk.before = null;
    fleet.until("the name is free", () => !listOn(fleet, "a").isTaken("g"), 2000);
  });

  test("that is still loading the group stops it afterwards, so that its report counts", async () => {
    const fleet = await stuck();
    fleet.start("d");
    fleet.until("d has a node", () => fleet.at("d").host.find("g") !== null);
    const node = fleet.node("d", "g");
    const open = node.open.bind(node);
    node.open = (done) => void node.clock.setTimer(node.clock.now() + 2_000_000, () => open(done));
    fleet.until("d has the removal", () => fleet.at("d").host.root.running?.runner.machine.removing.size === 1);
    expect(node.running).toBeNull();
    fleet.until("the name is free", () => !listOn(fleet, "a").isTaken("g"), 3000);
  });

  test("that has not opened its directory yet still waits for the group to stop", () => {
    const fleet = start();
    split(fleet, "de");
    fleet.kill("a");
    fleet.start("a");
    expect(() => fleet.result((done) => fleet.at("a").host.remove("g", { timeoutMs: 8000 }, done))).toThrow("waiting for d, e");
  });

  test("refuses to start if its record of the stopped groups is damaged", async () => {
    const fleet = await stuck();
    fleet.kill("c");
    fleet.at("c").virtualDisk.damage("groups/stopped", (bytes) => void bytes.fill(7, 14, 15));
    fleet.start("c");
    fleet.run(1000);
    expect(fleet.at("c").refusal?.message).toContain("groups/stopped is damaged");
  });
});

test("a group whose state machine opens on no host is removed without force", async () => {
  let isBroken = false;
  const stateMachine = (): Ledger => {
    if (isBroken) throw new Error("no database");
    return new Ledger();
  };
  const fleet = new Fleet("abc", 1, { options: { stateMachine } });
  isBroken = true;
  for (const name of "abc") fleet.kill(name);
  for (const name of "abc") fleet.start(name);
  fleet.run(5000);
  await fleet.settled(fleet.api("a").removeGroup("g0"));
  fleet.run(1000);
  expect(filesOn(fleet, "a")).toEqual([]);
});

describe("with leases", () => {
  const readByLease = (fleet: Fleet) =>
    fleet.result((done) => submitQuery(fleet.node("d", "g"), "lease", 300, ({ commands }) => commands.size, done));

  test("the name is free only once the lease of a leader that is cut off has expired", () => {
    const fleet = start({ options: { leases: true, idleHeartbeatMs: 0 } });
    // The partition must not cost group 0 an election.
    const via = fleet.hosts.find(({ host }) => host.root.running?.raft.role === "leader");
    expect(via?.name).not.toBe("d");
    split(fleet, "d");
    via?.host.remove("g", {}, () => undefined);
    fleet.run(200);
    expect(readByLease(fleet)).toMatchObject({ value: 1 });
    fleet.until("the name is free", () => !listOn(fleet, via?.name ?? "").isTaken("g"), 1500);
    expect(() => readByLease(fleet)).toThrow();
  });

  test("a removal does not wait if the leader has stopped too", () => {
    const fleet = start({ options: { leases: true, idleHeartbeatMs: 0 } });
    const before = fleet.now;
    fleet.result((done) => fleet.at("a").host.remove("g", {}, done));
    expect(fleet.now - before).toBeLessThan(0.1);
  });
});
