/** The rules of `host.objects`, one scenario each. test/sim/groups/random-objects.slow.test.ts checks them under random faults. */
import { beforeEach, describe, expect, test, vi } from "vitest";
import { CommandError, defineMachine, Rejection } from "../../../../src/index.js";
import { MAX_GROUPS } from "../../../../src/runtime/host/placement/capacity.js";
import { createTestMachine } from "../../../../src/testing.js";
import { oldMembers } from "../../old-members.js";
import { counter } from "../fleet.js";
import { HOMES, KINDS, ObjectHosts, org, storeObjectsIn, user } from "./object-hosts.js";

const MISSING = { reason: "groupNotFound", outcome: "not-executed" };
const PLACED = { options: { placement: { replicas: 3 } } };

describe.each(HOMES)("the first command to an object in a %s", (home) => {
  beforeEach(() => storeObjectsIn(home));

  test("creates one object, however many hosts send it", async () => {
    const world = new ObjectHosts("abcde", PLACED);
    const results = await world.settled(Promise.all(Array.from("abcdeabcde", (at) => world.on(at).objects.org("acme").open(at))));
    expect(results.sort((a, b) => a - b)).toEqual([1, 2, 3, 4, 5, 6, 7, 8, 9, 10]);
    expect(world.groupsOf("a")).toEqual([home === "shard" ? "/org/8/16" : "org/acme"]);
  });

  test("creates nothing if it throws, and neither does a query or a watch", async () => {
    const world = new ObjectHosts("abc");
    const { org } = world.on("a").objects;
    const rejection = await world.settled(
      org("acme")
        .assign("t", "ada")
        .catch((error: unknown) => error),
    );
    expect(rejection).toBeInstanceOf(Rejection);
    expect(rejection).toMatchObject({ message: "no such ticket", details: { org: "acme" } });
    await expect(world.settled(org("acme").crash())).rejects.toThrow(CommandError);
    await expect(world.settled(org("acme").tickets())).rejects.toMatchObject({ ...MISSING, value: "org/acme" });
    await expect(world.settled(org.watch("acme", "tickets").next())).rejects.toMatchObject(MISSING);
    await expect(world.settled(org.remove("acme"))).rejects.toMatchObject(MISSING);
    await expect(world.settled(org.admin("acme").timers())).rejects.toMatchObject(MISSING);
    expect(await world.settled(org.list())).toEqual([]);
  });

  test("is not one that cancels a timer or drops an event", async () => {
    const world = new ObjectHosts("abc");
    const admin = world.on("a").objects.org.admin("acme");
    await expect(world.settled(admin.cancelTimer(1))).rejects.toMatchObject(MISSING);
    await expect(world.settled(admin.dropEvent(1))).rejects.toMatchObject(MISSING);
    expect(world.groupsOf("a")).toEqual([]);
  });

  test("with a key reports a missing object instead of a rejection that a repetition would not get", async () => {
    const world = new ObjectHosts("abc");
    const { org } = world.on("a").objects;
    const assign = () => world.settled(org("acme", { key: "k" }).assign("t", "ada"));
    await expect(assign()).rejects.toMatchObject({ ...MISSING, cause: { name: "Rejection", message: "no such ticket" } });
    expect(await world.settled(org.list())).toEqual([]);
    await world.settled(org("acme").open("other"));
    await expect(assign()).rejects.toThrow(Rejection);
    await world.settled(org("acme").open("t"));
    await expect(assign()).rejects.toThrow(Rejection);
  });

  test("creates nothing if only its encoding is too large", async () => {
    const lengths = defineMachine({ version: 1, initial: {}, commands: { open: (_state, text: string) => text.length } });
    const world = new ObjectHosts("abc", { options: { maxEntryBytes: 4096, objects: { org: lengths } } });
    const { org } = world.on("a").objects;
    const call = org("acme").open("\u0001".repeat(1000));
    await expect(world.settled(call)).rejects.toMatchObject({ code: "tooLarge", outcome: "not-executed" });
    expect(await world.settled(org.list())).toEqual([]);
  });

  test("is not judged by the initial state on a host that has not heard of the object", async () => {
    const world = new ObjectHosts("abc");
    world.kill("c");
    await world.settled(world.on("a").objects.org("acme", { timeoutMs: 20_000 }).open("t"));
    world.start("c");
    world.until("c is open", () => world.at("c").opened);
    const { org } = world.on("c").objects;
    expect(world.groupsOf("c")).toEqual([]);
    const calls = [org("acme").assign("t", "ada"), org("acme").tickets(), org.list()];
    expect(await world.settled(Promise.all(calls))).toEqual([undefined, ["t"], ["acme"]]);
  });

  test("is not executed if its creation times out, or is aborted", async () => {
    const world = new ObjectHosts("abc");
    for (const name of "bc") world.kill(name);
    const [{ org }, abort] = [world.on("a").objects, new AbortController()];
    const aborted = org("acme", { signal: abort.signal }).open("t");
    abort.abort();
    await expect(aborted).rejects.toMatchObject({ code: "aborted", outcome: "not-executed" });
    await expect(world.settled(org("acme").open("t"))).rejects.toMatchObject({ code: "timeout", outcome: "not-executed" });
  });

  test("is refused for good by a full cluster, which keeps serving its objects", async () => {
    const world = new ObjectHosts("abc", { options: { maxGroups: 1 } });
    const host = world.on("a");
    await world.settled(host.objects.org("acme").open("t"));
    const full = { code: "overloaded", reason: "clusterFull", retry: "never", outcome: "not-executed" };
    await expect(world.settled(host.objects.org("other").open("t"))).rejects.toMatchObject(full);
    await expect(world.settled(host.createGroup("plain"))).rejects.toMatchObject(full);
    expect(await world.settled(host.objects.org("acme").open("u"))).toBe(2);
  });

  test("is not limited to the default number of groups", async () => {
    const world = new ObjectHosts("a");
    const { root } = world.at("a").host;
    Object.defineProperty(root.running?.runner.machine, "size", { value: MAX_GROUPS - 1 });
    expect(await world.settled(world.on("a").objects.org("acme").open("t"))).toBe(1);
  });
});

describe("names", () => {
  test.each(HOMES)("reach commands, timers, queries and handlers in a %s, also after a restart from snapshots", async (home) => {
    storeObjectsIn(home);
    const world = new ObjectHosts("abc", { options: { snapshotLogEntries: 2 } });
    const name = `a/${"é".repeat(124)}z`;
    await world.settled(world.on("a").objects.org(name).open("t"));
    await world.settled(world.on("a").objects.org(name).assign("t", "ada"));
    for (const each of ["x", "y", "z"]) await world.settled(world.on("a").objects.user(each).deliver("hello"));
    for (const each of "abc") world.restart(each);
    for (const { objects } of Array.from("abc", (each) => world.on(each)))
      objects.org.handle({ assigned: ({ to }, context) => objects.user(to).deliver(context.name) });
    await world.settled(world.on("a").objects.org(name).remindLater(0));
    await world.pass(2000);
    const { objects } = world.on("b");
    expect(await world.settled(objects.org(name).describe())).toEqual({ name, reminded: name });
    expect(await world.settled(objects.user("ada").inbox())).toEqual([name]);
    expect(await world.settled(Promise.all([objects.org.list(), objects.user.list()]))).toEqual([[name], ["ada", "x", "y", "z"]]);
  });

  test.each([
    ["", "must not be empty"],
    [7, "must be a string"],
    ["\ud800", "valid Unicode"],
    ["é".repeat(126), "1 to 255 bytes of UTF-8, not 256"],
  ])("are checked: %#", (name, words) => {
    expect(() => new ObjectHosts("a").on("a").objects.org(name as string)).toThrow(words);
  });

  test("of groups belong either to an object or to stateMachine", async () => {
    storeObjectsIn("group");
    const world = new ObjectHosts("abc", { options: { stateMachine: counter as never } });
    const host = world.on("a");
    const hooked: string[] = [];
    host.onReplica((_node, name) => void hooked.push(name));
    await world.settled(host.createGroup("org/plain"));
    await world.settled(host.objects.org("acme").open("t"));
    const { org } = host.objects;
    const taken = { code: "invalidArgument", reason: "groupExists", outcome: "not-executed" };
    const calls = [org("plain").open("t"), org("plain").crash(), org("plain").tickets(), host.createGroup("org/acme")];
    const errors = [...calls, org.remove("plain")].map((call) => call.catch((error: unknown) => error));
    expect(await world.settled(Promise.all(errors))).toMatchObject([taken, taken, taken, taken, MISSING]);
    expect(await world.settled(counter.at(host.route("org/plain") as never).add())).toBe(1);
    expect([await world.settled(org.list()), hooked]).toEqual([["acme"], ["org/plain"]]);
  });

  test("of other groups never lead an object's calls to those groups", async () => {
    const world = new ObjectHosts("abc", { options: { stateMachine: counter as never } });
    const host = world.on("a");
    const { org } = host.objects;
    const plain = ["/org/8/16", "org/plain"];
    for (const name of plain) await world.settled(host.createGroup(name));
    expect(await world.settled(org("plain").open("t"))).toBe(1);
    await expect(world.settled(org("acme").open("t"))).rejects.toMatchObject({ reason: "groupExists", value: "/org/8/16" });
    await expect(world.settled(host.route("org/acme").propose(Uint8Array.of(1)))).rejects.toMatchObject(MISSING);
    await expect(world.settled(org.remove("acme"))).rejects.toMatchObject(MISSING);
    await world.settled(org.remove("plain"));
    for (const name of plain) expect(await world.settled(counter.at(host.route(name) as never).add())).toBe(1);
  });

  test("of objects, and long ones, are accepted while a host is down", async () => {
    const world = new ObjectHosts("abcd");
    world.kill("d");
    const calls = () => [world.on("a").objects.org("acme").open("t"), world.on("b").createGroup("x".repeat(65))];
    await world.settled(Promise.all(calls()));
    await world.settled(world.on("c").removeGroup("x".repeat(65)));
    expect(await world.settled(world.on("c").objects.org.list())).toEqual(["acme"]);
  });

  test("are given to a test machine, and yield to a command or query called name", async () => {
    const machine = createTestMachine(org, { name: "acme" });
    await machine.client.open("t");
    await machine.client.assign("t", "ada");
    await machine.client.remind();
    await machine.handle({ assigned: (_payload, { name }) => expect(name).toBe("acme") });
    expect(await org.at(machine.deploy(org)).describe()).toEqual({ name: "acme", reminded: "acme" });
    await expect(createTestMachine(org).client.remind()).rejects.toThrow("pass name to createTestMachine");

    const withCommand = defineMachine({
      version: 1,
      initial: {},
      commands: {
        name: (): string => "the command",
        call(): string {
          return this.name();
        },
      },
    });
    const withQuery = defineMachine({
      version: 1,
      initial: {},
      commands: { none: () => undefined },
      queries: {
        name: (): string => "the query",
        call(): string {
          return this.name();
        },
      },
    });
    expect(await createTestMachine(withCommand, { name: "acme" }).client.call()).toBe("the command");
    expect(await withQuery.at(createTestMachine(withQuery, { name: "acme" })).call()).toBe("the query");
  });
});

describe.each(HOMES)("the removal of an object in a %s", (home) => {
  beforeEach(() => storeObjectsIn(home));

  test("ends the watches, and the next command starts from the initial state", async () => {
    const world = new ObjectHosts("abcde", PLACED);
    const { org } = world.on("a").objects;
    await world.settled(org("acme").open("t"));
    const watch = org.watch("acme", "tickets");
    expect(await world.settled(watch.next())).toMatchObject({ value: ["t"] });
    const [next] = await world.settled(Promise.all([watch.next(), world.on("b").objects.org.remove("acme")]));
    expect(next.done).toBe(true);
    expect(await world.settled(org("acme").open("u"))).toBe(1);
  });

  test("does not fail a command from a host that has yet to hear of it", async () => {
    const world = new ObjectHosts("abcd", PLACED);
    await world.settled(world.on("a").objects.org("acme").open("t"));
    const voters = (await world.settled(world.on("a").locate("org/acme")))?.voters ?? [];
    const [voter = "", outsider = ""] = [voters[0], Array.from("abcd").find((name) => !voters.includes(name))];
    const heals = voters.map((name) => world.network.cut(world.at(name).address, world.at(outsider).address));
    await world.settled(world.on(voter).objects.org.remove("acme", { timeoutMs: 20_000 }));
    const opened = world.on(outsider).objects.org("acme", { timeoutMs: 20_000 }).open("u");
    for (const heal of heals) heal();
    expect(await world.settled(opened)).toBe(1);
  });

  test("keeps a watch from showing both a late result of the removed object and the next object", async () => {
    const world = new ObjectHosts("abcd", PLACED);
    for (const ticket of "stuvw") await world.settled(world.on("a").objects.org("acme").open(ticket));
    const voters = (await world.settled(world.on("a").locate("org/acme")))?.voters ?? [];
    const outsider = Array.from("abcd").find((name) => !voters.includes(name)) as string;
    const { routing } = world.at(outsider).host;
    const delayed: Parameters<typeof routing.received>[] = [];
    const delay = vi.spyOn(routing, "received").mockImplementation((...note) => void delayed.push(note));
    const watch = world.on(outsider).objects.org.watch("acme", "tickets");
    const first = watch.next();
    await world.pass(100);
    const { org } = world.on(voters[0] as string).objects;
    await world.settled(org.remove("acme"));
    await world.settled(org("acme").open("new"));
    await world.pass(2500);
    delay.mockRestore();
    for (const note of delayed) routing.received(...note);
    await world.settled(first);
    const [next] = await world.settled(Promise.all([watch.next(), org("acme").open("newer")]));
    const seen = { group: [["new"], ["new", "newer"]], shard: [Array.from("stuvw"), undefined] };
    expect([(await first).value, next.value]).toEqual(seen[home]);
  });
});

describe("the removal of an object's group", () => {
  test("makes calls wait until it has finished", async () => {
    storeObjectsIn("group");
    const world = new ObjectHosts("abcde", PLACED);
    await world.settled(world.on("a").objects.org("acme").open("t"));
    const voters = (await world.settled(world.on("a").locate("org/acme")))?.voters ?? [];
    const { org } = world.on(voters[0] as string).objects;
    for (const name of voters.slice(1)) world.kill(name);
    await world.pass(5000);
    await expect(world.settled(org.remove("acme"))).rejects.toMatchObject({ code: "timeout", outcome: "unknown" });
    const waiting = { code: "timeout", outcome: "not-executed", message: expect.stringContaining("its removal has finished") };
    await expect(world.settled(org("acme").tickets())).rejects.toMatchObject(waiting);
    await expect(world.settled(org("acme").assign("t", "ada"))).rejects.toMatchObject(waiting);
    expect(await world.settled(org.list())).toEqual(["acme"]);
    const opened = org("acme", { timeoutMs: 20_000 }).open("u");
    for (const name of voters.slice(1)) world.start(name);
    expect(await world.settled(opened)).toBe(1);
  });
});

describe.each(HOMES)("a host that lacks the kind of an object in a %s", (home) => {
  beforeEach(() => storeObjectsIn(home));

  async function expectUnaffected(world: ObjectHosts, name: string): Promise<void> {
    const host = world.on(name);
    host.readiness();
    await world.pass(15_000);
    expect(host.readiness()).toEqual({ ready: true, reason: null });
    expect(host.status().placement?.stuckGroups).toEqual([]);
    expect(host.status().host.warnings).toEqual([expect.stringContaining('its option objects lacks "user"')]);
    expect(await world.settled(user.at(host.route("user/ada") as never).inbox())).toContain("one");
  }

  test("stays ready, routes around its replicas, and runs them once it has the kind, also after a rollback", async () => {
    const lacking = new Set("c");
    const world = new ObjectHosts("abc", { ...PLACED, each: (name) => ({ objects: lacking.has(name) ? { org } : KINDS }) });
    const deliver = (note: string) =>
      world.settled(Promise.all(["ada", "bob", "eve"].map((name) => world.on("a").objects.user(name).deliver(note))));
    await deliver("one");
    await expectUnaffected(world, "c");
    expect(world.at("c").events.filter(({ type }) => type === "warning")).toEqual([]);
    lacking.clear();
    world.restart("c");
    await deliver("two");
    lacking.add("c");
    world.restart("c");
    await expectUnaffected(world, "c");
    await world.settled(world.on("c").removeGroup("user/eve"));
    lacking.clear();
    world.restart("c");
    world.close("b");
    await world.pass(5000);
    expect(await deliver("three")).toEqual([3, 3, 1]);
  });

  test("is named by a call that cannot be served without it", async () => {
    const world = new ObjectHosts("abc", { each: (name) => ({ objects: name === "a" ? KINDS : { org } }) });
    await expect(world.settled(world.on("a").objects.user("ada").deliver("one"))).rejects.toMatchObject({
      outcome: "not-executed",
      message: expect.stringContaining('lacks the kind "user"'),
    });
  });
});

test.each(HOMES)(
  "admin of an object in a %s works on any host, but a repair names the hosts that have a replica",
  async (home) => {
    const old = oldMembers(...(home === "group" ? ["a"] : []));
    const world = new ObjectHosts("abcd", PLACED);
    const adminOn = (name: string) => world.on(name).objects.org.admin("acme");
    await world.settled(world.on("a").objects.org("acme").remindLater(3_600_000));
    if (old.delete("a")) world.restart("a");
    const voters = (await world.settled(world.on("a").locate("org/acme")))?.voters ?? [];
    const outsider = Array.from("abcd").find((name) => !voters.includes(name)) as string;
    for (const name of "abcd") expect(await world.settled(adminOn(name).timers())).toMatchObject([{ id: 1, command: "remind" }]);
    expect(await world.settled(adminOn(outsider).cancelTimer(1))).toBe(true);
    expect(await world.settled(adminOn(outsider).timers())).toEqual([]);
    const repair = (name: string) => adminOn(name).repair((state) => state.tickets.push("repaired"));
    const elsewhere = { reason: "noReplica", message: expect.stringContaining(voters.join(", ")) };
    await expect(world.settled(repair(outsider))).rejects.toMatchObject(elsewhere);
    const outcomes = await world.settled(Promise.allSettled(voters.map(repair)));
    expect(outcomes.filter(({ status }) => status === "fulfilled")).toEqual([{ status: "fulfilled", value: 1 }]);
    expect(await world.settled(world.on(outsider).objects.org("acme").tickets())).toEqual(["repaired"]);
  },
);

test("while a host runs release 0.14.0, admin needs a replica, and removes a timer only on the leader", async () => {
  storeObjectsIn("group");
  const world = new ObjectHosts("abcd", PLACED);
  const adminOn = (name: string) => world.on(name).objects.org.admin("acme");
  await world.settled(world.on("a").objects.org("acme").remindLater(3_600_000));
  const voters = (await world.settled(world.on("a").locate("org/acme")))?.voters ?? [];
  const outsider = Array.from("abcd").find((name) => !voters.includes(name)) as string;
  await expect(world.settled(adminOn(outsider).timers())).rejects.toMatchObject({ reason: "noReplica" });
  for (const name of voters) expect(await world.settled(adminOn(name).timers())).toMatchObject([{ id: 1 }]);
  const outcomes = await world.settled(Promise.allSettled(voters.map((name) => adminOn(name).cancelTimer(1))));
  expect(outcomes.filter(({ status }) => status === "fulfilled")).toEqual([{ status: "fulfilled", value: true }]);
});

test("handle may be called again only after its result has been closed", async () => {
  const world = new ObjectHosts("a");
  const { org } = world.on("a").objects;
  const seen: string[] = [];
  const first = org.handle({ assigned: () => seen.push("first") });
  await world.settled(org("acme").open("t"));
  expect(() => org.handle({ assigned: () => undefined })).toThrow("already called for this kind");
  await world.settled(first.close());
  await world.settled(org("acme").assign("t", "ada"));
  org.handle({ assigned: () => seen.push("second") });
  await world.pass(1000);
  expect(seen).toEqual(["second"]);
});

describe("the option", () => {
  test.each([
    [{ objects: {} }, "a result of defineMachine for each kind"],
    [{ objects: [org] }, "a result of defineMachine for each kind"],
    [{ objects: { "a/b": org } }, 'cannot contain "/"'],
    [{ objects: { "": org } }, "1 to 64 bytes"],
    [{ objects: { org: () => org() } }, "objects.org"],
    [{ objects: undefined, stateMachine: undefined }, "stateMachine is missing"],
    [{ shards: 16 }, "a number for some kinds"],
    [{ shards: { orgs: 16 } }, 'the kind "orgs", but objects does not'],
    ...[0, 0.5, 3, 2048, "16"].map((org) => [{ shards: { org } }, "a power of two from 1 to 1024"] as [object, string]),
  ])("is checked: %#", (options, words) => {
    expect(() => new ObjectHosts("a", { options })).toThrow(words);
  });

  test("makes stateMachine optional, but createGroup needs it", async () => {
    const world = new ObjectHosts("a", { options: { stateMachine: undefined } });
    expect(await world.settled(world.on("a").objects.org("acme").open("t"))).toBe(1);
    await expect(world.on("a").createGroup("plain")).rejects.toThrow("needs the option stateMachine");
  });
});
