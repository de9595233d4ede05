/**
 * Inherited property names in the state. Libraries see the real `constructor`, user input that matches an inherited name works as
 * an ordinary key, and prototype pollution fails the call.
 */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { afterAll, describe, expect, test, vi } from "vitest";
import { defineMachine, Rejection } from "../../src/index.js";
import { LocalLeader, localClient, restored } from "./local.js";

const isEqual = createRequire(import.meta.url)("lodash/isEqual") as Equality;
const get = createRequire(import.meta.url)("lodash/get") as (object: object, key: string, otherwise: number) => number;
const cloneDeep = createRequire(import.meta.url)("lodash/cloneDeep") as <Value>(value: Value) => Value;
const { dequal } = createRequire(import.meta.url)("dequal") as { dequal: Equality };

/** A copy outside node_modules and on one line, as in an application's bundle. */
const folder = mkdtempSync(join(tmpdir(), "quorate-bundle-"));
const source = readFileSync(createRequire(import.meta.url).resolve("fast-deep-equal"), "utf8");
writeFileSync(join(folder, "app.cjs"), source.replaceAll(/\/\/.*|\n/g, ""));
const bundled = createRequire(import.meta.url)(join(folder, "app.cjs")) as Equality;
afterAll(() => rmSync(folder, { recursive: true }));

// strict.test.ts checks the warning about a hidden key.
const warnings = vi.spyOn(process, "emitWarning").mockReturnValue();
afterAll(() => warnings.mockRestore());

const load = (file: string) => createRequire(import.meta.url)(file) as (state: State, word: string) => unknown;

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

describe.each(["constructor", "__proto__"])("the key %s in an argument", (given) => {
  test("works as a counter's key, while a library in the same command sees the real class", async () => {
    const { client, state, calls } = start(({ counts, payments }, word) => {
      counts[word] = Object.keys(counts).length + (counts[word] ?? 0) + 1;
      return isEqual(payments[1], { cents: 2 });
    });
    expect([await client.run(given), await client.run(given), calls()]).toEqual([true, true, 2]);
    expect(Object.entries(state().counts)).toEqual([[given, 3]]);
  });

  /** Each command also runs on objects without a prototype, where no word is special. */
  test.each<[string, (state: State, word: string) => unknown]>([
    ["is counted in a spread", (state, word) => (state.counts = { ...state.counts, [word]: (state.counts[word] ?? 0) + 1 })],
    ["has no weight", ({ counts }, word) => `A ${word.toUpperCase()}`.split(" ").map((each) => counts[each.toLowerCase()] ?? 0)],
    ["gets an ID", ({ counts }, word) => (counts[word] ??= 7)],
    ["is not a free seat", ({ counts }, word) => Boolean(counts[word]) && Reflect.set(counts, word, 0)],
    ["is not a coupon", ({ counts }, word) => word in counts && delete counts[word]],
    ["is not found by a library", ({ counts }, word) => get(counts, word, 0)],
    ["is not found in several indexes", ({ indexes }, word) => indexes.flatMap((index) => [...(index[word] ?? [])])],
    ["is not found in the shard that it selects", ({ indexes }, word) => indexes[word.split("o").length]?.[word] ?? []],
    ["gets a clone of an array", ({ indexes: [index = {}], baskets }, word) => (index[word] ??= cloneDeep(baskets).flat())],
    [
      "is counted with a weight from another table",
      ({ counts, accounts }, word) => (counts[word] = get(counts, word, 0) + 2 * Number(accounts[word] ?? 1)),
    ],
  ])("%s", async (_, command) => {
    const { client, state, calls } = start(command);
    const model = JSON.parse(JSON.stringify(initial()), (_key, value: unknown) =>
      value?.constructor === Object ? Object.assign(Object.create(null) as object, value) : value,
    ) as State;
    const result = await client.run(given);
    expect(JSON.stringify([result, state()])).toBe(JSON.stringify([command(model, given), model]));
    expect(calls()).toBe(1);
  });

  test("is looked up in an object whose class the command also checks", async () => {
    const { client } = start(({ counts }, word) => [bundled(counts, {}), counts[word] ?? 0, dequal(counts, {})]);
    expect(await client.run(given)).toEqual([true, 0, true]);
  });

  test("is not found in a record of accounts", async () => {
    const { client } = start(({ accounts }, word) => {
      const account = accounts[word];
      if (account === undefined) throw new Rejection("no such account");
      account.balance += 1;
    });
    await expect(client.run(given)).rejects.toThrow("no such account");
    expect(["balance" in Object, "balance" in {}]).toEqual([false, false]);
  });

  test("can be added to a record that a library has just compared", async () => {
    const { client } = start(({ counts }, word) => {
      if (!dequal(counts, {})) return "conflict";
      counts[word] = 1;
      return "added";
    });
    expect(await client.run(given)).toBe("added");
  });
});

describe.each(["constructor", "__proto__"])("the key %s from a closure", (word) => {
  test("works as a counter's key, while a library in the same command sees the real class", async () => {
    const { client, state, calls } = start(({ counts, payments }) => {
      counts[word] = Object.keys(counts).length + (counts[word] ?? 0) + 1;
      return isEqual(payments[1], { cents: 2 });
    });
    expect([await client.run(), await client.run(), calls()]).toEqual([true, true, word === "constructor" ? 3 : 2]);
    expect(Object.entries(state().counts)).toEqual([[word, 3]]);
  });

  test("is added to several indexes", async () => {
    const { client, state } = start(({ indexes }) => {
      for (const index of indexes) {
        Object.keys(index);
        index[word] ??= [];
        index[word].push(7);
      }
    });
    await client.run();
    expect(state().indexes.map((index) => Object.entries(index))).toEqual(Array.from({ length: 20 }, () => [[word, [7]]]));
  });

  test("is looked up twice before it is used, alongside a library that compares arrays", async () => {
    const { client } = start(({ indexes, baskets }) => {
      const isKnown = dequal(baskets[0], [1, 2]);
      const lists = indexes.map((index) => index[word] ?? []);
      for (const [position, index] of indexes.entries()) index[word] = [...(lists[position] as number[]), 7];
      return [isKnown, dequal(baskets[0], [1, 2]), indexes[0]?.[word]];
    });
    expect(await client.run()).toEqual([true, true, [7]]);
  });

  test("is indexed by a command that also checks for plain objects", async () => {
    const { client } = start(({ indexes: [index = {}], accounts }) => {
      const isPlain = bundled(accounts, {});
      index[word] ??= [];
      return [isPlain, index[word].push(7)];
    });
    expect(await client.run()).toEqual([true, 1]);
  });

  test("is not found in several indexes by a query", async () => {
    const { client, run } = start(({ indexes }) => indexes.flatMap((index) => [...(index[word] ?? [])]));
    expect(await client.read(run)).toEqual([]);
  });
});

describe.each<[string, (state: State) => boolean]>([
  ["lodash", ({ payments }) => payments.some((payment) => isEqual(payment, { cents: 2 }))],
  ["dequal on records", ({ payments }) => payments.some((payment) => dequal(payment, { cents: 2 }))],
  ["a bundled library", ({ payments }) => payments.some((payment) => bundled(payment, { cents: 2 }))],
  ["dequal on arrays", ({ baskets }) => baskets.some((basket) => dequal(basket, [1, 2]))],
])("a duplicate check with %s", (_, isDuplicate) => {
  test.each([
    [new Rejection("duplicate"), "Acme Constructors"],
    [new Rejection("duplicate"), "constructor"],
    [new TypeError("duplicate"), "Acme Constructors"],
    [new TypeError("duplicate"), "Acme Builders"],
  ])("that throws %s for %s is neither overruled nor repeated", async (error, text) => {
    const { client, state, calls } = start((current) => {
      if (isDuplicate(current)) throw error;
      current.payments.push({ cents: 2 });
    });
    await expect(client.run(text)).rejects.toThrow("duplicate");
    expect([state().payments.length, calls()]).toEqual([3, 1]);
  });
});

test("a lookup is not mistaken for a class check because of a name near it", async () => {
  const file = join(folder, "teams.cjs");
  writeFileSync(file, "module.exports = ({ counts: constructors }, constructorId) => constructors[constructorId] ?? 0;");
  expect(await start(load(file)).client.run("constructor")).toBe(0);
});

test("a package's lookups find nothing, in any syntax and after its file is removed", async () => {
  const file = join(folder, "node_modules", "index.cjs");
  mkdirSync(dirname(file));
  writeFileSync(
    file,
    "module.exports = ({ counts }, word) => { const { [word]: old } = counts; return [old, counts[word] ??= 7]; };",
  );
  const command = load(file);
  expect(await start(command).client.run("constructor")).toEqual([undefined, 7]);
  writeFileSync(`${file}.cjs`, readFileSync(file));
  const removed = load(`${file}.cjs`);
  rmSync(`${file}.cjs`);
  expect(await start(removed).client.run("constructor")).toEqual([undefined, 7]);
});

test("__proto__ is not found in an object whose keys were listed, wherever the key comes from", async () => {
  const word = "__proto__";
  const { client, run } = start(({ counts }) => [Object.keys(counts), counts[word] ?? 0]);
  expect([await client.run(), await client.read(run)].flat()).toEqual([[], 0, [], 0]);
});

test("a check for a plain object that throws a TypeError is not overruled", async () => {
  const { client, run } = start((state) => {
    if (bundled(state.counts, {})) throw new TypeError("it is a section");
    state.counts = {};
  });
  for (const text of ["counts", "see the constructor"]) await expect(client.run(text)).rejects.toThrow("it is a section");
  await expect(client.read(run)).rejects.toThrow("it is a section");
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
  expect(await localClient(defineMachine({ initial: state, commands: { look } })).client.look()).toEqual([
    ["undefined", "undefined", "undefined"],
    [false, true, "Set"],
    [["get", "set", "enumerable", "configurable"], true],
  ]);
});
