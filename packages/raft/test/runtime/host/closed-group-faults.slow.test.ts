/** A closed group survives races, damage and read errors, and costs the other groups little. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { createHostApi } from "../../../src/runtime/facade/raft-host.js";
import { Group } from "../../../src/runtime/group/group.js";
import { submitChange } from "../../../src/runtime/group/requests.js";
import { stateInDirectory } from "../../../src/runtime/offline/backup.js";
import type { Disk } from "../../../src/runtime/ports.js";
import { VirtualDisk } from "../../../src/sim/ports/virtual-disk.js";
import { closedOnA, LARGE, OLD_HEARTBEAT, PlacedWorld, SENTINEL } from "./closing-world.js";
import { CHANGE, upTo } from "./recovery-world.js";
import { commandOf } from "./virtual-hosts.js";

beforeEach(() => void vi.spyOn(VirtualDisk.prototype, "mount"));
afterEach(() => void vi.restoreAllMocks());

/** The disk that the current process of host a uses. */
function diskOfA(world: PlacedWorld): Disk {
  const { contexts, results } = vi.mocked(VirtualDisk.prototype).mount.mock;
  return results[contexts.lastIndexOf(world.at("a").virtualDisk)]?.value as Disk;
}

test.each([false, true])(
  "a host that is added back as it learns of its removal still votes (wrongly dismissed: %s)",
  (isDismissed) => {
    const world = new PlacedWorld("abc");
    for (const name of "abc")
      Object.assign(world.at(name).host.root.options, { snapshotLogEntries: 100_000, snapshotLogBytes: 2 ** 30 });
    world.fill("b", "g", 2, ["b"]);
    world.changeGroup("b", "g", { add: "c" });
    world.changeGroup("b", "g", { add: "a" });
    world.run(100);
    // a misses its removal, and a backlog that takes several messages.
    world.kill("a");
    for (const value of upTo(2)) world.write("b", "g", value, LARGE);
    world.changeGroup("b", "g", { remove: "a" });
    world.changeGroup("b", "g", { remove: "c" });
    for (const value of upTo(25)) world.write("b", "g", value, LARGE);
    world.run(30_000);
    world.restart("a");
    Object.assign(world.at("a").host.root.options, { snapshotLogEntries: 100_000 });
    world.run(15_000);
    // The group moves from b back to a.
    const add = [{ name: "a", address: world.at("a").address }];
    const leader = world.node("b", "g").running?.raft ?? expect.fail();
    // b reads the marks now, because it may be cut off from the leader of group 0 later.
    world.result((done) => world.at("b").host.guard.prepare(world.node("b", "g"), () => done(null, true)));
    submitChange(world.node("b", "g"), { kind: "members", add, remove: ["b"] }, CHANGE, () => undefined);
    const raftOfA = () => world.node("a", "g").running?.raft;
    // The last message of the backlog is read one iteration of the event loop after its predecessor, as TCP may well do.
    const { received, leave } = Group.prototype;
    const end = leader.lastLogIndex;
    let held: (() => void) | null = null;
    let wasHeld = false;
    vi.spyOn(Group.prototype, "received").mockImplementation(function (this: Group, hello, payload) {
      const message = payload.kind === "message" && this.name === "g" && this.options.id === "a" ? payload.message : null;
      const isLast =
        message?.type === "AppendEntries" && message.entries.length > 2 && message.prevLogIndex + message.entries.length >= end;
      if (!isLast || wasHeld) return received.call(this, hello, payload);
      wasHeld = true;
      held = () => received.call(this, hello, payload);
    });
    vi.spyOn(Group.prototype, "leave").mockImplementation(function (this: Group, index) {
      if (held !== null) this.clock.setImmediate(held);
      held = null;
      leave.call(this, index);
    });
    world.until("a is a learner", () => raftOfA()?.configuration.learners.length === 1, 5000);
    // b appends the joint configuration, and goes down for 15 s before a has heard of it.
    const heal = world.network.cut(world.at("b").address, world.at("a").address);
    world.until(
      "the joint configuration is durable on b",
      () => leader.configuration.votersOutgoing.length > 0 && leader.durableIndex === leader.lastLogIndex,
      5000,
    );
    world.kill("b");
    heal();
    world.run(1000);
    expect([wasHeld, raftOfA()?.isDismissed]).toEqual([true, false]);
    if (isDismissed) world.node("a", "g").running?.driver.feed((raft, now) => raft.dismiss(now));
    world.run(15_000);
    expect(world.isOpen("a")).toBe(!isDismissed);
    world.restart("b");
    world.until("a is the only voter", () => raftOfA()?.role === "leader" && raftOfA()?.configuration.members.length === 1);
    world.write("a", "g", 99);
  },
);

test.each(["closed", "reopened", "restarted"])(
  "a former member's lost entry does not pin the log, and stays lost (%s)",
  (mode) => {
    const world = new PlacedWorld("abc");
    Object.assign(world.at("a").host.root.options, { snapshotLogEntries: 1000 });
    world.fill("b", "g", 2, ["a", "b", "c"]);
    world.write("b", "g", SENTINEL, 64);
    world.changeGroup("b", "g", { remove: "a" });
    world.awaitClosed("a");
    world.kill("a");
    world.damageMarked("a");
    world.restart("a");
    world.run(2000);
    if (mode === "reopened") {
      world.reopen("c", "a");
      world.awaitClosed("a");
    }
    const before = world.filesOf("a", /\.segment$/);
    world.create("a", "busy", ["a"]);
    for (const value of upTo(60)) world.write("a", "busy", value, LARGE);
    expect(world.filesOf("a", /\.segment$/).filter((path) => before.includes(path))).toEqual([]);
    if (mode === "restarted") world.restart("a");
    world.run(2000);
    world.reopen("b", "a");
    expect(world.node("a", "g").running?.raft.recovering).not.toBeNull();
    world.changeGroup("b", "g", { add: "a" });
    expect(world.values("a", "g")).toEqual([1, 2, SENTINEL]);
  },
);

test("the warning about a closed group that pins the log names it, and does not advise removing it", () => {
  const { world } = closedOnA();
  world.at("a").virtualDisk.before = (kind, path) => (kind === "read" && path.endsWith(".segment") ? "EIO" : null);
  world.create("a", "busy", ["a"]);
  for (const value of upTo(25)) world.write("a", "busy", value, LARGE);
  expect(world.warnings("a")).toMatch(/closed group "g" cannot be read .* restart this host/);
  expect(world.warnings("a")).not.toContain("removeGroup");
});

test("a slow reopening keeps the segments that it reads", () => {
  const { world, promised } = closedOnA();
  world.create("a", "busy", ["a"]);
  let delayed = "";
  const { clock } = world.at("a");
  const disk = diskOfA(world);
  const open = disk.open.bind(disk);
  let resume = (): void => expect.fail("the reopening has not begun");
  const spy = vi.spyOn(disk, "open").mockImplementation((path, mode, done) => {
    if (mode !== "read" || !path.endsWith(".segment")) return open(path, mode, done);
    delayed = path;
    spy.mockRestore();
    resume = () => clock.setImmediate(() => open(path, mode, done));
  });
  world.send("b", "a", OLD_HEARTBEAT);
  world.run(200);
  for (const value of upTo(40)) world.write("a", "busy", value, LARGE);
  expect(world.at("a").virtualDisk.paths).toContain(delayed);
  resume();
  world.until("reopened", () => world.node("a", "g").running !== null);
  expect([world.promisesOf("a"), world.warnings("a")]).toEqual([promised, ""]);
});

test.each([false, true])("reopening reads only the group's own entries (restarted: %s)", (restarts) => {
  const world = new PlacedWorld("ab");
  world.create("a", "busy", ["a"]);
  world.fill("a", "g", 2, ["a"]);
  for (const value of [3, 4, 5]) {
    world.write("a", "busy", value, LARGE);
    world.write("a", "g", value);
  }
  world.changeGroup("a", "g", { add: "b" });
  world.changeGroup("b", "g", { remove: "a" });
  world.run(3000);
  const promised = world.promisesOf("a");
  world.awaitClosed("a");
  if (restarts) world.restart("a");
  world.run(3000);
  const disk = diskOfA(world);
  const open = disk.open.bind(disk);
  const reads: { mock: { calls: [number, number, ...unknown[]][] } }[] = [];
  vi.spyOn(disk, "open").mockImplementation((path, mode, done) =>
    open(path, mode, (error, file) => {
      if (file !== null && path.endsWith(".segment")) reads.push(vi.spyOn(file, "read"));
      done(error, file);
    }),
  );
  world.reopen("b", "a");
  const bytes = reads.flatMap(({ mock }) => mock.calls).reduce((sum, [, length]) => sum + length, 0);
  expect(world.promisesOf("a")).toEqual(promised);
  expect(bytes).toBeGreaterThan(0);
  expect(bytes).toBeLessThan(4096);
});

test.each([".segment", ".snapshot"])("the program's node and its calls survive an error in reading a %s file", async (suffix) => {
  const { world } = closedOnA();
  const api = createHostApi(world.at("a").host);
  const node = api.group("g") ?? expect.fail();
  const call = node.propose(commandOf(13), { timeoutMs: 60_000 });
  let errors = 0;
  world.at("a").virtualDisk.before = (kind, path) => (kind === "read" && path.endsWith(suffix) && ++errors === 1 ? "EIO" : null);
  world.changeGroup("b", "g", { add: "a" });
  world.run(1000);
  expect([errors > 1, api.group("g") === node, node.status().state]).toEqual([true, true, "running"]);
  expect(await call).toMatchObject({ result: commandOf(13) });
});

test("a failed reopening is repeated only for a further message, and ever more rarely", () => {
  const { world } = closedOnA();
  let attempts = 0;
  world.at("a").virtualDisk.before = (kind, path) =>
    kind === "read" && path.endsWith(".segment") && ++attempts > 0 ? "EIO" : null;
  world.send("b", "a", OLD_HEARTBEAT);
  world.run(30_000);
  expect(attempts).toBe(1);
  for (const _ of upTo(200)) {
    world.send("b", "a", OLD_HEARTBEAT);
    world.run(200);
  }
  // At once, and after delays of 2, 4, 8 and 16 seconds.
  expect(attempts).toBe(6);
});

test("a host that missed the move does not report itself as a running voter once it has closed the group", () => {
  const world = new PlacedWorld("abcdef");
  world.fill("b", "g", 2, ["a", "b", "c"]);
  world.kill("a");
  world.changeGroup("b", "g", { add: "def" });
  world.changeGroup("d", "g", { remove: "abc" });
  for (const _ of ["closes the group", "finds it closed"]) {
    world.restart("a");
    world.awaitClosed("a");
    expect([...world.at("a").host.closedReports]).toMatchObject([{ isRunning: false }]);
  }
});

test.each(["open", "closed", "missed the move"])("an offline backup warns of a former member's copy (%s)", (mode) => {
  const world = new PlacedWorld("abc");
  world.fill("b", "g", 2, ["a", "b", "c"]);
  if (mode === "missed the move") world.kill("a");
  world.changeGroup("b", "g", { remove: "a" });
  world.run(mode === "missed the move" ? 30_000 : 2000);
  if (mode === "missed the move") world.restart("a");
  if (mode !== "open") world.awaitClosed("a");
  const warnings = ["a", "b"].map((name) => {
    world.kill(name);
    return world.finish(stateInDirectory(world.at(name).virtualDisk.mount(), { uncommitted: true, group: "g" })).warning;
  });
  expect(warnings).toEqual([expect.stringContaining("former member of this group"), undefined]);
});
