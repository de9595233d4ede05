import { deserialize, serialize } from "node:v8";
import { describe, expect, expectTypeOf, onTestFinished, test, vi } from "vitest";
import { CommandError, defineMachine, Rejection } from "../../src/index.js";
import { createTestMachine } from "../../src/testing.js";

const START = Date.UTC(2030, 0, 1);

const alarms = defineMachine({
  version: 1,
  initial: { rung: [] as [name: string, afterMs: number][], isBroken: false },
  events: {} as { rang: string },
  commands: {
    set(_state, name: string, delayMs: number): number {
      return this.after(delayMs, "ring", name);
    },
    ring(state, name: string) {
      if (state.isBroken) throw new Error("the bell is broken");
      if (name === "silent") throw new Rejection("muted");
      state.rung.push([name, Date.now() - START]);
      this.emit("rang", name);
      if (name === "snooze") this.after(100, "ring", "again");
    },
    spin() {
      this.after(0, "spin");
    },
    times: () => ({ now: Date.now(), date: new Date(), text: Date(), given: new Date(5) }),
    echo: (_state, text: string) => text,
  },
});

const start = () => createTestMachine(alarms, { now: START });

describe("the client", () => {
  test("has the type and the errors of a node's client", async () => {
    const { client, admin } = createTestMachine(alarms, { maxEntryBytes: 1024 });
    expectTypeOf(client).toEqualTypeOf<ReturnType<typeof alarms.client>>();
    await expect(client.ring("silent")).rejects.toBeInstanceOf(Rejection);
    await expect(client.echo("x".repeat(2000))).rejects.toThrow("more than maxEntryBytes (1024)");
    await admin.repair((state) => (state.isBroken = true));
    await expect(client.ring("a")).rejects.toBeInstanceOf(CommandError);
  });

  test("concurrent commands each get their own result", async () => {
    const { client } = start();
    expect(await Promise.all([client.set("a", 0), client.echo("b"), client.set("c", 0)])).toEqual([1, "b", 2]);
  });

  test("the leader's warnings are collected", async () => {
    const machine = start();
    await machine.client.ring("a");
    expect(machine.warnings).toEqual([]);
    await expect(machine.admin.repair(({ rung }) => rung.push(rung[0] as [string, number]))).rejects.toThrow("the repair failed");
    expect(machine.warnings).toEqual([expect.stringContaining("are the same object")]);
  });

  test("invalid arguments are refused", () => {
    expect(() => createTestMachine({} as typeof alarms)).toThrow("pass the result of defineMachine");
    expect(() => createTestMachine(alarms, { now: "soon" })).toThrow('now is "soon"');
    for (const ms of [-1, 0.5, Number.NaN, Number.POSITIVE_INFINITY]) expect(() => start().advance(ms)).toThrow(`ms is ${ms}`);
  });
});

describe("the clock", () => {
  test("is seen by commands and queries, and by no other code", async () => {
    const before = [Date, Date.now];
    const machine = start();
    machine.advance(7);
    const date = new Date(START + 7);
    expect(await machine.client.times()).toEqual({ now: START + 7, date, text: String(date), given: new Date(5) });
    expect(await machine.client.read(() => Date.now())).toBe(START + 7);
    await expect(machine.client.read(() => JSON.parse("") as unknown)).rejects.toThrow(SyntaxError);
    expect([Date, Date.now]).toEqual(before);
  });

  test("works with a test runner's fake timers, and sets no timer", async () => {
    vi.useFakeTimers({ now: 1000 });
    onTestFinished(() => void vi.useRealTimers());
    const machine = createTestMachine(alarms);
    await machine.client.set("a", 500);
    machine.advance(500);
    await machine.handle({ rang: () => undefined });
    expect(await machine.client.read((state) => state.rung)).toEqual([["a", 1500 - START]]);
    expect([Date.now(), vi.getTimerCount()]).toEqual([1000, 0]);
  });

  test("fires timers in order and at their deadlines, including those that timers set", async () => {
    const machine = start();
    for (const [name, delayMs] of Object.entries({ late: 301, last: 300, snooze: 100, tie: 100, silent: 50, now: 0 }))
      await machine.client.set(name, delayMs);
    expect(machine.timers().map(({ args }) => args[0])).toEqual(["silent", "snooze", "tie", "last", "late"]);
    machine.advance(300);
    const rung = await machine.client.read((state) => state.rung);
    expect(rung).toEqual(Object.entries({ now: 0, snooze: 100, tie: 100, again: 200, last: 300 }));
    expect(machine.timers()).toEqual([{ id: 1, dueAt: START + 301, command: "ring", args: ["late"] }]);
  });

  test("stops at a failing timer, which is retried later", async () => {
    const machine = start();
    await machine.client.set("a", 100);
    await machine.admin.repair((state) => (state.isBroken = true));
    expect(() => machine.advance(60_000)).toThrow(/the command ring failed .* the bell is broken/);
    expect([machine.now, machine.timers().length]).toEqual([START + 100, 1]);
    expect(() => machine.advance(60_000)).toThrow("the bell is broken");
    await machine.admin.repair((state) => (state.isBroken = false));
    machine.advance(60_000);
    expect(machine.events()).toMatchObject([{ payload: "a" }]);
  });

  test("timers that never let time pass are reported", async () => {
    await expect(start().client.spin()).rejects.toThrow('100000 times without a delay, and the next is "spin"');
  });
});

describe("handle", () => {
  test("retries a failed event with the same key, and leaves later events pending", async () => {
    const machine = start();
    for (const name of ["a", "b", "c"]) await machine.client.ring(name);
    const [a, b, c] = machine.events().map(({ key }) => key);
    const calls: unknown[] = [];
    const handle = () =>
      machine.handle({
        async rang(name, { key, attempt }) {
          calls.push([name, key, attempt]);
          if (name === "b" && attempt === 1) throw new Error("offline");
          if (name === "c") await machine.client.ring("d");
        },
      });
    await expect(handle()).rejects.toThrow("offline");
    expect(machine.events().map(({ payload }) => payload)).toEqual(["b", "c"]);
    await handle();
    expect(calls).toEqual([
      ["a", a, 1],
      ["b", b, 1],
      ["b", b, 2],
      ["c", c, 1],
    ]);
    expect(machine.events().map(({ payload }) => payload)).toEqual(["d"]);
  });

  test("rejects if an event has no handler", async () => {
    const machine = start();
    await machine.client.ring("a");
    // @ts-expect-error The handler of `rang` is missing.
    await expect(machine.handle({})).rejects.toThrow('no handler for the event "rang"');
  });
});

describe("deploy", () => {
  type Shop = { prices: Map<number, number>; migratedAt?: number };
  const stocked = (size: number): Shop => ({ prices: new Map(Array.from({ length: size }, (_, id) => [id, 1])) });
  const shop = (version: number, size: number, more: object = {}) =>
    defineMachine({
      version,
      initial: stocked(size),
      events: {} as { sold: number },
      commands: {
        sell(_state, id: number) {
          this.emit("sold", id);
          this.after(10, "remove", id);
        },
        remove: (state, id: number) => state.prices.delete(id),
      },
      ...more,
    });
  const migrations = {
    2(this: { after(ms: number, name: string, id: number): number }, state: Shop) {
      for (const [id, price] of state.prices) state.prices.set(id, price * 100);
      state.migratedAt = Date.now();
      this.after(20, "remove", 1);
    },
  };

  test.each([
    ["a small state", 3, {}],
    ["a large state", 30_000, {}],
    ["a custom codec", 3, { codec: { encode: serialize, decode: deserialize } }],
  ])("migrates a copy, with its timers, events and clock: %s", async (_name, size, codec) => {
    const old = createTestMachine(shop(1, size, codec), { now: START });
    await old.client.sell(0);
    old.advance(5);
    const next = old.deploy(shop(3, 0, { migrations: { ...migrations, 3: null }, ...codec }));
    expect([old.stateVersion, next.stateVersion]).toEqual([1, 3]);
    expect(next.events()).toEqual(old.events());
    next.advance(20);
    const query = ({ prices, migratedAt }: Shop) => [prices.size, prices.get(2), migratedAt];
    expect(await next.client.read(query)).toEqual([size - 2, 100, START + 5]);
    expect(await old.client.read(query)).toEqual([size, 1, undefined]);
  });

  test("throws the error of a failing migration", () => {
    const failing = { 2: null, 3: () => JSON.parse("{") as unknown };
    expect(() => createTestMachine(shop(1, 3)).deploy(shop(3, 0, { migrations: failing }))).toThrow(
      /the migration to version 3 failed and changed nothing: SyntaxError.*test-machine\.slow\.test\.ts/,
    );
  });

  test("a timer that waits for the migration fires right after it", async () => {
    const commands = {
      remove(this: { version: number }, state: Shop, id: number) {
        if (this.version < 2) throw new Rejection("not yet");
        state.prices.delete(id);
      },
    };
    const v2 = shop(2, 0, { commands, migrations: { 2: null } });
    const old = createTestMachine(shop(1, 3));
    await old.client.sell(0);
    const held = old.deploy(v2, { migrate: false });
    expect(() => held.advance(10)).toThrow("was rejected after it read this.version");
    expect(await held.deploy(v2).client.read(({ prices }) => prices.has(0))).toBe(false);
  });

  test("can hold the migration, and rolls back only until it has run", async () => {
    const [v1, v2] = [shop(1, 3), shop(2, 0, { migrations })];
    const held = createTestMachine(v1).deploy(v2, { migrate: false });
    await held.client.sell(0);
    held.advance(10);
    expect(await held.deploy(v1).client.read(({ prices }) => [...prices.values()])).toEqual([1, 1]);
    expect(held.deploy(shop(2, 0, { migrations, holdAtVersion: 1 })).stateVersion).toBe(1);
    expect(() => held.deploy(v2).deploy(v1)).toThrow("cannot deploy version 1, because the state has been migrated to version 2");
  });
});
