/** A former member keeps a tombstone, and deletes the rest. The reference model checks every step of every group. */
import { seedCount, stride } from "@quorate/test-support";
import { afterEach, describe, expect, test, vi } from "vitest";
import type { StateMachine } from "../../../src/runtime/api/state-machine.js";
import { submitChange, submitProposal } from "../../../src/runtime/group/requests.js";
import { StateLoader } from "../../../src/runtime/group/state-loader.js";
import { reportOf } from "../../../src/runtime/host/common/group-reports.js";
import { Exclusions } from "../../../src/runtime/host/lifecycle/exclusions.js";
import { LocalReplicas, type Reply, Serving } from "../../../src/runtime/host/routing/local-replicas.js";
import { memberName } from "../../../src/runtime/member-id.js";
import { stateInDirectory } from "../../../src/runtime/offline/backup.js";
import { scanDirectory } from "../../../src/runtime/offline/scan-directory.js";
import { Exchange } from "../../../src/runtime/process/exchange.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import { LARGE, MovingWorld, OLD_HEARTBEAT, type PathOf, SENTINEL } from "./closing-world.js";
import { CHANGE, upTo } from "./recovery-world.js";
import { commandOf } from "./virtual-hosts.js";

afterEach(() => void vi.restoreAllMocks());

const DISPOSABLE: PathOf = (_group, id) => `disposable/${id}`;
const KINDS: readonly (readonly [string, PathOf])[] = [
  ["in memory", null],
  ["on disk", DISPOSABLE],
  ["on disk, without destroy", (_group, id) => `${id}`],
];

const newWorld = (names: string, pathOf: PathOf = null): MovingWorld => new MovingWorld(names, pathOf, false);
const raftOf = (world: MovingWorld, name: string) => world.node(name, "g").running?.raft;
const snapshotsOf = (world: MovingWorld, name: string) => world.filesOf(name, /^groups\/.*\/snapshots\//);
const termAndVote = (world: MovingWorld, name: string) => [raftOf(world, name)?.currentTerm, raftOf(world, name)?.votedFor];

function keepLogs(world: MovingWorld): void {
  for (const { host } of world.hosts)
    Object.assign(host.root.options, { snapshotLogEntries: 100_000, snapshotLogBytes: 2 ** 30 });
}

function startChange(world: MovingWorld, via: string, { add = "", remove = "" }, done = (): void => undefined): void {
  const added = add.split("").map((name) => ({ name, address: world.at(name).address }));
  submitChange(world.node(via, "g"), { kind: "members", add: added, remove: remove.split("") }, CHANGE, done);
}

/** Keeps the leaders' responses from their recipients, until the returned function delivers them. */
function holdResponses(): { readonly count: number; deliver(): void } {
  const { received } = Exchange.prototype;
  const held: (() => void)[] = [];
  vi.spyOn(Exchange.prototype, "received").mockImplementation(function (this: Exchange, from, note) {
    if (note.kind === "excluded") held.push(() => received.call(this, from, note));
    else received.call(this, from, note);
  });
  return {
    get count() {
      return held.length;
    },
    deliver() {
      for (const deliver of held.splice(0)) deliver();
    },
  };
}

describe.each(KINDS)("a former member whose state is %s", (_kind, pathOf) => {
  test("keeps only its tombstone, its term and its vote", () => {
    const world = newWorld("ab", pathOf);
    world.fillAndMove("a", "b");
    world.run(3000);
    const promised = termAndVote(world, "a");
    expect(snapshotsOf(world, "a")).not.toEqual([]);
    world.awaitDeleted("a");
    const stored = [...world.databases].filter(([path, { newest }]) => path.startsWith("a/") && newest !== null);
    const isKept = pathOf !== null && pathOf !== DISPOSABLE;
    expect([snapshotsOf(world, "a"), stored.length]).toEqual([[], isKept ? 1 : 0]);
    world.restart("a");
    world.run(1000);
    expect([...world.at("a").host.closedReports]).toEqual([{ ...reportOf(world.node("b", "g")), isRunning: false }]);
    world.reopen("b", "a");
    expect([termAndVote(world, "a"), world.read("a", "g"), world.warnings("a")]).toEqual([promised, isKept ? upTo(12) : [], ""]);
  });

  test.each([false, true])("elects no second leader when all its initial members return empty (restarted: %s)", (restarts) => {
    const world = newWorld("abcdef", pathOf);
    world.fillAndMove("abc", "def");
    world.awaitDeleted("abc");
    world.write("d", "g", 13);
    // The current members would otherwise tell them at once that they were removed.
    for (const name of "def") world.kill(name);
    for (const name of "abc") world.reopen("d", name);
    if (restarts) for (const name of "abc") world.restart(name);
    world.run(8000);
    for (const name of "abc") expect([raftOf(world, name)?.leaderId, world.node(name, "g").state]).toEqual([null, "joining"]);

    for (const name of "def") world.start(name);
    world.until("d is open", () => world.at("d").opened);
    world.changeGroup("d", "g", { add: "abc" });
    world.changeGroup("a", "g", { remove: "def" });
    world.awaitDeleted("def");
    for (const name of "abc") world.restart(name);
    world.write("b", "g", 14);
    for (const name of "abc") expect(world.values(name, "g")).toEqual(upTo(14));
  });

  test.each(["stays away", "is added at once"])("survives a power loss at any step of the deletion, and %s", (mode) => {
    for (let step = 0, wasCut = true; wasCut; step += stride()) {
      expect(step).toBeLessThan(150);
      const world = newWorld("abcd", pathOf);
      world.fillAndMove("abc", "d");
      const responses = holdResponses();
      world.until("all have been answered", () => responses.count >= 3);
      responses.deliver();
      vi.mocked(Exchange.prototype).received.mockRestore();
      const whenDeleted = (done: () => void): void => {
        const { clock } = world.at("a");
        if (world.isDeleted("a")) done();
        else clock.setTimer(clock.now() + 1000, () => whenDeleted(done));
      };
      wasCut = world.cutPower("a", step, whenDeleted);
      if (!wasCut) expect(step).toBeGreaterThan(10);
      if (mode === "stays away") {
        world.awaitDeleted("abc");
        expect(snapshotsOf(world, "a")).toEqual([]);
      }
      world.changeGroup("d", "g", { add: "abc" });
      world.changeGroup("a", "g", { remove: "d" });
      world.write("a", "g", 13);
      expect([world.values("a", "g"), world.warnings("a").replace(/.*torn.*/, "")]).toEqual([upTo(13), ""]);
    }
  });

  test("survives a power loss at any step of its return", () => {
    for (let step = 0, wasCut = true; wasCut; step += stride()) {
      expect(step).toBeLessThan(150);
      const world = newWorld("ab", pathOf);
      world.fillAndMove("a", "b");
      world.awaitDeleted("a");
      world.write("b", "g", 13);
      wasCut = world.cutPower("a", step, (done) => startChange(world, "b", { add: "a" }, done));
      world.until("a votes", () => raftOf(world, "b")?.configuration.voters.length === 2);
      world.write("b", "g", 14);
      // Only an election can follow, and that needs the vote of a.
      for (const name of "ab") world.kill(name);
      for (const name of "ab") world.start(name);
      world.write("b", "g", 15);
      expect(world.values("a", "g")).toEqual(upTo(15));
    }
  });

  test.each(["intact", "damaged"])("does not lead with a prefix that lists it as the only voter (%s)", (log) => {
    const world = newWorld("ab", pathOf);
    keepLogs(world);
    world.fill("a", "g", 1, ["a"]);
    world.changeGroup("a", "g", { add: "b" });
    world.changeGroup("a", "g", { remove: "b" });
    for (const value of [SENTINEL, ...upTo(60)]) world.write("a", "g", value, value === SENTINEL ? 64 : LARGE);
    world.changeGroup("a", "g", { add: "b" });
    world.changeGroup("b", "g", { remove: "a" });
    const values = world.values("b", "g");
    world.awaitDeleted("a");
    // The operator has deleted the database, so that the whole log is sent.
    world.databases.get(`a/${world.node("b", "g").number}`)?.wipe();
    startChange(world, "b", { add: "a" });
    world.until("a has a prefix", () => (raftOf(world, "a")?.lastApplied ?? 0) > 10);
    world.kill("b");
    for (const restarts of [false, true]) {
      if (restarts) world.kill("a");
      if (restarts && log === "damaged") {
        world.damageMarked("a");
        for (const [path, database] of world.databases) if (path.startsWith("a/")) database.wipe();
      }
      if (restarts) world.restart("a");
      world.run(5000);
      const node = world.node("a", "g");
      expect(raftOf(world, "a")?.configuration.voters.map(memberName)).toEqual(["a"]);
      expect([raftOf(world, "a")?.role, node.state, reportOf(node).voters.map(memberName)]).toEqual([
        "follower",
        "joining",
        ["b"],
      ]);
    }
    expect(raftOf(world, "a")?.recovering !== null).toBe(log === "damaged");
    world.awaitClosed("a");
    world.restart("b");
    world.until("a votes", () => raftOf(world, "b")?.configuration.voters.length === 2);
    expect(world.values("a", "g")).toEqual(values);
  });

  test.each(["before", "during", "after"])("returns whole if its log is damaged %s the deletion", (moment) => {
    const world = newWorld("abc", pathOf);
    keepLogs(world);
    world.fill("b", "g", 2, ["a", "b", "c"]);
    world.write("b", "g", SENTINEL, 64);
    world.changeGroup("b", "g", { remove: "a" });
    const tombstone = () => world.node("a", "g").tombstone;
    if (moment === "before") world.awaitClosed("a");
    else if (moment === "after") world.awaitDeleted("a");
    else {
      world.at("a").virtualDisk.before = (kind, path) =>
        tombstone() !== null && kind === "write" && path.startsWith("log/") ? "ENOSPC" : null;
      world.until("the deletion has begun", () => tombstone() !== null);
      world.run(500);
    }
    world.kill("a");
    world.at("a").virtualDisk.before = null;
    world.damageMarked("a");
    world.restart("a");
    world.awaitDeleted("a");
    world.changeGroup("b", "g", { add: "a" });
    expect([world.values("a", "g"), raftOf(world, "a")?.recovering]).toEqual([[1, 2, SENTINEL], null]);
  });
});

describe("nothing is deleted", () => {
  function expectKept(world: MovingWorld): void {
    world.run(40_000);
    expect([world.node("a", "g").tombstone, snapshotsOf(world, "a").length > 0]).toEqual([null, true]);
  }

  test("while the group has no leader", () => {
    const world = newWorld("ab");
    world.fillAndMove("a", "b");
    world.run(1000);
    world.kill("b");
    expectKept(world);
    world.start("b");
    world.awaitDeleted("a");
  });

  test("until a closed group is confirmed, even across a restart", () => {
    const gate = vi.spyOn(Exclusions.prototype, "tick").mockReturnValue();
    const world = new MovingWorld("ab");
    world.fillAndMove("a", "b");
    expectKept(world);
    const [file = ""] = world.filesOf("a", /\.group$/);
    expect([world.isOpen("a"), world.at("a").virtualDisk.files.get(file)?.[4]]).toEqual([false, 2]);
    world.restart("a");
    gate.mockRestore();
    world.awaitDeleted("a");
    world.changeGroup("b", "g", { add: "a" });
    expect(world.values("a", "g")).toEqual(upTo(12));
  });

  test("of a voter that has failed, until it is removed", () => {
    const world = newWorld("abc");
    world.fill("b", "g", 12, ["a", "b", "c"]);
    world.node("a", "g").fail("a bug");
    expectKept(world);
    world.changeGroup("b", "g", { remove: "a" });
    world.awaitDeleted("a");
    expect(world.node("a", "g").state).toBe("joining");
  });

  test("while its removal is not committed", () => {
    const world = newWorld("abc");
    world.fill("b", "g", 12, ["b"]);
    world.changeGroup("b", "g", { add: "c" });
    const leader = raftOf(world, "b") ?? expect.fail();
    const addLearners = [{ name: "a", address: world.at("a").address }];
    world.result((done) => submitChange(world.node("b", "g"), { kind: "members", addLearners }, CHANGE, done));
    world.run(1000);
    world.node("a", "g").fail("a bug");
    // c still confirms its leader, but stores nothing.
    world.at("c").virtualDisk.before = (kind, path) => (kind === "write" && path.startsWith("log/") ? "ENOSPC" : null);
    startChange(world, "b", { remove: "a" });
    expectKept(world);
    expect([leader.role, leader.configuration.learners, leader.progress.size]).toEqual(["leader", [], 1]);
  });

  test("on the word of a leader that no quorum confirms", () => {
    const world = newWorld("abcd");
    world.fillAndMove("a", "bcd");
    const { name } = world.node("b", "g").leader() ?? expect.fail();
    world.run(2000);
    // The leader takes the silence of its followers for a pause of its own, and so never steps down.
    const leader = raftOf(world, name) ?? expect.fail();
    const advance = leader.advance.bind(leader);
    vi.spyOn(leader, "advance").mockImplementation((now) => {
      leader.reportPause(now, 1_000_000);
      advance(now);
    });
    for (const other of "bcd".replace(name, "")) world.kill(other);
    expectKept(world);
    expect(raftOf(world, name)?.role).toBe("leader");
  });

  test.each(["at once", "after a further request", "after it has acknowledged more"])(
    "after a late response, if the replica has resumed and stopped again (%s)",
    (moment) => {
      const world = newWorld("ab");
      world.fillAndMove("a", "b");
      const responses = holdResponses();
      world.until("b has responded", () => responses.count > 0);
      if (moment === "after it has acknowledged more") world.changeGroup("b", "g", { add: "a" });
      else world.reopen("b", "a");
      world.kill("b");
      world.run(100);
      world.node("a", "g").fail("a bug");
      world.run(moment === "at once" ? 100 : 5000);
      responses.deliver();
      expectKept(world);
    },
  );
});

test("a deletion that fails is reported once, and is finished before the group starts again", () => {
  const world = newWorld("ab", DISPOSABLE);
  world.fillAndMove("a", "b");
  const database = world.databases.get(`a/disposable/${world.node("a", "g").number}`) ?? expect.fail();
  const wipe = vi.spyOn(database, "wipe").mockImplementation(() => expect.fail("the database is busy"));
  world.run(30_000);
  expect(world.warnings("a")).toBe(
    'the data of group "g", which has left this host, cannot be deleted: the database is busy; retrying',
  );
  expect(world.isDeleted("a")).toBe(false);
  startChange(world, "b", { add: "a" });
  world.run(5000);
  expect(world.isOpen("a")).toBe(false);
  wipe.mockRestore();
  world.until("a votes", () => raftOf(world, "b")?.configuration.voters.length === 2);
  expect(world.values("a", "g")).toEqual(upTo(12));
});

test("a state machine that is slow to delete its storage holds up only its own group", () => {
  const world = newWorld("ab", DISPOSABLE);
  world.fillAndMove("a", "b");
  const held: (() => void)[] = [];
  const { makeMachine } = StateLoader.prototype;
  const spy = vi.spyOn(StateLoader.prototype, "makeMachine").mockImplementation(function (this: StateLoader<StateMachine>) {
    const machine: StateMachine = makeMachine.call(this);
    const { durable } = machine;
    const destroy = durable?.destroy?.bind(durable);
    if (durable !== undefined) durable.destroy = (done) => void held.push(() => destroy?.(done));
    return machine;
  });
  world.until("the deletion has begun", () => held.length > 0);
  world.fill("a", "other", 1, ["a"]);
  startChange(world, "b", { add: "a" });
  world.run(30_000);
  expect([world.isOpen("a"), held.length]).toEqual([false, 1]);
  expect(world.warnings("a")).toContain("durable.destroy has not called done");
  spy.mockRestore();
  // A second call changes nothing.
  held[0]?.();
  held[0]?.();
  world.until("a votes", () => raftOf(world, "b")?.configuration.voters.length === 2);
  expect(world.values("a", "g")).toEqual(upTo(12));
});

test("initial members whose tombstones are lost elect no second leader, and get new ones", () => {
  const world = newWorld("abcde");
  world.fillAndMove("ab", "c");
  world.awaitDeleted("ab");
  for (const name of "abc") world.kill(name);
  for (const name of "ab") {
    const [file = ""] = world.filesOf(name, /\.group$/);
    world.result((done) =>
      world
        .at(name)
        .virtualDisk.mount()
        .remove(file, (error) => done(error, true)),
    );
    world.start(name);
  }
  world.run(10_000);
  expect(["a", "b"].map((name) => raftOf(world, name)?.leaderId)).toEqual([null, null]);
  world.start("c");
  world.awaitDeleted("ab");
  world.changeGroup("c", "g", { add: "ab" });
  expect(world.values("a", "g")).toEqual(upTo(12));
});

test("only a leader reopens a deleted group, and startup opens no state machine for it", () => {
  const opened: string[] = [];
  const world = newWorld("ab", (group, id) => `disposable/${opened.push(group) && id}`);
  world.fillAndMove("a", "b");
  world.awaitDeleted("a");
  opened.length = 0;
  world.restart("a");
  world.run(1000);
  world.send("b", "a", { type: "RequestPreVote", term: 9, proposedTerm: 10, lastLogIndex: 99, lastLogTerm: 9 });
  world.run(10_000);
  expect([world.isOpen("a"), opened]).toEqual([false, []]);
});

test.each([false, true])("a deleted group's entries keep no segment alive (restarted: %s)", (restarts) => {
  const world = newWorld("ab");
  keepLogs(world);
  world.fill("a", "g", 1, ["a"]);
  for (const value of upTo(4)) world.write("a", "g", value, LARGE);
  world.changeGroup("a", "g", { add: "b" });
  world.changeGroup("b", "g", { remove: "a" });
  world.awaitDeleted("a");
  if (restarts) world.restart("a");
  const before = world.filesOf("a", /\.segment$/);
  // Group 0 rewrites its entries, which are the only others in those segments.
  world.at("a").host.root.running?.driver.feed((raft, now) => raft.rewriteLog(now, Number.MAX_SAFE_INTEGER));
  world.create("a", "busy", ["a"]);
  for (const value of upTo(2)) world.write("a", "busy", value, LARGE);
  world.run(1000);
  expect(world.filesOf("a", /\.segment$/).filter((path) => before.slice(0, -1).includes(path))).toEqual([]);
});

test("a returning member whose prefix lists it as a voter leaves routed calls to other hosts", () => {
  const world = newWorld("ab");
  keepLogs(world);
  world.fill("a", "g", 1, ["a"]);
  world.changeGroup("a", "g", { add: "b" });
  world.changeGroup("a", "g", { remove: "b" });
  for (const value of upTo(60)) world.write("a", "g", value, LARGE);
  world.changeGroup("a", "g", { add: "b" });
  world.changeGroup("b", "g", { remove: "a" });
  world.awaitDeleted("a");
  startChange(world, "b", { add: "a" });
  world.until("a has a prefix", () => (raftOf(world, "a")?.lastApplied ?? 0) > 10);
  expect(raftOf(world, "a")?.configuration.voters.map(memberName)).toEqual(["a"]);
  const { host, clock } = world.at("a");
  const { number: group } = world.node("a", "g");
  const reply = vi.fn<Reply>();
  const request = { group, operation: "command", message: commandOf(99), caller: "", seen: null } as const;
  new LocalReplicas(host).serve(new Serving(request, clock.now(), 1_000_000, reply), clock.now());
  expect(reply.mock.calls).toMatchObject([[{ code: "notLeader", outcome: "not-executed" }, null]]);
});

test("a member that returns below the former start of its log can be closed and reopened", () => {
  const world = newWorld("ab");
  Object.assign(world.at("b").host.root.options, { snapshotLogEntries: 100_000 });
  world.fill("b", "g", 1, ["b"]);
  world.changeGroup("b", "g", { add: "a" });
  for (const value of upTo(30)) world.write("b", "g", value, value === 1 || value > 28 ? 2 * LARGE : 4);
  world.changeGroup("b", "g", { remove: "a" });
  world.awaitDeleted("a");
  startChange(world, "b", { add: "a" });
  world.until("a has a prefix", () => (raftOf(world, "a")?.lastLogIndex ?? 0) > 0);
  Object.assign(world.at("a").host.root.options, { snapshotLogEntries: 100_000 });
  world.kill("b");
  world.run(1000);
  const promised = world.promisesOf("a");
  world.awaitClosed("a");
  world.reopen("b", "a");
  expect(world.promisesOf("a")).toEqual(promised);
});

test.each(["leaves", "fails"])("a member that %s and returns uses fresh request IDs", (mode) => {
  const world = newWorld("abc");
  world.fill("b", "g", 1, ["b"]);
  world.changeGroup("b", "g", { add: "c" });
  const receive = vi.spyOn(raftOf(world, "b") ?? expect.fail(), "receive");
  for (const value of [2, 3, 4]) {
    world.changeGroup("b", "g", { add: "a" });
    world.write("a", "g", value);
    expect(world.values("a", "g")).toEqual(upTo(value));
    if (mode === "fails") world.node("a", "g").fail("a bug");
    world.changeGroup("b", "g", { remove: "a" });
    world.awaitDeleted("a");
  }
  const ids = receive.mock.calls.flatMap(([, , message]) =>
    "requestId" in message ? `${message.type} ${message.requestId}` : [],
  );
  expect([ids.length, new Set(ids).size]).toEqual([6, 6]);
});

test.each(["deleting", "deleted", "returning"])("the removal of the group takes the tombstone with it (%s)", (moment) => {
  const world = newWorld("abc");
  world.fillAndMove("a", "b");
  const { number } = world.node("a", "g");
  world.until("the deletion has begun", () => world.node("a", "g").tombstone !== null);
  if (moment !== "deleting") world.awaitDeleted("a");
  if (moment === "returning") world.send("b", "a", OLD_HEARTBEAT);
  const node = world.node("a", "g");
  world.result((done) => world.at("b").host.remove("g", { timeoutMs: 20_000 }, done));
  world.run(5000);
  expect([node.number, node.tombstone, world.filesOf("a", /^groups\/.{8}[./]/)]).toEqual([number, null, []]);
});

describe("the offline tools", () => {
  test.each(["deleting", "deleted"])("find a tombstone intact, and refuse to back it up (%s)", (moment) => {
    const world = newWorld("ab");
    world.fillAndMove("a", "b");
    if (moment === "deleted") world.awaitDeleted("a");
    else world.until("the snapshots are gone", () => snapshotsOf(world, "a").length === 0);
    world.kill("a");
    const disk = world.at("a").virtualDisk.mount();
    const { findings, groups } = world.finish(scanDirectory(disk));
    expect(findings.filter(({ degree }) => degree !== "note")).toEqual([]);
    expect(groups).toMatchObject([{ isDeleted: true, last: { index: 0 } }]);
    expect(() => world.finish(stateInDirectory(disk, { uncommitted: true, group: "g" }))).toThrow(/deleted its copy.* then b$/);
  });

  test("warn of the copy of a returning member only until it has caught up", () => {
    const world = newWorld("ab");
    keepLogs(world);
    world.fill("a", "g", 1, ["a"]);
    for (const value of upTo(60)) world.write("a", "g", value, LARGE);
    world.changeGroup("a", "g", { add: "b" });
    world.changeGroup("b", "g", { remove: "a" });
    world.awaitDeleted("a");
    startChange(world, "b", { add: "a" });
    const warning = (): string | undefined => {
      world.kill("a");
      return world.finish(stateInDirectory(world.at("a").virtualDisk.mount(), { uncommitted: true, group: "g" })).warning;
    };
    world.until("a has a prefix", () => (raftOf(world, "a")?.lastApplied ?? 0) > 0);
    expect(warning()).toContain("former member of this group");
    world.restart("a");
    world.until("a votes", () => raftOf(world, "b")?.configuration.voters.length === 2);
    expect(warning()).toBeUndefined();
  });
});

const SEEDS = upTo(Number(process.env["SEEDS"] ?? seedCount(12)));

test.each(SEEDS)("a group that keeps moving loses no write, whatever fails meanwhile (seed %i)", (seed) => {
  const random = new SeededRandom(seed, 1);
  const pick = <T>(items: readonly T[]): T => items[random.between(0, items.length - 1)] as T;
  const names = "abcde".split("");
  const world = newWorld(names.join(""), pick(KINDS)[1]);
  if (seed % 2 === 0) keepLogs(world);
  world.fill("a", "g", 1, ["a", "b", "c"]);
  const acknowledged = [1];
  const leader = () => names.find((name) => world.at(name).host.find("g")?.node.running?.raft.role === "leader");
  let heal = (): void => undefined;
  const tombstones = new Set<string>();
  for (let value = 2; value < 120; value += 1) {
    const [via, name, other] = [leader(), pick(names), pick(names)];
    if (via !== undefined) {
      submitProposal(world.node(via, "g"), commandOf(value), 5000, (error) => error === null && acknowledged.push(value));
      const isMember = raftOf(world, via)?.configuration.members.some((member) => member.name === name) === true;
      startChange(world, via, isMember ? { remove: name } : { add: name });
    }
    const fault = random.between(0, 5);
    // Deletions and returns are short, so faults wait for one.
    const before = JSON.stringify(world.at(other).host.find("g")?.node.tombstone);
    world.runUntil(() => JSON.stringify(world.at(other).host.find("g")?.node.tombstone) !== before, pick([50, 500, 14_000]));
    if (fault === 0)
      world.cutPower(
        other,
        random.between(0, 12),
        (done) => world.at(other).clock.setTimer(world.at(other).clock.now() + 50_000, done),
        seed,
      );
    if (fault === 1 || fault === 2) heal();
    if (fault === 1 && name !== other) heal = world.network.cut(world.at(name).address, world.at(other).address);
    for (const each of names) if (world.at(each).host.find("g")?.node.tombstone != null) tombstones.add(each);
  }
  heal();
  world.run(20_000);
  expect(world.values(leader() ?? expect.fail("there is no leader"), "g")).toEqual(expect.arrayContaining(acknowledged));
  expect([acknowledged.length > 30, tombstones.size]).toEqual([true, 5]);
});
