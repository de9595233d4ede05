/** `node.read` on a defined machine cannot change the state, and its result does not change with the state. */
import { deserialize, serialize } from "node:v8";
import { describe, expect, onTestFinished, test } from "vitest";
import { type DefinedMachine, defineMachine, plainCopy, Rejection } from "../../src/index.js";
import { executorOf } from "../../src/runtime/api/executor.js";
import { SeededRandom } from "../../src/sim/index.js";
import { createTestCluster } from "../../src/testing.js";
import { LocalLeader, restored } from "./local.js";

async function start<State extends object>(initial: State, options = {}) {
  const changes: ((state: State) => unknown)[] = [];
  const run = (state: State, index: number): void => void changes[index]?.(state);
  const definition = defineMachine({ version: 1, initial, commands: { run }, ...options });
  const cluster = await createTestCluster(definition, { nodes: 1 });
  onTestFinished(() => cluster.close());
  const node = await cluster.leader();
  const client = definition.client(node) as unknown as { run(index: number): Promise<void> };
  const change = (body: (state: State) => unknown) => client.run(changes.push(body) - 1);
  await change(() => undefined);
  const read = <Result>(query: (state: State) => Result) => node.read(({ state }) => query(state));
  return { node, change, read };
}

describe("a query cannot change", () => {
  const token = () => Buffer.from("secret");

  test.each<[string, object, (state: never) => Buffer]>([
    ["an object", { token: token() }, (state: { token: Buffer }) => state.token],
    ["a Map", new Map([[1, { token: token() }]]), (state: Map<number, { token: Buffer }>) => state.get(1)?.token as Buffer],
    ["an array", [[token()]], (state: [[Buffer]]) => state[0][0]],
  ])("the bytes in %s", async (_, initial, tokenIn) => {
    const { read } = await start(initial);
    await expect(read((state) => tokenIn(state as never).write("*"))).rejects.toThrow("is read-only");
    (await read((state) => tokenIn(state as never))).write("*");
    expect(await read((state) => tokenIn(state as never).toString())).toBe("secret");
  });

  test("bytes that a command has added, and the rest of the state is still handed out as it is", async () => {
    const { read, change } = await start({ rows: [{ id: 1 }], files: new Map<string, { data?: Buffer }>([["a", {}]]) });
    await change(({ files }) => Object.assign(files.get("a") as object, { data: token() }));
    await expect(read(({ files }) => files.get("a")?.data?.fill(0))).rejects.toThrow("is read-only");
    expect(await read(({ files, rows }) => [files.get("a")?.data?.toString(), Object.isFrozen(rows)])).toEqual(["secret", true]);
  });

  test("an instance of a custom codec", async () => {
    const { read } = await start({ weights: Float64Array.of(1) }, { codec: { encode: serialize, decode: deserialize } });
    await read(({ weights }) => weights.fill(2));
    expect(await read(({ weights }) => weights[0])).toBe(1);
  });
});

describe.each([
  ["without bytes", {}],
  ["with bytes", { token: Buffer.of(1) }],
])("in a state %s, a later command does not change", (_, rest) => {
  type Accounts = Map<string, number>;
  class Report {
    readonly #accounts: Accounts;
    constructor(accounts: Accounts) {
      this.#accounts = accounts;
    }
    values() {
      return this.#accounts.values();
    }
  }

  test.each<[string, (accounts: Accounts) => unknown, (result: never) => Iterable<number>]>([
    ["a Map", (accounts) => accounts, (result: Accounts) => result.values()],
    ["an iterator", (accounts) => accounts.values(), (result) => result],
    ["a function", (accounts) => ({ list: () => accounts.values() }), (result: { list(): number[] }) => result.list()],
    [
      "a getter",
      (accounts) => ({
        get balances() {
          return [...accounts.values()];
        },
      }),
      (result: { balances: number[] }) => result.balances,
    ],
    ["a private field", (accounts) => new Report(accounts), (result: Report) => result.values()],
  ])("%s in the result", async (_kind, select, balancesIn) => {
    const { read, change } = await start({ bank: { accounts: new Map([["ada", 100]]), ...rest } });
    const result = await read(({ bank }) => select(bank.accounts));
    await change(({ bank }) => bank.accounts.set("ada", 90).set("bob", 10));
    expect([...balancesIn(result as never)]).toEqual([100]);
    expect(await read(({ bank }) => [...bank.accounts.values()])).toEqual([90, 10]);
    await expect(read(({ bank }) => bank.accounts.clear())).rejects.toThrow("read-only");
  });
});

test("the machine shows no state after the query has returned, and applies nothing", async () => {
  const { node } = await start({ token: Buffer.of(1) });
  const later = await node.read((machine) => () => machine.state);
  expect(later).toThrow("was used after the query had returned");
  await expect(node.read((machine) => machine.apply([]))).rejects.toThrow("a query cannot call apply");
});

test("a result keeps its shared references and cycles, and an error keeps its details", async () => {
  const { read, change } = await start({ rows: [{ tags: new Set([1]) }] });
  const result = await read(({ rows }) => {
    const cycle = { rows, first: rows[0], self: {} };
    return Object.assign(cycle, { self: cycle });
  });
  expect([result.self === result, result.rows[0] === result.first]).toEqual([true, true]);
  await change(({ rows }) => rows[0]?.tags.add(2));
  const rejected = read(({ rows }) => {
    throw new Rejection("no", rows[0]?.tags);
  });
  const { details } = (await rejected.catch((error: unknown) => error)) as Rejection;
  await change(({ rows }) => rows[0]?.tags.add(3));
  expect([[...(result.first?.tags ?? [])], [...(details as Set<number>)]]).toEqual([[1], [1, 2]]);
});

test("a result does not change through a symbol key, or through a property that is not enumerable", async () => {
  const { read, change } = await start({ tags: new Set([1]) });
  const iterable = await read(({ tags }) => ({ [Symbol.iterator]: () => tags.values() }));
  await change(({ tags }) => tags.add(2));
  const { errors } = await read(({ tags }) => new AggregateError([tags]));
  await change(({ tags }) => tags.add(3));
  expect([[...iterable], [...(errors[0] as Set<number>)]]).toEqual([[1], [1, 2]]);
});

test("an object with many keys can be cloned, and does not change after it was returned", async () => {
  const { read, change } = await start<{ wide: Record<string, number> }>({ wide: {} });
  await change(({ wide }) => Object.assign(wide, Object.fromEntries(Array.from({ length: 300 }, (_, key) => [`k${key}`, 0]))));
  const [clone, wide] = await read((state) => [structuredClone(state).wide, state.wide]);
  await change((state) => Object.assign(state.wide, { k0: 1 }));
  expect([clone?.["k0"], wide?.["k0"], await read((state) => state.wide["k0"])]).toEqual([0, 0, 1]);
});

test.each([1, 2, 3])("kept states and snapshots in progress stay as they were, among random changes (seed %i)", async (seed) => {
  const wide = Object.fromEntries(Array.from({ length: 300 }, (_, key) => [`k${key}`, { tags: new Set<number>() }]));
  const initial = { rows: new Map<number, { tags: Set<number> }>(), wide, list: Array.from({ length: 300 }, () => 0) };
  function step(state: typeof initial, kind: number, key: number): void {
    if (kind === 0) state.rows.set(key, { tags: new Set() });
    else if (kind === 1) state.rows.delete(key);
    else if (kind === 2) state.rows.get(key)?.tags.add(state.rows.size);
    else if (kind === 3) state.wide[`k${key}`]?.tags.add(state.rows.size);
    else if (kind === 4) state.wide[`k${key}`] = { tags: new Set([key]) };
    else state.list.push(key + (state.list.shift() as number));
  }
  const definition = defineMachine({ version: 1, initial, commands: { step } });
  const { client, machine } = new LocalLeader(definition).settle();
  const [random, model] = [new SeededRandom(seed), plainCopy(initial)];
  const kept: [() => unknown, unknown][] = [];
  for (let round = 0; round < 150; round += 1) {
    const [kind, key] = [random.between(0, 5), random.between(0, 5)];
    step(model, kind, key);
    await client.step(kind, key);
    if (random.chance(100)) kept.push([keptState(machine, random.chance(500)), plainCopy(model)]);
    if (!random.chance(30)) continue;
    const chunks = machine.snapshot();
    kept.push([() => restored(definition, [...chunks]).state, plainCopy(model)]);
  }
  for (const [read, expected] of [...kept, [() => machine.state, model] as const]) expect(plainCopy(read())).toEqual(expected);
});

/** A function hides what it refers to, so it makes the machine keep every container. */
function keptState(machine: DefinedMachine<unknown>, isHidden: boolean): () => unknown {
  const result = executorOf(machine)?.lend?.(machine, ({ state }) => (isHidden ? () => state : state));
  return isHidden ? (result as () => unknown) : () => result;
}
