/** The rules of a versioned machine, without a node: execution, timers, events, migrations and conversion. */
import { deepStrictEqual } from "node:assert";
import { randomUUID } from "node:crypto";
import { inspect } from "node:util";
import { afterEach, describe, expect, expectTypeOf, test, vi } from "vitest";
import { CommandError, defineMachine, Rejection } from "../../src/index.js";
import { defaultCodec } from "../../src/machine/values/codec.js";
import { StateTree } from "../../src/machine/values/state-tree.js";
import { encodeAcknowledgement } from "../../src/machine/versioned/entries.js";
import { stateRecords } from "../../src/machine/versioned/snapshot.js";
import { describeCommand, LocalLeader, replayed, restored } from "./local.js";

afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

const counter = defineMachine({
  version: 1,
  initial: { count: 0, list: [] as number[] },
  commands: {
    add: (state, by: number) => (state.count += by),
    recurse(state) {
      state.count += 100;
      // Unbounded recursion overflows a stack of any size. A worker thread's stack is larger than the main thread's.
      const depth = (): number => depth() + 1;
      return depth();
    },
    fill(state, count: number) {
      for (let index = 0; index < count; index += 1) state.list.push(index);
    },
    addAndReject(state) {
      state.count += 100;
      throw new Rejection("no", { count: state.count });
    },
    addAndCrash(state) {
      state.count += 100;
      return (state as unknown as { missing: { field: number } }).missing.field;
    },
  },
});
const add = (by: number): Uint8Array => counter.prepare("add", by).command;
const decodeNumber = (result: Uint8Array | undefined): number => counter.prepare("add", 0).decode(result as Uint8Array);

describe("commands", () => {
  test("a member that replays the log has the leader's state, and runs no command", async () => {
    const draw = vi.fn<(state: Map<string, Date>) => void>((state) => void state.set(randomUUID(), new Date()));
    const lottery = defineMachine({ version: 1, initial: new Map<string, Date>(), commands: { draw } });
    const leader = new LocalLeader(lottery);
    await leader.client.draw();
    await leader.client.draw();
    expect(replayed(lottery, leader.log).state).toEqual(leader.machine.state);
    expect(leader.machine.state.size).toBe(2);
    expect(draw).toHaveBeenCalledTimes(2);
  });

  test("the initial state is logged once, so editing `initial` later changes nothing", () => {
    const edited = defineMachine({ version: 1, initial: { count: 7, extra: true }, commands: { noop() {} } });
    expect(replayed(edited, new LocalLeader(counter).settle().log).state).toEqual({ count: 0, list: [] });
  });

  test("a command sees the earlier successful commands of its batch, and the committed state sees none of them yet", () => {
    const leader = new LocalLeader(counter).settle();
    const entries = leader.batch([
      add(1),
      counter.prepare("addAndReject").command,
      counter.prepare("addAndCrash").command,
      add(2),
    ]);
    expect(leader.machine.state.count).toBe(0);
    expect(restored(counter, leader.machine).state.count).toBe(0);
    expect(decodeNumber(leader.apply(entries)[3])).toBe(3);
    expect(leader.machine.state.count).toBe(3);
  });

  test("an entry that was computed from another state is discarded, and so is the rest of its batch", () => {
    const leader = new LocalLeader(counter).settle();
    const first = leader.batch([add(1)]);
    const stale = leader.batch([add(10), add(20)]);
    leader.apply(first);
    for (const result of leader.apply([...stale, ...first]))
      expect(() => decodeNumber(result)).toThrow(
        expect.objectContaining({ name: "RaftError", outcome: "not-executed", retry: "now" }),
      );
    expect(leader.machine.state.count).toBe(1);
  });

  test("a command that no leader has run changes nothing", () => {
    const leader = new LocalLeader(counter).settle();
    expect(() => decodeNumber(leader.apply([add(1)])[0])).toThrow("no leader ran this command");
    expect(leader.machine.state.count).toBe(0);
  });

  test("a bug's error names its file and line, and the leader warns once", async () => {
    const leader = new LocalLeader(counter);
    const message = /^the command addAndCrash failed and changed nothing: TypeError: .*versioned\.slow\.test\.ts:\d+:\d+/;
    await expect(leader.client.addAndCrash()).rejects.toThrow(message);
    await expect(leader.client.addAndCrash()).rejects.toBeInstanceOf(CommandError);
    expect(leader.warnings).toEqual([expect.stringMatching(message)]);
  });

  test("a stack overflow, too many changes, an unknown command and foreign bytes each fail alone", async () => {
    const leader = new LocalLeader(counter);
    await expect(leader.client.recurse()).rejects.toThrow(/changed nothing: RangeError: Maximum call stack/);
    await expect(leader.client.fill(40_000)).rejects.toThrow(/changed nothing: .* more than maxEntryBytes \(65536\): split/);
    const newer = defineMachine({ version: 1, initial: {}, commands: { reset() {} } }).prepare("reset");
    const [unknown, foreign, sum] = leader.run([newer.command, Uint8Array.of(0xc2, 1), add(1)]);
    expect(() => newer.decode(unknown as Uint8Array)).toThrow('the leader, a, has no command "reset", so nothing changed');
    expect(() => decodeNumber(foreign)).toThrow("not a command of this machine");
    expect(decodeNumber(sum)).toBe(1);
    expect(leader.machine.state).toEqual({ count: 1, list: [] });
  });

  test("an error whose message cannot be read fails alone", async () => {
    class Faulty extends Error {
      override get message(): string {
        throw new Error("a bug in the error's class");
      }
    }
    const faulty = defineMachine({
      version: 1,
      initial: {},
      commands: {
        fail() {
          throw new Faulty();
        },
      },
    });
    await expect(new LocalLeader(faulty).client.fail()).rejects.toThrow("the command fail failed and changed nothing");
  });

  test("a long error message is shortened to fit an entry", async () => {
    const loud = defineMachine({
      version: 1,
      initial: {},
      commands: {
        shout() {
          throw new Error("é".repeat(5000));
        },
      },
    });
    const leader = new LocalLeader(loud, loud(), { maxEntryBytes: 1024 });
    await expect(leader.client.shout()).rejects.toThrow("the command shout failed");
    expect(leader.log.at(-1)).toHaveLength(1024);
  });

  test("reading dates and bytes logs no changes", async () => {
    const diary = defineMachine({
      version: 1,
      initial: [{ at: new Date(5), data: Uint8Array.of(1) }],
      commands: { sum: (days) => days.reduce((sum, { at, data }) => sum + at.getTime() + data.length, 0) },
    });
    const leader = new LocalLeader(diary);
    expect(await leader.client.sum()).toBe(6);
    expect(leader.log.map(describeCommand)).toEqual(["(last part of the initial state, version 1)", "sum (no changes)"]);
  });

  test("a command shadows the built-in method of the same name on `this`, and console.log shows its changes", async () => {
    const machine = defineMachine({
      version: 1,
      initial: { calls: [] as string[] },
      commands: {
        emit: (state, text: string) => void state.calls.push(text),
        version: (state) => inspect(state),
        both(state): string {
          this.emit(state, "own");
          return this.version(state);
        },
      },
    });
    expect(await new LocalLeader(machine).client.both()).toBe("{ calls: [ 'own' ] }");
  });
});

describe("queries", () => {
  const big = Object.fromEntries(Array.from({ length: 300 }, (_, index) => [`key${index}`, index]));
  const initial = {
    list: [2, 1],
    map: new Map([["a", { n: 1 }]]),
    set: new Set([1]),
    at: new Date(5),
    data: Uint8Array.of(1),
    big,
  };
  type State = typeof initial;
  const machine = defineMachine({
    version: 1,
    initial,
    commands: {
      touch(state) {
        Object.assign(state, { list: [2, 1], set: new Set([1]) });
        state.list.reverse().reverse();
        Object.assign(state.big, { key0: 0 });
        state.map.set("a", { n: 1 });
      },
    },
  });

  test.each<[string, (state: State) => unknown]>([
    ["sorts an array", (state) => state.list.sort((a, b) => a - b)],
    ["sets a property", (state) => Object.assign(state.map.get("a") as object, { n: 2 })],
    ["clears a map", (state) => state.map.clear()],
    ["adds to a set", (state) => state.set.add(2)],
    ["fills bytes", (state) => state.data.fill(7)[0]],
    ["sets a date", (state) => state.at.setTime(9)],
    ["deletes from a large object", (state) => Reflect.deleteProperty(state.big, "key1")],
  ])("a query that %s fails, and leaves the state unchanged", async (_, query) => {
    const leader = new LocalLeader(machine);
    await leader.client.touch();
    expect(() => leader.machine.read(query)).toThrow("is read-only, because a query cannot change the state");
    expect(leader.machine.read((state) => state)).toStrictEqual(initial);
  });

  test("a result shares nothing with the state", () => {
    const instance = machine();
    const result = instance.read((state) => state);
    result.at.setTime(9);
    result.data.fill(9);
    result.list.push(9);
    expect(instance.read((state) => state)).toStrictEqual(initial);
    expect(() => instance.read((state) => state.map.keys())).toThrow("the query returned an iterator");
  });
});

describe("timers and events", () => {
  const alarms = (options: { limits?: { timers?: number; events?: number }; isBroken?: boolean } = {}) =>
    defineMachine({
      version: 1,
      initial: { rung: [] as string[] },
      events: {} as { rang: { name: string } },
      ...(options.limits && { limits: options.limits }),
      commands: {
        set(_state, name: string, delayMs: number) {
          return this.after(delayMs, "ring", name);
        },
        cancel(_state, id: number) {
          return this.cancelTimer(id);
        },
        setAndReject() {
          this.after(1, "ring", "never");
          this.emit("rang", { name: "never" });
          throw new Rejection("no");
        },
        ring(state, name: string) {
          if (name === "rejected") throw new Rejection("no");
          if (options.isBroken === true) throw new Error("broken");
          if (name.startsWith("cancel ")) this.cancelTimer(Number(name.slice(7)));
          state.rung.push(name);
          this.emit("rang", { name });
        },
        late() {
          lateCalls.push(() => this.emit("rang", { name: "late" }));
        },
      },
    });
  const lateCalls: (() => void)[] = [];

  test("timers fire once, in the order of their deadlines, also on a new leader that restored a snapshot", async () => {
    vi.useFakeTimers();
    const definition = alarms();
    const first = new LocalLeader(definition);
    for (const delayMs of [500, 100, 400, 200, 300, 100]) await first.client.set(`at ${delayMs}`, delayMs);
    expect(first.leader.idleMs()).toBe(100);
    vi.advanceTimersByTime(250);
    expect(first.settle().machine.state.rung).toEqual(["at 100", "at 100", "at 200"]);
    const second = new LocalLeader(definition, restored(definition, first.machine));
    vi.advanceTimersByTime(10_000);
    expect(second.settle().machine.state.rung.slice(3)).toEqual(["at 300", "at 400", "at 500"]);
    expect(second.executor.status()).toMatchObject({ timers: 0, events: 6 });
    expect(second.leader.idleMs()).toBe(Number.POSITIVE_INFINITY);
  });

  test("a canceled timer does not fire, even if it is set or due in the same batch", async () => {
    vi.useFakeTimers();
    const definition = alarms();
    const leader = new LocalLeader(definition);
    const cancel = definition.prepare("cancel", 1);
    const results = leader.run([definition.prepare("set", "first", 10).command, cancel.command, cancel.command]);
    expect(results.slice(1).map((result) => cancel.decode(result as Uint8Array))).toEqual([true, false]);
    await leader.client.set("cancel 3", 10);
    expect(await leader.client.set("third", 10)).toBe(3);
    vi.advanceTimersByTime(10);
    expect(leader.settle().machine.state.rung).toEqual(["cancel 3"]);
    expect(await leader.client.cancel(2)).toBe(false);
  });

  test("a rejected command leaves no timer and no event, and a rejection ends a timer", async () => {
    const leader = new LocalLeader(alarms());
    await expect(leader.client.setAndReject()).rejects.toBeInstanceOf(Rejection);
    await leader.client.set("rejected", -5);
    expect(leader.settle().executor.status()).toMatchObject({ timers: 0, events: 0 });
  });

  test("a timer whose command has a bug is retried with backoff, until fixed code leads", async () => {
    vi.useFakeTimers();
    const broken = new LocalLeader(alarms({ isBroken: true }));
    await broken.client.set("kept", 0);
    const delays = Array.from({ length: 4 }, () => {
      const delayMs = broken.settle().leader.idleMs();
      vi.advanceTimersByTime(delayMs);
      return delayMs;
    });
    expect(delays).toEqual([1000, 1000, 2000, 4000]);
    expect(broken.leader.warnings()).toEqual([
      expect.stringContaining("a timer is being retried, because the command ring failed"),
    ]);
    const fixed = alarms();
    expect(new LocalLeader(fixed, replayed(fixed, broken.log)).settle().machine.state.rung).toEqual(["kept"]);
  });

  test("a full backlog refuses a command without changing anything, until an event is acknowledged", async () => {
    const definition = alarms({ limits: { events: 2, timers: 1 } });
    const leader = new LocalLeader(definition);
    const ring = definition.prepare("ring", "x");
    const third = leader.run([ring.command, ring.command, ring.command])[2] as Uint8Array;
    expect(() => ring.decode(third)).toThrow(expect.objectContaining({ code: "overloaded", outcome: "not-executed" }));
    expect(leader.machine.state.rung).toHaveLength(2);
    leader.run([encodeAcknowledgement([1])]);
    await leader.client.ring("x");
    await leader.client.set("one", 60_000);
    await expect(leader.client.set("two", 60_000)).rejects.toThrow("more than 1 timers would be pending (limits.timers)");
  });

  test("at limits.timers, a recurring timer still fires, and a command can replace a timer", async () => {
    vi.useFakeTimers();
    const clock = defineMachine({
      version: 1,
      initial: { ticks: 0, timer: 0 },
      limits: { timers: 1 },
      commands: {
        tick(state) {
          state.ticks += 1;
          this.cancelTimer(state.timer);
          state.timer = this.after(10, "tick");
        },
      },
    });
    const leader = new LocalLeader(clock);
    await leader.client.tick();
    vi.advanceTimersByTime(10);
    await leader.client.tick();
    expect(leader.machine.state.ticks).toBe(3);
    expect(leader.executor.status().timers).toBe(1);
  });

  test("a new leader queues many timers in several steps, and misses none that change meanwhile", async () => {
    vi.useFakeTimers();
    const definition = alarms();
    const set = (name: string, delayMs: number): Uint8Array => definition.prepare("set", name, delayMs).command;
    const first = new LocalLeader(definition);
    const later = Array.from({ length: 20_000 }, () => set("later", 1000));
    first.run([set("second", 20), ...later, set("first", 10), set("never", 10)]);
    vi.advanceTimersByTime(20);
    const leader = new LocalLeader(definition, first.machine);
    leader.apply(leader.batch([set("third", 0), definition.prepare("cancel", 20_003).command]));
    expect(leader.machine.state.rung).toEqual([]);
    expect(leader.settle().machine.state.rung).toEqual(["first", "second", "third"]);
  });

  test("an event that stays unhandled causes a warning", async () => {
    vi.useFakeTimers();
    const leader = new LocalLeader(alarms());
    await leader.client.ring("x");
    expect(leader.executor.warnings()).toEqual([]);
    vi.advanceTimersByTime(61_000);
    expect(leader.executor.warnings()).toEqual([expect.stringContaining("the event rang has not been handled for 61 s")]);
  });

  test("an invalid delay, and using `this` after the command has returned, are errors", async () => {
    const { client } = new LocalLeader(alarms());
    await expect(client.set("x", Number.NaN)).rejects.toThrow(/the delay of a timer is NaN.*versioned\.slow\.test\.ts/);
    await client.late();
    expect(lateCalls[0]).toThrow("this.emit was used after the command had returned");
  });
});

describe("migrations", () => {
  type Prices = { prices: Map<string, { amount: number }>; history?: string[] };
  const prices = (size: number) => new Map(Array.from({ length: size }, (_, index) => [`item ${index}`, { amount: index }]));
  const initialOf = (size: number): Prices => ({ prices: prices(size) });
  const shop = (version: number, size: number, migrations: Record<number, ((state: Prices) => void) | null> = {}) =>
    defineMachine({
      version,
      initial: initialOf(size),
      migrations,
      commands: {
        note: (state, text: string) => (state.history as string[]).push(text),
        stateVersion() {
          return this.version;
        },
      },
    });
  const toCents = (state: Prices): undefined => {
    for (const price of state.prices.values()) price.amount *= 100;
  };

  test.each([
    ["small", 10, 1],
    ["large", 30_000, 10],
  ])("%s migrations run in order, and reach members that do not have them", (_, size, minEntries) => {
    const v1 = shop(1, size);
    const { log } = new LocalLeader(v1).settle();
    const v4 = shop(4, 0, { 2: toCents, 3: null, 4: (state) => (state.history = [`${state.prices.get("item 3")?.amount}`]) });
    const leader = new LocalLeader(v4, replayed(v4, log)).settle();
    expect(leader.log.length).toBeGreaterThan(minEntries);
    expect(leader.machine.state.history).toEqual(["300"]);
    expect(leader.machine.state.prices.get(`item ${size - 1}`)).toEqual({ amount: (size - 1) * 100 });
    const old = new LocalLeader(v1, replayed(v1, [...log, ...leader.log]));
    deepStrictEqual(old.machine.state.prices, leader.machine.state.prices);
    expect(old.executor.refusal).toContain("the state has version 4, but this member's code has version 1");
    const { command, decode } = v1.prepare("stateVersion");
    expect(() => decode(old.run([command])[0] as Uint8Array)).toThrow(expect.objectContaining({ code: "outdated" }));
  });

  test("code that is one version older than the state refuses commands and reads", async () => {
    const v1 = shop(1, 1);
    const { log } = new LocalLeader(v1).settle();
    const v2 = shop(2, 0, { 2: toCents });
    const leader = new LocalLeader(v2, replayed(v2, log)).settle();
    expect(leader.executor.refusal).toBeNull();
    const old = new LocalLeader(v1, replayed(v1, [...log, ...leader.log]));
    await expect(old.client.stateVersion()).rejects.toMatchObject({ code: "outdated", outcome: "not-executed" });
    expect(old.executor.refusal).toContain("the state has version 2, but this member's code has version 1");
  });

  test("a large migration is atomic, across a snapshot between its parts and a leader that is lost halfway", () => {
    const { log } = new LocalLeader(shop(1, 40_000)).settle();
    const v2 = shop(2, 0, { 2: toCents });
    const lost = new LocalLeader(v2, replayed(v2, log));
    lost.apply(lost.batch());
    expect(lost.executor.status().stateVersion).toBe(1);
    expect(restored(shop(1, 0), lost.machine).state.prices.get("item 3")).toEqual({ amount: 3 });
    const [follower, successor] = [0, 1].map(() => new LocalLeader(v2, restored(v2, lost.machine)));
    const applied = lost.log.length;
    follower?.apply(lost.settle().log.slice(applied));
    for (const each of [lost, follower, successor?.settle()])
      expect(each?.machine.state.prices.get("item 3")).toEqual({ amount: 300 });
  });

  test("a version without a migration waits for every member, and a failing command says so", async () => {
    const v2 = shop(2, 0, { 2: null });
    const members = [
      { name: "held", code: { version: 2, allowed: 1 } },
      { name: "down", code: null as { version: number; allowed: number } | null },
      { name: "old", code: { version: 1, allowed: 1 } },
    ];
    const leader = new LocalLeader(v2, replayed(v2, new LocalLeader(shop(1, 1)).settle().log), { members: () => members });
    await expect(leader.client.note("x")).rejects.toThrow(
      "still has version 1, because the next version is waiting for held, down, old",
    );
    for (const member of members) {
      expect(await leader.client.stateVersion()).toBe(1);
      member.code = { version: 2, allowed: 2 };
    }
    expect(await leader.client.stateVersion()).toBe(2);
  });

  test.each<[string, (state: Prices) => unknown, RegExp]>([
    ["throws", (state) => state.history?.length ?? (state.history as string[]).length, /TypeError.*versioned\.slow\.test\.ts/],
    ["returns a new state", (state) => ({ ...state, history: [] }), /it both modified the state and returned another/],
    ["stores a function", (state) => Object.assign(state, { history: () => 1 }), /state\.history is the function/],
  ])("a migration that %s changes nothing, and fails commands", async (_, mistake, message) => {
    for (const size of [10, 10_000]) {
      const v2 = shop(2, 0, { 2: (state) => toCents(state) ?? mistake(state) });
      const leader = new LocalLeader(v2, replayed(v2, new LocalLeader(shop(1, size)).settle().log));
      await expect(leader.client.stateVersion()).rejects.toMatchObject({ reason: "migrationFailed", outcome: "not-executed" });
      expect(restored(shop(1, 0), leader.machine).state.prices.get("item 3")).toEqual({ amount: 3 });
      expect(leader.leader.warnings()).toEqual([expect.stringMatching(message)]);
    }
  });
});

describe("conversion", () => {
  const commands = { add: (state: { count: number }, by: number) => (state.count += by) };
  const versioned = defineMachine({ version: 1, initial: { count: 0 }, commands });

  test("a snapshot from before the conversion keeps the state, and does not look empty to a classic member of 0.13.0", () => {
    const machine = replayed(versioned, [add(3)]);
    const [lookedEmpty, pristine] = [machine, versioned()].map((each) => Buffer.concat([...each.snapshot()]).subarray(0, 37));
    expect(lookedEmpty).not.toEqual(pristine);
    expect(new LocalLeader(versioned, restored(versioned, machine)).settle().machine).toMatchObject({
      state: { count: 3 },
      logBarrier: 1,
    });
  });

  test("a member that is down delays neither a conversion nor a new cluster", () => {
    const context = { members: () => [{ name: "b", code: null }] };
    for (const log of [[add(1)], []])
      expect(new LocalLeader(versioned, replayed(versioned, log), context).settle().log).toHaveLength(1);
  });

  test("a member stops if it would have to replay a command that was written for a migrated state", () => {
    const cents = defineMachine({
      version: 2,
      initial: { count: 0 },
      commands,
      migrations: { 2: (state) => (state.count *= 100) },
    });
    expect(() => replayed(cents, [add(1)])).toThrow("this code expects a migrated state");
    const converted = new LocalLeader(cents, restored(cents, [Buffer.from('{"count":1}')])).settle();
    expect(converted.machine.state).toEqual({ count: 100 });
  });

  test("after a conversion, the code that replays the old log no longer matters", () => {
    const leader = new LocalLeader(versioned);
    leader.apply([add(2)]);
    leader.run([add(3)]);
    const changed = defineMachine({ version: 1, initial: { count: 50 }, commands: { add: (state) => (state.count *= 7) } });
    expect(replayed(changed, leader.log).state).toEqual({ count: 5 });
    expect(restored(versioned, leader.machine).logBarrier).toBe(2);
  });

  test("a member stops if it would have to replay a command that has since gained a timer or an event", () => {
    const eager = defineMachine({
      version: 1,
      initial: {},
      commands: {
        add() {
          this.after(1, "add");
        },
      },
    });
    expect(() => replayed(eager, [add(1)])).toThrow("uses timers or events");
  });
});

describe("large snapshots", () => {
  const range = Array.from({ length: 9000 }, (_, index) => index);
  const initial = {
    map: new Map(range.map((index) => [index, { index, at: new Date(index) }])),
    nested: [new Map([["list", range]]), { set: new Set(range), text: "é".repeat(300_000) }] as const,
    object: Object.fromEntries(range.map((index) => [index % 2 === 0 ? `key${index}` : "$".repeat(index % 4), [index]])),
    dictionary: Object.assign(Object.create(null) as object, range),
  };
  const commands = {
    change(state: typeof initial, step: number) {
      state.map.delete(8000 + step);
      Object.assign(state.map.get(8900 + step) as object, { index: -1 });
      state.nested[0].get("list")?.pop();
      state.nested[1].set.add(-step);
      state.object[`key${8000 + 2 * step}`]?.push(-1);
      state.object[`new${step}`] = [];
    },
  };

  test("a snapshot is the state at its start, in many chunks", async () => {
    const definition = defineMachine({ version: 1, initial, commands });
    const { client, machine } = new LocalLeader(definition).settle();
    const chunks: Uint8Array[] = [];
    for (const chunk of machine.snapshot()) await client.change(chunks.push(chunk));
    expect(chunks.length).toBeGreaterThan(15);
    deepStrictEqual(
      restored(definition, chunks).read((state) => state),
      initial,
    );
    deepStrictEqual([...restored(definition, machine).snapshot()], [...machine.snapshot()]);
  });

  test("the keys of a large object are listed once", () => {
    const ownKeys = vi.fn<typeof Reflect.ownKeys>(Reflect.ownKeys);
    const tree = new StateTree({ nested: { object: new Proxy(initial.object, { ownKeys }) } }, false);
    expect([...stateRecords(defaultCodec, tree.capture(), false)].length).toBeGreaterThan(3);
    expect(ownKeys).toHaveBeenCalledTimes(1);
  });

  test("changed containers are frozen as changes are applied, and not all when a snapshot starts", () => {
    const root = new Map(Array.from({ length: 20_000 }, (_, key) => [key, { n: 0 }]));
    const tree = new StateTree(root, true);
    for (const key of root.keys()) tree.apply({ path: [key], deleted: [], members: [["n", 1]], length: 0 });
    expect([...root.values()].filter((value) => !Object.isFrozen(value)).length).toBeLessThan(16_384);
  });
});

describe("definitions", () => {
  const commands = { noop() {} };

  test.each<[object, string]>([
    [{ version: 1, migrations: { 2() {} } }, 'migrations has the key "2", but version is 1'],
    [{ version: 2, migrations: { async 2() {} } }, "it must be a synchronous function"],
    [{ version: 2, migrations: [() => undefined] }, "migrations is a list of 1"],
    [{ version: 2, migration: {} }, "did you mean migrations?"],
    [{ version: 2, holdAtVersion: 3 }, "holdAtVersion is 3: it must be a whole number from 1 to 2"],
    [{ version: 1, limits: { events: 0 } }, "limits.events is 0"],
    [{ version: "1.2.3" }, 'version is "1.2.3": it must be a whole number from 1 to 10000'],
    [{ version: 0 }, "version is 0: it must be a whole number from 1 to 10000"],
  ])("%o is refused", (options, message) => {
    expect(() => defineMachine({ version: 1, initial: {}, commands, ...options })).toThrow(message);
  });

  test("commands can call each other", async () => {
    const machine = defineMachine({
      version: 1,
      initial: { count: 0 },
      commands: {
        add: (state, by: number) => (state.count += by),
        addTwice(state, by: number): number {
          this.add(state, by);
          return this.add(state, by);
        },
      },
    });
    const { client } = new LocalLeader(machine);
    expect(await client.addTwice(2)).toBe(4);
  });

  test("the compiler checks commands, timers and events", () => {
    const machine = defineMachine({
      version: 1,
      initial: { count: 0 },
      events: {} as { added: { by: number } },
      commands: {
        add(state, by: number, _note?: string) {
          state.count += by;
          // @ts-expect-error The argument is a number.
          this.after(1, "add", "one");
          // @ts-expect-error There is no such command.
          this.after(1, "subtract", 1);
          // @ts-expect-error The payload lacks a field.
          this.emit("added", {});
          // @ts-expect-error There is no such event.
          this.emit("removed", { by });
          return state.count;
        },
        anything: (_state, value: unknown) => value,
        remind(_state) {
          return { timer: this.after(1, "add", 1) };
        },
      },
    });
    expectTypeOf<ReturnType<ReturnType<typeof machine.client>["remind"]>>().toEqualTypeOf<Promise<{ timer: number }>>();
    defineMachine({
      version: 1,
      initial: { count: 0 },
      commands: {
        // @ts-expect-error The argument has no type.
        untyped: (_state, value) => String(value),
        // @ts-expect-error The command returns a promise.
        later: (state) => Promise.resolve(state.count),
      },
    });
    // @ts-expect-error A handler is missing.
    expect(() => machine.handle({ read() {} } as never, {}, { concurrency: 0 })).toThrow("concurrency is 0");
  });
});
