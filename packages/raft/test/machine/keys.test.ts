/** A `key` makes a command safe to repeat. test/sim/groups checks that under random faults. */
import { describe, expect, test } from "vitest";
import { CommandError, defineMachine, type ProposeOptions, Rejection } from "../../src/index.js";
import { backgroundOf } from "../../src/machine/api/timing.js";
import { defaultCodec } from "../../src/machine/values/codec.js";
import { decodeResult, encodeFailure, encodeResult, withKey } from "../../src/machine/values/messages.js";
import { digestOf } from "../../src/machine/versioned/argument-digest.js";
import type { VersionedMachine } from "../../src/machine/versioned/machine.js";
import { unknownOutcome } from "../../src/runtime/group/outcomes.js";
import { createTestCluster, createTestMachine } from "../../src/testing.js";
import { LocalLeader, restored } from "./local.js";

const HOUR = 3_600_000;

const tillOf = (limits = {}, more = {}) =>
  defineMachine({
    version: 1,
    initial: { total: 0, isOpen: true },
    limits,
    commands: {
      add(state, by: number, _note?: unknown) {
        if (!state.isOpen) throw new Rejection("closed", { total: state.total });
        state.total += by;
        return state.total;
      },
      addAgain: (state, by: number) => (state.total += by),
      setOpen: (state, isOpen: boolean) => (state.isOpen = isOpen),
      needsOpen(state) {
        if (!state.isOpen) throw new Error("a bug");
      },
      echo(state, length: number) {
        state.total += 1;
        return "x".repeat(length);
      },
    },
    queries: { total: (state) => state.total },
    ...more,
  });
const till = tillOf();
const keysOf = (machine: unknown) => (machine as VersionedMachine<object>).cell.keys;

describe("a repetition", () => {
  test("returns the first result, and changes nothing", async () => {
    const machine = createTestMachine(till);
    const at = (key?: string) => till.at(machine, { key });
    expect([await at("a").add(5), await at().add(1), await at("a").add(5), await at("a").total()]).toEqual([5, 6, 5, 6]);
    expect([await at("b").add(5), await at("a").addAgain(5), await at("\ufeffa").add(5)]).toEqual([11, 16, 21]);
  });

  test("returns a rejection, but runs again after a bug", async () => {
    const machine = createTestMachine(till);
    const keyed = till.at(machine, { key: "a" });
    await machine.client.setOpen(false);
    await expect(keyed.add(1)).rejects.toThrow(Rejection);
    await expect(keyed.needsOpen()).rejects.toThrow(CommandError);
    await machine.client.setOpen(true);
    await expect(keyed.add(1)).rejects.toMatchObject({ message: "closed", details: { total: 0 } });
    await keyed.needsOpen();
  });

  test("with other arguments is an error, but the order of their keys does not matter", async () => {
    const keyed = till.at(createTestMachine(till), { key: "a" });
    await keyed.add(1, { x: 1, tags: new Set(["p", "q"]) });
    expect(await keyed.add(1, { tags: new Set(["q", "p"]), x: 1 })).toBe(1);
    const reused = { code: "invalidArgument", reason: "keyReused", outcome: "not-executed", retry: "never" };
    await expect(keyed.add(2, { x: 1, tags: new Set(["p", "q"]) })).rejects.toMatchObject(reused);
    expect(await keyed.total()).toBe(1);
  });

  test("is recognized in the same batch, ahead of the applied state, and after a snapshot, but not after a lost entry", () => {
    const leader = new LocalLeader(till).settle();
    const add = (key: string) => withKey(key, till.prepare("add", 1).command);
    const values = (results: readonly (Uint8Array | undefined)[]) =>
      results.map((each) => decodeResult(defaultCodec, each as Uint8Array));
    const first = leader.batch([add("a"), add("a")]);
    const second = leader.batch([add("b"), add("a")], true);
    expect(values(leader.apply(first))).toEqual([1, 1]);
    const third = leader.batch([add("c"), add("b")], true);
    expect(values(leader.apply([...second, ...third]))).toEqual([2, 1, 3, 2]);
    leader.batch([add("lost")]);
    expect(values(leader.run([add("d"), add("lost")]))).toEqual([4, 5]);
    expect(values(new LocalLeader(till, restored(till, leader.machine)).run([add("b"), add("e")]))).toEqual([2, 6]);
  });
});

test("different arguments have different digests", () => {
  const values = [
    ...[null, undefined, "null", 0, "0", 0n, 1, false, "", Number.NaN, [], {}, new Map(), new Set(), new Date(0), new Date(1)],
    ...[
      [[]],
      [[], []],
      [[[]]],
      [1, 2],
      [2, 1],
      [[1], 2],
      [[1, 2]],
      ["ab", ""],
      ["a", "b"],
      Uint8Array.of(1),
      Uint8Array.of(1, 0),
    ],
    ...[{ a: 1, b: 2 }, { a: 2, b: 1 }, { a: { b: 1 } }, { a: {}, b: 1 }, new Map([["a", 1]]), { a: 1 }, new Set(["a"]), ["a"]],
    ...["x".repeat(1000), `${"x".repeat(500)}y${"x".repeat(499)}`],
  ];
  expect(new Set(values.map((value) => digestOf(defaultCodec, [value]))).size).toBe(values.length);
});

describe("the limits", () => {
  test("a key lasts an hour, also across a deploy", async () => {
    const first = createTestMachine(till);
    await till.at(first, { key: "a" }).add(1);
    first.advance(HOUR);
    expect(await till.at(first, { key: "a" }).add(1)).toBe(1);
    first.advance(1);
    expect(await till.at(first, { key: "a" }).add(1)).toBe(2);
    const next = tillOf({}, { version: 2, migrations: { 2: () => ({ total: 100, isOpen: true }) } });
    expect(await next.at(first.deploy(next), { key: "a" }).add(1)).toBe(2);
  });

  test("a key that is used again before its sweep outlasts that sweep", async () => {
    const machine = createTestMachine(till);
    const add = (key: string) => till.at(machine, { key }).add(1);
    await add("first");
    machine.advance(500);
    await add("a");
    machine.advance(HOUR - 400);
    await add("sweeps the first");
    machine.advance(500);
    expect(await add("a")).toBe(4);
    machine.advance(1000);
    expect([await add("sweeps the old one"), await add("a")]).toEqual([5, 4]);
  });

  test("a full table refuses new keys until old ones expire, and evicts none", async () => {
    const small = tillOf({ keyBytes: 1300, keyMs: 60_000 });
    const machine = createTestMachine(small);
    const add = (key: string) => small.at(machine, { key }).add(1);
    for (const key of "abcde") await add(key);
    await expect(add("f")).rejects.toMatchObject({ code: "overloaded", reason: "keysFull", outcome: "not-executed" });
    expect([await add("a"), await machine.client.add(0)]).toEqual([1, 5]);
    machine.advance(75_001);
    expect(await add("f")).toBe(6);
  });

  test("a snapshot has the keys of commands that fit only in format 2, even before the first batch entry", () => {
    const floats = defineMachine({
      version: 1,
      initial: { halves: [] as number[], calls: 0 },
      commands: {
        fill(state) {
          state.halves = Array.from({ length: 10_000 }, () => 0.5);
          return ++state.calls;
        },
      },
    });
    let now = 0;
    const context = { now: () => (now += 5) };
    const fill = (leader: Pick<LocalLeader<unknown, unknown>, "run">, key: string) =>
      decodeResult(defaultCodec, leader.run([withKey(key, floats.prepare("fill").command)])[0] as Uint8Array);
    const first = new LocalLeader(floats, floats(), context);
    expect([fill(first, "a"), fill(first, "b")]).toEqual([1, 2]);
    expect(fill(new LocalLeader(floats, restored(floats, first.machine), context), "a")).toBe(1);
  });

  test("a result that cannot be stored fails its command", async () => {
    const keyed = till.at(createTestMachine(till), { key: "a" });
    await expect(keyed.echo(70_000)).rejects.toThrow(/changed nothing.*limits\.keyResultBytes/);
    expect([await keyed.total(), (await keyed.echo(60_000)).length]).toEqual([0, 60_000]);
  });

  test.each(["", "\ud800", "x".repeat(1025), 5])("an invalid key is refused (%#)", (key) => {
    expect(() => till.at(createTestMachine(till), { key: key as string })).toThrow(/key is .*1 to 1024 characters/);
  });
});

describe("after an attempt with an unknown outcome", () => {
  /** A node that loses its first command, and responds to the others with `result`. */
  function losingFirst(result: Uint8Array) {
    const timeouts: (number | undefined)[] = [];
    const propose = async (_command: Uint8Array, options?: ProposeOptions) => {
      if (timeouts.push(options?.timeoutMs) === 1) throw unknownOutcome("leadershipLost", "the leader was lost");
      return { result, index: 1, term: 1 };
    };
    return { node: { propose, read: () => Promise.reject(new Error("unused")) }, timeouts };
  }

  test("a failure leaves the outcome unknown, because it does not stop that attempt", async () => {
    const { node, timeouts } = losingFirst(encodeFailure("a bug"));
    const unknown = { outcome: "unknown", cause: new CommandError("a bug") };
    await expect(till.client(node, { key: "a", timeoutMs: HOUR }).needsOpen()).rejects.toMatchObject(unknown);
    expect(timeouts).toHaveLength(2);
  });

  test("no retry outlasts the key", async () => {
    const { node, timeouts } = losingFirst(encodeResult(defaultCodec, 1));
    expect(await till.client(node, { key: "a", timeoutMs: 2 * HOUR }).add(1)).toBe(1);
    expect(timeouts[1]).toBeLessThanOrEqual(HOUR);
  });
});

describe("in a cluster", () => {
  test("the client retries an unknown outcome itself, and the command is applied once", async () => {
    await using cluster = await createTestCluster(till);
    const leader = await cluster.leader();
    const follower = cluster.nodes.find((node) => node !== leader) as typeof leader;
    cluster.setNetwork({ drop: ({ type }) => type === "ProposeResponse" });
    const call = till.client(follower, { key: "a", timeoutMs: 20_000 }).add(5);
    await cluster.until(() => cluster.messages("ProposeResponse").length > 0);
    await cluster.advance(100);
    cluster.crash(leader);
    cluster.setNetwork();
    expect([await call, await till.at(follower).total()]).toEqual([5, 5]);
    expect(cluster.messages("ProposeResponse")[0]?.lost).toBe(true);
  });

  test("an outcome stays unknown if the time runs out after an attempt that may have been executed", async () => {
    await using cluster = await createTestCluster(till);
    const leader = await cluster.leader();
    const [follower, other] = cluster.nodes.filter((node) => node !== leader) as [typeof leader, typeof leader];
    cluster.setNetwork({ drop: ({ type }) => type === "ProposeResponse" });
    const call = till
      .client(backgroundOf(follower).node, { key: "a" })
      .add(5)
      .catch((error: unknown) => error);
    await cluster.until(() => cluster.messages("ProposeResponse").length > 0);
    for (const node of [leader, other]) cluster.crash(node);
    await cluster.advance(5100);
    expect(await call).toMatchObject({ code: "timeout", outcome: "unknown" });
  });

  test("a key works while a member is down that has been up before, and cannot be combined with a session", async () => {
    await using cluster = await createTestCluster(till);
    await cluster.settle();
    cluster.crash(await cluster.leader());
    const leader = await cluster.leader();
    expect(await till.client(leader, { key: "a" }).add(1)).toBe(1);
    const session = await leader.openSession();
    expect(() => till.client(leader, { key: "a", session })).toThrow(/session.*key/);
  });

  test("a key works while a migration is held back", async () => {
    const held = tillOf({}, { version: 2, migrations: { 2: null }, holdAtVersion: 1, heldInitial: { total: 0, isOpen: true } });
    await using cluster = await createTestCluster(held);
    const client = held.client(await cluster.leader(), { key: "a" });
    expect([await client.add(1), await client.add(1)]).toEqual([1, 1]);
  });

  test("the time without a leader does not count, and an idle group writes nothing once its keys are swept", async () => {
    const brief = tillOf({ keyMs: 10_000 });
    await using cluster = await createTestCluster(brief);
    const add = async (key: string) => brief.client(await cluster.leader(), { key }).add(1);
    await add("a");
    cluster.partition(...cluster.nodes.map((node) => [node]));
    await cluster.advance(30_000);
    cluster.heal();
    expect([await add("a"), await add("b")]).toEqual([1, 2]);
    const leader = await cluster.leader();
    await cluster.advance(13_000);
    for (const node of cluster.nodes) expect(await node.read((machine) => keysOf(machine).bytes)).toBe(0);
    const before = leader.status().lastApplied;
    await cluster.advance(30_000);
    expect(leader.status().lastApplied).toBe(before);
  });
});
