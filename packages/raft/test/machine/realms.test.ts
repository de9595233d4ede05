/** Plain data from another realm works like local data, except where a classic command creates it. */
import { isDeepStrictEqual } from "node:util";
import { runInNewContext, runInThisContext } from "node:vm";
import { describe, expect, test } from "vitest";
import { defineMachine, plainCopy } from "../../src/index.js";
import { classicClient, LocalLeader, restored } from "./local.js";

const foreign = (source: string): object => runInNewContext(`(${source})`) as object;
/** Unlike `toEqual`, this compares prototypes by identity. */
const isLocal = (value: unknown, source: string): boolean => isDeepStrictEqual(value, runInThisContext(`(${source})`));

type State = { value?: unknown };
const initial: State = {};
const commands = {
  put: (state: State, value: unknown) => (state.value = value),
  create: (state: State, source: string) => (state.value = foreign(source)),
  copy: (state: State, source: string) => (state.value = plainCopy(foreign(source))),
};
const start = () => new LocalLeader(defineMachine({ version: 1, initial, commands }), undefined, { maxEntryBytes: 2 ** 20 });

function migrated(migrate: (state: State) => unknown) {
  const next = defineMachine({ version: 2, initial, commands, migrations: { 2: migrate } });
  return new LocalLeader(next, restored(next, start().settle().machine)).settle();
}

describe.each([
  "{ list: [1, { at: new Date(5) }], map: new Map([['a', new Set([1])]]), bytes: Uint8Array.of(1), constructor: 2 }",
  "new Map([['rows', Array.from({ length: 4200 }, (_, id) => id)]])",
])("%s", (source) => {
  test("is accepted in arguments, initial, queries and versioned commands", async () => {
    const { client } = start();
    const values = [
      await classicClient(defineMachine({ version: 1, initial, commands })).client.put(foreign(source)),
      defineMachine({ version: 1, initial: foreign(source), commands })().read((state) => state),
      await client.read(() => foreign(source)),
      await client.create(source),
      await client.read((state) => state.value),
      await client.copy(source),
    ];
    expect(values.map((value) => isLocal(value, source))).not.toContain(false);
  });

  test("is accepted in a migration, also as the new root", async () => {
    expect(isLocal(await migrated((state) => commands.create(state, source)).client.read(({ value }) => value), source)).toBe(
      true,
    );
    expect(isLocal(await migrated(() => foreign(source)).client.read((state) => state), source)).toBe(true);
  });

  test("is refused if a classic command creates it", async () => {
    const { client } = classicClient(defineMachine({ version: 1, initial, commands }));
    await expect(client.create(source)).rejects.toThrow("use plain data");
    await expect(client.copy(source)).rejects.toThrow("use plain data");
  });
});

test.each([
  "new (class Money {})()",
  "new (class Object {})()",
  "new (class Map extends globalThis.Map {})()",
  "Object.create(Map.prototype)",
  "Object.create({ a: 1 })",
  "[1, , 3]",
  "{ inner: Object.assign(new Map(), { lost: 1 }) }",
  "{ [Symbol()]: 1 }",
  "((cycle) => (cycle.self = cycle))({})",
])("%s is refused, like its local counterpart", async (source) => {
  await expect(start().client.create(source)).rejects.toThrow("failed and changed nothing");
  expect(migrated((state) => commands.create(state, source)).warnings.join()).toContain("failed and changed nothing");
});
