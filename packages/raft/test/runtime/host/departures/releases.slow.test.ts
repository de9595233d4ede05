/** A release must last until the host is gone, and the host must leave without failing a call. */
import { expect, test, vi } from "vitest";
import type { WantedChange } from "../../../../src/runtime/group/membership/membership.js";
import { submitChange } from "../../../../src/runtime/group/requests.js";
import { hostsOf, listOf } from "../../../../src/runtime/host/common/host-view.js";
import { isBeingRemoved } from "../../../../src/runtime/host/common/marked-hosts.js";
import type { RaftError } from "../../../../src/runtime/index.js";
import { backupWith, namesOf, PlacedHosts } from "../placement/placed-hosts.js";
import { CHANGE } from "../recovery-world.js";
import { commandOf } from "../virtual-hosts.js";

const manual = (names: string, standby = "") => new PlacedHosts(names, standby, { options: { placement: undefined } });
const isMarked = (world: PlacedHosts, name: string, via: string) => isBeingRemoved(world.at(via).host.root, world.idOf(name));

function start(world: PlacedHosts, via: string, wanted: WantedChange, timeoutMs = 120_000) {
  const call: { outcome?: RaftError | null } = {};
  world.at(via).host.changeHosts(wanted, { ...CHANGE, timeoutMs }, (error) => Object.assign(call, { outcome: error }));
  return call;
}

/** The group g on b, c and d has released d, whose removal waits for a group on f, which is down. */
function heldRemoval() {
  const world = manual("abcdef");
  world.create("b", "g", ["b", "c", "d"]);
  world.write("b", "g", 1);
  world.create("f", "held", ["f"]);
  world.kill("f");
  const call = start(world, "a", { kind: "members", remove: ["d"] });
  world.run(5000);
  return { world, call };
}

function changeGroup(world: PlacedHosts, via: string, group: string, wanted: WantedChange): void {
  world.result((done) => submitChange(world.node(via, group), wanted, { ...CHANGE, timeoutMs: 5000 }, done));
}

test.each(["b", "c"])("a group cannot come to depend on a marked host, if %s is asked", (via) => {
  const { world, call } = heldRemoval();
  world.transfer("b", "g", "b");
  expect(() => changeGroup(world, via, "g", { kind: "members", remove: ["c"] })).toThrow("must not come to depend on d");
  world.restart("f");
  world.until("d is removed", () => call.outcome === null);
  world.run(5000);
  expect(world.valuesOf("g")).toEqual([1]);
});

test("a new leader whose list lacks the mark does not undo the release", () => {
  const world = manual("abcdef");
  world.create("b", "g", ["b", "c", "d"]);
  world.write("b", "g", 1);
  world.create("f", "held", ["f"]);
  const [leader = "", stale = ""] = world.at("a").host.root.leader()?.name === "c" ? "cb" : "bc";
  world.transfer("b", "g", leader);
  world.kill("f");
  world.run(3000);
  world.at(stale).host.root.received = () => undefined;
  start(world, "a", { kind: "members", remove: ["d"] });
  world.run(5000);
  world.transfer("b", "g", stale);
  expect(isMarked(world, "d", stale)).toBe(false);
  expect(() => changeGroup(world, stale, "g", { kind: "members", remove: [leader] })).toThrow("was not finished");
  expect(world.votersOf("g")).toBe("bcd");
});

test("a marked host takes no new replica, until a refusal withdraws the mark", () => {
  const { world, call } = heldRemoval();
  expect(() => world.create("b", "named", ["d"])).toThrow(expect.objectContaining({ reason: "hostRetiring" }));
  world.create("b", "other", ["b"]);
  world.write("b", "other", 1);
  const add = [{ name: "d", address: world.at("d").address }];
  expect(() => changeGroup(world, "b", "other", { kind: "members", add })).toThrow("whose removal is in progress");
  world.until("the removal is refused", () => call.outcome !== undefined, 200_000);
  expect([call.outcome?.reason, isMarked(world, "d", "a")]).toEqual(["groupsStranded", false]);
  world.until("d is promoted", () => world.votersOf("other") === "bd");
});

test.each(["restarts", "is removed"])("a mark is withdrawn when its caller's host crashes and %s", (fate) => {
  const { world } = heldRemoval();
  world.kill("a");
  world.restart("f");
  expect(isMarked(world, "d", "b")).toBe(true);
  if (fate === "restarts") world.restart("a");
  else world.changeHosts({ remove: "a" }, "b");
  world.until("the mark is gone", () => !isMarked(world, "d", "b"));
  expect(namesOf(hostsOf(world.at("b").host.root))).toContain("d");
});

test("a retirement that waits for the mark of a crashed host says how to end it", () => {
  const world = new PlacedHosts("abcd").populate(8);
  start(world, "a", { kind: "members", remove: ["d"] });
  world.until("d is marked", () => isMarked(world, "d", "b"));
  world.kill("a");
  expect(() => world.retire("a", "b", 30_000)).toThrow("start a, or remove it with host.membership.remove");
  world.changeHosts({ remove: "a" }, "b");
  world.settle("b");
  expect(world.groupsOn("d")).toEqual(world.groups);
});

test("a change that waits behind the check of a removal keeps its deadline", () => {
  const { world, call } = heldRemoval();
  const second = start(world, "a", { kind: "members", remove: ["f"] }, 2000);
  world.run(2500);
  expect(second.outcome).toMatchObject({ code: "timeout", outcome: "not-executed" });
  world.restart("f");
  world.until("d is removed", () => call.outcome === null);
  expect([isMarked(world, "f", "a"), namesOf(hostsOf(world.at("a").host.root))]).toEqual([false, "abcef"]);
});

test("a removal that waits for a leader surveys the hosts only about once per election timeout", () => {
  const world = manual("abc");
  world.create("b", "g", ["b"]);
  world.node("b", "g").fail("its database is read-only");
  const surveys = vi.spyOn(world.at("a").host.surveys, "run");
  const call = start(world, "a", { kind: "members", remove: ["c"] }, 20_000);
  world.until("the removal is refused", () => call.outcome?.reason === "groupsStranded");
  expect(surveys.mock.calls.filter(([{ groups }]) => groups === "all").length).toBeLessThan(30);
});

/** The group g on b, c and d has released d. The call has timed out, and its change waits for e, which is down. */
function stagedReplacement() {
  const world = manual("abcd", "e");
  world.create("b", "g", ["b", "c", "d"]);
  world.write("b", "g", 1);
  world.transfer("b", "g", "b");
  world.kill("e");
  const call = start(world, "a", { kind: "members", add: [{ name: "e", address: world.at("e").address }], remove: ["d"] }, 8000);
  world.until("the call has timed out", () => call.outcome?.outcome === "unknown");
  world.run(1000);
  return world;
}

test("a group cannot give up a failed voter that it will need after the removal", () => {
  const world = stagedReplacement();
  world.node("c", "g").fail("its database is read-only");
  world.run(3000);
  expect(() => changeGroup(world, "b", "g", { kind: "members", remove: ["c"] })).toThrow("must not come to depend on d");
  world.restart("e");
  world.restart("c");
  world.until("d is removed", () => world.at("d").host.root.hasStopped);
  expect(world.valuesOf("g")).toEqual([1]);
});

test("no group is restored on a host whose replacement is waiting", () => {
  const world = stagedReplacement();
  expect(() => world.restore("d", "restored", backupWith(1))).toThrow(expect.objectContaining({ reason: "hostRetiring" }));
});

test("a replaced host does not report ready while it stops, and then tells its callers why it has", async () => {
  const world = stagedReplacement();
  const api = world.api("d");
  api.readiness();
  world.run(3000);
  world.restart("e");
  const verdicts = new Set<boolean>();
  for (; !world.at("d").host.root.hasStopped; await world.pass(1)) verdicts.add(api.readiness().ready);
  expect([...verdicts]).toEqual([false]);
  await expect(api.route("g").propose(commandOf(2))).rejects.toMatchObject({ code: "removed" });
});

test("a mark survives a snapshot of the list", () => {
  const { world } = heldRemoval();
  for (const name of "pqrstuvw") world.create("b", name, ["b"]);
  world.restart("f");
  world.restart("e");
  const list = listOf(world.at("e").host.root);
  expect(world.at("e").host.root.running?.raft.snapshot.lastIncludedIndex).toBeGreaterThan(0);
  expect(list === "notStarted" ? [] : [...list.marks.values()]).toEqual([
    { owner: world.idOf("a"), hosts: [world.idOf("d")], isForced: false },
  ]);
});

test("a leader that is cut off from its group releases nobody", () => {
  const world = manual("abcde");
  world.create("b", "g", ["b", "c", "e"]);
  world.write("b", "g", 1);
  world.transfer("b", "g", "b");
  world.run(3000);
  // The group is idle, so its leader does not notice.
  for (const name of "ce") world.node(name, "g").received = () => undefined;
  expect(() => world.changeHosts({ remove: "d" })).toThrow(expect.objectContaining({ reason: "groupsStranded", value: ["g"] }));
});

test("replacing all hosts of the groups at once is refused", () => {
  const world = new PlacedHosts("abc", "def").populate(3);
  expect(() => world.changeHosts({ add: "def", remove: "abc" })).toThrow(expect.objectContaining({ reason: "groupsStranded" }));
  expect(namesOf(hostsOf(world.at("a").host.root))).toBe("abc");
});

test.each(["retire", "remove"])("a load balancer that polls readiness sees no failure during %s", async (how) => {
  const world = new PlacedHosts("abcd").populate(8);
  const api = world.api("d");
  const events: string[] = [];
  api.onReplica(() => () => void events.push("cleanup"));
  api.readiness();
  await world.pass(2000);
  const [calls, failures]: [Promise<unknown>[], unknown[]] = [[], []];
  const departure = how === "retire" ? world.api("a").retire("d") : world.api("a").membership.remove("d");
  // It polls every three seconds, and gives up on the host after three failures.
  for (let [step, failed] = [0, 0]; failed < 3; step += 1) {
    if (step % 30 === 0) failed = api.readiness().ready ? 0 : failed + 1;
    const group = world.groups[step % 8] ?? "";
    const call = step % 10 === 0 ? api.createGroup(`new ${step}`) : api.route(group).propose(commandOf(step));
    calls.push(call.catch((error: unknown) => failures.push(error)));
    await world.pass(100);
  }
  await world.settled(Promise.all([departure, ...calls]));
  expect([failures, (await world.settled(api.failed)).code]).toEqual([[], "removed"]);
  expect(events).toContain("cleanup");
});

test("a host that never becomes idle is removed in the end, and its calls in flight get their results", async () => {
  const world = new PlacedHosts("abcd").populate(8);
  const api = world.api("d");
  const outcomes = new Set<string>();
  const calls: Promise<unknown>[] = [];
  const retired = world.api("a").retire("d");
  for (const end = world.now + 60; world.at("d").host.root.isUp && world.now < end; await world.pass(20)) {
    const proposed = api.route(world.groups[calls.length % 8] ?? "").propose(commandOf(2));
    calls.push(
      proposed.then(
        () => outcomes.add("executed"),
        ({ outcome }: RaftError) => outcomes.add(outcome),
      ),
    );
  }
  await world.settled(Promise.all([retired, ...calls]));
  expect([...outcomes].sort()).toEqual(["executed", "not-executed"]);
});

test.each([false, true])("a replacement that has waited for its new host is checked again, unless forced (%s)", (force) => {
  const world = manual("abcd", "e");
  world.create("b", "g", ["b", "c", "d"]);
  world.write("b", "g", 1);
  world.kill("e");
  const wanted = { kind: "members", remove: ["d"], add: [{ name: "e", address: world.at("e").address }] } as const;
  world.result((done) => world.at("a").host.changeHosts(wanted, { ...CHANGE, force, untilCommitted: true }, done));
  world.node("c", "g").fail("the database is corrupt");
  world.restart("e", { join: true });
  world.run(20_000);
  const hosts = () => namesOf(hostsOf(world.at("a").host.root));
  expect(hosts()).toBe(force ? "abce" : "abcde");
  if (force) return;
  expect(world.hosts.flatMap(({ host }) => host.root.status().warnings).join()).toContain(
    'would leave group "g" without a quorum',
  );
  world.restart("c");
  world.until("d is gone", () => hosts() === "abce");
  world.run(5000);
  expect([world.valuesOf("g"), isMarked(world, "d", "a")]).toEqual([[1], false]);
});

test("the mark of a host that is lost does not hold back a forced replacement", () => {
  const world = manual("abcdf", "e");
  world.create("b", "g", ["b", "c", "d"]);
  world.kill("e");
  const wanted = { kind: "members", remove: ["d"], add: [{ name: "e", address: world.at("e").address }] } as const;
  const change = (via: string, which: WantedChange, force = false) =>
    world.result((done) => world.at(via).host.changeHosts(which, { ...CHANGE, force, untilCommitted: true }, done));
  change("c", wanted);
  world.kill("c");
  world.restart("e", { join: true });
  world.run(20_000);
  expect(world.hosts.flatMap(({ host }) => host.root.status().warnings).join()).toContain("the change of hosts is waiting");
  change("a", { kind: "cancel" });
  world.run(1000);
  expect(world.hosts.flatMap(({ host }) => host.root.status().warnings).join()).not.toContain("is waiting");
  change("a", { kind: "members", remove: ["d"], promote: ["e"] }, true);
  world.until("d is gone", () => namesOf(hostsOf(world.at("a").host.root)) === "abcef");
});
