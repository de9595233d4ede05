/** What hosts do with objects in shards, and with the objects that have groups beside them, one scenario each. */
import { describe, expect, test, vi } from "vitest";
import { defineMachine } from "../../../../src/index.js";
import { shardIndexOf } from "../../../../src/runtime/host/list/shards.js";
import { createTestHosts } from "../../../../src/testing.js";
import { oldMembers } from "../../old-members.js";
import { KINDS, ObjectHosts, org } from "./object-hosts.js";

const MISSING = { reason: "groupNotFound", outcome: "not-executed" };
const ONE_SHARD = { objects: KINDS, shards: { org: 1, user: 1 } };
const STRICT = { failOnError: true };
const namesOf = (count: number): string[] => Array.from({ length: count }, (_, index) => `n${index}`);

describe("the number of shards", () => {
  test("is 16, and each is created by the first command that needs it", async () => {
    const world = new ObjectHosts("abc");
    const { org } = world.on("a").objects;
    await expect(world.settled(org("acme").tickets())).rejects.toMatchObject(MISSING);
    expect(world.groupsOf("a")).toEqual([]);
    await world.settled(Promise.all(namesOf(100).map((name) => org(name).open("t"))));
    expect(new Set(world.groupsOf("a"))).toEqual(new Set(Array.from({ length: 16 }, (_, index) => `/org/${index}/16`)));
  });

  test("is that of the first shard, even if hosts with other numbers create objects at once", async () => {
    const world = new ObjectHosts("abc", { each: (name) => ({ shards: { org: { a: 2, b: 8 }[name] } }) });
    const open = (name: string) => Promise.all(Array.from("abc", (at) => world.on(at).objects.org(name).open(at)));
    for (const positions of await world.settled(Promise.all(namesOf(10).map(open))))
      expect(positions.sort((a, b) => a - b)).toEqual([1, 2, 3]);
    expect(new Set(world.groupsOf("a").map((name) => name.split("/")[3])).size).toBe(1);
  });

  test("can change once all shards have been removed, which needs force", async () => {
    await using cluster = await createTestHosts({ objects: KINDS, shards: { org: 1 } }, STRICT);
    await cluster.host("a").objects.org("acme").open("t");
    const b = await cluster.restart("b", { shards: { org: 2 } });
    expect(await b.objects.org("acme").open("u")).toBe(2);
    await expect(b.removeGroup("/org/0/1")).rejects.toThrow("deletes all its objects: to do that, pass force");
    await b.removeGroup("/org/0/1", { force: true });
    await expect(b.objects.org("acme").tickets()).rejects.toMatchObject(MISSING);
    expect(await b.objects.org("acme").open("v")).toBe(1);
    expect(b.status().groups.map(({ name }) => name)).toEqual(["/org/1/2"]);
  });
});

describe("a host whose objects take a third of its memory", () => {
  test("warns, refuses only new objects of the kind that has filled it, and recovers after removals", async () => {
    const world = new ObjectHosts("a", { options: ONE_SHARD });
    world.at("a").heap = { memoryLimit: 600_000, read: () => null, close: () => undefined };
    world.restart("a");
    const host = world.on("a");
    const { org, user } = host.objects;
    async function fill(names: readonly string[]): Promise<void> {
      await world.settled(Promise.all(names.map((name) => org(name).open("x".repeat(10_000)))));
      await world.pass(300);
    }
    const names = namesOf(21);
    await fill(names.slice(0, 14));
    expect(host.status().host.warnings).toEqual([]);
    await fill(names.slice(14, 17));
    expect(host.status().host.warnings).toEqual([expect.stringContaining("its leaders refuse new ones")]);
    await fill(names.slice(17));
    const full = {
      code: "overloaded",
      reason: "clusterFull",
      outcome: "not-executed",
      message: expect.stringContaining('"org"'),
    };
    await expect(world.settled(org("new").open("t"))).rejects.toMatchObject(full);
    expect(await world.settled(Promise.all([org("n0").open("u"), user("ada").deliver("one")]))).toEqual([2, 1]);
    await world.settled(Promise.all(names.slice(10).map((name) => org.remove(name))));
    await world.pass(300);
    expect([await world.settled(org("new").open("t")), host.status().host.warnings]).toEqual([1, []]);
  });
});

describe("a neighbor in the same shard", () => {
  test("does not make a watch run again, or end it", async () => {
    const query = vi.fn<(state: { count: number }) => number>((state) => state.count);
    const counter = defineMachine({
      version: 1,
      initial: { count: 0 },
      commands: { add: (state) => ++state.count },
      queries: { count: (state) => query(state) },
    });
    await using cluster = await createTestHosts({ objects: { counter }, shards: { counter: 1 } }, STRICT);
    const { objects } = cluster.host("a");
    await objects.counter("ada").add();
    await using watch = objects.counter.watch("ada", "count");
    await watch.next();
    const next = watch.next();
    await cluster.advance(100);
    query.mockClear();
    for (let count = 0; count < 20; count += 1) await objects.counter("bob").add();
    await objects.counter.remove("bob");
    expect(query).not.toHaveBeenCalled();
    await objects.counter("ada").add();
    expect((await next).value).toBe(2);
  });

  test("keeps a call waiting behind its flood only if they have the same caller", async () => {
    const world = new ObjectHosts("a", { options: ONE_SHARD });
    const { org } = world.on("a").objects;
    await world.settled(org("quiet").open("t"));
    async function overtakes(options: { readonly caller?: string }): Promise<boolean> {
      const order: string[] = [];
      const open = (name: string) => org(name, options).open("t");
      await world.settled(
        Promise.all([...Array<string>(500).fill("flooded"), "quiet"].map((name) => open(name).then(() => order.push(name)))),
      );
      return order.indexOf("quiet") < 250;
    }
    expect([await overtakes({}), await overtakes({ caller: "same" })]).toEqual([true, false]);
  });

  test("keeps its keys, timers and events when an object is removed with its own", async () => {
    await using cluster = await createTestHosts(ONE_SHARD, STRICT);
    const { org } = cluster.host("a").objects;
    for (const name of ["gone", "kept"]) {
      expect(await org(name, { key: "k" }).open("t")).toBe(1);
      await org(name).assign("t", "ada");
      await org(name).remindLater(60_000);
    }
    await org.remove("gone");
    await expect(org.remove("gone")).rejects.toMatchObject(MISSING);
    async function contentsOf(name: string) {
      await org(name).open("u");
      const position = await org(name, { key: "k" }).open("t");
      return [position, (await org.admin(name).timers()).length, (await org.admin(name).events()).length];
    }
    expect(await contentsOf("gone")).toEqual([2, 0, 0]);
    expect(await contentsOf("kept")).toEqual([1, 1, 1]);
  });
});

describe("an object that destroys itself", () => {
  test("is missing, ends its watches, and loses its timers, but a timer can make it expire", async () => {
    await using cluster = await createTestHosts(ONE_SHARD, STRICT);
    const host = cluster.host("a");
    const { org } = host.objects;
    await org("acme").open("t");
    await org("acme").closeLater(60_000);
    await org("acme").remindLater(120_000);
    await using watch = org.watch("acme", "tickets");
    await watch.next();
    await cluster.skip(60_000);
    expect((await watch.next()).done).toBe(true);
    await expect(org("acme").tickets()).rejects.toMatchObject(MISSING);
    await cluster.skip(60_000);
    expect([await org.list(), await host.locate("org/acme")]).toEqual([[], null]);
  });

  test("ends a watch even if its successor has the same state at once", async () => {
    await using cluster = await createTestHosts(ONE_SHARD, STRICT);
    const { org } = cluster.host("a").objects;
    await org("acme").open("t");
    await using watch = org.watch("acme", "tickets");
    await watch.next();
    await Promise.all([org("acme").close(), org("acme").open("t")]);
    expect([await org("acme").tickets(), (await watch.next()).done]).toEqual([["t"], true]);
  });

  test("leaves its keys, its counters and its events, in order, to its successor", async () => {
    await using cluster = await createTestHosts(ONE_SHARD, STRICT);
    const { org } = cluster.host("a").objects;
    await org("acme").open("s");
    await org("acme", { key: "k" }).open("t");
    await org("acme").assign("t", "ada");
    await org("acme").remindLater(60_000);
    await org("acme").close("bob");
    expect(await org("acme", { key: "k" }).open("t")).toBe(2);
    expect(await org.list()).toEqual([]);
    expect(await org("acme").open("u")).toBe(1);
    expect(await org("acme").remindLater(60_000)).toBe(2);
    await org("acme").assign("u", "eve");
    const handled: string[] = [];
    for (const { objects } of cluster.hosts) objects.org.handle({ assigned: ({ to }) => handled.push(to) });
    await cluster.until(() => handled.length === 3);
    expect(handled).toEqual(["ada", "bob", "eve"]);
  });
});

test("the calls that take the name of a group also take that of an object in a shard", async () => {
  await using cluster = await createTestHosts({ ...ONE_SHARD, placement: { replicas: 3 } }, { ...STRICT, hosts: 4 });
  await cluster.host("a").objects.org("neighbor").open("t");
  const shard = await cluster.host("a").locate("/org/0/1");
  for (const host of cluster.hosts) {
    const routed = org.at(host.route("org/acme") as never);
    await expect(routed.open("t")).rejects.toMatchObject(MISSING);
    await expect(routed.tickets()).rejects.toMatchObject(MISSING);
    await expect(host.removeGroup("org/acme")).rejects.toMatchObject({ reason: "groupNotFound" });
    expect(await host.locate("org/acme")).toBeNull();
    await host.objects.org("acme").open("t");
    expect([await routed.open("u"), await routed.tickets()]).toEqual([2, ["t", "u"]]);
    expect(await host.locate("org/acme")).toEqual({ voters: shard?.voters, local: shard?.voters.includes(host.id) });
    expect(host.group("org/acme")).toBeNull();
    await host.removeGroup("org/acme");
    expect(await host.objects.org.list()).toEqual(["neighbor"]);
  }
  expect(await cluster.leader("org/neighbor")).toBe(await cluster.leader("/org/0/1"));
});

describe("objects that have groups", () => {
  /** Host c has not been upgraded, so these objects get groups. `upgrade` restarts it. */
  async function start(hosts: string, ...names: string[]) {
    const old = oldMembers("c");
    const world = new ObjectHosts(hosts, { options: { shards: { org: 2 }, placement: { replicas: 3 } } });
    for (const name of names) await world.settled(world.on("a").objects.org(name).open("old"));
    function upgrade(): void {
      old.clear();
      world.restart("c");
    }
    return { world, upgrade, org: world.on("a").objects.org };
  }

  test("keep them after the upgrade, and are listed in pages with the others", async () => {
    const { world, upgrade, org } = await start("abc", "b", "d1", "é");
    upgrade();
    const names = ["a", "b", "c", "d", "d1", "d2", "e", "é", "🛒", "\uffff"];
    const positions = await world.settled(Promise.all(names.map((name) => org(name).open("new"))));
    expect(positions).toEqual([1, 2, 1, 1, 2, 1, 1, 2, 1, 1]);
    expect(world.groupsOf("a")).toEqual(["/org/0/2", "/org/1/2", "org/b", "org/d1", "org/é"]);
    const pages = [{}, { limit: 3 }, { after: "c", limit: 3 }, { prefix: "d" }, { prefix: "d", after: "d1" }, { after: "é" }];
    const listed = await world.settled(Promise.all(pages.map((page) => org.list(page))));
    expect(listed).toEqual([names, ["a", "b", "c"], ["d", "d1", "d2"], ["d", "d1", "d2"], ["d2"], ["🛒", "\uffff"]]);
    for (const page of [{ limit: 0 }, { limit: 1_000_001 }, { prefix: 7 }, { after: "\ud800" }, { after: "x".repeat(256) }])
      await expect(org.list(page as never)).rejects.toMatchObject({ code: "invalidArgument" });
  });

  test("are found by a host that has missed both their creation and that of their shard", async () => {
    const { world, upgrade, org } = await start("abcd");
    world.close("d");
    await world.settled(org("acme", { timeoutMs: 20_000 }).open("old"));
    const heal = world.partition(["d"], ["a", "b", "c"]);
    upgrade();
    world.start("d");
    world.until("d is open", () => world.at("d").opened);
    const opened = world.on("d").objects.org("acme", { timeoutMs: 20_000 }).open("new");
    heal();
    await world.settled(Promise.all([opened, ...namesOf(4).map((name) => org(name).open("t"))]));
    expect(await world.settled(org("acme").tickets())).toEqual(["old", "new"]);
  });

  test("move to their shard with the command that has waited for their removal", async () => {
    const { world, upgrade, org } = await start("abcde", "acme");
    upgrade();
    const voters = (await world.settled(world.on("a").locate("org/acme")))?.voters ?? [];
    const down = voters.filter((name) => name !== "a").slice(0, 2);
    for (const name of down) world.kill(name);
    await world.pass(5000);
    await expect(world.settled(org.remove("acme"))).rejects.toMatchObject({ code: "timeout", outcome: "unknown" });
    const opened = org("acme", { timeoutMs: 20_000 }).open("new");
    await world.pass(1000);
    expect(world.groupsOf("a").filter((name) => name.startsWith("/"))).toEqual([]);
    for (const name of down) world.start(name);
    expect(await world.settled(opened)).toBe(1);
    expect(world.groupsOf("a")).toEqual([`/org/${shardIndexOf("acme", 2)}/2`]);
  });

  test("can destroy themselves after the upgrade, and keep their groups until they are removed", async () => {
    const { world, upgrade, org } = await start("abc", "acme");
    await expect(world.settled(org("acme").close())).rejects.toThrow("this.destroy");
    upgrade();
    await world.settled(org("other").open("t"));
    await world.settled(org("acme").close());
    await expect(world.settled(org("acme").tickets())).rejects.toMatchObject(MISSING);
    expect(world.groupsOf("a")).toContain("org/acme");
    expect(await world.settled(org("acme").open("new"))).toBe(1);
    await world.settled(org("acme").close());
    expect(await world.settled(org.list())).toEqual(["acme", "other"]);
    await world.settled(org.remove("acme"));
    expect([await world.settled(org.list()), world.groupsOf("a").includes("org/acme")]).toEqual([["other"], false]);
  });
});

test("a host that has restarted sends its calls elsewhere until its replica has caught up", async () => {
  const world = new ObjectHosts("abc", { options: ONE_SHARD });
  const open = (at: string) => world.settled(world.on(at).objects.org("acme").open(at));
  await open("a");
  world.close("c");
  for (let count = 0; count < 50; count += 1) await open("a");
  world.start("c");
  const replica = () => world.at("c").host.find("/org/0/1")?.node;
  world.until("c hears from the leader", () => replica()?.leader() != null);
  const accepted = vi.spyOn(world.node("c", "/org/0/1").proposals, "add");
  expect([await open("c"), accepted.mock.calls.length]).toEqual([52, 0]);
  await world.pass(1000);
  expect([await open("c"), accepted.mock.calls.length]).toEqual([53, 1]);
});

test("the log in memory does not grow with the size of a shard", async () => {
  const budget = 64 * 1024;
  const world = new ObjectHosts("a", { options: { ...ONE_SHARD, snapshotLogBytes: budget / 2, maxTrailingBytes: budget / 2 } });
  let longest = 0;
  for (const name of namesOf(200)) {
    await world.settled(world.on("a").objects.org(name).open("x".repeat(4096)));
    await world.pass(100);
    longest = Math.max(longest, world.node("a", "/org/0/1").status().logBytesInMemory);
  }
  expect(longest).toBeLessThan(1.5 * budget);
});
