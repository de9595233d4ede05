/**
 * User code never gets a way to change committed state. The methods are found by reflection, so that the test also covers those
 * that a newer runtime adds.
 */
import { randomFillSync } from "node:crypto";
import { types } from "node:util";
import { sampled } from "@quorate/test-support";
import { describe, expect, test } from "vitest";
import { type DefinedMachine, defineMachine } from "../../src/index.js";
import { defaultCodec } from "../../src/machine/values/codec.js";
import { classicClient, LocalLeader, localNode } from "./local.js";

type Method = (...args: unknown[]) => unknown;
type Values = ReturnType<typeof valuesOf>;
type State = ReturnType<typeof initialState>;
type Kind = keyof Values;

const list = <Item>(length: number, item: (index: number) => Item): Item[] => Array.from({ length }, (_, index) => item(index));

/** The lengths are multiples of 8, as `swap64` requires. */
function valuesOf(length: number) {
  const member = (index: number) => (index === 0 ? { n: 1, at: new Date(0), list: [1] } : index === 1 ? { n: 2 } : -index);
  return {
    map: new Map<string, unknown>(list(length, (index) => [`k${index}`, member(index)])),
    set: new Set(list(length, (index) => `k${index}`)),
    array: list<unknown>(length, member),
    numbers: list(length, (index) => -index),
    record: Object.fromEntries<unknown>(list(length, (index) => [`k${index}`, member(index)])),
    date: new Date(1e12 + 123_456),
    bytes: Uint8Array.from(list(length, (index) => 200 - index)),
    buffer: Buffer.from(list(length, (index) => 200 - index)),
  };
}

/** A container with more than 256 members is long. */
function initialState() {
  return {
    small: valuesOf(8),
    long: valuesOf(264),
    rows: [{ nested: valuesOf(8) }],
    byId: new Map([["a", valuesOf(8)]]),
    ledger: new Map(list(100, (id) => [id, { cents: 1 }])),
  };
}

const KINDS = Object.keys(valuesOf(0)) as Kind[];
const containersOf = (state: State) => [state.small, state.long, state.rows[0]?.nested, state.byId.get("a")] as Values[];

/** Makes more than the 20,000 reads after which a query counts as long. */
function scan(state: State): void {
  for (let left = 11_000; left > 0;) for (const entry of state.ledger.values()) left -= entry.cents;
}

const commands = {
  /** Changes every value in place, and stores new ones. */
  change(state: State, given: Values) {
    for (const values of containersOf(state)) {
      values.map.set("k2", { n: 3, bytes: Buffer.from("pooled") });
      values.set.add("new");
      values.array.push({ n: 3 });
      values.numbers.push(1);
      values.record["new"] = { n: 3 };
      values.date.setTime(1e12 + 654_321);
      values.bytes[1] = 1;
      values.buffer[1] = 1;
    }
    state.byId.set("a", given);
    state.rows[0] = { nested: valuesOf(8) };
    return [state, given];
  },
  get: (state: State) => [state, containersOf(state).map((values) => ({ ...values }))],
};

async function start(type: string, isChanged: boolean) {
  const initial = initialState();
  const definition = defineMachine({ version: 1, initial, commands });
  const leader = new LocalLeader(definition, undefined, { maxEntryBytes: 2 ** 20 }).settle();
  const { machine, client } = type === "versioned" ? leader : classicClient(definition);
  // A versioned machine logs its initial state together with the first command.
  await (isChanged ? client.change(valuesOf(8)) : client.get());
  const { node } = localNode(leader);
  const read: typeof node.read = async (query) => query(machine);
  return { machine, client, watch: (query: (state: State) => unknown) => definition.watch({ ...node, read }, query) };
}

// ---- Observing the state ----

function objectsIn(value: unknown, found = new Set<object>()): Set<object> {
  if (typeof value !== "object" || value === null || found.has(value)) return found;
  found.add(value);
  if (ArrayBuffer.isView(value)) return found.add(value.buffer);
  for (const member of value instanceof Map ? value.values() : Object.values(value)) objectsIn(member, found);
  return found;
}

/** Returns checks that the state is still as it is now. The quick one omits the snapshot, hidden properties and prototypes. */
function unchanged(machine: DefinedMachine<State>) {
  const objects = [...objectsIn(machine.state)];
  const contents = () => Buffer.from(defaultCodec.encode(machine.state)).toString();
  const snapshot = () => Buffer.concat([...machine.snapshot()]).toString("latin1");
  const shapes = () => objects.flatMap((each) => [Reflect.getPrototypeOf(each), Reflect.ownKeys(each).length]);
  const before = { contents: contents(), snapshot: snapshot(), shapes: shapes() };
  const checkQuickly = (label: string): void => expect(contents() === before.contents, `${label} keeps the state`).toBe(true);
  const check = (label: string): void => {
    const reshaped = shapes().filter((each, index) => each !== before.shapes[index]);
    expect(reshaped.length, `keys and prototypes changed by ${label}`).toBe(0);
    checkQuickly(label);
    expect(snapshot() === before.snapshot, `${label} keeps the snapshot`).toBe(true);
  };
  return { check, checkQuickly };
}

// ---- Trying to change it ----

/** Returns whether the action succeeded. Refusing it is as good as discarding its effect. */
function attempt(action: () => unknown): boolean {
  try {
    action();
    return true;
  } catch {
    return false;
  }
}

/** Writes to a value and to its first members. Two writes never cancel each other. */
function scribble(value: unknown, depth = 3): void {
  if (typeof value !== "object" || value === null || depth === 0) return;
  if (value instanceof Uint8Array)
    return void attempt(() => new Uint8Array(value.buffer, value.byteOffset, value.length).fill(7));
  if (value instanceof Date) return void attempt(() => Date.prototype.setTime.call(value, 7));
  attempt(() => {
    let left = 2;
    for (const member of Symbol.iterator in value ? (value as Iterable<unknown>) : Object.values(value)) {
      scribble(member, depth - 1);
      if (--left === 0) break;
    }
  });
  if (value instanceof Map) for (const { set } of [Map.prototype, value]) attempt(() => set.call(value, "scribble", 7));
  else if (value instanceof Set) for (const { add } of [Set.prototype, value]) attempt(() => add.call(value, "scribble"));
  else attempt(() => Reflect.set(value, Array.isArray(value) ? 2 : "scribble", 7));
}

function methodsOf(value: object): Map<string | symbol, Method> {
  const methods = new Map<string | symbol, Method>();
  for (let owner = Reflect.getPrototypeOf(value); owner !== null; owner = Reflect.getPrototypeOf(owner))
    for (const key of Reflect.ownKeys(owner)) {
      const method: unknown = Reflect.getOwnPropertyDescriptor(owner, key)?.value;
      if (typeof method === "function" && key !== "constructor" && !methods.has(key)) methods.set(key, method as Method);
    }
  return methods;
}

/** The number of lists is odd, so that the calls of a method such as `reverse` do not cancel each other. */
function argumentLists(): unknown[][] {
  const callback = (result: unknown): Method => {
    let left = 2;
    return (...args) => {
      if (left-- > 0) for (const each of args) scribble(each);
      return result;
    };
  };
  const scalars = [[], [0], [1, 2], [0, 1, 3], [7n], ["k0"], ["abcd", { n: 7 }]];
  return [
    [callback(true)],
    [callback(-1), 0],
    ["absent", callback(7)],
    ...scalars,
    [[7, 7]],
    [new Set(["k0", "x"])],
    ["abcd", 0, 2],
  ];
}

const WRITES: Record<string, (value: never) => unknown> = {
  "an index": (value: unknown[]) => (value[0] = 7),
  "an existing property": (value: { k0: unknown }) => (value.k0 = 7),
  "a new property": (value: { added: unknown }) => (value.added = 7),
  "a symbol": (value: object) => Reflect.set(value, Symbol.for("added"), 7),
  "the length": (value: unknown[]) => (value.length = 1),
  "a deletion": (value: object) => [Reflect.deleteProperty(value, 0), Reflect.deleteProperty(value, "k0")],
  "a defined index": (value: object) => Object.defineProperty(value, 0, { value: 7 }),
  "a hidden property": (value: object) => Object.defineProperty(value, "hidden", { value: 7 }),
  "the prototype": (value: object) => Reflect.setPrototypeOf(value, null),
  "the receiver of Reflect.set": (value: object) => Reflect.set({}, 0, 7, value),
  "a generic array method": (value: object) => Array.prototype.push.call(value, 7),
  "the members": scribble,
  "the members of a spread": (value: object) => scribble({ ...value }),
  "a descriptor's value": (value: object) => scribble(Object.getOwnPropertyDescriptors(value)),
  "a DataView": (value: Uint8Array) => new DataView(value.buffer).setUint8(value.byteOffset, 7),
  "the target of a copy": (value: Uint8Array) => Buffer.of(7).copy(value),
  "the target of encodeInto": (value: Uint8Array) => new TextEncoder().encodeInto("abc", value),
  "random bytes": (value: Uint8Array) => randomFillSync(value),
};

const SETTINGS = ["versioned", "classic"].flatMap((type) =>
  sampled(["short", "long"].flatMap((length) => ["initial", "changed"].map((phase) => [length, phase, type] as const))),
);

describe.each(SETTINGS)("a %s query on the %s state of a %s machine", (length, phase, type) => {
  const read = <Result>(machine: DefinedMachine<State>, query: (state: State) => Result): Result =>
    machine.read((state) => {
      if (length === "long") scan(state);
      return query(state);
    });

  test.each([
    ["map", 15],
    ["set", 15],
    ["array", 40],
    ["numbers", 40],
    ["record", 8],
    ["date", 45],
    ["bytes", 30],
    ["buffer", 100],
  ] as const)("cannot change it with a method of the %s", async (kind, atLeast) => {
    const { machine } = await start(type, phase === "changed");
    const { check, checkQuickly } = unchanged(machine);
    const methods = methodsOf(valuesOf(0)[kind]);
    const [tried, succeeded] = [new Set<unknown>(), new Set<unknown>()];
    for (const [key, method] of methods)
      for (const isBorrowed of [false, true]) {
        const query = (state: State): void => {
          for (const { [kind]: value } of containersOf(state))
            for (const args of argumentLists())
              if (attempt(() => scribble((isBorrowed ? method : (Reflect.get(value, key) as Method)).apply(value, args))))
                succeeded.add(key);
          tried.add(key);
        };
        attempt(() => read(machine, query));
        checkQuickly(isBorrowed ? `${String(key)}.call(${kind})` : `${kind}.${String(key)}()`);
      }
    check("calling every method");
    expect(tried.size).toBe(methods.size);
    expect(tried.size).toBeGreaterThanOrEqual(atLeast);
    // Methods that write may be refused, but they are a minority.
    expect(succeeded.size).toBeGreaterThan(tried.size / 2);
  });

  test.each(Object.entries(WRITES))("cannot change it through %s", async (_name, write) => {
    const { machine } = await start(type, phase === "changed");
    const { check } = unchanged(machine);
    const tried = new Set<Kind>();
    for (const kind of KINDS) {
      const query = (state: State): void => {
        for (const values of containersOf(state)) attempt(() => write(values[kind] as never));
        tried.add(kind);
        // A refusal that the query does not catch may lead to a second call.
        write(state.small[kind] as never);
      };
      attempt(() => read(machine, query));
      check(`writing to the ${kind}`);
    }
    expect([...tried]).toEqual(KINDS);
  });

  test.each<[string, (state: State) => unknown]>([
    ["the state", (state) => state],
    ["each value", (state) => containersOf(state).map((values) => ({ ...values }))],
    ["members", (state) => containersOf(state).map(({ map, array, record }) => [[...map], array.slice(), Object.values(record)])],
    ["views of bytes", (state) => containersOf(state).map(({ bytes, buffer }) => [bytes.subarray(1), buffer.subarray(1)])],
  ])("shares no memory with it when it returns or keeps %s", async (_name, select) => {
    const { machine, watch } = await start(type, phase === "changed");
    const { check } = unchanged(machine);
    const kept: object[] = [];
    const query = (state: State): unknown => {
      if (length === "long") scan(state);
      const result = select(state);
      kept.push(...objectsIn(result));
      return result;
    };
    const watched = watch(query);
    const results = [machine.read(select), read(machine, select), machine.read(query), (await watched.next()).value];
    await watched.return();
    for (const result of results) expectSeparate(result, machine);
    for (const each of kept) attempt(() => scribble(each, 1));
    check("writing to the results and to what the query kept");
  });
});

/** Also writes to every part of the result, which must be ordinary data. */
function expectSeparate(result: unknown, machine: DefinedMachine<State>): void {
  const stored = objectsIn(machine.state);
  const objects = [...objectsIn(result)];
  expect(objects.length).toBeGreaterThan(10);
  expect(objects.filter((each) => stored.has(each) || types.isProxy(each))).toEqual([]);
  for (const each of objects) scribble(each, 1);
}

test.each(["versioned", "classic"])("the arguments and results of a %s command share no memory with the state", async (type) => {
  const { machine, client } = await start(type, false);
  const given = valuesOf(8);
  const results = [given, await client.change(given), await client.get()];
  const { check } = unchanged(machine);
  for (const result of results) expectSeparate(result, machine);
  check("writing to the arguments and results");
});
