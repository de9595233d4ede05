/** The default codec stores Temporal values exactly, but only once no member of release 0.14.0 could get one. */
import { afterEach, describe, expect, test, vi } from "vitest";
import { defineMachine, plainCopy, Rejection } from "../../src/index.js";
import { RecordCopies } from "../../src/machine/drafts/record-copies.js";
import { createTestMachine } from "../../src/machine/testing/test-machine.js";
import { abbreviate } from "../../src/machine/values/abbreviate.js";
import { defaultCodec } from "../../src/machine/values/codec.js";
import { makeReadOnly } from "../../src/machine/values/read-only.js";
import type { VersionedMachine } from "../../src/machine/versioned/machine.js";
import { SeededRandom } from "../../src/sim/index.js";
import { ObjectHosts } from "../runtime/host/objects/object-hosts.js";
import { classicClient, describeCommand, LocalLeader, replayed, restored } from "./local.js";

afterEach(() => {
  vi.restoreAllMocks();
  vi.unstubAllGlobals();
});

const TEXT = "2030-01-01T00:00:00Z";
const instant = () => Temporal.Instant.from(TEXT);
const UPGRADED = { allReadFormat4: () => true };
const REFUSED = /is an instance of Instant.*release after 0\.14\.0/;

type State = { value: unknown; list: unknown[] };

const initial: State = { value: null, list: [] };

function define(more: object = {}) {
  return defineMachine({
    version: 1,
    initial,
    events: {} as { stored: unknown },
    commands: {
      set: (state, value: unknown) => (state.value = value),
      touch: (state) => [state.value, ...state.list].length,
      spread(state, value: unknown): unknown {
        state.list = [new Map([["key", { value }]]), plainCopy(state).value];
        this.emit("stored", value);
        this.after(60_000, "set", value);
        return [state.value];
      },
      wait(_state, delay: Temporal.Duration): number {
        return this.after(delay, "touch");
      },
      create(state, place: string): unknown {
        if (place === "state") state.value = { at: instant() };
        if (place === "event") this.emit("stored", instant());
        if (place === "timer") this.after(1, "set", instant());
        if (place === "rejection") throw new Rejection("no", instant());
        return place === "result" ? instant() : null;
      },
    },
    queries: { get: (state) => state.value, echo: (_state, value: unknown) => value, make: () => instant() },
    ...more,
  });
}
const machine = define();

/** Everything that a program can observe, without the codec. Equality assertions see nothing inside a Temporal value. */
function facts(value: unknown): unknown {
  const prototype = Object.getPrototypeOf(value) as object;
  const fields = [
    "epochNanoseconds",
    "timeZoneId",
    "calendarId",
    "seconds",
    "milliseconds",
    "microseconds",
    "nanoseconds",
    "hours",
  ];
  const text = (value as Temporal.PlainDate).toString({ calendarName: "always" });
  return [Reflect.get(prototype, Symbol.toStringTag), text, fields.map((name): unknown => Reflect.get(value as object, name))];
}

function randomValues(random: SeededRandom): object[] {
  const pick = <Item>(items: readonly Item[]): Item => items[random.below(items.length)] as Item;
  const calendar = pick(["iso8601", "iso8601", "gregory", "hebrew", "japanese", "islamic-civil", "persian"]);
  const zone = pick([...Intl.supportedValuesOf("timeZone").slice(0, 40), "UTC", "Asia/Kolkata", "Asia/Calcutta", "-03:30"]);
  const days = BigInt(pick([random.below(200_000) - 100_000, random.below(199_999_990) - 99_999_995]));
  const ns = days * 86_400_000_000_000n + BigInt(random.below(86_400)) * 1_000_000_000n + BigInt(pick([0, random.below(1e9)]));
  const zoned = new Temporal.ZonedDateTime(ns, zone, calendar);
  const [year, month, day] = [1900 + random.below(200), 1 + random.below(12), 1 + random.below(28)];
  const sign = pick([1, -1]);
  const fields = Array.from({ length: 10 }, (_, index) => sign * pick([0, random.below(5000), index > 6 ? 2 ** 55 : 1]));
  return [
    zoned,
    zoned.toInstant(),
    zoned.toPlainDate(),
    zoned.toPlainDateTime(),
    zoned.toPlainTime(),
    new Temporal.PlainYearMonth(pick([year, -year, 100 * year]), month, calendar, day),
    new Temporal.PlainMonthDay(month, day, calendar, year),
    new Temporal.Duration(...fields),
  ];
}

test.each([1, 2, 3])("random values survive arguments, results, the log, snapshots, timers and events: seed %i", async (seed) => {
  const random = new SeededRandom(seed);
  const limit = 8_640_000_000_000_000_000_000n;
  const extremes = [limit, -limit].flatMap((ns) => [new Temporal.Instant(ns), new Temporal.ZonedDateTime(ns, "-03:30")]);
  for (const value of [...extremes, ...Array.from({ length: 12 }, () => randomValues(random)).flat()]) {
    const leader = new LocalLeader(machine, machine(), UPGRADED);
    const found = [await leader.client.set(value), ...((await leader.client.spread(value)) as unknown[])];
    for (const each of [leader.machine, replayed(machine, leader.log), restored(machine, leader.machine)]) {
      const { value: stored, list } = each.read((state) => state);
      found.push(stored, each.state.value, (list[0] as Map<string, State>).get("key")?.value, list[1]);
    }
    const other = createTestMachine(machine);
    await other.client.spread(value);
    const deployed = other.deploy(machine);
    deployed.advance(60_000);
    found.push(deployed.events()[0]?.payload, await machine.at(deployed).get(), await machine.at(deployed).echo(value));
    expect(found.map(facts)).toEqual(found.map(() => facts(value)));
  }
});

test("the stored form does not change", () => {
  const values = [
    instant(),
    instant().toZonedDateTimeISO("Europe/Paris"),
    Temporal.PlainDate.from("2030-01-02[u-ca=hebrew]"),
    Temporal.PlainDateTime.from("2030-01-02T03:04"),
    Temporal.PlainTime.from("03:04:05.000000006"),
    Temporal.PlainYearMonth.from("2030-01"),
    Temporal.PlainMonthDay.from("02-29"),
    Temporal.Duration.from({ days: 1, milliseconds: 1500 }),
  ];
  expect(JSON.parse(Buffer.from(defaultCodec.encode(values)).toString())).toEqual([
    { $: "Temporal.Instant", v: TEXT },
    { $: "Temporal.ZonedDateTime", v: `${TEXT}[Europe/Paris][u-ca=iso8601]` },
    { $: "Temporal.PlainDate", v: "2030-01-02[u-ca=hebrew]" },
    { $: "Temporal.PlainDateTime", v: "2030-01-02T03:04:00" },
    { $: "Temporal.PlainTime", v: "03:04:05.000000006" },
    { $: "Temporal.PlainYearMonth", v: "2030-01-01[u-ca=iso8601]" },
    { $: "Temporal.PlainMonthDay", v: "1972-02-29[u-ca=iso8601]" },
    { $: "Temporal.Duration", v: "0,0,0,1,0,0,0,1500,0,0" },
  ]);
});

test("only a change is logged, and tools show the value", async () => {
  const leader = new LocalLeader(machine, machine(), UPGRADED);
  const last = () => describeCommand(leader.log.at(-1) as Uint8Array);
  await leader.client.set(instant());
  expect(last()).toContain(`state.value = Temporal.Instant ${TEXT}`);
  await leader.client.touch();
  expect(last()).not.toContain("state.value");
  await leader.client.set(instant().add({ nanoseconds: 1 }));
  expect(last()).toContain("state.value");
  expect(abbreviate([instant()], 1000).json).toEqual([`Temporal.Instant ${TEXT}`]);
});

test("a migration's change and a key's other arguments are noticed", async () => {
  const old = createTestMachine(machine);
  await machine.at(old, { key: "k" }).set(instant());
  await machine.at(old, { key: "k" }).set(instant());
  await expect(machine.at(old, { key: "k" }).set(instant().add({ hours: 1 }))).rejects.toMatchObject({ reason: "keyReused" });
  const later = (state: State) => void Object.assign(state, { value: (state.value as Temporal.Instant).add({ hours: 1 }) });
  const next = old.deploy(define({ version: 2, migrations: { 2: later } }));
  expect(await next.client.read((state) => String(state.value))).toBe("2030-01-01T01:00:00Z");
});

test("a long query's write to its copy of a record is noticed", () => {
  const record = { at: instant() };
  makeReadOnly(record);
  const copies = new RecordCopies(defaultCodec);
  const copy = copies.viewOf(record) as typeof record;
  expect([String(copy.at), copies.areUnchanged]).toEqual([TEXT, true]);
  copy.at = copy.at.add({ hours: 1 });
  expect(copies.areUnchanged).toBe(false);
});

test("a long malformed text is refused without backtracking", () => {
  const text = JSON.stringify({ $: "Temporal.ZonedDateTime", v: "Z[][u-ca=".repeat(100_000) });
  expect(() => defaultCodec.decode(Buffer.from(text))).toThrow("cannot create the Temporal.ZonedDateTime");
});

test("a subclass is refused, and an added property is not stored", async () => {
  const { client } = createTestMachine(machine);
  await expect(client.set(new (class Stamp extends Temporal.Instant {})(0n))).rejects.toThrow("an instance of Stamp");
  expect(String(await client.set(Object.assign(instant(), { toString: () => "other" })))).toBe(TEXT);
});

test("a runtime without Temporal stores other values, and names what it lacks", async () => {
  const leader = new LocalLeader(machine, machine(), UPGRADED);
  await leader.client.set(instant());
  vi.stubGlobal("Temporal", undefined);
  expect(() => replayed(machine, leader.log)).toThrow("this runtime has no Temporal");
  expect(() => restored(machine, [...new LocalLeader(machine).settle().machine.snapshot()])).not.toThrow();
  const { client } = new LocalLeader(machine, machine(), UPGRADED);
  expect(await client.set([new Date(5), Uint8Array.of(1)])).toEqual([new Date(5), Uint8Array.of(1)]);
  await expect(client.set(/x/)).rejects.toThrow("an instance of RegExp");
});

test("this.after accepts a duration of a fixed length", async () => {
  const timed = createTestMachine(machine, { now: 0 });
  for (const text of ["-PT1S", "PT0.0015S", "P1W1DT1H"]) await timed.client.wait(Temporal.Duration.from(text));
  expect(timed.timers().map(({ dueAt }) => dueAt)).toEqual([2, 193 * 3_600_000]);
  await expect(timed.client.wait(Temporal.Duration.from("P1M"))).rejects.toThrow(
    "P1M, but months and years have no fixed length",
  );
  await expect(timed.client.wait(Temporal.Duration.from("P40000D"))).rejects.toThrow("up to 100 years");
});

describe("until every member speaks protocol 16", () => {
  function start(definition = machine, instance = definition()) {
    const cluster = { isUpgraded: false };
    const leader = new LocalLeader(definition, instance, { allReadFormat4: () => cluster.isUpgraded });
    const isStored = () => [...leader.log, ...instance.snapshot()].some((bytes) => Buffer.from(bytes).includes('"Temporal.'));
    return { cluster, leader, isStored };
  }

  test.each(["state", "result", "event", "timer", "rejection"])("a leader refuses a value in a command's %s", async (place) => {
    const { cluster, leader, isStored } = start();
    await expect(leader.client.create(place)).rejects.toThrow(REFUSED);
    expect(isStored()).toBe(false);
    cluster.isUpgraded = true;
    await leader.client.create(place).catch((error: unknown) => expect(error).toBeInstanceOf(Rejection));
    expect(isStored()).toBe(true);
  });

  const assign = (count: number) => (state: State) => void Object.assign(state, { list: Array.from({ length: count }, instant) });
  test.each([
    ["initial", { initial: { value: instant(), list: [] } }],
    ["a small migration", { version: 2, migrations: { 2: assign(1) } }],
    ["a large migration", { version: 2, migrations: { 2: assign(5000) } }],
  ])("a value in %s is refused, and the same leader stores it after the upgrade", async (title, more) => {
    const next = define(more);
    const { cluster, leader, isStored } = start(
      next,
      title === "initial" ? next() : restored(next, start().leader.settle().machine),
    );
    await expect(leader.client.touch()).rejects.toThrow(REFUSED);
    expect(isStored()).toBe(false);
    cluster.isUpgraded = true;
    await leader.client.touch();
    expect([isStored(), leader.leader.warnings()]).toEqual([true, []]);
  });

  test("an offline change may add a value only to a new state, or one in entry format 4", () => {
    const change = (instance: unknown) => {
      const versioned = instance as VersionedMachine<State>;
      versioned.rewrite(() => (versioned.state.value = instant()));
      return versioned.header.entryFormat;
    };
    expect(() => change(start().leader.settle().machine)).toThrow(REFUSED);
    expect([change(machine()), change(new LocalLeader(machine, machine(), UPGRADED).settle().machine)]).toEqual([4, 4]);
  });

  test("no value is sent to an older peer, and a host that is down later changes nothing", async () => {
    const world = new ObjectHosts("abc", { options: { objects: { clock: machine } } });
    const clock = Reflect.get(world.on("a").objects, "clock") as (name: string) => ReturnType<typeof machine.at>;
    await world.settled(clock("one").touch());
    const spies = Array.from("abc", (host) => {
      const { peers } = world.at(host).host.root.hostProcess;
      const helloOf = peers.helloOf.bind(peers);
      return vi.spyOn(peers, "helloOf").mockImplementation((id) => {
        const hello = helloOf(id);
        return hello && { ...hello, version: 15 };
      });
    });
    const invalid = { code: "invalidArgument", message: expect.stringMatching(REFUSED) };
    await expect(clock("one").set(instant())).rejects.toMatchObject(invalid);
    await expect(clock("one").echo(instant())).rejects.toMatchObject(invalid);
    await expect(world.settled(clock("one").make())).rejects.toThrow(REFUSED);
    for (const spy of spies) spy.mockRestore();
    await world.pass(1000);
    world.kill("c");
    await world.pass(5000);
    for (const name of ["one", "two"]) expect(String(await world.settled(clock(name).set(instant())))).toBe(TEXT);
    expect(String(await world.settled(clock("two").get()))).toBe(TEXT);
  });
});

test("a classic command that stored a value fails on replay, as it did", async () => {
  await expect(classicClient(machine).client.create("state")).rejects.toThrow(
    `state.value.at is an instance of Instant, which the codec would turn into "${TEXT}": use plain data, or pass a codec that supports it`,
  );
});
