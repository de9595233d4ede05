/** Inherited property names in the state are read as in plain JavaScript, and prototype pollution fails the call. */
import { createRequire } from "node:module";
import { describe, expect, test } from "vitest";
import { defineMachine } from "../../src/index.js";
import { classicClient, LocalLeader, restored } from "./local.js";

const isEqual = createRequire(import.meta.url)("lodash/isEqual") as Equality;
const { dequal } = createRequire(import.meta.url)("dequal") as { dequal: Equality };

type Equality = (one: unknown, other: unknown) => boolean;
type Table<Value> = Record<string, Value>;
const initial = () => ({
  counts: {} as Table<number>,
  indexes: Array.from({ length: 20 }, () => ({})) as Table<number[]>[],
  accounts: {} as Table<{ balance: number }>,
  payments: [{ cents: 1 }, { cents: 2 }, { cents: 3 }],
  baskets: [[1, 2]],
});
type State = ReturnType<typeof initial>;

function start(body: (state: State, text: string) => unknown) {
  let calls = 0;
  const run = (state: State, text = ""): unknown => {
    calls += 1;
    return body(state, text);
  };
  const definition = defineMachine({ version: 1, initial: initial(), commands: { run } });
  const { client, machine } = new LocalLeader(definition);
  return { client, run, calls: () => calls, state: () => restored(definition, machine).state };
}

describe.each(["constructor", "__proto__", "toString"])("the inherited key %s", (word) => {
  test("is read as in plain JavaScript", async () => {
    const { client, run } = start(({ counts }) => [typeof counts[word], word in counts]);
    expect([await client.run(), await client.read(run)]).toEqual([run(initial()), run(initial())]);
  });

  test.each<[string, (state: State) => unknown]>([
    ["in the same object", ({ counts }) => (counts[word] = (counts[word] ?? 0) + 1)],
    ["in a copy of that object", (state) => (state.counts = { ...state.counts, [word]: (state.counts[word] ?? 0) + 1 })],
    [
      "in a copy of an element",
      (state) => (state.indexes = state.indexes.map((index) => ({ ...index, [word]: [Number(index[word])] }))),
    ],
  ])("fails a command that reads it, and then stores it %s", async (_, command) => {
    const { client, state } = start(command);
    await expect(client.run()).rejects.toThrow(new RegExp(`it read the key "${word}", which state.* inherits .*: use a Map`));
    expect(state()).toEqual(initial());
  });

  test("can be stored in an object that it was not read from, and is an ordinary key from then on", async () => {
    const { client } = start(({ counts, payments }) => {
      if (isEqual(payments[0], {}) || Reflect.get(payments[0] as object, word) === undefined) return null;
      counts[word] = Object.hasOwn(counts, word) ? (counts[word] as number) + 1 : 1;
      return counts[word];
    });
    expect([await client.run(), await client.run()]).toEqual([1, 2]);
  });

  test("in an argument does not mislead a library", async () => {
    const { client, calls } = start(({ payments }) => [isEqual, dequal].map((equals) => equals(payments[1], { cents: 2 })));
    expect([await client.run(word), calls()]).toEqual([[true, true], 1]);
  });
});

describe.each([
  [["counts", "toString", "polluted"]],
  [["counts", "hasOwnProperty", "call"]],
  [["counts", "valueOf", "__proto__", "polluted"]],
  [["counts", "constructor", "prototype", "polluted"]],
  [["counts", "constructor", "keys"]],
  [["payments", "constructor", "prototype", "map"]],
])("prototype pollution through %j", (path) => {
  const pollute = (state: State): void => {
    const parent = path.slice(0, -1).reduce((each, key) => each[key] as Table<unknown>, state as Table<unknown>);
    parent[path.at(-1) as string] = 1;
  };
  const builtIns = () =>
    [
      Object,
      Object.prototype,
      Array.prototype,
      Function.prototype,
      ...["toString", "hasOwnProperty"].map((key) => Reflect.get({}, key) as object),
    ].map((object) => Reflect.ownKeys(object).map((key) => [key, Reflect.getOwnPropertyDescriptor(object, key)]));

  test("fails a command, a query and a migration, and is undone", async () => {
    const before = builtIns();
    const { client } = start(pollute);
    await expect(client.run()).rejects.toMatchObject({ name: "CommandError" });
    await expect(client.read(pollute)).rejects.toThrow(Error);
    const first = new LocalLeader(defineMachine({ version: 1, initial: initial(), commands: { pollute } })).settle();
    const next = defineMachine({ version: 2, initial: initial(), commands: { pollute }, migrations: { 2: pollute } });
    const { warnings } = new LocalLeader(next, restored(next, first.machine)).settle();
    expect(warnings).toEqual([expect.stringContaining("it modified a built-in object")]);
    expect(builtIns()).toEqual(before);
  });
});

test("a polyfill that is installed between two commands is neither blamed nor removed", async () => {
  const { client } = start(({ counts }) => counts.constructor === Object);
  await client.run();
  Object.defineProperty(Array, "polyfill", { value: 1, configurable: true });
  try {
    expect([await client.run(), "polyfill" in Array]).toEqual([true, true]);
  } finally {
    Reflect.deleteProperty(Array, "polyfill");
  }
});

test("a classic command behaves as in every earlier release, because old logs are replayed", async () => {
  const look = (state: { tags: Set<string>; map: Map<string, number>; list: number[] }) => {
    const iterator = state.map.values();
    for (const _ of iterator) break;
    return [
      [state.constructor, Reflect.get(state, "__proto__"), state.list.constructor].map(String),
      [state.valueOf === Object.prototype.valueOf, state.map.constructor === Map, state.tags[Symbol.toStringTag]],
      [Object.keys(Object.getOwnPropertyDescriptor(state, "list") ?? {}), iterator.next().done],
    ];
  };
  const state = { tags: new Set<string>(), map: new Map(Object.entries({ a: 1, b: 2 })), list: [] as number[] };
  expect(await classicClient(defineMachine({ version: 1, initial: state, commands: { look } })).client.look()).toEqual([
    ["undefined", "undefined", "undefined"],
    [false, true, "Set"],
    [["get", "set", "enumerable", "configurable"], true],
  ]);
});
