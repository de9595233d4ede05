/** A failed replica is reported, and `rebuildReplica` replaces its data without stopping the group. */
import { afterEach, describe, expect, test, vi } from "vitest";
import { submitChange } from "../../../src/runtime/group/requests.js";
import type { RaftError } from "../../../src/runtime/index.js";
import { namesOf } from "./placement/placed-hosts.js";
import { CHANGE, RecoveryWorld, upTo } from "./recovery-world.js";

afterEach(() => void vi.restoreAllMocks());

/** Group g has 12 values, and three voters unless `members` says otherwise. Host `outsider` has no replica. */
class World extends RecoveryWorld {
  readonly voters: string;
  readonly outsider: string;
  /** While it is set, no state machine can be created. */
  readonly fault: { message: string | null };

  constructor(isPlaced: boolean, folder = "disposable", members = "abc") {
    const fault: World["fault"] = { message: null };
    const pathOf = (_group: string, id: number): string =>
      fault.message === null ? `${folder}/${id}` : expect.fail(fault.message);
    super("abcd", pathOf, false, isPlaced ? { placement: { replicas: 3 } } : {});
    this.fault = fault;
    this.run(5000);
    this.create("a", "g", isPlaced ? null : members.split(""));
    this.until("g has a leader", () => this.leader !== "");
    for (const value of upTo(12)) this.write(this.leader, "g", value);
    this.run(5000);
    this.voters = this.currentVoters;
    this.outsider = "abcd".split("").find((name) => !this.voters.includes(name)) ?? "";
  }

  get leader(): string {
    const leads = this.hosts.filter(({ clock, host }) => clock.isAlive && [...host.census.leaders].length > 0);
    return leads[0]?.name ?? "";
  }

  get followers(): readonly [string, string] {
    return this.voters.replace(this.leader, "").split("") as [string, string];
  }

  get currentVoters(): string {
    this.until("g has a leader", () => this.leader !== "");
    return namesOf(this.node(this.leader, "g").running?.raft.configuration.voters ?? []);
  }

  startRebuild(host: string, timeoutMs?: number, via = this.outsider): { outcome?: RaftError | null } {
    const call: { outcome?: RaftError | null } = {};
    this.at(via).host.rebuilds.rebuild("g", host, timeoutMs, (outcome) => Object.assign(call, { outcome }));
    return call;
  }

  rebuild(host: string, timeoutMs?: number, via?: string): RaftError | null {
    const call = this.startRebuild(host, timeoutMs, via);
    this.until("the rebuild ends", () => call.outcome !== undefined, 120_000);
    return call.outcome ?? null;
  }
}

/** The replica runs again, on data that it has received after a deletion. */
function expectRebuilt(world: World, host: string, count = 12): void {
  world.until(
    "the voters are back",
    () => world.currentVoters === world.voters && world.node(host, "g").state === "running",
    120_000,
  );
  expect([world.values(host, "g"), world.node(host, "g").tombstone]).toMatchObject([upTo(count), { data: "new" }]);
}

function expectUnchanged(world: World): void {
  world.run(30_000);
  expect([world.currentVoters, world.hosts.flatMap(({ host }) => host.find("g")?.node.tombstone ?? [])]).toEqual([
    world.voters,
    [],
  ]);
}

describe.each([true, false])("with placement: %s", (isPlaced) => {
  test.each(["while it runs", "at startup"])("a replica that has failed %s is reported, and rebuilt", (moment) => {
    const world = new World(isPlaced);
    const [victim] = world.followers;
    if (moment === "while it runs") world.node(victim, "g").fail("it is corrupt");
    else {
      world.fault.message = "it is corrupt";
      world.restart(victim);
      world.fault.message = null;
    }
    world.run(3000);
    const placement = () => world.at(world.outsider).host.placer.status();
    const warnings = () => world.at(victim).host.root.hostWarnings;
    const reason = expect.stringMatching(
      `its replica on ${victim} has failed.*host.rebuildReplica\\("g", "${victim}"\\): .*it is corrupt`,
    );
    if (isPlaced) expect(placement()).toMatchObject({ settled: false, stuck: 1, stuckGroups: [{ name: "g", reason }] });
    expect(warnings()).toEqual([expect.stringMatching(/failed replica of group "g".*host.rebuildReplica/)]);

    expect(world.rebuild(victim, 15_000)).toBeNull();
    expect(world.currentVoters).toBe(world.voters);
    expectRebuilt(world, victim);
    world.run(3000);
    expect([
      warnings(),
      placement()?.settled ?? true,
      world.at(world.outsider).virtualDisk.paths.filter((path) => path.endsWith(".group")),
    ]).toEqual([[], true, []]);
  });

  test.each(["a follower", "the leader"])("rebuilding %s that runs replaces its data, and the group keeps serving", (role) => {
    const world = new World(isPlaced);
    const [follower, writer] = world.followers;
    const victim = role === "a follower" ? follower : world.leader;
    world.node(victim, "g").running?.runner.machine.commands.set(0, 99);
    const call = world.startRebuild(victim, undefined, victim);
    let count = 12;
    for (; call.outcome === undefined && count < 500; world.run(200)) world.write(writer, "g", ++count);
    expect(call.outcome).toBeNull();
    expectRebuilt(world, victim, count);
  });

  test("a rebuild is refused if the other voters would have no quorum", () => {
    const world = new World(isPlaced);
    const [victim, other] = world.followers;
    world.node(other, "g").fail("a bug");
    const refusal = {
      code: "votersNotReady",
      outcome: "not-executed",
      message: expect.stringContaining(`without ${other}: start`),
    };
    expect(world.rebuild(victim)).toMatchObject(refusal);
    expectUnchanged(world);
    expect(world.rebuild(other)).toBeNull();
    expect(world.rebuild(victim)).toBeNull();
  });

  test("two replicas are never rebuilt at once", () => {
    const world = new World(isPlaced);
    const [one, other] = world.followers;
    const calls = [world.startRebuild(one), world.startRebuild(other, undefined, other)];
    let fewest = 3;
    world.until(
      "both calls end",
      () => {
        fewest = Math.min(fewest, world.node(world.leader, "g").running?.raft.configuration.voters.length ?? 0);
        return calls.every(({ outcome }) => outcome !== undefined);
      },
      120_000,
    );
    world.run(30_000);
    expect([fewest >= 2, world.currentVoters]).toEqual([true, world.voters]);
  });

  test.each([100, 1000, 11_000, 12_500])("a rebuild outlasts its caller, its leader and a restart of its host at %i ms", (ms) => {
    const world = new World(isPlaced);
    const [victim] = world.followers;
    world.node(victim, "g").fail("a bug");
    const call = world.startRebuild(victim, 500);
    world.run(500 + ms);
    expect(call.outcome).toMatchObject({ code: "timeout", outcome: "unknown", message: expect.stringContaining("continues") });
    for (const name of [world.leader, victim]) world.restart(name);
    world.until("the data is deleted", () => world.at(victim).host.find("g")?.node.tombstone != null, 60_000);
    expectRebuilt(world, victim);
  });
});

test("placement finishes a rebuild whose host has stopped", () => {
  const world = new World(true);
  const [victim] = world.followers;
  world.node(victim, "g").fail("a bug");
  world.startRebuild(victim);
  world.until("the replica is removed", () => world.currentVoters.length === 2);
  world.restart(world.outsider);
  expectRebuilt(world, victim);
});

test("a learner is added again as a learner", () => {
  const world = new World(false);
  const addLearners = [{ name: "d", address: world.at("d").address }];
  world.result((done) => submitChange(world.node("a", "g"), { kind: "members", addLearners }, CHANGE, done));
  world.run(1000);
  expect(world.rebuild("d")).toBeNull();
  expectRebuilt(world, "d");
  expect(namesOf(world.node("a", "g").running?.raft.configuration.learners ?? [])).toBe("d");
});

test("a replica that cannot start at all is rebuilt", () => {
  const world = new World(false);
  const { number } = world.node("a", "g");
  // The database of d belongs to another host.
  world.databases.set(`d/disposable/${number}`, world.databases.get(`a/disposable/${number}`)?.copy() ?? expect.fail());
  const add = [{ name: "d", address: world.at("d").address }];
  submitChange(world.node("a", "g"), { kind: "members", add }, CHANGE, () => undefined);
  world.run(5000);
  expect(world.at("d").host.startFailureOf(number)).toContain("belongs to another data directory");
  expect(world.rebuild("d")).toBeNull();
  expect([world.currentVoters, world.values("d", "g")]).toEqual(["abcd", upTo(12)]);
});

test("a new replica that fails too ends the call, which can be repeated", () => {
  const world = new World(false);
  const [victim] = world.followers;
  const call = world.startRebuild(victim);
  world.until(
    "the data is deleted",
    () => [...world.at(victim).host.closedReports].length > 0 && world.node(victim, "g").tombstone !== null,
  );
  world.run(50);
  world.fault.message = "the disk is gone";
  world.until("the call ends", () => call.outcome !== undefined);
  expect(call.outcome).toMatchObject({
    code: "failed",
    outcome: "unknown",
    message: expect.stringContaining("the disk is gone"),
  });
  world.fault.message = null;
  expect(world.rebuild(victim)).toBeNull();
  expectRebuilt(world, victim);
});

test("an on-disk state machine without destroy is rebuilt only once its database has been moved aside", () => {
  const world = new World(false, "kept");
  const [victim] = world.followers;
  const refusal = { code: "invalidArgument", outcome: "not-executed", message: expect.stringContaining("no durable.destroy") };
  expect(world.rebuild(victim)).toMatchObject(refusal);
  world.node(victim, "g").fail("a bug");
  expect(world.rebuild(victim)).toMatchObject(refusal);
  expectUnchanged(world);
  world.databases.delete(`${victim}/kept/${world.node(victim, "g").number}`);
  expect(world.rebuild(victim)).toBeNull();
  expectRebuilt(world, victim);
});

test.each([
  ["a host without a replica", "d", "the group does not list d"],
  ["an unknown host", "x", '"x" is not a host: the hosts are a, b, c, d'],
  ["a host that is down", "c", "c does not respond: start it"],
  ["a state machine that cannot be created", "b", "it is still corrupt"],
])("a rebuild is refused for %s", (_case, host, message) => {
  const world = new World(false);
  if (host === "c") world.kill("c");
  if (host === "b") world.node("b", "g").fail("a bug");
  world.fault.message = "it is still corrupt";
  expect(world.rebuild(host)).toMatchObject({ outcome: "not-executed", message: expect.stringContaining(message) });
  expectUnchanged(world);
});

test("a rebuild is refused for the only voter, and in a group without a leader", () => {
  const world = new World(false, "disposable", "a");
  expect(world.rebuild("a")).toMatchObject({
    code: "invalidArgument",
    message: expect.stringContaining("the group's only voter"),
  });
  world.node("a", "g").fail("a bug");
  expect(world.rebuild("a")).toMatchObject({ outcome: "not-executed", message: expect.stringContaining("has no leader") });
  expect(world.node("a", "g").tombstone).toBeNull();
});

test("a call that gives up during the check changes nothing afterwards", () => {
  const world = new World(false);
  world.kill("c");
  expect(world.rebuild("c", 3000)).toMatchObject({ code: "timeout", outcome: "not-executed" });
  world.restart("c");
  expectUnchanged(world);
});
