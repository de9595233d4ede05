/** `json` with a schema or a function, and reading a prefix that contains a bad value. */
import { runInNewContext } from "node:vm";
import { type BadValue, type Codec, json, type StandardSchema, type Store } from "quorate";
import { type MemoryStore, openMemoryStore } from "quorate/testing";
import { afterEach, beforeEach, describe, expect, expectTypeOf, test } from "vitest";
import { recordingLogger } from "./warnings.js";

type Result<Output> = Awaited<ReturnType<StandardSchema<unknown, Output>["~standard"]["validate"]>>;

function schemaOf<Input, Output>(validate: (value: unknown) => Result<Output>, isAsync = false): StandardSchema<Input, Output> {
  return { "~standard": { version: 1, validate: isAsync ? async (value) => validate(value) : validate } };
}

const causedBy = (text: string): object => ({ code: "badValue", cause: { message: expect.stringContaining(text) } });

/** The least that `await` accepts: it is not a native promise, has no `catch`, and cannot be chained. */
function thenable<T>(body: () => T): Promise<T> {
  const then = (resolve: (value: T) => void, reject: (error: unknown) => void): void =>
    void Promise.resolve().then(body).then(resolve, reject);
  // oxlint-disable-next-line unicorn/no-thenable -- The thenable is what is being tested.
  return { then } as Promise<T>;
}

interface Order {
  readonly cents: number;
  readonly note: string;
}

/** It has a default, and a transform that must not be applied twice. */
function validateOrder(value: unknown): Result<Order> {
  const { euros, note = "none" } = value as { euros: unknown; note?: string };
  if (typeof euros === "number") return { value: { cents: euros * 100, note } };
  return { issues: [{ message: "expected a number", path: [{ key: "euros" }] }] };
}

const anything = schemaOf((value) => ({ value }));
const BAD = { euros: "many" } as never;

let logger: ReturnType<typeof recordingLogger>;
let store: MemoryStore;
beforeEach(async () => {
  logger = recordingLogger();
  store = await openMemoryStore({ logger });
});
afterEach(() => store.close());

describe.each(["synchronous", "asynchronous", "thenable", "callable"])("a %s schema", (kind) => {
  const validate = kind === "thenable" ? (value: unknown) => thenable(() => validateOrder(value)) as never : validateOrder;
  const plain = schemaOf<{ euros: number; note?: string }, Order>(validate, kind === "asynchronous");
  const codec = json(kind === "callable" ? Object.assign(() => "not a parse function", plain) : plain);

  test("writes take its input, and every read returns its output", async () => {
    const orders = store.as(codec);
    expectTypeOf(orders).toEqualTypeOf<Store<Order, { euros: number; note?: string }>>();
    using mirror = await orders.mirror("orders/");
    await orders.put("orders/1", { euros: 2 });
    await store.advance(0);
    const reads = [
      await orders.get("orders/1"),
      (await orders.list("orders/"))[0]?.value,
      (await orders.scan("orders/").next()).value?.value,
      (await orders.watch("orders/").next()).value?.value,
      (await orders.watch("orders/", { after: 0 }).next()).value?.value,
      await orders.transact((transaction) => transaction.get("orders/1")),
      await orders.transact(async (transaction) => (await transaction.list("orders/"))[0]?.value),
      mirror.get("orders/1"),
    ];
    expect(reads).toEqual(reads.map(() => ({ cents: 200, note: "none" })));
    expect(await store.get("orders/1")).toBe('{"euros":2}');
  });

  test("every kind of write rejects an invalid value, and writes nothing", async () => {
    const orders = store.as(codec);
    const before = await store.revision();
    const writes = [
      () => orders.put("orders/1", BAD),
      () => orders.put("orders/1", BAD, { ttlMs: 5000 }),
      () => orders.compareAndSwap("orders/1", 0, BAD),
      () => orders.increment("orders/1"),
      () =>
        orders.transact((transaction) => {
          transaction.put("orders/0", { euros: 1 });
          transaction.put("orders/1", BAD);
        }),
    ];
    const message = `the value for "orders/1" is invalid. The error's cause has the codec's reason`;
    const cause = { message: "euros: expected a number" };
    for (const write of writes)
      await expect(write()).rejects.toMatchObject({ code: "badValue", outcome: "not-executed", message, cause });
    expect(await store.revision()).toBe(before);
  });

  test("list and scan can skip bad values, which do not count toward the limit, and repair them", async () => {
    const orders = store.as(codec);
    await store.put("orders/1", "not JSON");
    await store.put("orders/2", "{}");
    for (const euros of [3, 4, 5]) await orders.put(`orders/${euros}`, { euros });
    await expect(orders.list("orders/")).rejects.toThrow(/"orders\/1".*onBadValue/);
    const bad: BadValue[] = [];
    const options = { limit: 2, onBadValue: (each: BadValue) => bad.push(each) };
    const keys = (await orders.list("orders/", options)).map(({ key }) => key);
    for await (const { key } of orders.scan("orders/", options)) keys.push(key);
    expect(keys).toEqual(["orders/3", "orders/4", "orders/3", "orders/4"]);
    expect(bad.map(({ bytes }) => Buffer.from(bytes).toString())).toEqual(["not JSON", "{}", "not JSON", "{}"]);
    expect(bad[1]?.error).toMatchObject(causedBy("euros: expected a number"));
    await orders.list("orders/", { onBadValue: ({ key, revision }) => orders.compareAndSwap(key, revision, { euros: 0 }) });
    expect(await orders.list("orders/")).toHaveLength(5);
  });

  test("a watch and a mirror skip bad values, and the watch can still be resumed", async () => {
    const orders = store.as(codec);
    await orders.put("orders/1", { euros: 1 });
    const listedAt = await store.put("orders/2", "{}");
    const watched: string[] = [];
    const mirrored: string[] = [];
    const changes = orders.watch("orders/", { onBadValue: ({ key }) => watched.push(key) });
    using mirror = await orders.mirror("orders/", { onBadValue: ({ key }) => mirrored.push(key) });
    expect((await changes.next()).value).toMatchObject({ key: "orders/1", resumeAfter: listedAt });
    await store.put("orders/1", "{}");
    await orders.put("orders/3", { euros: 3 });
    expect((await changes.next()).value).toMatchObject({ key: "orders/3" });
    await store.advance(0);
    expect([watched, mirrored, [...mirror.keys()]]).toEqual([["orders/2", "orders/1"], ["orders/2", "orders/1"], ["orders/3"]]);
    expect(logger.lines).toEqual([]);
  });
});

test("a schema can bound a counter, and a rejected increment does not affect its batch", async () => {
  const atMostFive = schemaOf((value) => (Number(value) <= 5 ? { value } : { issues: [{ message: "too many" }] }), true);
  const seats = store.as(json(atMostFive));
  const results = await Promise.allSettled([3, 3, 2].map((by) => seats.increment("seats", by)));
  expect(results).toMatchObject([{ value: 3 }, { reason: { code: "badValue" } }, { value: 5 }]);
});

describe.each<[string, Codec<unknown>]>([
  ["json()", json()],
  ["a parse function that accepts anything", json((value) => value)],
  ["a schema that accepts anything", json(anything)],
])("with %s", (_, codec) => {
  test.each([
    [{ list: [1, Number.NaN] }, "list[1]: NaN"],
    [{ "a b": { c: Number.POSITIVE_INFINITY } }, '["a b"].c: Infinity'],
    [[undefined], "[0]: undefined"],
    [Object.assign([], { 1: 0 }), "[0]: undefined"],
    [{ at: new Date(Number.NaN) }, "at: Invalid Date"],
    [{ tags: new Set() }, "tags: Set(0) {}"],
    [{ id: 1n }, "id: 1n"],
    [{ id: Math.random }, "id: [Function: random]"],
    [{ kind: Symbol("a") }, "kind: Symbol(a)"],
    [{ pattern: /a/ }, "pattern: /a/"],
    [{ error: new Error("no") }, "error: Error: no"],
    [{ total: Promise.resolve(1) }, "total: Promise"],
    [{ bytes: Uint8Array.of(1) }, "bytes: Uint8Array"],
    [{ query: new URLSearchParams("a=1") }, "query: URLSearchParams"],
    [{ wrapped: { toJSON: () => [new Map()] } }, "wrapped[0]: Map(0) {}"],
    [runInNewContext("({ foreign: new Map() })"), "foreign: Map(0) {}"],
    [new Map(), "Map(0) {}"],
    [undefined, "undefined"],
  ])("a value that JSON would lose is refused: %#", async (value, described) => {
    await expect(store.as(codec).put("key", value)).rejects.toMatchObject({
      code: "badValue",
      outcome: "not-executed",
      message: expect.stringContaining('the value for "key" cannot be encoded'),
      cause: { message: expect.stringContaining(described) },
    });
    expect(await store.get("key")).toBeUndefined();
  });

  class Point {
    readonly x = 1;
  }
  const shared = { a: 1 };
  test.each([
    [{ gone: undefined, kept: null, zero: -0 }],
    [{ at: new Date(0), url: new URL("https://example.com"), buffer: Buffer.of(1) }],
    [Object.assign(new Map([["a", 1]]), { toJSON: (key: string) => [key] })],
    [{ hidden: { toJSON: () => undefined }, empty: { toJSON: () => null } }],
    [[new Point(), Object.create(null), shared, shared]],
    [runInNewContext("({ foreign: [{}, new Date(0)] })")],
    [JSON.parse(`${"[".repeat(500)}${"]".repeat(500)}`)],
  ])("any other value is stored as JSON.stringify writes it: %#", async (value) => {
    await store.as(codec).put("key", value);
    expect(await store.get("key")).toBe(JSON.stringify(value));
  });

  test("a circular value is refused as such", async () => {
    const value: unknown[] = [];
    value.push(value, value);
    await expect(store.as(codec).put("key", value)).rejects.toMatchObject(causedBy("circular structure"));
  });
});

test("a Date is accepted only if the schema can read it back, and an undefined property is omitted", async () => {
  const onlyDates = schemaOf((value) => (value instanceof Date ? { value } : { issues: [{ message: "expected a Date" }] }));
  await expect(store.as(json(onlyDates)).put("at", new Date(0))).rejects.toMatchObject(
    causedBy("expected a Date (JSON stores a Date as a string"),
  );
  const dates = store.as(json(schemaOf((value) => ({ value: new Date(String(value)) }))));
  await dates.put("at", new Date(0));
  expect(await dates.get("at")).toEqual(new Date(0));
  await store.as(json(anything)).put("key", { gone: undefined, kept: null });
  expect(await store.get("key")).toBe('{"kept":null}');
});

test("a message lists five issues, and the cause has them all", async () => {
  const issues = Array.from({ length: 7 }, (_, index) => ({ message: "no", path: [index] }));
  await expect(store.as(json(schemaOf(() => ({ issues })))).put("key", [])).rejects.toMatchObject({
    cause: { message: "[0]: no; [1]: no; [2]: no; [3]: no; [4]: no; and 2 more", issues },
  });
});

test("a codec that wraps another keeps its own encoding, and still validates", async () => {
  const wrap = (inner: Codec<Order, unknown>): Codec<Order, unknown> => ({
    ...inner,
    encode: (value) => inner.encode(value).reverse(),
    decode: (bytes) => inner.decode(Uint8Array.from(bytes).reverse()),
  });
  const orders = store.as(wrap(json(schemaOf(validateOrder))));
  await orders.put("key", { euros: 1 });
  expect([await store.get("key"), (await orders.get("key"))?.cents]).toEqual(['}1:"sorue"{', 100]);
  await expect(orders.put("key", BAD)).rejects.toMatchObject(causedBy("euros: expected a number"));
  await expect(store.as(wrap(json(schemaOf(validateOrder, true)))).put("key", BAD)).rejects.toMatchObject(
    causedBy("is asynchronous"),
  );
});

function parseNumber(value: unknown): number {
  if (typeof value !== "number") throw new Error("expected a number");
  return value;
}

test.each<[string, (value: unknown) => unknown]>([
  ["function", parseNumber],
  ["asynchronous function", async (value) => parseNumber(value)],
  ["function that returns a thenable", (value) => thenable(() => parseNumber(value))],
])("with a parse %s, an invalid write is refused", async (_, parse) => {
  const numbers = store.as(json(parse));
  await numbers.put("number", 1);
  const refusal = { code: "badValue", cause: { message: "expected a number" } };
  await expect(numbers.put("number", "two")).rejects.toMatchObject(refusal);
  await expect(numbers.transact((transaction) => transaction.put("number", "two"))).rejects.toMatchObject(refusal);
  expect(await numbers.get("number")).toBe(1);
});

test("a parse function sees what a read would see, also in a codec that wraps it", async () => {
  const dates = json((value) => new Date(parseNumber(typeof value === "string" ? Date.parse(value) : null)));
  for (const view of [store.as(dates), store.as({ ...dates })]) {
    await view.put("at", new Date(5));
    await expect(view.put("at", 5 as never)).rejects.toMatchObject({ cause: { message: "expected a number" } });
    expect(await view.get("at")).toEqual(new Date(5));
  }
});
