/** What a command, a query or a watch sees of the runtime and of other calls. */
import { AsyncLocalStorage } from "node:async_hooks";
import { deserialize, serialize } from "node:v8";
import { describe, expect, test, vi } from "vitest";
import { defineMachine, Rejection, type StateMachine } from "../../src/index.js";
import { createTestCluster, createTestMachine } from "../../src/testing.js";

describe("a long query", () => {
  type User = { id: number; password?: string };
  const COUNT = 25_000;
  const list = Array.from({ length: COUNT }, (_, id): User => ({ id, password: "hunter2" }));
  const initial = { list, byId: new Map(list.map((user) => [user.id, { ...user }])) };
  const { client } = createTestMachine(defineMachine({ version: 1, initial, commands: { idle() {} } }));
  // A function from this constructor runs in sloppy mode, as many CommonJS libraries do.
  // oxlint-disable-next-line typescript/no-implied-eval -- see above
  const redact = new Function("user", "delete user.password") as (user: unknown) => void;
  const isLast = ({ id }: User): boolean => id === COUNT - 1;

  test.each<[string, (state: typeof initial) => User | undefined]>([
    ["find", (state) => state.list.find(isLast)],
    ["filter", (state) => state.list.filter(isLast)[0]],
    ["an index", (state) => state.list[state.list.findIndex(isLast)]],
    ["a loop", (state) => [...state.list].at(-1)],
    ["get", ({ byId }) => Array.from(byId.keys(), (id) => byId.get(id)).at(-1)],
    ["an iterator's find", ({ byId }) => (byId.values() as unknown as User[]).find(isLast)],
  ])("fails if sloppy code writes to a record from %s, but not if it only reads", async (_, select) => {
    expect(await client.read(select)).toEqual(list.at(-1));
    await expect(client.read((state) => redact(select(state)))).rejects.toThrow("is read-only");
  });

  test("sees each record as one object, however it reaches it", async () => {
    const same = await client.read((state) => {
      const seen = new Set<User | undefined>();
      const found = state.list.find((user) => seen.add(user) && isLast(user));
      for (const user of state.byId.values()) seen.add(user);
      return [
        seen.has(found),
        state.list.at(-1) === found,
        state.list.every((user) => seen.has(user) && seen.has(state.byId.get(user.id))),
      ];
    });
    expect(same).toEqual([true, true, true]);
  });
});

describe("structuredClone", () => {
  const initial = () => ({ cart: { items: new Map([["tea", new Set([1])]]), at: new Date(0), list: [{ id: 1 }] }, order: {} });
  type State = ReturnType<typeof initial>;
  function clone(value: unknown): unknown {
    try {
      return structuredClone(value);
    } catch {
      return "not cloneable";
    }
  }

  test.each<[string, (state: State) => unknown]>([
    ["a part of the state", ({ cart }) => clone(cart)],
    ["a part that the command has changed", ({ cart }) => cart.list.push({ id: 2 }) && clone(cart)],
    ["parts inside new containers", ({ cart }) => clone(new Map([[1, [{ items: cart.items }]]]))],
    ["parts inside a class instance", ({ cart }) => clone(Object.assign(new (class Order {})(), { cart }))],
    ["a value with a function", ({ cart }) => clone({ cart, clone })],
    [
      "shared references and cycles",
      ({ cart }) => {
        const value = { cart, list: cart.list, self: {} };
        const copy = clone(Object.assign(value, { self: value })) as typeof value;
        return [copy.self === copy, copy.list === copy.cart.list];
      },
    ],
  ])("treats %s like plain data, in a single call", async (_, select) => {
    const order = vi.fn<(state: State) => object>((state) => Object.assign(state.order, { copy: select(state) }));
    const { client } = createTestMachine(defineMachine({ version: 1, initial: initial(), commands: { order } }));
    expect(await client.order()).toStrictEqual({ copy: select(initial()) });
    expect(order).toHaveBeenCalledOnce();
  });

  test("is the original again after a call, even one that throws", async () => {
    const original = structuredClone;
    const { client } = createTestMachine(
      defineMachine({ version: 1, initial: {}, commands: { fail: () => void JSON.parse("") } }),
    );
    await expect(client.fail()).rejects.toThrow("SyntaxError");
    expect(structuredClone).toBe(original);
  });
});

describe("a watch", () => {
  class Money {
    readonly #cents: number;
    constructor(cents: number) {
      this.#cents = cents;
    }
    toString(): string {
      return `${this.#cents}`;
    }
  }
  const { Temporal } = globalThis as unknown as { Temporal: { Duration: { from(fields: object): object } } };

  test.each<[string, (cents: number) => unknown, string[]]>([
    ["Temporal values", (days) => Temporal.Duration.from({ days }), ["P1D", "P2D"]],
    ["typed arrays", (cents) => Float64Array.of(cents), ["1", "2"]],
    ["values that its codec restores", (cents) => new RegExp(`${cents}`), ["/1/", "/2/"]],
    ["private fields", (cents) => new Money(cents), ["1", "2"]],
  ])("notices a change in %s, and repeats no result that it can compare", async (_, wrap, expected) => {
    const commands = { set: (state: object, fields: object) => void Object.assign(state, fields) };
    const codec = { encode: serialize, decode: deserialize };
    const definition = defineMachine({ version: 1, initial: { cents: 1, other: 0 }, commands, codec });
    await using cluster = await createTestCluster(definition, { nodes: 1 });
    const node = await cluster.leader();
    await definition.client(node).set({});
    const seen: string[] = [];
    const query = ({ cents }: { cents: number }) => wrap(cents);
    void (async () => {
      for await (const value of definition.watch(node, query)) seen.push(String(value));
    })();
    for (const fields of [{ other: 1 }, { cents: 2 }]) {
      await cluster.advance(100);
      await definition.client(node).set(fields);
    }
    await cluster.advance(100);
    expect(wrap(1) instanceof Money ? [...new Set(seen)] : seen).toEqual(expected);
  });
});

describe("what a call sets with enterWith", () => {
  const tenant = new AsyncLocalStorage<string>();
  const enter = (_state: unknown, name: string) => {
    const before = tenant.getStore() ?? "nobody";
    tenant.enterWith(name);
    return [before, tenant.getStore()];
  };

  test.each(["command", "query"] as const)("lasts for that %s, and no longer", async (kind) => {
    const definition = defineMachine({ version: 1, initial: {}, commands: { command: enter }, queries: { query: enter } });
    await using cluster = await createTestCluster(definition, { nodes: 1 });
    const calls = definition.at(await cluster.leader());
    await calls.command("first");
    expect(await Promise.all([calls[kind]("acme"), calls[kind]("bolt")])).toEqual([
      ["nobody", "acme"],
      ["nobody", "bolt"],
    ]);
  });

  test("does not reach the next step of a hand-written state machine", async () => {
    const seen: unknown[] = [];
    const machine = (): StateMachine => ({
      apply: (entries) => entries.map(() => undefined),
      *applyInSteps(entries) {
        for (const name of ["acme", "bolt"]) yield void seen.push(enter(null, name)[0]);
        return entries.map(() => undefined);
      },
      snapshot: () => [],
      restore() {},
    });
    await using cluster = await createTestCluster(machine, { nodes: 1 });
    await (await cluster.leader()).propose(Uint8Array.of(1));
    expect(seen).toEqual(["nobody", "nobody"]);
  });
});

describe("limits.timers", () => {
  const definition = defineMachine({
    version: 1,
    initial: { ids: [] as number[] },
    limits: { timers: 10 },
    commands: {
      ring() {},
      fill(): number {
        for (let count = 0; count < 20; count += 1)
          try {
            this.after(60_000, "ring");
          } catch {
            return count;
          }
        return 20;
      },
      replace(state, count: number, cancelsFirst: boolean): void {
        const cancel = (): unknown => state.ids.map((id) => this.cancelTimer(id));
        if (cancelsFirst) cancel();
        const ids: number[] = [];
        while (ids.length < count) ids.push(this.after(60_000, "ring"));
        cancel();
        state.ids = ids;
      },
    },
  });

  test.each([true, false])("applies to what a command leaves behind (cancelling first: %s)", async (cancelsFirst) => {
    const machine = createTestMachine(definition);
    for (const count of [6, 7, 10]) await machine.client.replace(count, cancelsFirst);
    for (const count of [11, Number.POSITIVE_INFINITY])
      await expect(machine.client.replace(count, cancelsFirst)).rejects.toMatchObject({ code: "overloaded" });
    expect(machine.timers()).toHaveLength(10);
  });

  test("gives a command an error that it can catch", async () => {
    const machine = createTestMachine(definition);
    expect([await machine.client.fill(), machine.timers().length]).toEqual([10, 10]);
  });
});

test("a failure's text is shortened, and keeps its location, but a Rejection is not", async () => {
  const fail = (_state: unknown, text: string, isRejection: boolean): never => {
    throw isRejection ? new Rejection(text) : new Error(text);
  };
  const machine = createTestMachine(defineMachine({ version: 1, initial: {}, commands: { fail } }));
  const text = "x".repeat(100_000);
  await expect(machine.client.fail(text, true)).rejects.toMatchObject({ message: text });
  await expect(machine.client.fail(text, false)).rejects.toThrow(/x… \(at .*calls\.test\.ts/);
  expect(machine.warnings[0]?.length).toBeLessThan(2000);
});
