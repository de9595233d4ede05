/** Groups that run on some hosts: every host can say where, and a host without a replica never poses as one. */
import { describe, expect, test, vi } from "vitest";
import type { RaftHost, RaftNode } from "../../../src/index.js";
import { submitTransfer } from "../../../src/runtime/group/requests.js";
import { decodePayload } from "../../../src/runtime/wire/payload.js";
import { counter, define, Fleet } from "./fleet.js";

const NO_REPLICA = { reason: "noReplica", retry: "elsewhere", outcome: "not-executed" };
type Node = RaftNode<ReturnType<typeof counter>>;

/** g0 runs on a, b and c. */
function start(names = "abcde", groups = 1, options = {}) {
  const seen = { surveys: 0, wakes: 0, warnings: [] as string[] };
  const release = { stateMachine: counter as never };
  const fleet = new Fleet(names, groups, {
    options,
    each: () => release,
    sent: (_from, payload) => {
      if (payload.ok && payload.kind === "groupsQuery") seen.surveys += 1;
    },
    happened(_host, _group, event) {
      if (event.type === "awake") seen.wakes += 1;
      if (event.type === "warning") seen.warnings.push(event.message);
    },
  });
  const nodeOn = (name: string, group = "g0") => fleet.api(name).group(group) as Node;
  const add = (name: string, group = "g0") => fleet.settled(counter.client(nodeOn(name, group)).add());
  function deploy(hosts: string, more: object): void {
    release.stateMachine = define(more) as never;
    for (const name of hosts) {
      fleet.close(name);
      fleet.start(name);
      fleet.run(2000);
    }
  }
  const warningsOn = (name: string) => fleet.at(name).events.flatMap((event) => (event.type === "warning" ? event.message : []));
  return { fleet, release, seen, nodeOn, add, deploy, warningsOn };
}

describe("a host without a replica", () => {
  test.each([
    ["never had one", "e"],
    ["has just lost it", "c"],
  ])("sends callers elsewhere if it %s", async (_title, name) => {
    const { fleet, nodeOn, add } = start();
    fleet.move("a", "g0", { add: "d", remove: "c" });
    const client = counter.client(nodeOn(name));
    await expect(add(name)).rejects.toMatchObject({ ...NO_REPLICA, code: "timeout" });
    await expect(fleet.settled(nodeOn(name).openSession())).rejects.toMatchObject(NO_REPLICA);
    for (const consistency of ["stale", "linearizable", { atLeast: 0 }, { atLeast: 1 }] as const)
      await expect(fleet.settled(client.read(() => 1, { consistency }))).rejects.toMatchObject(NO_REPLICA);
    await expect(nodeOn(name).membership.remove("a")).rejects.toMatchObject(NO_REPLICA);
    await expect(nodeOn(name).transferLeadership()).rejects.toMatchObject(NO_REPLICA);
    expect(await add("a")).toBe(1);
  });

  test("completes the calls and watches that wait while it is added", async () => {
    const { fleet, nodeOn } = start();
    const calls = Promise.all([counter.client(nodeOn("d")).add(), counter.watch(nodeOn("d"), () => "seen").next()]);
    await fleet.pass(500);
    fleet.move("a", "g0", { add: "d" });
    expect(await fleet.settled(calls)).toMatchObject([1, { value: "seen" }]);
  });

  test.each(["a", "c"])("ends its watches when the group leaves, under the leader %s", async (leader) => {
    const { fleet, nodeOn } = start();
    fleet.transfer("a", "g0", leader);
    const watch = counter.watch(nodeOn("c"), ({ count }) => count);
    await fleet.settled(watch.next());
    const next = watch.next();
    await fleet.pass(100);
    fleet.move("a", "g0", { add: "d", remove: "c" });
    await expect(fleet.settled(next)).rejects.toMatchObject(NO_REPLICA);
  });

  test("reports joining if it was down during the move, even if its former peers are gone, and keeps its log", async () => {
    const { fleet, nodeOn, add } = start("abcdef");
    await add("c");
    const { lastLogIndex, currentTerm } = nodeOn("c").status();
    fleet.kill("c");
    fleet.run(3000);
    fleet.move("a", "g0", { add: "def", remove: "abc" });
    fleet.run(15_000);
    for (const name of "ab") fleet.kill(name);
    fleet.start("c");
    fleet.run(1000);
    expect(nodeOn("c").status()).toMatchObject({ state: "joining", lastLogIndex, currentTerm });
    fleet.move("d", "g0", { add: "c" });
    expect(await add("c")).toBe(2);
  });

  test("keeps an existing handle through the group's arrival, departure and return", async () => {
    const { fleet, nodeOn, add } = start();
    const handled: number[] = [];
    const node = nodeOn("d");
    counter.handle(node, { added: (count) => handled.push(count) });
    for (const round of [1, 2]) {
      await fleet.pass(6000);
      fleet.move("a", "g0", { add: "d" });
      fleet.transfer("a", "g0", "d");
      await add("a");
      await expect.poll(() => fleet.pass(200).then(() => handled.at(-1))).toBe(round);
      const removal = node.membership.remove("d");
      // The handler must also see the moment at which the node still leads, but is no longer a member.
      while (node.status().role === "leader") await new Promise((next) => setImmediate(next, fleet.run(0.2)));
      await fleet.settled(removal);
    }
  });
});

describe("locate", () => {
  test("gives the voters on every host, from a cache until it is refreshed", async () => {
    const { fleet, seen } = start();
    const locate = (name: string, refresh = false) => fleet.settled(fleet.api(name).locate("g0", { refresh }));
    expect(await locate("a")).toEqual({ voters: ["a", "b", "c"], local: true });
    expect(seen.surveys).toBe(0);
    expect(await locate("e")).toEqual({ voters: ["a", "b", "c"], local: false });
    fleet.move("a", "g0", { add: "d", remove: "c" });
    expect((await locate("e"))?.voters).toEqual(["a", "b", "c"]);
    expect((await locate("e", true))?.voters).toEqual(["a", "b", "d"]);
    fleet.move("a", "g0", { add: "e", remove: "ab" });
    expect(await locate("c")).toEqual({ voters: ["d", "e"], local: false });
  });

  test("tells an absent group from one that this host has not heard of, without a survey", async () => {
    const { fleet, seen } = start();
    expect(await fleet.settled(fleet.api("e").locate("new"))).toBeNull();
    expect(seen.surveys).toBe(0);
    const heals = Array.from("abcd", (name) => fleet.network.cut(`${name}:7000`, "e:7000"));
    fleet.run(5000);
    fleet.create("a", "new", ["a"]);
    await expect(fleet.settled(fleet.api("e").locate("new"))).rejects.toMatchObject({ code: "timeout" });
    const location = fleet.api("e").locate("new");
    for (const heal of heals) heal();
    expect(await fleet.settled(location)).toEqual({ voters: ["a"], local: false });
  });

  test("shares one survey among its callers, and does not wait for a silent host", async () => {
    const { fleet, seen } = start("abcde", 2);
    fleet.at("c").clock.pause();
    const before = fleet.now;
    await fleet.settled(Promise.all(["g0", "g1", "g0"].map((name) => fleet.api("e").locate(name, { refresh: true }))));
    expect(fleet.now - before).toBeLessThan(0.1);
    expect(seen.surveys).toBe(4);
  });

  test("does not report a group as without hosts while a host that may have it is silent or cannot open it", async () => {
    const { fleet, release } = start();
    fleet.create("c", "moved", ["c"]);
    fleet.run(1000);
    fleet.move("c", "moved", { add: "d", remove: "c" });
    await fleet.settled(fleet.api("a").membership.remove("c"));
    fleet.run(1000);
    fleet.kill("d");
    await expect(fleet.settled(fleet.api("e").locate("moved"))).rejects.toThrow("d did not respond");
    release.stateMachine = (() => expect.unreachable()) as never;
    fleet.start("d");
    fleet.run(2000);
    for (const name of "de") await expect(fleet.settled(fleet.api(name).locate("moved"))).rejects.toThrow("could not open it");
    release.stateMachine = counter as never;
    fleet.kill("d");
    fleet.start("d");
    fleet.run(2000);
    expect(await fleet.settled(fleet.api("e").locate("moved"))).toEqual({ voters: ["d"], local: false });
  });

  test("does not route calls to a local replica that has failed", async () => {
    const { fleet } = start();
    fleet.node("a", "g0").fail("its machine threw");
    expect(await fleet.settled(fleet.api("a").locate("g0"))).toEqual({ voters: ["a", "b", "c"], local: false });
  });

  test("does not disturb the check of a removal, which returns its warning", async () => {
    const { fleet } = start();
    fleet.create("a", "lone", ["d"]);
    fleet.run(1000);
    const host = fleet.api("e");
    const [{ warnings }] = await fleet.settled(
      Promise.all([host.membership.remove("d", { force: ["lone"] }), host.locate("g0")]),
    );
    expect(warnings).toEqual([expect.stringContaining('gives up group "lone"')]);
    expect(await fleet.settled(host.locate("lone"))).toEqual({ voters: [], local: false });
  });
});

describe("onReplica", () => {
  test("runs for each replica that is open or arrives, and cleans up when it leaves, fails, is removed or closes", async () => {
    const { fleet } = start("abcde", 4);
    const host = fleet.api("c");
    const calls: string[] = [];
    host.onReplica((_node, name) => calls.push(`+${name}`) && (() => calls.push(`-${name}`)));
    const after = async (_action: unknown) => fleet.pass(500).then(() => calls.splice(0).sort().join(" "));
    expect(await after(null)).toBe("+g0 +g1 +g2");
    expect(await after(fleet.move("a", "g0", { remove: "c" }))).toBe("-g0");
    expect(await after(fleet.move("a", "g0", { add: "c" }))).toBe("+g0");
    expect(await after(fleet.node("c", "g1").fail("its machine threw"))).toBe("-g1");
    expect(await after(host.removeGroup("g2"))).toBe("-g2");
    await fleet.settled(host.close());
    expect(calls).toEqual(["-g0"]);
  });

  test("waits for a cleanup before it runs again, reports errors, and cannot keep a host from closing", async () => {
    const { fleet, warningsOn } = start();
    const host = fleet.api("c");
    const hook = vi.fn<() => object>(() => ({ [Symbol.asyncDispose]: () => new Promise(() => undefined) }));
    host.onReplica(hook);
    host.onReplica(() => Promise.reject(new Error("no database")));
    await fleet.pass(100);
    fleet.move("a", "g0", { remove: "c" });
    fleet.move("a", "g0", { add: "c" });
    await fleet.pass(100);
    expect(hook).toHaveBeenCalledOnce();
    expect(warningsOn("c")).toContain('the hook of onReplica failed for group "g0": no database');
    await fleet.settled(host.close());
  });
});

describe("readiness", () => {
  function readinessAfter(fleet: Fleet, ms: number, host: RaftHost) {
    host.readiness();
    fleet.run(ms);
    return host.readiness();
  }

  test("wakes no idle group", () => {
    const { fleet, seen } = start("abc", 6);
    seen.wakes = 0;
    expect(readinessAfter(fleet, 20_000, fleet.api("a"))).toEqual({ ready: true, reason: null });
    expect(seen.wakes).toBe(0);
  });

  test.each([3_600_000, 0])("waits until a restarted host has caught up, with idleHeartbeatMs %i", async (idleHeartbeatMs) => {
    const { fleet, add, nodeOn } = start("abc", 2, { idleHeartbeatMs });
    fleet.transfer("a", "g0", "a");
    fleet.close("c");
    await add("a");
    // Heartbeats arrive, but entries do not.
    const { peers } = fleet.node("a", "g0").hostProcess;
    const send = peers.send.bind(peers);
    const lossy = vi.spyOn(peers, "send").mockImplementation((name, payload, channel) => {
      const decoded = decodePayload(payload);
      const isLost = decoded.ok && decoded.kind === "message" && decoded.group > 0 && decoded.message.type === "AppendEntries";
      return isLost || send(name, payload, channel);
    });
    fleet.start("c");
    fleet.run(100);
    expect(readinessAfter(fleet, 20_000, fleet.api("c")).reason).toContain('"g0"');
    lossy.mockRestore();
    fleet.until("c is ready", () => fleet.api("c").readiness().ready);
    expect(nodeOn("c").status().lastApplied).toBe(nodeOn("a").status().lastApplied);
  });

  test("waits longer for a group whose leader only this host cannot reach", () => {
    const { fleet } = start("abc");
    fleet.result((done) => submitTransfer(fleet.at("a").host.root, "b", 5000, done));
    fleet.transfer("a", "g0", "a");
    fleet.close("c");
    fleet.network.cut("a:7000", "c:7000");
    fleet.start("c");
    fleet.run(100);
    expect(readinessAfter(fleet, 30_000, fleet.api("c")).reason).toContain('"g0"');
    expect(readinessAfter(fleet, 40_000, fleet.api("c")).ready).toBe(true);
  });

  test("tolerates a failed tenant and one without a quorum, but not a host on which most have failed", () => {
    const { fleet } = start("abc", 4);
    for (const name of "abc") fleet.node(name, "g0").fail("its machine threw");
    for (const name of "bc") fleet.node(name, "g1").fail("its machine threw");
    fleet.run(3000);
    expect(readinessAfter(fleet, 2000, fleet.api("a")).reason).toContain('group "g1"');
    expect(readinessAfter(fleet, 10_000, fleet.api("a")).ready).toBe(true);
    fleet.node("b", "g2").fail("its machine threw");
    expect(readinessAfter(fleet, 1000, fleet.api("b")).reason).toContain("most replicas");
  });
});

describe("a group that is created during a deploy", () => {
  const second = {
    version: 2,
    initial: { count: 200 },
    migrations: { 2: (state: { count: number }) => void Object.assign(state, { count: state.count + 100 }) },
  };

  test("starts with heldInitial, even while a member is down, serves after a rollback, and is migrated later", async () => {
    const { fleet, deploy, add, seen } = start("abc", 0);
    deploy("abc", { ...second, holdAtVersion: 1, heldInitial: { count: 0 } });
    fleet.close("c");
    fleet.create("a", "g0");
    expect(await add("a")).toBe(1);
    fleet.start("c");
    fleet.run(2000);
    deploy("abc", {});
    expect(await add("a")).toBe(2);
    deploy("abc", second);
    expect(await add("a")).toBe(103);
    expect(seen.warnings).toEqual([]);
  });

  test("starts at the new version without heldInitial, with a warning", async () => {
    const { fleet, deploy, add, nodeOn } = start("abc", 0);
    deploy("abc", { ...second, holdAtVersion: 1 });
    fleet.create("a", "g0");
    expect(await add("a")).toBe(201);
    expect(nodeOn("a").status().warnings).toEqual([expect.stringContaining("heldInitial")]);
  });

  test("refuses heldInitial without a hold", () => {
    for (const holdAtVersion of [undefined, 2])
      expect(() => define({ ...second, holdAtVersion, heldInitial: { count: 7 } })).toThrow("heldInitial has no effect");
  });

  test.each(["a", "ab"])("starts at the old version while only %s have the new one, and is migrated later", async (hosts) => {
    const { fleet, deploy, add, seen } = start("abc", 0);
    deploy(hosts, second);
    for (const name of "uvwxyz") fleet.create("a", name);
    for (const name of "uvwxyz") expect(await add("a", name)).toBe(1);
    deploy("bc", second);
    for (const name of "uvwxyz") expect(await add("a", name)).toBe(102);
    expect(seen.warnings).toEqual([]);
  });

  test.each([
    ["ab", 201],
    ["a", 1],
  ])("serves on a majority if the release on %s lacks the step from the old version", async (hosts, count) => {
    const { fleet, deploy, add, release } = start("abc", 0);
    Object.assign(release, { priority: 5 });
    deploy(hosts, { ...second, migrations: {} });
    fleet.create("a", "g0");
    fleet.run(2000);
    expect(await add("b")).toBe(count);
  });

  test("waits for an old voter that is slow to open it", async () => {
    const { fleet, deploy, add } = start("abc", 0);
    deploy("ab", second);
    fleet.at("c").virtualDisk.faults.extraSyncMicros = 30_000;
    for (const name of "uvwxyz") {
      fleet.create("a", name);
      expect(await add("a", name)).toBe(1);
    }
  });

  test.each(["running", "down"])("serves its first command promptly with a third voter that is %s", async (third) => {
    const { fleet, deploy, add } = start("abc", 0);
    deploy("abc", second);
    fleet.at("c").virtualDisk.faults.extraSyncMicros = 5000;
    if (third === "down") fleet.kill("c");
    fleet.run(5000);
    for (const name of "uvwxyz") {
      const startedAt = fleet.now;
      fleet.create("a", name);
      expect(await add("a", name)).toBe(201);
      expect(fleet.now - startedAt).toBeLessThan(0.3);
    }
  });

  /** Host a is the first leader, and no transfer succeeds. */
  function createWithoutTransfers(hosts: string) {
    const started = start("abc", 0);
    const { fleet, deploy, release } = started;
    deploy(hosts, second);
    Object.assign(release, { priority: 5 });
    deploy("a", second);
    const { peers } = fleet.at("a").host.root.hostProcess;
    const send = peers.send.bind(peers);
    vi.spyOn(peers, "send").mockImplementation((name, payload, channel) => {
      const decoded = decodePayload(payload);
      return (decoded.ok && decoded.kind === "message" && decoded.message.type === "TimeoutNow") || send(name, payload, channel);
    });
    fleet.create("a", "g0");
    fleet.run(10_000);
    return started;
  }

  test("starts at the new version, with a warning, if a majority has it and the old voter cannot take over", async () => {
    const { add, seen } = createWithoutTransfers("b");
    expect(await add("a")).toBe(201);
    expect(seen.warnings).toContainEqual(expect.stringContaining("deploy with holdAtVersion and heldInitial"));
  });

  test("is not started by a canary even if no old voter can take over", () => {
    const { nodeOn } = createWithoutTransfers("");
    expect(nodeOn("a").status()).toMatchObject({ role: "leader", machine: { stateVersion: 0 } });
  });
});

test("a repeated member is refused, and removing an absent group has a reason", async () => {
  const { fleet } = start("abc", 0);
  await expect(fleet.settled(fleet.api("a").createGroup("h", { members: ["a", "b", "a"] }))).rejects.toThrow(
    "list each host once",
  );
  await expect(fleet.settled(fleet.api("a").removeGroup("h"))).rejects.toMatchObject({ reason: "groupNotFound", value: "h" });
});
