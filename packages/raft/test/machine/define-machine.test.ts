/** `defineMachine`: its types, its errors and its codecs. */
import { describe, expect, expectTypeOf, test } from "vitest";
import { CommandError, defineMachine, type MachineCodec, Rejection } from "../../src/index.js";
import { simulate } from "../../src/sim/index.js";
import { classicClient, LocalLeader, restored } from "./local.js";

const json: MachineCodec = {
  encode: (value) => Buffer.from(JSON.stringify(value)),
  decode: (bytes): unknown => JSON.parse(Buffer.from(bytes).toString()),
};

const counter = defineMachine({
  version: 1,
  initial: { count: 0, log: [] as string[] },
  commands: {
    add: (state, by = 1) => (state.count += by),
    note(state, text: string, _extra?: unknown): void {
      state.log.push(text);
    },
    log: (state) => state.log,
  },
});

const newState = () => ({
  count: 0,
  list: [1, 2],
  map: new Map<unknown, unknown>(),
  set: new Set<unknown>(),
  at: new Date(0),
  any: {} as unknown,
});
type State = ReturnType<typeof newState>;

class Point {
  x = 1;
}

function raise(error: Error): never {
  throw error;
}

function cyclic(): object {
  const list: unknown[] = [];
  list.push(list);
  return list;
}

test("arguments, results and reads are typed", async () => {
  const { client } = new LocalLeader(counter);
  expectTypeOf(client.add).toEqualTypeOf<(by?: number) => Promise<number>>();
  expectTypeOf(client.note).parameter(0).toEqualTypeOf<string>();
  expectTypeOf(client.read((state) => state.log)).resolves.toEqualTypeOf<string[]>();
  expectTypeOf(counter.prepare("add", 2).decode).returns.toEqualTypeOf<number>();
  // @ts-expect-error The command does not exist.
  expect(() => counter.prepare("sub")).toThrow("the commands are add, note, log");
  // @ts-expect-error The argument has the wrong type.
  counter.prepare("add", "2");
  expect([await client.add(), await client.add(2), await client.note("a")]).toEqual([1, 3, undefined]);
});

test("results and reads are copies, and a query cannot change the state", async () => {
  const { client, machine } = new LocalLeader(counter);
  const [result, read] = [await client.log(), await client.read((state) => state.log)];
  await client.note("a");
  await expect(client.read((state) => state.log.pop())).rejects.toThrow("state.log is read-only");
  expect([result, read, machine.state.log, counter().state.log]).toEqual([[], [], ["a"], []]);
  await expect(client.read(async (state) => state.count)).rejects.toThrow("must be synchronous");
});

test.each(["é", "日本", "🙂"])("the short text %s survives as an argument and as a result", async (text) => {
  const { client } = new LocalLeader(
    defineMachine({ version: 1, initial: {}, commands: { echo: (_state, given: string) => given } }),
  );
  expect(await client.echo(text)).toBe(text);
});

test("in a classic log, a key that a caller chooses cannot reach a built-in object", async () => {
  type Table = Record<string, Record<string, number>>;
  const groups: Table = {};
  const table = defineMachine({
    version: 1,
    initial: { groups, rows: [] as unknown as Table },
    commands: {
      put(state, group: string, key: string) {
        state.groups[group] ??= {};
        state.groups[group][key] = 1;
      },
      edit: ({ rows }, row: string, key: string) => void Object.assign(rows[row] as object, { [key]: 1 }),
    },
  });
  const { client, machine } = classicClient(table);
  await client.put("constructor", "polluted");
  await expect(client.put("toString", "polluted")).rejects.toThrow("it modified the built-in method toString: use a Map");
  for (const row of ["constructor", "push"]) await expect(client.edit(row, "polluted")).rejects.toThrow(CommandError);
  for (const builtIn of [Object, Array, Reflect.get({}, "toString"), Reflect.get([], "push")])
    expect(builtIn).not.toHaveProperty("polluted");
  expect(Object.entries(restored(table, machine).state.groups)).toEqual([["constructor", { polluted: 1 }]]);
});

test("a rejection discards all changes, including those inside a Date", async () => {
  const { client, machine } = new LocalLeader(
    defineMachine({
      version: 1,
      initial: newState(),
      commands: {
        run(state) {
          state.at.setTime(5);
          state.list.shift();
          throw new Rejection("no", { list: state.list });
        },
      },
    }),
  );
  await expect(client.run()).rejects.toMatchObject({ name: "Rejection", message: "no", details: { list: [2] } });
  expect(machine.state).toEqual(newState());
});

test.each<[string, (state: State) => unknown]>([
  ["TypeError: Cannot read", (state) => (state.any as { a: { b: 1 } }).a.b],
  ["state.any is an instance of Point, which the codec would turn into an object", (state) => (state.any = new Point())],
  ['state.map.get("k").f is the function f, which the codec would drop', (state) => state.map.set("k", { f() {} })],
  ["state.list[2] is Symbol(s)", (state) => state.list.push(Symbol("s") as never)],
  ["state.set has an object as a Map key or Set member", (state) => state.set.add({})],
  ["state.map has an object as a Map key", (state) => state.map.set(new Date(), 1)],
  ["state contains a cycle", (state) => (state.any = state)],
  ["state.list is a sparse array", (state) => (state.list[5] = 1)],
  ["state.list is a sparse array", (state) => Reflect.deleteProperty(state.list, 0)],
  ["state.any is a sparse array", (state) => (state.any = Object.assign([], { length: 3 }))],
  ["does not support setting the property name", (state) => Object.assign(state.list, { name: 1 })],
  ["does not support setting the property name", (state) => Object.assign(state.map, { name: 1 })],
  ["does not support freezing", (state) => Object.freeze(state.any)],
  ["incompatible receiver", (state) => Map.prototype.set.call(state.map, 1, 1)],
  ["result is an instance of RegExp", () => /a/],
  ["RangeError: Invalid time zone", () => new Intl.DateTimeFormat("en", { timeZone: "Maximum call stack size exceeded" })],
  ["Error: an object", () => raise(Object.assign(new Error("replaced"), { message: { toString: 1 } }))],
  ["it returned a promise", () => Promise.reject(new Error("later"))],
])("a faulty classic command changes nothing, and the machine keeps running: %s", async (words, body) => {
  const commands = {
    run(state: State) {
      state.count += 1;
      state.set.add(1);
      return body(state);
    },
    count: (state: State) => state.count,
  };
  const { client, machine } = classicClient(defineMachine({ version: 1, initial: newState(), commands }));
  const error = await client.run().catch((thrown: unknown) => thrown);
  expect(error).toBeInstanceOf(CommandError);
  expect(String(error)).toContain(words);
  expect(machine.state).toEqual(newState());
  expect(await client.count()).toBe(0);
});

test("an argument that the codec would corrupt is never proposed", async () => {
  const { client, machine } = new LocalLeader(counter);
  await expect(client.note("a", { at: new Point() })).rejects.toMatchObject({
    code: "invalidArgument",
    outcome: "not-executed",
    message: expect.stringContaining("note: arguments[1].at is an instance of Point"),
  });
  await expect(client.note("a", cyclic())).rejects.toThrow("contains a cycle");
  expect(machine.state.log).toEqual([]);
});

test("foreign bytes get an error result, but a failure that other members may not share stops the member", () => {
  const apply = (data: Uint8Array) => counter().apply([{ index: 1, term: 1, data }])[0] ?? new Uint8Array();
  for (const data of [new Uint8Array(), Buffer.from("{}")])
    expect(() => counter.prepare("add").decode(apply(data))).toThrow(CommandError);
  const recurse = (): number => recurse() + 1;
  const newer = defineMachine({ version: 1, initial: {}, commands: { recurse } });
  const { command } = newer.prepare("recurse");
  expect(() => apply(command)).toThrow('the log has the command "recurse", but the machine does not');
  expect(() => newer().apply([{ index: 1, term: 1, data: command }])).toThrow(RangeError);
});

test("the simulator reports a faulty command", () => {
  const faulty = defineMachine({ version: 1, initial: [] as unknown[], commands: { add: (list) => list.push(new Point()) } });
  const { failure } = simulate({
    workload: { name: "x", stateMachine: faulty, operation: () => faulty.operation("add") },
    seeds: 1,
    stormMicros: 1_000_000,
  });
  expect(failure?.timeline.join()).toContain("state[0] is an instance of Point");
});

describe("codecs", () => {
  const storeWith = (options: { codec?: MachineCodec }) =>
    defineMachine({
      version: 1,
      initial: Object.fromEntries<unknown>([]),
      commands: {
        put: (state, key: string, value?: unknown) => (state[key] = value),
        divide: (state, by: number) => (state["ratio"] = 1 / by),
        move: (state) => ((state["point"] as Point).x += 1),
      },
      ...options,
    });

  test("the default preserves its types and any key, in a format that must not change", async () => {
    const store = storeWith({});
    const { client, machine } = new LocalLeader(store);
    const value = [
      undefined,
      -0,
      -1 / 0,
      1n,
      new Date(1),
      new Map([[1, new Set([2])]]),
      Uint8Array.of(1),
      Buffer.of(2),
      { $: "Date" },
      Object.create(null),
    ];
    expect(await client.put("__proto__", value)).toStrictEqual(value);
    expect(Object.entries(restored(store, machine).state)).toStrictEqual([["__proto__", value]]);
    expect(Buffer.concat([...machine.snapshot()]).toString()).toContain(
      '{"__proto__":[{"$":"undefined","v":0},{"$":"number","v":"-0"},{"$":"number","v":"-Infinity"},{"$":"bigint","v":"1"},' +
        '{"$":"Date","v":1},{"$":"Map","v":[[1,{"$":"Set","v":[2]}]]},{"$":"Uint8Array","v":"AQ=="},{"$":"Buffer","v":"Ag=="},' +
        '{"$":"object","v":[["$","Date"]]},{"$":"dictionary","v":[]}]}',
    );
    expect(Buffer.from(store.prepare("divide", 2).command).toString("latin1")).toBe("\xc1\x06divide[2]");
  });

  test("a large state is split into chunks", async () => {
    const store = storeWith({});
    const { client, machine } = new LocalLeader(store, undefined, { maxEntryBytes: 2 ** 23 });
    await client.put("text", "é".repeat(1_200_000));
    expect(Math.max(...Array.from(machine.snapshot(), (chunk) => chunk.length))).toBe(1024 * 1024);
    expect(restored(store, machine).state).toEqual(machine.state);
  });

  test("a value that a custom codec would corrupt is reported", async () => {
    const { client } = new LocalLeader(storeWith({ codec: json }));
    await expect(client.put("a", new Date(0))).rejects.toThrow('is an instance of Date, which the codec would turn into "1970');
    await expect(client.put("a", 1n)).rejects.toThrow("the codec cannot store arguments");
    await expect(client.divide(0)).rejects.toThrow("state.ratio is Infinity, which the codec would turn into null");
    await expect(client.put("a", undefined)).rejects.toThrow("state.a is undefined, which the codec would drop");
    expect(await client.divide(2)).toBe(0.5);
  });

  test("a custom codec can support classes", async () => {
    const revive = (_key: string, value: unknown): unknown =>
      typeof value === "object" && value !== null && "x" in value ? Object.assign(new Point(), value) : value;
    const store = storeWith({
      codec: { ...json, decode: (bytes): unknown => JSON.parse(Buffer.from(bytes).toString(), revive) },
    });
    const { client, machine } = new LocalLeader(store);
    await client.put("point", new Point());
    await client.move();
    expect(restored(store, machine).state["point"]).toStrictEqual(Object.assign(new Point(), { x: 2 }));
    const classicSnapshot = json.encode({ point: new Point() });
    expect(restored(store, [classicSnapshot]).state["point"]).toStrictEqual(new Point());
  });
});

test.each<[object, string]>([
  [{ version: undefined }, "defineMachine needs a version: add version: 1"],
  [{ strict: true }, "strict"],
  [{ allowTermination: true }, "allowTermination"],
  [{ initial: 0 }, "initial is 0: it must be a plain object"],
  [{ initial: { at: new Point() } }, "initial.at is an instance of Point"],
  [{ commands: undefined }, "commands is undefined"],
  [{ commands: { a: 1 } }, "commands.a is 1"],
  [{ commands: { a: async () => 1 } }, "must be synchronous"],
  [{ commands: { read: () => 1 } }, "reserved name"],
  [{ commands: { ["a".repeat(256)]: () => 1 } }, "at most 255 bytes"],
  [{ codec: JSON }, "needs the functions encode(value) and decode(bytes)"],
  [{ codec: { encode: JSON.stringify, decode: JSON.parse } }, "instead of a Uint8Array"],
  [
    { codec: { ...json, encode: (value: object) => json.encode(Object.fromEntries(Object.entries(value).reverse())) } },
    "reorder",
  ],
])("an invalid definition is rejected: %#", (options, words) => {
  expect(() => defineMachine({ version: 1, initial: {}, commands: { a: () => 1 }, ...options })).toThrow(words);
});
