/** A host pays only for the groups that have run on it, and never forgets a vote or poses as a replica. */

import { describe, expect, test } from "vitest";
import type { RaftNode } from "../../../src/index.js";
import { hostTarget } from "../../../src/platform/control/targets.js";
import { submitProposal } from "../../../src/runtime/group/requests.js";
import { encodeRemove } from "../../../src/runtime/host/list/group-list.js";
import { createNodeApi, encodeMessage } from "../../../src/runtime/index.js";
import { encodeNote } from "../../../src/runtime/wire/payload.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import { counter, Fleet } from "./fleet.js";
import { CHANGE, RecoveryWorld, upTo } from "./recovery-world.js";

const VOTE = { type: "RequestVote", term: 9, lastLogIndex: 9, lastLogTerm: 9, leadershipTransfer: false } as const;

const openOn = (fleet: Fleet, name: string) => Array.from(fleet.at(name).host.groups, ({ record }) => record.name);
const filesOn = (fleet: Fleet, name: string) => fleet.at(name).virtualDisk.paths.filter((path) => path.endsWith(".group"));

async function describeHost(fleet: Fleet, name: string) {
  const { host } = fleet.at(name);
  return fleet.settled(Promise.resolve(hostTarget(fleet.api(name), createNodeApi(host.root), host).details?.(3000)));
}

describe("a group that has never run on a host", () => {
  test("is not opened by creating, locating, calling or describing it, by a greeting, or by a restart", async () => {
    const fleet = new Fleet("abcde", 1);
    const host = fleet.api("e");
    const node = await fleet.settled(host.createGroup("g1", { members: ["a", "b"] }));
    await expect(fleet.settled(node.propose(new Uint8Array(4), { timeoutMs: 100 }))).rejects.toMatchObject({
      reason: "noReplica",
    });
    expect(await fleet.settled(host.locate("g1"))).toEqual({ voters: ["a", "b"], local: false });
    expect((await describeHost(fleet, "e"))?.groups?.map(({ voters }) => voters.join(""))).toEqual(["abc", "ab"]);
    fleet.deliver("a", "e", encodeNote(fleet.node("a", "g0").number, { kind: "notAMember", configurationIndex: 1 }));
    for (const name of "ae") {
      fleet.close(name);
      fleet.start(name);
    }
    fleet.until("e is open", () => fleet.at("e").opened);
    const joining = { state: "joining", role: "follower", quiescent: false, failure: null };
    expect(fleet.api("e").status().groups).toEqual(["g0", "g1"].map((name) => ({ name, ...joining })));
    fleet.run(5000);
    expect([openOn(fleet, "e"), filesOn(fleet, "e")]).toEqual([[], []]);
  });

  test("has a node that answers like that of any other non-member", async () => {
    const fleet = new Fleet("abcde", 1);
    const host = fleet.api("e");
    const node = host.group("g0");
    const { incarnation, boot } = host.status().host;
    expect(node?.status()).toMatchObject({
      state: "joining",
      leader: null,
      voters: [],
      incarnation,
      boot,
      configuration: { committed: true },
    });
    const restricted = node?.propose(new Uint8Array(4), { onlyInTerm: 1 });
    await expect(fleet.settled(Promise.resolve(restricted))).rejects.toMatchObject({ code: "notLeader" });
    expect(node?.readiness().reason).toContain("not a member of the group");
    await expect(node?.membership.remove("a")).rejects.toMatchObject({ code: "unknownMember", reason: "noReplica" });
    await expect(node?.membership.add({ address: "e:7000" })).rejects.toMatchObject({ code: "notLeader", reason: "noReplica" });
    expect(host.group("g0")).toBe(node);
  });

  test.each(["removeGroup", "close", "fail"])("settles its calls after %s", async (how) => {
    const fleet = new Fleet("abcde", 1);
    const host = fleet.api("e");
    const call = host
      .group("g0")
      ?.propose(new Uint8Array(4), { timeoutMs: 60_000 })
      .catch((error: unknown) => error);
    if (how === "fail") fleet.at("e").host.root.fail("its disk broke");
    else await fleet.settled(how === "close" ? host.close() : fleet.api("a").removeGroup("g0"));
    const code = how === "fail" ? "failed" : "closed";
    expect(await fleet.settled(Promise.resolve(call))).toMatchObject({ code, outcome: "not-executed" });
    expect([host.group("g0")?.status().state, host.status().groups[0]?.state]).toEqual(
      Array(2).fill(how === "removeGroup" ? undefined : code),
    );
  });

  test("becomes the replica through the node that a program already has, and then survives restarts and its removal", async () => {
    const fleet = new Fleet("abcde", 1, { options: { stateMachine: counter as never } });
    const host = fleet.api("e");
    const node = host.group("g0") as RaftNode<ReturnType<typeof counter>>;
    const arrived: unknown[] = [];
    host.onReplica((each) => void arrived.push(each));
    const call = counter.client(node).add();
    const before = fleet.now;
    fleet.move("a", "g0", { add: "e" });
    expect(fleet.now - before).toBeLessThan(1.5);
    expect([await fleet.settled(call), host.group("g0"), arrived]).toEqual([1, node, [node]]);
    fleet.move("a", "g0", { remove: "e" });
    const { currentTerm, lastLogIndex } = node.status();
    fleet.losePower("e", new SeededRandom(1));
    fleet.start("e");
    fleet.run(1000);
    expect(fleet.node("e", "g0").status()).toMatchObject({ state: "joining", currentTerm, lastLogIndex });
  });

  test("is opened once the list has it, if its leader's message came first", () => {
    const fleet = new Fleet("abcde", 0);
    const next = (fleet.at("a").host.root.running?.raft.lastLogIndex ?? 0) + 1;
    fleet.deliver("a", "e", encodeMessage(next, VOTE));
    fleet.create("a", "g", ["a"]);
    fleet.run(1000);
    expect([openOn(fleet, "e"), openOn(fleet, "d")]).toEqual([["g"], []]);
  });
});

test("a former member whose file is lost opens the group from its log, with its vote", () => {
  const fleet = new Fleet("abcde", 1);
  fleet.move("a", "g0", { add: "e" });
  fleet.transfer("a", "g0", "e");
  fleet.move("a", "g0", { remove: "e" });
  const { currentTerm } = fleet.node("e", "g0").status();
  fleet.kill("e");
  const disk = fleet.at("e").virtualDisk.mount();
  const file = filesOn(fleet, "e")[0] ?? "";
  fleet.result((done) => disk.remove(file, (error) => done(error, true)));
  for (const folder of [file.replace(".group", "/snapshots"), file.replace(".group", "")])
    fleet.result((done) => disk.removeDirectory?.(folder, (error) => done(error, true)));
  fleet.start("e");
  fleet.run(1000);
  expect(fleet.at("e").host.find("g0")?.node.running?.raft.currentTerm).toBe(currentTerm);
});

test("a host that was rolled back to before it joined does not open the group with its newer database", () => {
  const world = new RecoveryWorld("abe", (_group, id) => `${id}`);
  world.fill("a", "g", 3, ["a", "b"]);
  world.kill("e");
  const image = world.emptyDisk("e");
  image.copyFrom(world.at("e").virtualDisk);
  world.restart("e");
  world.changeGroup("a", "g", { add: "e" });
  world.write("e", "g", 4);
  world.run(3000);
  world.kill("e");
  world.at("e").virtualDisk = image;
  world.restart("e");
  world.run(5000);
  expect(world.at("e").host.find("g")?.node.running).toBeNull();
  expect(world.warnings("e")).toContain("opened data that is not in this host's log");
});

test("a new group does not adopt the database of a removed one, and its caller is told why", () => {
  const world = new RecoveryWorld("a", (group) => group);
  world.fill("a", "g", 3);
  world.result((done) => world.at("a").host.remove("g", {}, done));
  expect(() => world.create("a", "g")).toThrow("include the group's id in its path");
});

test.each([false, true])("a host that refuses a group's database does not count as its voter (restarted: %s)", (restarts) => {
  const world = new RecoveryWorld("abcd", (group) => group);
  world.fill("c", "g", 3, ["c"]);
  world.result((done) => world.at("a").host.remove("g", {}, done));
  world.fill("a", "g", 2, ["a", "b", "c"]);
  if (restarts) world.restart("c");
  world.run(3000);
  expect(world.warnings("c").split("\n").at(-1)).toContain("include the group's id in its path");
  expect(() => world.result((done) => world.at("a").host.changeHosts({ kind: "members", remove: ["b"] }, CHANGE, done))).toThrow(
    '"g"',
  );
});

test("a host that cannot write a group's file does not count as its voter", () => {
  const world = new RecoveryWorld("abcd");
  world.at("c").virtualDisk.before = (kind, path) => (kind === "open" && path.endsWith(".group.tmp") ? "ENOSPC" : null);
  world.fill("a", "g", 2, ["a", "b", "c"]);
  world.run(3000);
  expect(() => world.removeHost("b")).toThrow('"g"');
  world.at("c").virtualDisk.before = () => null;
  world.run(3000);
  world.removeHost("b");
  expect(world.values("a", "g")).toEqual([1, 2]);
});

test.each(["a", "e"])("neither a stale message nor a lookup revives a removed group that last ran on %s", async (last) => {
  // A removal in one step, as earlier releases logged it, which the replayed list lacks entirely.
  const fleet = new Fleet("abcde", 1);
  if (last === "e") fleet.move("a", "g0", { add: "e" });
  const { number } = fleet.node(last, "g0");
  fleet.result((done) => submitProposal(fleet.at("a").host.root, encodeRemove("g0"), undefined, done));
  fleet.run(100);
  // All unsynced data is lost.
  for (const name of "abcde") fleet.losePower(name, Object.assign(new SeededRandom(1), { below: () => 0 }));
  fleet.start("e");
  fleet.run(1000);
  expect(fleet.at("e").host.root.running?.runner.machine.has(number), "the replayed list").toBe(true);
  fleet.deliver("a", "e", encodeMessage(number, VOTE));
  fleet.run(1000);
  expect(openOn(fleet, "e")).toEqual([]);
  await expect(fleet.settled(fleet.api("e").locate("g0"))).rejects.toMatchObject({ code: "timeout" });
  for (const name of "abcd") fleet.start(name);
  fleet.run(5000);
  fleet.deliver("a", "e", encodeMessage(number, VOTE));
  fleet.run(1000);
  expect([fleet.at("e").host.find("g0"), filesOn(fleet, "e")]).toEqual([null, []]);
});

describe("a lookup", () => {
  function start() {
    const notes: string[] = [];
    const sent: NonNullable<ConstructorParameters<typeof Fleet>[2]>["sent"] = (_from, payload) => {
      if (payload.ok && payload.kind === "groupsResponse") notes.push(...payload.reports.map(() => "report"));
      if (payload.ok && (payload.kind === "groupsRequest" || payload.kind === "groupsQuery")) notes.push(payload.kind);
    };
    const fleet = new Fleet("abcde", 50, { sent });
    return { fleet, count: (kind: string) => notes.filter((each) => each === kind).length };
  }

  test("costs only the reports on its group, and is cached until it expires", async () => {
    const { fleet, count } = start();
    for (const _ of upTo(2)) await fleet.settled(fleet.api("e").locate("g0"));
    expect([count("groupsQuery"), count("groupsRequest"), count("report")]).toEqual([4, 0, 3]);
    fleet.run(30_000);
    await fleet.settled(fleet.api("e").locate("g0"));
    expect(count("groupsQuery")).toBe(8);
  });

  test("uses the full survey of a status", async () => {
    const { fleet, count } = start();
    await describeHost(fleet, "e");
    await fleet.settled(Promise.all(upTo(49).map((index) => fleet.api("e").locate(`g${index}`))));
    expect([count("groupsQuery"), count("groupsRequest")]).toEqual([0, 4]);
  });

  test("still knows where a group has moved when all its hosts have fallen silent", async () => {
    const { fleet } = start();
    fleet.create("c", "moved", ["c"]);
    fleet.run(1000);
    fleet.move("c", "moved", { add: "d", remove: "c" });
    await fleet.settled(fleet.api("e").locate("moved"));
    for (const name of "cd") fleet.kill(name);
    fleet.run(70_000);
    expect(await fleet.settled(fleet.api("e").locate("moved"))).toEqual({ voters: ["d"], local: false });
  });
});
