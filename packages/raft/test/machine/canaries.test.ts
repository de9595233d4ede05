/** One canary must not harm the other members, whether it has other keys in `initial` or runs release 0.14.0. */
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { defineMachine, type RaftNode } from "../../src/index.js";
import type { Applied } from "../../src/machine/versioned/applied.js";
import { executorOf } from "../../src/runtime/api/executor.js";
import { Group } from "../../src/runtime/group/group.js";
import { submitProposal } from "../../src/runtime/group/requests.js";
import { GroupCensus } from "../../src/runtime/host/common/group-census.js";
import { HostProtocol } from "../../src/runtime/host/common/host-protocol.js";
import { listOf, started } from "../../src/runtime/host/common/host-view.js";
import { encodeProtocol, GroupList } from "../../src/runtime/host/list/group-list.js";
import { HOST_MARK, type Identity, PROTOCOL_MARK, readIdentity } from "../../src/runtime/process/identity.js";
import { runTask, type Task } from "../../src/runtime/task.js";
import { createTestCluster } from "../../src/testing/test-cluster.js";
import { Fleet } from "../runtime/host/fleet.js";
import { oldMembers } from "../runtime/old-members.js";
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
    const { host } = fleet.at("a");
    const home = () => host.knownHome({ name: `order/${name}`, kind: "order" })?.name ?? "";
    while (host.find(home())?.node.leader() == null) await fleet.pass(20);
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
    oldMembers("c");
    const { fleet, create } = start({});
    // The group gets the format without an agreement of the hosts, like one that was restored in the middle of an upgrade.
    const allSupport = vi.spyOn(Group.prototype, "allSupport").mockReturnValue(true);
    onTestFinished(() => allSupport.mockRestore());
    await create("a", "g", ["a"]);
    allSupport.mockRestore();
    fleet.close("c");
    fleet.start("c");
    await fleet.pass(3000);
    expect(fleet.at("c").host.root.leader()).not.toBeNull();
    const node = fleet.api("a").group("g") as RaftNode;
    const adding = node.membership.add({ name: "c", address: fleet.at("c").address }, { timeoutMs: 5000, force: true });
    await expect(fleet.settled(adding)).rejects.toThrow(REMEDY);
  });
});

describe("the hosts' agreement on protocol 16", () => {
  const listOn = (fleet: Fleet, host: string) => listOf(started(fleet.at(host).host.root));
  const markOn = (fleet: Fleet, host: string) =>
    fleet.result<Identity>((done) => runTask(() => readIdentity(fleet.at(host).virtualDisk.mount()) as Task<Identity>, done))
      .mark;
  const peersOf = (fleet: Fleet, host: string) => fleet.at(host).host.root.hostProcess.peers.connected.map(({ name }) => name);

  test("survives restarts while a host is down, so a new object accepts a Temporal value", async () => {
    const commands = { add: (state: { times: unknown[] }, at: Temporal.Instant) => state.times.push(at) };
    const clock = defineMachine({ version: 1, initial: { times: [] as unknown[] }, commands });
    const fleet = new Fleet("abc", 0, { options: { objects: { clock } } });
    for (const host of "abc") fleet.kill(host);
    for (const host of "ab") fleet.start(host);
    await fleet.pass(3000);
    const objects = Reflect.get(fleet.api("a").objects, "clock") as (name: string) => { add(at: unknown): Promise<number> };
    expect(await fleet.settled(objects("new").add(new Temporal.Instant(0n)))).toBe(1);
    for (const host of "ab") fleet.kill(host);
    expect(Array.from("abc", (host) => markOn(fleet, host))).toEqual([PROTOCOL_MARK, PROTOCOL_MARK, PROTOCOL_MARK]);
  });

  test("is recorded only after the last upgrade, and is part of the list's snapshot", async () => {
    const old = oldMembers("c");
    const { fleet, create, deploy } = start({});
    await create("b", "g", ["b"]);
    expect(listOn(fleet, "a").protocol).toBe(0);
    old.clear();
    await deploy("c", correct);
    const copy = new GroupList();
    for (const chunk of listOn(fleet, "a").snapshot()) copy.restore(chunk);
    expect([copy.protocol, copy.size]).toEqual([16, 1]);
  });

  test("is not recorded for byte-level machines, whose hosts can still be rolled back", async () => {
    const old = oldMembers();
    const fleet = new Fleet("abc", 1);
    fleet.close("c");
    expect([listOn(fleet, "a").protocol, markOn(fleet, "c")]).toEqual([0, HOST_MARK]);
    old.add("c");
    fleet.start("c");
    await fleet.pass(3000);
    fleet.write("c", "g0", 7);
    expect(fleet.read("c", "g0")).toEqual([7]);
  });

  test("makes a host without a replica refuse release 0.14.0, even after a restart", async () => {
    const old = oldMembers();
    const { fleet, create, deploy } = start({});
    fleet.close("c");
    await fleet.pass(3000);
    await create("a", "g", ["a"]);
    await deploy("b", correct);
    old.add("c");
    fleet.start("c");
    await fleet.pass(3000);
    expect([peersOf(fleet, "b"), peersOf(fleet, "c")]).toEqual([["a"], []]);
    expect(fleet.at("c").host.root.hostProcess.peers.dialFailureAt(fleet.at("b").address)).toContain(REMEDY);
  });

  test("disconnects a host of release 0.14.0 that has connected before the record was applied", async () => {
    oldMembers("c");
    const { fleet } = start({});
    expect(peersOf(fleet, "a").sort()).toEqual(["b", "c"]);
    // A proposal can be delayed until after a rollback.
    fleet.result((done) => submitProposal(fleet.at("a").host.root, encodeProtocol(16), 5000, done));
    await fleet.pass(3000);
    expect([peersOf(fleet, "a"), peersOf(fleet, "b")]).toEqual([["b"], ["a"]]);
  });
});

test("hosts agree on a protocol only by a current configuration, and only until one speaks less", () => {
  const catchUp = { hasCaughtUp: false };
  const versions = new Map([["b", 16]]);
  const raft = { id: "a", configuration: { members: [{ id: "a" }, { id: "b" }] } };
  const peers = {
    helloOf: (id: string) => (versions.has(id) ? { version: versions.get(id) } : null),
  };
  const root = { running: { raft, catchUp, runner: { machine: new GroupList() } } };
  const protocol = new HostProtocol(
    { root, census: new GroupCensus(), kinds: new Map() } as never,
    { directory: null, peers } as never,
  );
  function versionAfter(spoken: number): number {
    versions.set("b", spoken);
    protocol.review();
    versions.clear();
    return protocol.version;
  }
  expect(versionAfter(16)).toBe(0);
  catchUp.hasCaughtUp = true;
  expect([versionAfter(16), versionAfter(15)]).toEqual([16, 15]);
});
