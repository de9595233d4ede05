/** The parts of "the state behaves like plain data, or the call fails" that the differential test cannot generate. */
import { isDeepStrictEqual } from "node:util";
import { describe, expect, test } from "vitest";
import { defineMachine, plainCopy } from "../../src/index.js";
import { createTestMachine } from "../../src/machine/testing/test-machine.js";
import type { VersionedMachine } from "../../src/machine/versioned/machine.js";
import { SeededRandom } from "../../src/sim/index.js";
import { LocalLeader, localNode, replayed, restored } from "./local.js";

describe("array moves", () => {
  const queue = defineMachine({
    version: 1,
    initial: { rows: [] as { id: number }[], ids: [] as number[] },
    commands: {
      add({ rows, ids }, count: number) {
        for (let id = 0; id < count; id += 1) ids.push(rows.push({ id }));
      },
      shift: ({ rows, ids }) => [rows.shift()?.id, ids.shift()],
      filter(state) {
        state.rows = state.rows.filter(({ id }) => id !== 7);
        state.ids = state.ids.filter((id) => id !== 7);
      },
    },
  });

  test.each(["shift", "filter"] as const)(
    "the entry of %s is small, however long the array is, even while a member is down",
    async (name) => {
      const { client, log, machine } = new LocalLeader(queue, undefined, { members: () => [{ name: "b", code: null }] });
      for (let round = 0; round < 10; round += 1) await client.add(1000);
      await client[name]();
      expect(log.at(-1)?.length).toBeLessThan(600);
      expect(machine.state.ids).toHaveLength(9999);
    },
  );
});

describe("a command", () => {
  test("that is called again with a real copy sets its timers once", async () => {
    const machine = defineMachine({
      version: 1,
      initial: { tags: new Set(["a"]) },
      commands: {
        compare(state) {
          this.after(60_000, "compare");
          return isDeepStrictEqual(state.tags, new Set(["a"]));
        },
      },
    });
    const { client, executor } = new LocalLeader(machine);
    expect(await client.compare()).toBe(true);
    expect(executor.status().timers).toBe(1);
  });

  test("cannot use the state of an earlier command", async () => {
    let kept: { count: number } | undefined;
    const machine = defineMachine({
      version: 1,
      initial: { counter: { count: 0 } },
      commands: {
        next(state) {
          kept ??= state.counter;
          kept.count += 1;
        },
      },
    });
    const { client } = new LocalLeader(machine);
    await client.next();
    await expect(client.next()).rejects.toThrow("state.counter was used after the call that received it had ended");
  });

  test("cannot leave a gap at the end of an array by also writing an existing element", async () => {
    const machine = defineMachine({
      version: 1,
      initial: { list: [1, 2] },
      commands: {
        stretch({ list }) {
          list[0] = 5;
          list[3] = 5;
        },
      },
    });
    await expect(new LocalLeader(machine).client.stretch()).rejects.toThrow("state.list is a sparse array");
  });

  test("does not log a write to an element that it then shifts out", async () => {
    const machine = defineMachine({
      version: 1,
      initial: { list: Array.from({ length: 300 }, (_, index) => index) },
      commands: {
        take({ list }) {
          list[0] = 12_345;
          list.shift();
        },
      },
    });
    const { client, log } = new LocalLeader(machine, undefined, { members: () => [{ name: "b", code: null }] });
    await client.take();
    expect(await client.read(({ list }) => list[0])).toBe(1);
    expect(Buffer.from(log.at(-1) ?? []).toString()).not.toContain("12345");
  });

  test("cannot delete from the state of an earlier command", async () => {
    const kept: Map<string, number>[] = [];
    const machine = defineMachine({
      version: 1,
      initial: { seats: new Map([["A1", 1]]) },
      commands: { keep: (state) => kept.push(state.seats), free: () => kept[0]?.delete("A1") },
    });
    const { client } = new LocalLeader(machine);
    await client.keep();
    await expect(client.free()).rejects.toThrow("state.seats was used after");
  });

  test.each([
    ["a real copy", ["group", "__proto__", "polluted"]],
    ["a real copy's method", ["group", "toString", "call"]],
    ["a stored key", ["stored", "keys"]],
    ["an array's method", ["list", "map", "prototype", "__proto__", "polluted"]],
  ])("cannot modify a built-in through %s", async (_, path) => {
    type Tree = Record<string, unknown>;
    const initial: Tree = { group: {}, list: [], key: "constructor" };
    const machine = defineMachine({
      version: 1,
      initial,
      commands: {
        set(state, keys: string[]) {
          structuredClone(state["group"]);
          const parents = keys.slice(0, -1).map((key) => (key === "stored" ? (state["key"] as string) : key));
          parents.reduce((parent, key) => parent[key] as Tree, state)[keys.at(-1) as string] = 1;
        },
      },
    });
    await expect(new LocalLeader(machine).client.set(path)).rejects.toMatchObject({ name: "CommandError" });
    expect(["polluted" in Object, typeof Object.keys, typeof Object.prototype.toString.call]).toEqual([
      false,
      "function",
      "function",
    ]);
  });
});

describe("a long array", () => {
  const journal = defineMachine({
    version: 1,
    initial: { rows: Array.from({ length: 1000 }, (_, id) => ({ id, seen: 0 })) },
    commands: {
      push: ({ rows }, id: number) => rows.push({ id, seen: 0 }),
      shift: ({ rows }) => rows.shift()?.id,
      trim: ({ rows }, count: number) => rows.splice(0, count).length,
      touch({ rows }, index: number) {
        (rows.at(index) as { seen: number }).seen += 1;
      },
    },
  });
  const start = () => new LocalLeader(journal, undefined, { members: () => [{ name: "b", code: null }] });
  const stored = ({ machine }: ReturnType<typeof start>) =>
    ((machine as VersionedMachine<object>).cell.tree.draftBase as { rows: unknown[] }).rows;

  test("is neither copied nor moved by push and shift, even between reads", async () => {
    const leader = start();
    await leader.client.push(1000);
    const [array, last] = [stored(leader), stored(leader).at(-1)];
    for (let id = 0; id < 100; id += 1) {
      await leader.client.push(1001 + id);
      expect(await leader.client.shift()).toBe(id);
      expect(await leader.client.read(({ rows }) => [rows.length, rows[0]?.id])).toEqual([1001, id + 1]);
    }
    expect(stored(leader)).toBe(array);
    expect(array[1000]).toBe(last);
  });

  test("works correctly as a queue, across batches and snapshots", () => {
    const random = new SeededRandom(1);
    const leader = start();
    const model = plainCopy(journal().state.rows);
    for (let round = 0; round < 150; round += 1) {
      const [before, snapshot] = round % 100 === 20 ? [plainCopy(model), leader.machine.snapshot()] : [null, null];
      const [count, index] = [random.below(12), random.below(3) - 1];
      const steps = [journal.prepare("trim", count), journal.prepare("push", -round), journal.prepare("shift")];
      leader.run([...steps, journal.prepare("touch", index)].map(({ command }) => command));
      model.push({ id: -round, seen: 0 });
      model.splice(0, count + 1);
      (model.at(index) as { seen: number }).seen += 1;
      expect(JSON.stringify(leader.machine.read(({ rows }) => rows))).toBe(JSON.stringify(model));
      if (snapshot !== null) expect(restored(journal, [...snapshot]).state.rows).toEqual(before);
    }
    expect([leader.machine.state.rows, replayed(journal, leader.log).state.rows]).toEqual([model, model]);
  });

  test("stays as it was for a class instance that a query returned, and otherwise fails once it has changed", async () => {
    class Report {
      rows: { id: number }[] = [];
    }
    const { client } = start();
    await client.shift();
    const report = await client.read(({ rows }) => Object.assign(new Report(), { rows }));
    await client.shift();
    const kept: { id: number }[][] = [];
    await client.read(({ rows }) => void kept.push(rows));
    expect(kept[0]?.[0]?.id).toBe(2);
    await client.shift();
    expect([report.rows.length, report.rows[0]?.id]).toEqual([999, 1]);
    expect(() => kept[0]?.[0]).toThrow("state.rows was used after the call that received it had ended");
  });
});

describe("a migration's result", () => {
  type State = { list: { id: number }[]; nested: { list?: number[] } };
  function migrated(migration: (state: State) => unknown, length: number, nextInitial?: object) {
    const initial: State = { list: Array.from({ length }, (_, id) => ({ id })), nested: {} };
    const first = new LocalLeader(defineMachine({ version: 1, initial, commands: { idle() {} } })).settle();
    const next = defineMachine({
      version: 2,
      initial: (nextInitial ?? initial) as State,
      commands: { idle() {} },
      migrations: { 2: migration },
    });
    return new LocalLeader(next, restored(next, first.machine)).settle();
  }

  test.each([3, 10_000])("replaces a state with %i elements if it is a new container", (length) => {
    const { machine, warnings } = migrated((state) => new Map(state.list.map((row) => [row.id, row])), length, new Map());
    expect(machine.state).toBeInstanceOf(Map);
    expect([(machine.state as unknown as Map<number, unknown>).size, warnings]).toEqual([length, []]);
  });

  test.each([3, 10_000])("is one entry if it changes little of %i elements", (length) => {
    const { machine, log } = migrated((state) => {
      state.nested.list = [state.list.filter(({ id }) => id >= 0).length];
    }, length);
    expect([machine.state.nested, log.length]).toEqual([{ list: [length] }, 1]);
  });

  test("is ignored if it is a member that was just assigned", () => {
    const { machine } = migrated((state) => Object.assign(state, { list: [] }).list, 3);
    expect(machine.state).toEqual({ list: [], nested: {} });
  });

  test.each<[string, (state: State) => unknown]>([
    ["a member", (state) => state.nested],
    ["an instance of a class", () => new URL("http://localhost")],
  ])("that is %s, without a change, is refused only if the state then lacks a key of initial", (_, migration) => {
    expect(migrated(migration, 3).warnings).toEqual([]);
    expect(migrated(migration, 3, { inner: [] }).warnings).toEqual([expect.stringContaining("it changed nothing, and returned")]);
  });

  test.each<[string, (state: State) => unknown]>([
    ["a new state", ({ list }) => ({ list })],
    ["the same state", (state) => Reflect.deleteProperty(state, "nested")],
  ])("that is %s must keep the keys that initial still has", (_, migration) => {
    expect(migrated(migration, 3).warnings).toEqual([expect.stringContaining('its result lacks the key "nested"')]);
    expect(Object.keys(migrated(migration, 3, { list: [] }).machine.state)).toEqual(["list"]);
  });

  test("may lack a key that a later migration brings back", async () => {
    const shared = { initial: { note: 1 } as { note?: number }, commands: { idle() {} } };
    const migrations = { 2: (state: { note?: number }) => delete state.note, 3: (state: { note?: number }) => (state.note = 3) };
    const { client } = createTestMachine(defineMachine({ ...shared, version: 1 })).deploy(
      defineMachine({ ...shared, version: 3, migrations }),
    );
    expect(await client.read((state) => state)).toEqual({ note: 3 });
  });

  test("that is a member is not blamed for a key that a later migration adds", async () => {
    type Tagged = { tags?: string[]; data: { tags: string[]; count: number }; count?: number };
    const old: Tagged = { tags: ["a"], data: { tags: [], count: 1 } };
    const deploy = (second: (state: Tagged) => unknown) =>
      createTestMachine(defineMachine({ version: 1, initial: old, commands: { idle() {} } })).deploy(
        defineMachine({
          version: 3,
          initial: { ...old, count: 0 },
          commands: { idle() {} },
          migrations: { 2: second, 3: (state) => (state.count ??= 0) },
        }),
      );
    expect(await deploy((state) => (state.tags ??= [])).client.read((state) => state)).toEqual({ ...old, count: 0 });
    expect(() => deploy((state) => state.data)).toThrow("it changed nothing, and returned");
  });

  test.each<[string, (state: State) => unknown]>([
    ["the results of its changes", (state) => Object.fromEntries(state.list.map((row) => [row.id, ++row.id]))],
    ["the results of no changes", (state) => Object.fromEntries(Object.entries(state.nested))],
    ["a removed element", (state) => state.list.pop()],
    ["a value that was assigned further down", (state) => Object.assign(state.nested, { list: [] }).list],
    ["the array from map", (state) => state.list.map((row) => Object.assign(row, { id: 0 }))],
  ])("is refused if it is %s", (_, migration) => {
    const { executor, warnings } = migrated(migration, 3);
    expect([executor.status().stateVersion, warnings]).toEqual([1, [expect.stringContaining("either modify the state")]]);
  });
});

test("a query that scans a large state can still clone it", () => {
  const rows = Object.fromEntries(Array.from({ length: 12_000 }, (_, id) => [`row ${id}`, { id }]));
  const { machine } = new LocalLeader(
    defineMachine({ version: 1, initial: { rows, ids: [1, 2] }, commands: { idle() {} } }),
  ).settle();
  const sum = (state: typeof machine.state) => Object.values(state.rows).reduce((total, { id }) => total + id, 0);
  expect(machine.read((state) => [sum(state), structuredClone(state.rows)["row 7"]])).toEqual([71_994_000, { id: 7 }]);
  expect(machine.state.ids).toEqual([1, 2]);
});

test.each<[string, (record: { list: unknown[]; table: Record<string, number> }) => unknown]>([
  ["a Date", ({ list }) => list.push(new Date(0))],
  ["a long array", ({ list }) => list.push(...Array.from({ length: 300 }, () => 0))],
  [
    "a large object",
    ({ table }) =>
      Object.assign(
        table,
        Array.from({ length: 300 }, () => 0),
      ),
  ],
])("a long query cannot change %s that a command has added to a map of frozen records", async (_, add) => {
  type Row = Parameters<typeof add>[0];
  const initial = new Map<number, Row>([[0, { list: [], table: {} }]]);
  const { client } = new LocalLeader(
    defineMachine({ version: 1, initial, commands: { add: (rows) => void add(rows.get(0) as Row) } }),
  );
  await client.add();
  const before = await client.read((rows) => rows);
  const query = client.read((rows) => {
    for (let reads = 0; reads < 20_001; reads += 1) rows.has(0);
    for (const { list, table } of rows.values()) {
      if (list[0] instanceof Date) Date.prototype.setTime.call(list[0], 1);
      else if (list.length > 0) list.fill(1);
      else Reflect.set(table, 0, 1);
    }
  });
  await query.catch((error) => expect(String(error)).toContain("is read-only"));
  expect(await client.read((rows) => rows)).toEqual(before);
});

test("a map that a query has scanned and kept never returns the record of another key", async () => {
  const initial = new Map(["a", "b", "c"].map((id) => [id, { id }]));
  const machine = defineMachine({ version: 1, initial, commands: { remove: (rows) => rows.delete("a") } });
  const { client } = new LocalLeader(machine).settle();
  const kept: (typeof initial)[] = [];
  for (const _ of [1, 2]) await client.read((rows) => [...rows.values()].length + kept.push(rows));
  await client.remove();
  expect([kept[0]?.get("b")?.id, Array.from(kept[1]?.values() ?? [], ({ id }) => id)]).toEqual(["b", ["b", "c"]]);
});

test("a watch reports a change of order", async () => {
  const machine = defineMachine({
    version: 1,
    initial: new Set(["a", "b"]),
    commands: {
      touch: (recent, key: string) => {
        if (recent.delete(key)) recent.add(key);
      },
    },
  });
  const leader = new LocalLeader(machine).settle();
  const results = machine.watch(localNode(leader).node, (recent) => recent);
  expect([...((await results.next()).value ?? [])]).toEqual(["a", "b"]);
  await leader.client.touch("a");
  expect([...((await results.next()).value ?? [])]).toEqual(["b", "a"]);
  await results.return();
});

describe("a migration that changes a class instance", () => {
  class Money {
    #cents: number;
    constructor(cents: number) {
      this.#cents = cents;
    }
    double(): void {
      this.#cents *= 2;
    }
    toJSON(): object {
      return { cents: this.#cents };
    }
  }
  const buffer = Buffer.alloc(1024);
  const codec = {
    encode: (value: unknown) => buffer.subarray(0, buffer.write(JSON.stringify(value))),
    decode: (bytes: Uint8Array): unknown =>
      JSON.parse(Buffer.from(bytes).toString(), (_, value: { cents?: number } | null) =>
        value?.cents === undefined ? value : new Money(value.cents),
      ),
  };
  const options = { codec, initial: { price: new Money(15) }, commands: { nothing() {} } };
  const migrated = (migration: (state: { price: Money }) => void) =>
    createTestMachine(defineMachine({ ...options, version: 1 })).deploy(
      defineMachine({ ...options, version: 2, migrations: { 2: migration } }),
    );

  test("keeps a change to a private field, even if the codec reuses its buffer", async () => {
    const { client } = migrated(({ price }) => price.double());
    expect(await client.read(({ price }) => price.toJSON())).toEqual({ cents: 30 });
  });

  test("fails if it adds a property that the codec would drop", () => {
    expect(() => migrated(({ price }) => void Object.assign(price, { currency: "EUR" }))).toThrow("state.price.currency");
  });
});

test.each([2, 4200])("a migration keeps all %i elements of an array that has lost its prototype", async (length) => {
  const shared = { initial: { padding: [0], list: [0] }, commands: { nothing() {} } };
  const elements = (): number[] => Array.from({ length }, (_, index) => index);
  for (const prototype of [null, Object.prototype]) {
    const migrate = (state: typeof shared.initial): void => {
      // A change of this size logs the whole state.
      state.padding = Array.from({ length: 4200 }, () => 0);
      state.list = Object.setPrototypeOf(elements(), prototype) as number[];
    };
    const first = createTestMachine(defineMachine({ ...shared, version: 1 }));
    const { client } = first.deploy(defineMachine({ ...shared, version: 2, migrations: { 2: migrate } }));
    expect(await client.read((state) => state.list)).toEqual(elements());
  }
});

test("a migration replaces an object with an array that has the same prototype", async () => {
  const shared = { initial: { value: {} }, commands: { nothing() {} } };
  const migrate = (state: typeof shared.initial): void => {
    state.value = Object.setPrototypeOf([1, 2], Object.prototype) as object;
  };
  const first = createTestMachine(defineMachine({ ...shared, version: 1 }));
  const { client } = first.deploy(defineMachine({ ...shared, version: 2, migrations: { 2: migrate } }));
  expect(await client.read((state) => state.value)).toEqual([1, 2]);
});
