/** One canary must not harm the other members, whether it has other keys in `initial` or runs release 0.14.0. */
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { defineMachine, type RaftNode } from "../../src/index.js";
import type { Applied } from "../../src/machine/versioned/applied.js";
import { executorOf } from "../../src/runtime/api/executor.js";
import { HostProtocol } from "../../src/runtime/host/common/host-protocol.js";
import { Endpoint } from "../../src/sim/ports/virtual-endpoint.js";
import { createTestCluster } from "../../src/testing/test-cluster.js";
import { Fleet } from "../runtime/host/fleet.js";
import { LocalLeader, restored } from "./local.js";

const release = (initial: object, more = {}) =>
  defineMachine({ version: 1, initial, commands: { keys: (state) => Object.keys(state).join() }, ...more });
type Release = ReturnType<typeof release>;

const correct = release({ stats: { visits: 0 } });
const faulty = release({ stats: { visits: 0 }, limit: 100 });
const NAMES = ["n0", "n1", "n2", "n3", "n4", "n5"];
const REMEDY = "runs release 0.14.0";

/** The hosts a, b and c run the correct release, unless `releases` has another. */
function start(releases: Record<string, Release | undefined>, standby: string[] = []) {
  const fleet = new Fleet("abc", 0, {
    standby,
    each: (host) => ({ stateMachine: (releases[host] ?? correct) as never, ...(standby.includes(host) && { join: true }) }),
  });
  const nodeOn = (host: string, group: string) => fleet.api(host).group(group) as RaftNode<ReturnType<Release>>;
  const keysIn = (host: string, group: string) => fleet.settled(correct.client(nodeOn(host, group)).keys());
  const recordIn = (host: string, group: string) => (fleet.node(host, group).executor as unknown as Applied).header.record;
  async function deploy(host: string, next: Release): Promise<void> {
    releases[host] = next;
    fleet.close(host);
    fleet.start(host);
    await fleet.pass(3000);
  }
  async function create(host: string, group: string, members?: string[]): Promise<string> {
    await fleet.settled(fleet.api(host).createGroup(group, members && { members }));
    return await keysIn(host, group);
  }
  return { fleet, keysIn, recordIn, deploy, create };
}

/** The members in the result speak protocol 15 from their next handshake on. */
function oldMembers(...names: string[]): Set<string> {
  const old = new Set(names);
  const prototype = Endpoint.prototype as Endpoint<unknown>;
  const original = Reflect.get(prototype, "hello");
  const spy = vi.spyOn(prototype, "hello").mockImplementation(function (this: Endpoint<unknown>) {
    const hello = original.call(this);
    return hello !== undefined && old.has(hello.name) ? { ...hello, version: 15 } : hello;
  });
  onTestFinished(() => spy.mockRestore());
  return old;
}

describe("a canary with other keys", () => {
  test("starts no group, although it has no replica that shows it to be unfit", async () => {
    // One of them is the first leader.
    for (const [canary, other] of Object.entries({ a: "b", b: "c", c: "a" })) {
      const { create } = start({ [canary]: faulty });
      expect(await create(other, "g")).toBe("stats");
    }
  });

  test("does not record its keys in a group that lacks a record", async () => {
    const old = oldMembers("c");
    const { fleet, create, deploy, recordIn } = start({});
    await create("b", "g");
    await deploy("a", faulty);
    fleet.transfer("b", "g", "a");
    expect(recordIn("b", "g")).toBeUndefined();
    old.clear();
    fleet.kill("c");
    fleet.start("c");
    await fleet.pass(5000);
    expect(recordIn("b", "g")).toEqual({ version: 1, paths: "state:stats;state.stats:visits" });
  });

  test("is not given the leadership again and again while an older host delays the record", async () => {
    oldMembers("d");
    let onA = correct;
    let transfers = 0;
    const fleet = new Fleet("abcd", 0, {
      each: (host) => ({
        stateMachine: (host === "a" ? onA : correct) as never,
        priority: host === "a" ? 100 : 1,
      }),
      options: { balanceLeaders: true },
      happened(_host, { name }, { type }) {
        if (name === "g" && type === "transferStarted") transfers += 1;
      },
    });
    await fleet.settled(fleet.api("b").createGroup("g", { members: ["a", "b", "c"] }));
    await fleet.pass(2000);
    onA = faulty;
    fleet.close("a");
    fleet.start("a");
    await fleet.pass(5000);
    transfers = 0;
    fleet.run(120_000);
    expect(transfers).toBe(0);
  });

  test("records no keys on a host that is known to be unfit", () => {
    const { machine } = new LocalLeader(correct, correct(), { allReadFormat4: () => false }).settle();
    const canary = restored(faulty, machine);
    executorOf(canary)?.guardStart?.(() => "another replica is unfit");
    new LocalLeader(faulty, canary, { allReadFormat4: () => true }).settle();
    expect((canary as unknown as Applied).header.record).toEqual({ version: 0, paths: "" });
  });

  test("leaves a host ready, and able to create groups, if only one group has its keys", async () => {
    const { fleet, create, deploy } = start({ a: faulty });
    await create("b", "good", ["b"]);
    fleet.api("b").readiness();
    await fleet.pass(2000);
    expect(fleet.api("b").readiness().ready).toBe(true);
    await deploy("c", faulty);
    expect(await create("a", "odd")).toBe("stats,limit");
    await fleet.pass(2000);
    expect(fleet.node("b", "odd").refusal).toContain("initial lacks state.limit");
    expect(fleet.api("b").readiness()).toEqual({ ready: true, reason: null });
    expect(await create("b", "next", ["b"])).toBe("stats");
  });
});

test("a correct deploy that records other objects starts groups at once, even while a voter is down", async () => {
  const { fleet, create } = start({ a: release({ stats: null }) });
  fleet.kill("c");
  await fleet.pass(5000);
  for (const name of NAMES) {
    const startedAt = fleet.now;
    expect(await create("b", name)).toBe("stats");
    expect(fleet.now - startedAt).toBeLessThan(0.3);
  }
});

test("a new group does not wait for a voter whose host cannot run it", async () => {
  const second = release({ stats: 0 }, { version: 2, migrations: { 2: null } });
  const fleet = new Fleet("abc", 0, { each: (host) => ({ objects: host === "c" ? { other: second } : { order: second } }) });
  const order = Reflect.get(fleet.api("a").objects, "order") as (name: string) => { keys(): Promise<string> };
  for (const name of NAMES) {
    const call = order(name).keys();
    // The election takes a timeout of its own if c is the first candidate.
    while (fleet.at("a").host.find(`order/${name}`)?.node.leader() == null) await fleet.pass(20);
    const electedAt = fleet.now;
    await fleet.settled(call);
    expect(fleet.now - electedAt).toBeLessThan(0.3);
  }
});

describe("a process of release 0.14.0", () => {
  test("cannot return to a cluster whose state has entry format 4", async () => {
    const old = oldMembers();
    await using cluster = await createTestCluster(correct, { seed: 1, failOnError: false });
    await correct.client(await cluster.leader()).keys();
    await cluster.node("c").close();
    old.add("c");
    await cluster.restart("c");
    await cluster.advance(5000);
    expect(cluster.node("c").status().leader).toBeNull();
  });

  test.each([
    ["with a versioned machine", true],
    ["with byte-level machines", false],
  ])("is added to hosts only without defineMachine: %s", async (_title, isVersioned) => {
    oldMembers("d");
    const fleet = isVersioned ? start({}, ["d"]).fleet : new Fleet("abc", 0, { standby: ["d"] });
    fleet.create("a", "g");
    await fleet.pass(2000);
    const adding = fleet.api("a").membership.add({ name: "d", address: fleet.at("d").address }, { timeoutMs: 5000 });
    if (isVersioned) await expect(fleet.settled(adding)).rejects.toThrow(REMEDY);
    else await fleet.settled(adding);
  });

  test("does not become a voter of a group with entry format 4, even if it is connected", async () => {
    const old = oldMembers();
    const { fleet, create, deploy } = start({});
    await create("a", "g", ["a"]);
    // A host that restarts meanwhile has not seen the agreement, and accepts the connection.
    fleet.close("c");
    await deploy("a", correct);
    old.add("c");
    fleet.start("c");
    await fleet.pass(3000);
    const node = fleet.api("a").group("g") as RaftNode;
    const adding = node.membership.add({ name: "c", address: fleet.at("c").address }, { timeoutMs: 5000, force: true });
    await expect(fleet.settled(adding)).rejects.toThrow(REMEDY);
  });
});

test("hosts agree on a protocol only by a current configuration, and only until one speaks less", () => {
  const catchUp = { hasCaughtUp: false };
  const versions = new Map([["b", 16]]);
  const raft = { id: "a", configuration: { members: [{ id: "a" }, { id: "b" }] } };
  const peers = { helloOf: (id: string) => (versions.has(id) ? { version: versions.get(id) } : null) };
  const protocol = new HostProtocol({ running: { raft, catchUp }, hostProcess: { peers } } as never);
  function versionAfter(spoken: number): number {
    versions.set("b", spoken);
    protocol.tick();
    versions.clear();
    return protocol.version;
  }
  expect(versionAfter(16)).toBe(0);
  catchUp.hasCaughtUp = true;
  expect([versionAfter(16), versionAfter(15)]).toEqual([16, 15]);
});
