/** A former member closes the group. Until it may delete its data, it comes back with everything that it has promised. */
import { stride } from "@quorate/test-support";
import { afterEach, describe, expect, test, vi } from "vitest";
import { createHostApi } from "../../../src/runtime/facade/raft-host.js";
import { submitChange, submitProposal, submitRead } from "../../../src/runtime/group/requests.js";
import type { Survey } from "../../../src/runtime/host/locating/group-surveys.js";
import type { GroupLocation } from "../../../src/runtime/host/locating/location.js";
import type { RaftError } from "../../../src/runtime/index.js";
import { memberName } from "../../../src/runtime/member-id.js";
import { closedOnA, KINDS, LARGE, OLD_HEARTBEAT, PlacedWorld, SENTINEL } from "./closing-world.js";
import { PlacedHosts } from "./placement/placed-hosts.js";
import { CHANGE, upTo } from "./recovery-world.js";
import { commandOf } from "./virtual-hosts.js";

afterEach(() => void vi.restoreAllMocks());

describe("a former member closes the group", () => {
  test("after three election timeouts, keeps its files, and counts as a host without a replica", () => {
    const world = new PlacedWorld("ab");
    world.fillAndMove("a", "b");
    const node = world.node("a", "g");
    world.run(2500);
    const files = world.filesOf("a", /^groups\//);
    expect(node.running).not.toBeNull();
    world.run(5000);
    expect(world.node("a", "g")).toBe(node);
    expect([node.running, node.state, world.at("a").host.replicaCount]).toEqual([null, "joining", 0]);
    expect(world.filesOf("a", /^groups\//)).toEqual(files);
    expect(createHostApi(world.at("a").host).status().groups).toMatchObject([{ name: "g", state: "joining", failure: null }]);
    expect(() => world.result((done) => submitRead(node, "stale", 1000, done))).toThrow("not a member of the group");
    world.create("a", "g");
    expect([world.isOpen("a"), world.warnings("a")]).toEqual([false, ""]);
  });

  test("even if it was down during its removal", () => {
    const world = new PlacedWorld("abcd");
    world.fill("b", "g", 2, ["a", "b", "c"]);
    world.kill("a");
    world.changeGroup("b", "g", { add: "d", remove: "a" });
    world.run(30_000);
    world.restart("a");
    world.awaitClosed("a");
    world.changeGroup("b", "g", { add: "a" });
    expect(world.values("a", "g")).toEqual(upTo(2));
  });

  test("but not while its removal is uncommitted, because the others may need it", () => {
    const world = new PlacedWorld("abc");
    world.fill("a", "g", 2, ["a", "b"]);
    const leader = world.node("a", "g").leader()?.name ?? "";
    const other = leader === "a" ? "b" : "a";
    const node = world.node(leader, "g");
    submitChange(node, { kind: "members", remove: [leader] }, CHANGE, () => undefined);
    world.until("the removal is appended", () => node.running?.raft.configuration.members.length === 1);
    world.kill(other);
    world.run(30_000);
    expect(world.isOpen(leader)).toBe(true);
    world.start(other);
    world.write(other, "g", 3);
  });

  test("and still reports where the group went, also after a restart, which opens no state machine", () => {
    const opened: string[] = [];
    const world = new PlacedWorld("abc", (group, id) => `${opened.push(group) && id}`);
    world.fillAndMove("a", "b");
    world.awaitClosed("a");
    world.kill("b");
    for (const restarts of [false, true]) {
      opened.length = 0;
      if (restarts) world.restart("a");
      world.run(5000);
      for (const groups of ["all", [world.node("c", "g").number]] as const) {
        const survey = world.result<Survey>((done) =>
          world.at("c").host.surveys.run({ groups, onEnd: (all) => done(null, all) }),
        );
        const reports = [...survey].find(([id]) => memberName(id) === "a")?.[1];
        expect(reports?.map(({ voters }) => voters.map(memberName))).toEqual([["b"]]);
      }
      const location = world.result<GroupLocation | "absent">((done) => world.at("a").host.locate("g", true, 5000, done));
      expect([location, world.isOpen("a"), opened]).toEqual([{ voters: ["b"], local: false }, false, []]);
    }
  });
});

describe.each(KINDS)("a closed group whose state is %s", (_kind, pathOf) => {
  test.each([false, true])("elects no second leader when all its initial members reopen it (restarted: %s)", (restarts) => {
    const world = new PlacedWorld("abcdef", pathOf);
    world.fillAndMove("abc", "def");
    world.run(3000);
    const promised = ["a", "b", "c"].map((name) => world.promisesOf(name));
    world.awaitClosed("abc");
    world.write("d", "g", 13);
    if (restarts) for (const name of "abc") world.restart(name);
    world.run(3000);
    // The current members would otherwise tell them at once that they were removed.
    for (const name of "def") world.kill(name);
    for (const name of "abc") world.reopen("d", name);
    world.run(8000);
    expect(["a", "b", "c"].map((name) => world.promisesOf(name))).toEqual(promised);

    for (const name of "def") world.start(name);
    world.awaitClosed("abc");
    world.changeGroup("d", "g", { add: "abc" });
    world.changeGroup("a", "g", { remove: "def" });
    world.write("b", "g", 14);
    for (const name of "abc") expect(world.values(name, "g")).toEqual(upTo(14));
  });

  test("survives a power loss at any step of closing", () => {
    for (let step = 0, wasCut = true; wasCut; step += stride()) {
      const world = new PlacedWorld("ab", pathOf);
      world.fillAndMove("a", "b");
      world.run(3000);
      const promised = world.promisesOf("a");
      world.until("a closes the group", () => !world.isOpen("a"));
      wasCut = world.cutPower("a", step, (done) => world.at("a").clock.setTimer(world.at("a").clock.now() + 500_000, done));
      if (!wasCut) expect([step > 0, world.isOpen("a")]).toEqual([true, false]);
      world.awaitClosed("a");
      world.reopen("b", "a");
      expect(world.promisesOf("a")).toEqual(promised);
    }
  });

  test("survives a power loss at any step of being added again, and is open from then on", () => {
    for (let step = 0, wasCut = true; wasCut; step += stride()) {
      const { world } = closedOnA(pathOf);
      world.write("b", "g", 13);
      const add = [{ name: "a", address: world.at("a").address }];
      wasCut = world.cutPower("a", step, (done) => submitChange(world.node("b", "g"), { kind: "members", add }, CHANGE, done));
      world.until("a votes", () => world.node("b", "g").running?.raft.configuration.voters.length === 2);
      world.write("b", "g", 14);
      // Only an election can follow, and that needs the vote of a.
      for (const name of "ab") world.kill(name);
      world.restart("a");
      expect(world.isOpen("a")).toBe(true);
      world.start("b");
      world.write("b", "g", 15);
      expect(world.values("a", "g")).toEqual(upTo(15));
    }
  });

  test.each([false, true])("neither pins the shared log nor loses its entries (restarted: %s)", (restarts) => {
    const { world, promised } = closedOnA(pathOf);
    if (restarts) world.restart("a");
    const before = world.filesOf("a", /\.segment$/);
    world.create("a", "busy", ["a"]);
    for (const value of upTo(60)) world.write("a", "busy", value, LARGE);
    const after = world.filesOf("a", /\.segment$/);
    expect([after.length < 30, after.filter((path) => before.includes(path))]).toEqual([true, []]);
    world.reopen("b", "a");
    expect(world.promisesOf("a")).toEqual(promised);
    world.changeGroup("b", "g", { add: "a" });
    expect([world.values("a", "g"), world.warnings("a")]).toEqual([upTo(12), ""]);
  });

  test("is reopened at any moment of its entries being carried forward", () => {
    for (let step = 0, isOver = false; !isOver; step += 2 * stride()) {
      const { world, promised } = closedOnA(pathOf);
      const disk = world.at("a").virtualDisk;
      const [oldest = ""] = world.filesOf("a", /\.segment$/);
      world.create("a", "busy", ["a"]);
      const write = (): unknown => submitProposal(world.node("a", "busy"), commandOf(1, LARGE), 20_000, write);
      write();
      world.until("the log is long", () => world.filesOf("a", /\.segment$/).length >= 9);
      const limit = disk.operations + step;
      world.until("the next step", () => disk.operations >= limit);
      isOver = !disk.paths.includes(oldest);
      world.reopen("b", "a");
      expect([world.promisesOf("a"), world.warnings("a")]).toEqual([promised, ""]);
    }
  });

  test.each(["closing", "closed", "reopening", "down"])("is removed for good while it is %s", (moment) => {
    const world = new PlacedWorld("abc", pathOf);
    world.fillAndMove("a", "b");
    const node = world.node("a", "g");
    world.until("a closes the group", () => !world.isOpen("a"));
    if (moment !== "closing") world.run(500);
    if (moment === "reopening") world.send("b", "a", OLD_HEARTBEAT);
    if (moment === "down") world.kill("a");
    world.result((done) => world.at("b").host.remove("g", { timeoutMs: 20_000 }, done));
    if (moment === "down") world.start("a");
    else expect(node.removal?.reason).toBe("groupNotFound");
    world.run(5000);
    const { host } = world.at("a");
    expect([host.find("g"), [...host.closedReports].length, world.filesOf("a", /^groups\/.{8}[./]/)]).toEqual([null, 0, []]);
    world.fill("a", "g", 1, ["a"]);
    world.restart("a");
    expect([world.values("a", "g"), world.warnings("a")]).toEqual([[1], ""]);
  });
});

test("the cluster moves groups away and back, and the hosts close and reopen them", () => {
  const world = new PlacedHosts("abc", "def").populate(20);
  const opened = (name: string) => Array.from(world.at(name).host.groups, ({ record }) => record.name).sort();
  world.changeHosts({ add: "def" });
  world.settle();
  for (const group of world.groups) world.write(world.votersOf(group).charAt(0), group, 2);
  world.run(15_000);
  world.restart("a");
  for (const name of "abcdef") expect(opened(name)).toEqual(world.groupsOn(name).toSorted());
  expect([...world.at("a").host.closedReports].length).toBeGreaterThan(0);

  for (const name of "def") world.retire(name);
  world.settle();
  for (const group of world.groups) expect([world.votersOf(group), world.valuesOf(group)]).toEqual(["abc", [1, 2]]);
});

describe("reopening", () => {
  const last = { lastLogIndex: 99, lastLogTerm: 9 };
  test.each([
    [{ type: "RequestPreVote", term: 9, proposedTerm: 10, ...last }, true],
    [{ type: "RequestVote", term: 10, leadershipTransfer: false, ...last }, true],
    [{ type: "TimeoutNow", term: 9 }, false],
  ] as const)("takes a leader's replication or a request for a vote (%o)", (message, reopens) => {
    const { world } = closedOnA();
    world.send("b", "a", message);
    world.create("b", "other");
    world.run(5000);
    expect(world.isOpen("a")).toBe(reopens);
  });

  test("becomes rare if a stale candidate keeps asking", () => {
    const { world } = closedOnA();
    const unload = vi.spyOn(world.node("a", "g"), "unload");
    for (const _ of upTo(150)) {
      // The reference model would reject an invented request that reaches the core.
      if (!world.isOpen("a"))
        world.send("b", "a", { type: "RequestPreVote", term: 1, proposedTerm: 2, lastLogIndex: 1, lastLogTerm: 1 });
      world.run(2000);
    }
    // After 20, 40 and 80 election timeouts.
    expect(unload).toHaveBeenCalledTimes(3);
  });

  test("waits for the writes that the group has left in the log's queue", () => {
    const world = new PlacedWorld("abc");
    world.fill("b", "g", 2, ["a", "b", "c"]);
    const disk = world.at("a").virtualDisk;
    disk.before = (kind, path) => (kind === "write" && path.startsWith("log/") ? "ENOSPC" : null);
    // A write of group 0 blocks the log, so that those of the group stay in its queue.
    world.create("b", "other", ["b"]);
    world.write("b", "g", 3);
    world.changeGroup("b", "g", { remove: "a" });
    world.run(3000);
    const promised = world.promisesOf("a");
    world.awaitClosed("a");
    world.send("b", "a", OLD_HEARTBEAT);
    world.run(2000);
    expect(world.isOpen("a")).toBe(false);
    disk.before = null;
    world.until("a has reopened the group", () => world.node("a", "g").running !== null);
    expect(world.promisesOf("a")).toEqual(promised);
  });

  test("uses fresh request IDs, which the same leader has not seen", () => {
    const world = new PlacedWorld("ab");
    world.fill("b", "g", 1, ["b"]);
    const ids: string[] = [];
    for (const value of [2, 3, 4]) {
      world.changeGroup("b", "g", { add: "a" });
      const raft = world.node("b", "g").running?.raft;
      const receive = vi.spyOn(raft ?? expect.fail(), "receive");
      world.write("a", "g", value);
      for (const _ of upTo(3)) expect(world.values("a", "g")).toEqual(upTo(value));
      for (const [, , message] of receive.mock.calls)
        if ("requestId" in message) ids.push(`${message.type} ${message.requestId}`);
      receive.mockRestore();
      world.changeGroup("b", "g", { remove: "a" });
      world.awaitClosed("a");
    }
    expect([ids.length, new Set(ids).size]).toEqual([12, 12]);
  });

  test("makes the program's node the replica again, with its pending calls, its events and its hooks", async () => {
    const world = new PlacedWorld("ab");
    const api = createHostApi(world.at("a").host);
    const hooks: unknown[] = [];
    api.onReplica((replica) => hooks.push(replica) && (() => hooks.push("left")));
    const settle = async (): Promise<void> => {
      for (const _ of upTo(20)) await Promise.resolve(world.run(5));
    };
    world.fill("a", "g", 12, ["a"]);
    await settle();
    const node = api.group("g") ?? expect.fail();
    const events = node.events();
    node.readiness();
    world.changeGroup("a", "g", { add: "b" });
    world.changeGroup("b", "g", { remove: "a" });
    await settle();
    const failure = (error: RaftError) => [error.code, error.reason, Math.round(world.now - since)];
    const since = world.now;
    const patient = [node.propose(commandOf(13), { timeoutMs: 60_000 }), node.read(() => "read", { timeoutMs: 60_000 })];
    const impatient = [node.propose(commandOf(99), { timeoutMs: 15_000 }), node.read(() => 0, { timeoutMs: 17_000 })];
    const failures = impatient.map((call) => call.catch(failure));
    world.awaitClosed("a");
    expect([node.status().state, node.readiness().ready]).toEqual(["joining", false]);
    while (world.now < since + 18) await settle();
    expect(await Promise.all(failures)).toEqual([
      ["timeout", "noReplica", 15],
      ["timeout", "noReplica", 17],
    ]);

    world.changeGroup("b", "g", { add: "a" });
    await settle();
    expect(await Promise.all(patient)).toMatchObject([{ result: commandOf(13) }, "read"]);
    expect(hooks.map((each) => (each === node ? "node" : each))).toEqual(["node", "left", "node"]);
    expect([api.group("g") === node, node.status().state, (await events.next()).done]).toEqual([true, "running", false]);
    expect(world.values("a", "g")).toEqual(upTo(13));
  });

  test("is refused while the log cannot be read", () => {
    const { world, promised } = closedOnA();
    const disk = world.at("a").virtualDisk;
    disk.before = (kind, path) => (kind === "read" && path.endsWith(".segment") ? "EIO" : null);
    world.send("b", "a", OLD_HEARTBEAT);
    world.run(3000);
    expect(world.isOpen("a")).toBe(false);
    expect(world.warnings("a")).toMatch(/"g" cannot be started on this node: its log cannot be read .* Restart this host/);
    disk.before = null;
    world.reopen("b", "a");
    expect(world.promisesOf("a")).toEqual(promised);
  });

  test("is refused if the snapshots were damaged meanwhile, and a restart repairs that", () => {
    const { world } = closedOnA();
    for (const path of world.filesOf("a", /^groups.*\.snapshot$/))
      world.at("a").virtualDisk.damage(path, (bytes) => bytes.fill(1, 600));
    world.send("b", "a", OLD_HEARTBEAT);
    world.run(3000);
    expect(world.warnings("a")).toMatch(/no intact snapshot reaches index \d+.* Restart this host/);
    expect(world.isOpen("a")).toBe(false);
    world.restart("a");
    world.changeGroup("b", "g", { add: "a" });
    expect(world.values("a", "g")).toEqual(upTo(12));
  });

  test.each([true, false])("copes with an entry that was damaged while the host was down (in a snapshot: %s)", (isCovered) => {
    const world = new PlacedWorld("abc");
    if (!isCovered) Object.assign(world.at("a").host.root.options, { snapshotLogEntries: 1000 });
    world.fill("b", "g", 2, ["a", "b", "c"]);
    world.write("b", "g", SENTINEL, 64);
    world.changeGroup("b", "g", { remove: "a" });
    world.awaitClosed("a");
    world.kill("a");
    world.damageMarked("a");
    world.restart("a");
    world.run(3000);
    expect(world.isOpen("a")).toBe(false);
    world.reopen("b", "a");
    expect(world.node("a", "g").running?.raft.recovering === null).toBe(isCovered);
    world.awaitClosed("a");
    world.changeGroup("b", "g", { add: "a" });
    expect(world.values("a", "g")).toEqual([1, 2, SENTINEL]);
  });
});
