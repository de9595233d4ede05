/** `queries`, `at` and `watchQuery` without a host. ../runtime/host/routes.slow.test.ts has them through routes. */
// oxlint-disable typescript/no-explicit-any -- Each use gives its reason to the other linter.
import { AsyncLocalStorage } from "node:async_hooks";
import { afterEach, describe, expect, expectTypeOf, it, vi } from "vitest";
import {
  CommandError,
  type DefinedMachine,
  defineMachine,
  type GroupRoute,
  type MachineDefinition,
  type RaftNode,
  Rejection,
} from "../../src/index.js";
import { MAX_QUERY_BYTES } from "../../src/runtime/api/named-calls.js";
import { createTestCluster, createTestMachine } from "../../src/testing.js";

const context = new AsyncLocalStorage<string>();

const define = (more: object = {}) =>
  defineMachine({
    version: 1,
    initial: { orders: [] as string[] },
    commands: { order: (state, item: string) => state.orders.push(item) },
    queries: {
      count: (state) => state.orders.length,
      from: (state, first: number, last?: number) => state.orders.slice(first, last),
      positions: (state) => new Map(state.orders.map((item, index) => [item, BigInt(index)])),
      refuse(state): never {
        throw new Rejection("not today", { orders: state.orders });
      },
      crash: (state) => (state.orders[9] as string).length,
      write: (state) => state.orders.push("stolen"),
      closure: () => () => 1,
      text: (_state, length: number) => "x".repeat(length),
      length: (_state, text: string) => text.length,
      context: () => context.getStore(),
    },
    ...more,
  });

afterEach(() => void vi.restoreAllMocks());

const KINDS = {
  "a classic machine": {},
  "a versioned machine": { version: 1 },
  "a machine without a time limit": { version: 1, timeLimitMs: Number.POSITIVE_INFINITY },
};

describe.each(Object.entries(KINDS))("on the nodes of %s", (_kind, options) => {
  const shop = define(options);

  it("a query takes arguments, and sees every acknowledged write", async () => {
    await using cluster = await createTestCluster(shop);
    const [writer, reader] = cluster.nodes.map((node) => shop.at(node));
    expect(await reader?.count()).toBe(0);
    await writer?.order("anvil");
    await writer?.order("rocket");
    expect(await reader?.from(1)).toEqual(["rocket"]);
    expect(await reader?.positions()).toEqual(new Map(Object.entries({ anvil: 0n, rocket: 1n })));
  });

  it("a query's errors reach its caller, and change nothing", async () => {
    await using cluster = await createTestCluster(shop);
    const calls = shop.at(await cluster.leader());
    await calls.order("anvil");
    await expect(calls.refuse()).rejects.toThrow(new Rejection("not today", { orders: ["anvil"] }));
    await expect(calls.crash()).rejects.toThrow(/^the query crash failed: TypeError/);
    await expect(calls.closure()).rejects.toBeInstanceOf(CommandError);
    await calls.write().catch(() => null);
    expect(await calls.from(0)).toEqual(["anvil"]);
  });

  it("a query and a watch run in no caller's context", async () => {
    await using cluster = await createTestCluster(shop);
    const node = await cluster.leader();
    await context.run("request", async () => {
      expect(await shop.at(node).context()).toBeUndefined();
      for await (const store of shop.watchQuery(node, "context")) return expect(store).toBeUndefined();
      expect.unreachable();
    });
  });

  it("a watch yields each different result until it is aborted", async () => {
    await using cluster = await createTestCluster(shop);
    const [node, stop] = [await cluster.leader(), new AbortController()];
    const watch = shop.watchQuery(node, "from", { args: [1], signal: stop.signal });
    expect((await watch.next()).value).toEqual([]);
    const next = watch.next();
    await shop.at(node).order("anvil");
    await shop.at(node).order("rocket");
    expect((await next).value).toEqual(["rocket"]);
    const last = watch.next();
    stop.abort();
    expect((await last).done).toBe(true);
  });
});

describe("on a test machine", () => {
  const shop = define({ version: 1 });

  it("queries and watches work", async () => {
    const machine = createTestMachine(shop);
    const stop = new AbortController();
    const watch = shop.watchQuery(machine, "count", { signal: stop.signal });
    expect((await watch.next()).value).toBe(0);
    const next = watch.next();
    expect(await shop.at(machine).order("anvil")).toBe(1);
    expect([(await next).value, await shop.at(machine).count()]).toEqual([1, 1]);
    const last = watch.next();
    stop.abort();
    expect((await last).done).toBe(true);
  });

  it("arguments and results have a size limit", async () => {
    const calls = shop.at(createTestMachine(shop));
    expect(await calls.text(MAX_QUERY_BYTES - 100)).toHaveLength(MAX_QUERY_BYTES - 100);
    await expect(calls.text(MAX_QUERY_BYTES)).rejects.toThrow("the limit is 16777216 bytes, so return one page at a time");
    await expect(calls.length("x".repeat(MAX_QUERY_BYTES))).rejects.toMatchObject({ code: "tooLarge" });
  });

  it("the machine's own code runs, and a query that it lacks is refused", async () => {
    const older = createTestMachine(define({ version: 1, queries: { count: () => -1 } }));
    expect(await shop.at(older).count()).toBe(-1);
    await expect(shop.at(older).from(0)).rejects.toMatchObject({ code: "outdated", message: /has no query "from"/ });
  });

  it("mistakes get an error with the remedy", async () => {
    const machine = createTestMachine(shop);
    expect(() => shop.at(null as never)).toThrow('at was given null: pass a route, such as host.route("acme")');
    expect(() => shop.at(machine, { session: {} } as never)).toThrow("session does not work with a route or with at");
    await expect(shop.watchQuery(machine, "cuont" as "count").next()).rejects.toThrow('no query "cuont": the queries are count');
    await expect(shop.watchQuery(machine, "from", { args: 1 as never }).next()).rejects.toThrow("it must be an array");
  });
});

it.each([
  [{ order: () => 0 }, "queries.order has a reserved name, or that of a command"],
  [{ limit: 5 }, "queries.limit is 5: it must be a synchronous function"],
  [{ later: async () => 1 }, "queries.later is the function later: it must be a synchronous function"],
  [["SELECT 1"], "queries is a list of 1: it must be a plain object of functions"],
])("the queries %o are refused", (queries, message) => {
  expect(() => define({ version: 1, queries })).toThrow(message);
});

it("the types are exact, and programs without queries keep theirs", () => {
  const shop = define();
  type State = { orders: string[] };
  type Calls = ReturnType<typeof shop.at>;
  expectTypeOf<Calls["order"]>().toEqualTypeOf<(item: string) => Promise<number>>();
  expectTypeOf<Calls["from"]>().toEqualTypeOf<(first: number, last?: number) => Promise<string[]>>();
  expectTypeOf<keyof ReturnType<typeof shop.client>>().toEqualTypeOf<"order" | "read">();
  // biome-ignore lint/suspicious/noExplicitAny: programs write their wrappers like this.
  type StateOf<Definition> = Definition extends MachineDefinition<infer Found, any, any> ? Found : never;
  expectTypeOf<StateOf<typeof shop>>().toEqualTypeOf<State>();
  const wrap = <S, C, E>(definition: MachineDefinition<S, C, E>, node: RaftNode<DefinedMachine<S>>) => definition.client(node);

  // The compiler checks this function, which is never called.
  // oxlint-disable-next-line typescript/no-meaningless-void-operator -- see above
  void ((
    route: GroupRoute<DefinedMachine<State>>,
    other: GroupRoute<DefinedMachine<{ n: 1 }>>,
    node: RaftNode<DefinedMachine<State>>,
  ) => {
    expectTypeOf(wrap(shop, node).order).returns.toEqualTypeOf<Promise<number>>();
    expectTypeOf(shop.watchQuery(route, "count")).toEqualTypeOf<AsyncGenerator<number, void>>();
    // @ts-expect-error: the query needs an argument.
    shop.watchQuery(route, "from");
    // @ts-expect-error: the argument is a number.
    shop.watchQuery(route, "from", { args: ["1"] });
    // @ts-expect-error: a command cannot be watched.
    shop.watchQuery(route, "order", { args: ["anvil"] });
    // @ts-expect-error: the route leads to another kind of state.
    shop.at(other);
    // @ts-expect-error: a function cannot travel.
    shop.client(route);
  });
});
