/** What a machine refuses, because the outcome would differ from plain data, or would not fit a size limit. */
import { isDeepStrictEqual } from "node:util";
import { deserialize, serialize } from "node:v8";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { defineMachine, plainCopy, Rejection } from "../../src/index.js";
import { createTestMachine } from "../../src/testing.js";

type Row = { id: number; tags: string[] };
const initial = () => ({
  rows: [2, 1].map((id): Row => ({ id, tags: [] })),
  one: [1],
  byId: new Map<number, unknown>(),
  at: new Date(0),
  spare: null as unknown,
});
type State = ReturnType<typeof initial>;
type Body = (this: { emit(name: string, payload: unknown): void }, state: State) => unknown;

const define = (body: Body, options = {}) =>
  defineMachine({
    version: 1,
    initial: initial(),
    events: {} as { [name: string]: unknown; event: unknown },
    commands: {
      run(state): unknown {
        return body.call(this, state);
      },
    },
    queries: { ask: (state) => body.call({ emit() {} }, state) },
    ...options,
  });

async function committed(body: Body): Promise<State> {
  const { client } = createTestMachine(define(body));
  await client.run();
  return client.read((state) => state);
}

const migrate = (body: Body) => createTestMachine(define(body)).deploy(define(body, { version: 2, migrations: { 2: body } }));

describe("an object in two places", () => {
  const shared = { n: 1 };

  test.each<[string, string, Body]>([
    ["state.rows[0]", "state.byId.get(2)", ({ rows, byId }) => void byId.set(2, rows[0])],
    ["state.byId.get(1)", "state.byId.get(2)", ({ byId }) => void byId.set(1, shared).set(2, shared)],
    [
      "state.spare[0].shared",
      "state.spare[1].shared",
      (state) => void Object.assign(state, { spare: Array(2).fill(Object.freeze({ shared })) }),
    ],
    [
      "state.spare[0][0]",
      "state.spare[1]",
      (state) => void Object.assign(state, { rows: [], spare: [state.rows, state.rows[0]] }),
    ],
  ])("such as %s and %s fails a command, a migration and defineMachine", async (first, second, body) => {
    const message = `${first} and ${second} are the same object, but the state must be a tree: store an ID in one place, or use plainCopy`;
    await expect(committed(body)).rejects.toThrow(message);
    expect(() => migrate(body)).toThrow(message);
    const state = initial();
    body.call({ emit() {} }, state);
    expect(() => define(body, { initial: state })).toThrow(message.replaceAll("state.", "initial."));
  });

  test.each<[string, unknown]>([
    ["deeply frozen", Object.freeze({ list: Object.freeze([Object.freeze({ n: 1 })]) })],
    ["a date", new Date(1)],
  ])("is accepted if it is %s", async (_, value) => {
    const body: Body = (state) => void Object.assign(state, { spare: [value, value, value] });
    const states = [await committed(body), await migrate(body).client.read((state) => state)];
    states.push(define(body, { initial: { spare: [value, value, value] } })().read((state) => state));
    for (const { spare } of states) expect(spare).toEqual([value, value, value]);
  });

  test("is accepted as a plainCopy, or once it has left one of them", async () => {
    const { byId } = await committed((state) => void state.byId.set(1, plainCopy(state.rows[0])).set(2, state.rows.shift()));
    expect(byId.get(1)).toEqual(byId.get(2));
  });
});

test.each<[string, object]>([
  [
    "state.spare.total is a getter",
    {
      get total() {
        return 1;
      },
    },
  ],
  ["state.spare.hidden is not enumerable", Object.defineProperty({}, "hidden", { value: 1 })],
])("a property that would not stay as it is fails the call: %s", async (message, spare) => {
  const body: Body = (state) => void Object.assign(state, { spare });
  await expect(committed(body)).rejects.toThrow(message);
  expect(() => migrate(body)).toThrow(message);
  expect(() => define(body, { initial: { spare } })).toThrow(message.replace("state", "initial"));
});

function swallowing(action: () => unknown): void {
  try {
    action();
  } catch {
    // The call must fail anyway.
  }
}

test("a command fails even if it catches the refusal of a write", async () => {
  await expect(committed(({ rows }) => swallowing(() => Object.assign(rows, { label: 1 })))).rejects.toThrow("does not support");
});

test("an assignment to an object that inherits from a part of the state leaves the state unchanged", async () => {
  const state = await committed((each) => {
    each.spare = Object.assign(Object.create(each.rows[0] as Row) as Row, { id: 9 }).id;
  });
  expect(state).toEqual({ ...initial(), spare: 9 });
});

describe("a query fails", () => {
  const long = (state: State): void => {
    for (let reads = 0; reads < 20_001; reads += 1) state.byId.has(0);
  };

  test.each<[string, Body]>([
    ["sorts an array of one element", ({ one }) => one.sort((a, b) => a - b)],
    ["catches the error", ({ rows }) => swallowing(() => rows.pop())],
    ["changes a real copy", (state) => [structuredClone(state.rows), state.rows.pop()]],
    ["sorts frozen records", (state) => [long(state), state.rows.sort((a, b) => a.id - b.id)]],
  ])("if it %s", async (_, body) => {
    const definition = define(body);
    await expect(definition.at(createTestMachine(definition)).ask()).rejects.toThrow(/is read-only, .* toSorted instead of sort/);
  });

  test.each<[string, unknown, (value: never) => unknown]>([
    ["a Date", new Date(0), (date: Date) => date.setTime(1)],
    ["a record's Date", { at: new Date(0) }, ({ at }: { at: Date }) => at.setTime(1)],
    ["bytes", [Buffer.of(1, 2)], ([bytes]: [Buffer]) => bytes.fill(1)],
    ["a Set", { tags: new Set([1]) }, ({ tags }: { tags: Set<number> }) => tags.add(2)],
    ["a Map's order", new Map([1, 2].map((id) => [id, id])), (map: Map<number, number>) => map.delete(1) && map.set(1, 1)],
    ["a Map of dates", new Map([[1, new Date(0)]]), (map: Map<number, Date>) => map.set(1, new Date(1))],
  ])("if it changes %s late in a scan, but not if it only reads", async (_, spare, change) => {
    const { client } = createTestMachine(define(long, { initial: { ...initial(), spare } }));
    expect(await client.read((state) => [long(state), state.spare])).toEqual([undefined, spare]);
    await expect(client.read((state) => [long(state), change(state.spare as never)])).rejects.toThrow("is read-only");
  });

  test("after one call, if it changes a record with a date late in a scan", async () => {
    const query = vi.fn<(state: State) => unknown>((state) => [long(state), Object.assign(state.spare as object, { n: 1 })]);
    const { client } = createTestMachine(define(query, { initial: { ...initial(), spare: { at: new Date(0), n: 0 } } }));
    await expect(client.read(query)).rejects.toThrow("is read-only");
    expect(query).toHaveBeenCalledOnce();
  });
});

describe("a function that turns errors into rejections gets the result of plain data", () => {
  const rejectingErrors =
    (body: (tags: Set<string>) => unknown): Body =>
    (state) => {
      try {
        return body(state.spare as Set<string>);
      } catch {
        throw new Rejection("invalid");
      }
    };
  const start = (body: (tags: Set<string>) => unknown) => {
    const definition = define(rejectingErrors(body), { initial: { ...initial(), spare: new Set(["a"]) } });
    return definition.at(createTestMachine(definition));
  };

  test("if it compares a Set", async () => {
    const calls = start((tags) => [isDeepStrictEqual(tags, new Set(["a"]))]);
    expect([await calls.run(), await calls.ask()]).toEqual([[true], [true]]);
  });

  test("if it calls a method that only a real Set supports, such as union", async () => {
    // Not every supported runtime has such a method.
    const { has } = Object.getOwnPropertyDescriptors(Set.prototype);
    Reflect.defineProperty(Set.prototype, "includes", has);
    onTestFinished(() => void Reflect.deleteProperty(Set.prototype, "includes"));
    const calls = start((tags) => (tags as unknown as string[]).includes("a"));
    expect([await calls.run(), await calls.ask()]).toEqual([true, true]);
  });
});

describe.each([
  ["the default codec", {}],
  ["a custom codec", { codec: { encode: serialize, decode: deserialize } }],
])("with %s, a small value with an encoding of gigabytes", (_, options) => {
  const text = "x".repeat(1_000_000);
  const repeated = <Item>(item: Item): Item[] => Array.from({ length: 10_000 }, () => item);
  const VALUES: [string, (state: State) => unknown][] = [
    ["one text many times", () => repeated(text)],
    ["one part of the state many times", (state) => repeated(state.spare)],
    ["nested repetitions", () => repeated(repeated(repeated(text.slice(0, 1000))))],
    ["holes", () => Array<unknown>(1e9)],
  ];
  const start = (body: Body) => {
    const definition = define(body, { ...options, initial: { ...initial(), spare: { text } } });
    return definition.at(createTestMachine(definition));
  };

  test.each(VALUES)("is refused before it is encoded: %s", async (_name, create) => {
    await expect(start(create).ask()).rejects.toThrow("the result of the query ask is too large");
    const commands: Body[] = [
      create,
      (state) => void state.byId.set(1, create(state)),
      (state) => {
        throw new Rejection("no", create(state));
      },
      function (state) {
        this.emit("event", create(state));
      },
    ];
    for (const body of commands) await expect(start(body).run()).rejects.toThrow("take far more than maxEntryBytes");
  });

  test("is refused as many changes, and as an argument", async () => {
    const fill: Body = ({ byId }) => repeated(text).forEach((each, id) => void byId.set(id, each));
    await expect(start(fill).run()).rejects.toThrow("take far more than maxEntryBytes");
    const run = start(fill).run as (argument: unknown) => Promise<unknown>;
    await expect(run(repeated(text))).rejects.toMatchObject({ code: "tooLarge", outcome: "not-executed" });
    await expect(run(Array(1e7))).rejects.toThrow("is a sparse array");
    expect(() => define(fill, { initial: Array(1e9) })).toThrow("is a sparse array");
  });
});

test("instances of a class count toward a size limit, although the default codec refuses them", async () => {
  class Page {
    text = "x".repeat(1_000_000);
  }
  const page = new Page();
  const definition = define(() => Array.from({ length: 10_000 }, () => page));
  await expect(definition.at(createTestMachine(definition)).ask()).rejects.toThrow("is too large");
});
