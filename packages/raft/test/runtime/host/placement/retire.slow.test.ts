/** Retiring hosts, alive and dead. */
import { expect, test } from "vitest";
import { submitChange } from "../../../../src/runtime/group/requests.js";
import { hostsOf, listOf, placementOf, revisionOf } from "../../../../src/runtime/host/common/host-view.js";
import type { Survey } from "../../../../src/runtime/host/locating/group-surveys.js";
import type { RetirementProgress } from "../../../../src/runtime/host/placement/status.js";
import { CHANGE } from "../recovery-world.js";
import { namesOf, PlacedHosts } from "./placed-hosts.js";

const hostNames = (world: PlacedHosts, via = "a") => namesOf(hostsOf(world.at(via).host.root));
const isMarked = (world: PlacedHosts, via = "a") => world.status(via).hosts.some(({ retiring }) => retiring);

test.each([
  ["alive", "a"],
  ["alive", "d"],
  ["dead", "a"],
])("a host that is %s retires through %s, and is then listed nowhere", (state, via) => {
  const world = new PlacedHosts("abcd").populate(20);
  if (state === "dead") world.kill("d");
  world.run(5000);
  world.retire("d", via);
  expect(world.groupsOn("d")).toEqual([]);
  world.settle();
  expect(hostNames(world)).toBe("abc");
  for (const group of world.groups) expect([world.votersOf(group), world.valuesOf(group)]).toEqual(["abc", [1]]);
  expect(() => world.retire("d")).toThrow('"d" is not a host, or has already been retired: the hosts are a, b, c');
});

test("the cluster finishes a retirement after its caller and the leader of group 0 have crashed", () => {
  const world = new PlacedHosts("abcde").populate(12);
  world.startRetiring("e", "b");
  world.until("the mark is applied", () => isMarked(world, "b"));
  for (const name of new Set(["b", world.at("b").host.root.leader()?.name ?? ""])) world.restart(name);
  world.until("e is gone", () => hostNames(world) === "abcd", 120_000);
  expect(world.groupsOn("e")).toEqual([]);
});

test("a stuck retirement names its groups, and can be withdrawn", async () => {
  const world = new PlacedHosts("abcd").populate(8);
  const held = world.groupsOn("d").filter((group) => !world.votersOf(group).includes("c"));
  world.kill("c");
  await world.pass(5000);
  const reports: RetirementProgress[] = [];
  const api = world.api("a");
  const waiting = api.retire("d", { onProgress: (progress) => reports.push(progress) }).catch((error: unknown) => error);
  await expect(world.settled(api.retire("d", { timeoutMs: 15_000 }))).rejects.toMatchObject({
    code: "timeout",
    message: expect.stringMatching(/continues in the background, with \d groups? left; "g\d" cannot move, because c is down/),
  });
  expect(reports.at(-1)?.remaining).toBe(held.length);
  expect(
    reports
      .at(-1)
      ?.stuckGroups.map(({ name }) => name)
      .sort(),
  ).toEqual(held);
  await expect(world.settled(api.retire("b"))).rejects.toMatchObject({ reason: "tooFewHosts" });

  await world.settled(world.api("b").cancelRetirement("d"));
  expect(await world.settled(waiting)).toMatchObject({ code: "changeCancelled" });
  world.start("c");
  world.settle();
  expect(hostNames(world)).toBe("abcd");
  for (const group of world.groups) expect(world.votersOf(group)).toBe(world.computedVotersOf(group));
});

test("of two concurrent retirements that would leave too few hosts, one is refused", () => {
  const world = new PlacedHosts("abcd").populate(2);
  const calls = [world.startRetiring("c", "a"), world.startRetiring("d", "b")];
  world.until("both calls have ended", () => calls.every(({ outcome }) => outcome !== undefined), 60_000);
  expect(calls.filter(({ outcome }) => outcome === null)).toHaveLength(1);
  expect(hostNames(world)).toHaveLength(3);
});

test("a retirement is refused if the other hosts could not run all replicas", () => {
  const world = new PlacedHosts("abcd");
  Object.defineProperty(listOf(world.at("a").host.root), "size", { value: 10_001 });
  expect(() => world.retire("d")).toThrow("would leave 3 hosts for 30003 replicas, but a host can run only 10000");
});

test("a creation that races with the mark chooses again", () => {
  const world = new PlacedHosts("abcd");
  const leader = world.at("a").host.root.leader()?.name ?? "";
  const [stale = "", retiring = ""] = ["a", "b", "c", "d"].filter((name) => name !== leader);
  world.startRetiring(retiring, leader);
  world.until("the leader has applied the mark", () => isMarked(world, leader));
  expect(isMarked(world, stale)).toBe(false);
  const outcomes: unknown[] = [];
  for (let index = 0; index < 8; index += 1)
    world.at(stale).host.create(`g${index}`, null, 20_000, (error) => outcomes.push(error));
  world.until("the creations have ended", () => outcomes.length === 8);
  expect(new Set(outcomes)).toEqual(new Set([null]));
  const list = listOf(world.at(stale).host.root);
  const founders = list === "notStarted" ? [] : [...list.groups].map(({ founding }) => namesOf(founding.voters));
  expect(new Set(founders)).toEqual(new Set(["abcd".replace(retiring, "")]));
});

test("a retirement waits for a host that holds the only replica of a group", () => {
  const world = new PlacedHosts("abc", "", { options: { placement: { replicas: 1 } } }).populate(6);
  const [only = ""] = world.groupsOn("c");
  world.kill("c");
  world.run(5000);
  expect(() => world.retire("c", "a", 100_000)).toThrow(`"${only}" cannot move, because it has no leader: start c.`);
  world.start("c");
  world.until("c is gone", () => hostNames(world) === "ab", 60_000);
  expect(world.valuesOf(only)).toEqual([1]);
});

test("the advice waits until a group is stuck, and then names every group that blocks the removal", () => {
  const world = new PlacedHosts("abc", "", { options: { placement: { replicas: 1 } } }).populate(9);
  const lost = world.groupsOn("c");
  expect(lost.length).toBeGreaterThan(1);
  world.kill("c");
  world.startRetiring("c");
  for (let second = 0; second < 10; second += 1) {
    world.run(1000);
    expect(world.status().stuckGroups).toEqual([]);
  }
  world.until("the advice", () => world.status().stuck > 0);
  const call = `host.membership.remove("c", { force: [${lost.map((name) => `"${name}"`).join(", ")}] })`;
  expect(world.status().stuckGroups.map(({ reason }) => reason.slice(-call.length))).toEqual(lost.map(() => call));
});

test("a target that is down only briefly causes no advice", () => {
  const world = new PlacedHosts("abcd").populate(8);
  world.kill("c");
  const reports: RetirementProgress[] = [];
  world.at("a").host.retireCalls.retire("d", { timeoutMs: undefined, onProgress: (each) => reports.push(each) }, () => undefined);
  world.run(7000);
  world.start("c");
  world.until("d is gone", () => hostNames(world) === "abc", 120_000);
  expect(reports).not.toEqual([]);
  expect(reports.flatMap(({ stuckGroups }) => stuckGroups)).toEqual([]);
});

test("a leaderless group holds up the retirement of a silent host until enough of its voters are back", () => {
  const world = new PlacedHosts("abcde").populate(12);
  const leaderless = world.groups.filter((group) => world.votersOf(group).endsWith("de"));
  expect(leaderless).not.toEqual([]);
  for (const name of "de") world.kill(name);
  world.run(5000);
  expect(() => world.retire("e", "a", 100_000)).toThrow("cannot move, because it has no leader: start d, e.");
  expect(() => world.retire("d", "a", 100_000)).toThrow("cannot move, because it has no leader: start d, e.");
  world.start("d");
  world.until("d is gone", () => placementOf(world.at("a").host.root)?.hosts.length === 3, 120_000);
  world.settle();
  for (const group of world.groups) expect([world.votersOf(group), world.valuesOf(group)]).toEqual(["abc", [1]]);
});

test("a program's learner stays until its host retires, and its voters cannot be changed", async () => {
  const world = new PlacedHosts("abcde").populate(1);
  world.until("all voters know the leader", () => world.hosts.filter(({ name }) => world.node(name, "g0").leader()).length === 3);
  const voters = world.votersOf("g0");
  const [outsider = ""] = "abcde".split("").filter((name) => !voters.includes(name));
  const api = world.api(voters.charAt(0));
  const { membership } = api.group("g0") ?? expect.fail("there is no group");
  const member = { name: outsider, address: world.at(outsider).address };
  const refused = [
    membership.add(member),
    membership.remove(voters.charAt(1)),
    membership.demote(voters.charAt(1)),
    membership.cancel(),
    api.createGroup("other", { members: ["a"] }),
  ];
  for (const call of await Promise.allSettled(refused)) expect(call).toMatchObject({ reason: { reason: "placed" } });
  await world.settled(membership.add(member, { learner: true }));
  world.run(60_000);
  expect(namesOf(world.configurationOf("g0").learners)).toBe(outsider);
  world.retire(outsider, voters.charAt(0));
  expect(world.configurationOf("g0").learners).toEqual([]);
});

test("a leader whose list is stale moves no group back, and does not vouch for its groups", () => {
  const world = new PlacedHosts("abcd", "", { options: { balanceLeaders: false } }).populate(12);
  const via = world.at("a").host.root.leader()?.name ?? "";
  const [stale = "", retiring = ""] = ["a", "b", "c", "d"].filter((name) => name !== via);
  const group = world.groupsOn(retiring).find((each) => world.leaderOf(each)?.options.id !== stale) ?? "";
  world.at(stale).host.root.received = () => undefined;
  world.startRetiring(retiring, via);
  world.until("the group has moved", () => !world.groupsOn(retiring).includes(group));
  world.run(3000);
  world.transfer(stale, group, stale);
  expect(world.runUntil(() => world.groupsOn(retiring).includes(group), 15_000)).toBe(false);
  const { surveys, root } = world.at(via).host;
  const led = world.result<Survey>((done) =>
    surveys.run({ groups: { ledSince: revisionOf(root) }, onEnd: (survey) => done(null, survey) }),
  );
  expect(namesOf([...led.keys()])).toBe("abcd".replace(stale, ""));
});

test("it is too late to withdraw a retirement once the host is being removed", () => {
  const world = new PlacedHosts("abcd");
  const leader = world.at("a").host.root.leader()?.name ?? "";
  const [retiring = ""] = ["a", "b", "c", "d"].filter((name) => name !== leader);
  const { root, retireCalls, surveys } = world.at(leader).host;
  // A change that cannot finish begins during the last check, and holds up the removal.
  const run = surveys.run.bind(surveys);
  surveys.run = (request) => {
    surveys.run = run;
    submitChange(root, { kind: "members", add: [{ name: "z", address: "z:1" }] }, CHANGE, () => undefined);
    run(request);
  };
  expect(() => world.retire(retiring, leader, 15_000)).toThrow("cannot be removed yet: another membership change is in progress");
  expect(() => world.result((done) => retireCalls.cancel(retiring, undefined, done))).toThrow("it is too late");
  world.result((done) => submitChange(root, { kind: "cancel" }, CHANGE, done));
  world.retire(retiring, leader);
});

test("closing the caller's host, or an abort, ends the call but not the retirement", async () => {
  const world = new PlacedHosts("abcd").populate(40);
  const [api, controller] = [world.api("a"), new AbortController()];
  const aborted = world.api("b").retire("d", { signal: controller.signal, onProgress: () => controller.abort() });
  const closed = api.retire("d", { onProgress: () => void api.close({ handOver: false }) });
  const message = expect.stringContaining("the retirement of d continues in the background");
  expect(await world.settled(Promise.allSettled([aborted, closed]))).toMatchObject([
    { reason: { code: "aborted", message } },
    { reason: { code: "closed", message } },
  ]);
  world.restart("a");
  world.until("d is gone", () => hostNames(world) === "abc");
});

test("a former member's report does not let a retirement remove the only replica", () => {
  const world = new PlacedHosts("abc", "de", { options: { placement: { replicas: 1 } } }).populate(30);
  world.changeHosts({ add: "d" });
  world.settle();
  const onD = world.groupsOn("d");
  world.changeHosts({ add: "e" });
  world.settle();
  world.retire("d");
  world.settle();
  // The former members of these groups last saw them on d. Any other group of e would hold up the retirement by itself.
  const [movedTwice, others] = [true, false].map((wanted) =>
    world.groupsOn("e").filter((group) => onD.includes(group) === wanted),
  );
  for (const group of others ?? []) world.result((done) => world.at("a").host.remove(group, {}, done));
  world.kill("e");
  const call = world.startRetiring("e");
  world.run(100_000);
  expect(movedTwice).not.toEqual([]);
  expect([call.outcome, world.status().stuckGroups.map(({ name }) => name)]).toEqual([undefined, movedTwice?.toSorted()]);
  world.start("e");
  world.until("e has retired", () => call.outcome === null, 200_000);
  for (const group of movedTwice ?? []) expect(world.valuesOf(group)).toEqual([1]);
});

test.each([1, 2])("with %i replicas, a retirement waits for a silent leader that may have promoted the host", (replicas) => {
  const world = new PlacedHosts("abcde", "f", { options: { placement: { replicas } } }).populate(replicas === 1 ? 1 : 12);
  world.restart("f", { join: true });
  world.changeHosts({ add: "f" });
  const configurationOf = (group: string) => world.leaderOf(group)?.running?.raft.configuration;
  const promoting = () => world.groups.find((group) => configurationOf(group)?.voters.includes(world.idOf("f")));
  world.until("a leader promotes f", () => promoting() !== undefined, 120_000);
  const group = promoting() ?? "";
  const leader = world.leaderOf(group)?.options.id ?? "";
  const others = namesOf(configurationOf(group)?.members.map(({ id }) => id) ?? []).replace(leader, "");
  // Only the leader stores the entry.
  for (const name of others) world.kill(name);
  world.run(100);
  world.kill(leader);
  for (const name of others) world.restart(name);
  world.run(5000);
  const call = world.startRetiring("f", leader === "a" ? "b" : "a");
  world.run(100_000);
  expect(call.outcome).toBeUndefined();
  world.restart(leader);
  world.until("f has retired", () => call.outcome === null, 200_000);
  expect(world.valuesOf(group)).toEqual([1]);
});

test("a demoted host that still has replicas is not retired if too few hosts would remain", () => {
  const world = new PlacedHosts("abc").populate(2);
  world.result((done) => submitChange(world.at("a").host.root, { kind: "members", demote: ["c"] }, CHANGE, done));
  world.run(3000);
  expect(() => world.retire("c", "a", 60_000)).toThrow("retiring c would leave 2 hosts for 3 replicas");
});

test("a group that has lost its quorum with a removed host causes a warning", () => {
  const world = new PlacedHosts("abcde").populate(12);
  for (const name of "de") world.kill(name);
  world.run(5000);
  world.result((done) => world.at("a").host.changeHosts({ kind: "members", remove: ["e"] }, { ...CHANGE, force: true }, done));
  world.run(10_000);
  const warnings = Array.from("abc").flatMap((name) => world.at(name).host.root.status().warnings);
  expect(warnings.join()).toMatch(/include hosts that were removed \(e\), and cannot be changed without a leader/);
});

test("a leader takes no step on a read of the list from an earlier term", () => {
  const world = new PlacedHosts("abcd", "", { options: { balanceLeaders: false } }).populate(1);
  world.until("all voters know the leader", () => world.hosts.filter(({ name }) => world.node(name, "g0").leader()).length === 3);
  const via = world.at("a").host.root.leader()?.name ?? "";
  const voters = Array.from(world.votersOf("g0"));
  const [leader = "", retiring = ""] = voters.filter((name) => name !== via);
  const other = voters.find((name) => name !== leader && name !== retiring) ?? "";
  world.transfer(leader, "g0", leader);
  world.startRetiring(retiring, via);
  world.until("the leader has the mark", () => world.status(leader).hosts.some((host) => host.retiring));
  // Its read is answered before the retirement is withdrawn, but the response arrives after it has lost and regained its leadership.
  const { root } = world.at(leader).host;
  const deliver = root.received.bind(root);
  const held: Parameters<typeof deliver>[] = [];
  root.received = (...message) => void held.push(message);
  world.run(250);
  const early = held.splice(0);
  world.result((done) => world.at(via).host.retireCalls.cancel(retiring, undefined, done));
  world.transfer(leader, "g0", other);
  world.transfer(other, "g0", leader);
  const before = world.leaderOf("g0")?.running?.raft.configurationIndex;
  for (const message of early) deliver(...message);
  world.run(300);
  expect(world.leaderOf("g0")?.running?.raft.configurationIndex).toBe(before);
});

test("a pending addition holds up a retirement, which names it, and can still be withdrawn", () => {
  const world = new PlacedHosts("abcd").populate(2);
  const add = [{ name: "typo", address: "typo:7000" }];
  submitChange(world.at("a").host.root, { kind: "members", add }, CHANGE, () => undefined);
  expect(() => world.retire("d", "a", 30_000)).toThrow("the addition of typo is still in progress");
  world.result((done) => world.at("a").host.retireCalls.cancel("d", undefined, done));
  expect(world.status().hosts.filter(({ retiring }) => retiring)).toEqual([]);
});

test("a cancellation also cancels a mark that is still being committed", () => {
  const world = new PlacedHosts("abcd").populate(2);
  const { root, retireCalls } = world.at("a").host;
  const leader = world.at(root.leader()?.name ?? "").host.root;
  const before = leader.running?.raft.lastLogIndex ?? 0;
  const giveUp = retireCalls.retire("d", { timeoutMs: undefined, onProgress: null }, () => undefined);
  world.until("the leader has the mark", () => (leader.running?.raft.lastLogIndex ?? 0) > before);
  giveUp?.("aborted");
  world.result((done) => retireCalls.cancel("d", undefined, done));
  world.run(20_000);
  expect([isMarked(world), hostNames(world)]).toEqual([false, "abcd"]);
});

test("a dead host stays while a group needs it beside a failed replica", () => {
  const world = new PlacedHosts("abcde").populate(1);
  const [failed = "", retiring = ""] = world.votersOf("g0");
  const via = Array.from("abcde").find((name) => !world.votersOf("g0").includes(name));
  world.node(failed, "g0").fail("the database is corrupt");
  world.kill(retiring);
  expect(() => world.retire(retiring, via, 100_000)).toThrow(`it has no leader: start ${retiring}.`);
  world.restart(retiring);
  world.retire(retiring, via);
  expect(world.valuesOf("g0")).toEqual([1]);
});
