/** What a command logs when it replaces a container. The differential test generates many more copies, but does not measure entries. */
import { deserialize, serialize } from "node:v8";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { defineMachine, type MachineCodec, plainCopy, Rejection } from "../../src/index.js";
import { Draft } from "../../src/machine/drafts/draft.js";
import { defaultCodec } from "../../src/machine/values/codec.js";
import { readBatch } from "../../src/machine/versioned/batch-entry.js";
import { decodeEffects, encodeChanges } from "../../src/machine/versioned/entries.js";
import { LocalLeader, replayed } from "./local.js";

type Row = { id: number; text: string; tags?: string[] };

const TEXT = "x".repeat(1000);
const row = (id: number): Row => ({ id, text: `${id} ${TEXT}` });
const list = <Item>(item: (id: number) => Item, length = 50): Item[] => Array.from({ length }, (_, id) => item(id));

function initialState() {
  return {
    board: { title: "", at: new Date(0), cards: list(row), inner: { count: 0, cards: list(row) } },
    table: Object.fromEntries<Row>(list((id) => [id % 2 === 0 ? id : `k${id}`, row(id)])),
    map: new Map(list((id) => [id, row(id)])),
    set: new Set(list((id) => row(id).text)),
    rows: list(row),
    tagged: list((id): Row => ({ id, text: "", tags: [row(id).text] })),
    spare: null as unknown,
  };
}

type State = ReturnType<typeof initialState>;
type Edit = (state: State) => unknown;

/** Unlike `toEqual`, this shows the order of keys. */
const ordered = (value: unknown): string =>
  JSON.stringify(value, (_, each: unknown) => (each instanceof Map || each instanceof Set ? [...each] : each));

function start(edits: readonly Edit[], options: { codec?: MachineCodec; maxEntryBytes?: number } = {}) {
  const { codec, maxEntryBytes = 2 ** 21 } = options;
  const definition = defineMachine({
    version: 1,
    initial: initialState(),
    ...(codec === undefined ? {} : { codec }),
    commands: { edit: (state, index: number) => void edits[index]?.(state) },
  });
  const leader = new LocalLeader(definition, undefined, { maxEntryBytes }).settle();
  return { definition, leader, commands: edits.map((_, index) => definition.prepare("edit", index).command) };
}

/** Runs the edits in one batch, compares the leader and a follower with plain data, and returns the size of the last changes. */
function logged(edits: readonly Edit[], options?: Parameters<typeof start>[1]): number {
  const { definition, leader, commands } = start(edits, options);
  leader.run(commands);
  let model = initialState();
  for (const edit of edits) {
    edit(model);
    model = plainCopy(model);
  }
  expect(ordered(leader.machine.state)).toBe(ordered(model));
  expect(ordered(replayed(definition, leader.log).state)).toBe(ordered(model));
  const { result, records } = decodeEffects(leader.log.at(-1) as Uint8Array) ?? expect.unreachable();
  const { changes } = readBatch({ result, records: records ?? expect.unreachable() }).at(-1) ?? expect.unreachable();
  return (changes instanceof Uint8Array ? changes : encodeChanges(defaultCodec, changes)).length;
}

const assign =
  (change: (state: State) => Partial<State>): Edit =>
  (state) =>
    Object.assign(state, change(state));
const renumbered = (each: Row): Row => (each.id === 7 ? { ...each, id: -1 } : each);
const rename = assign(({ board }) => ({ board: { ...board, title: "new" } }));

describe("a shallow copy", () => {
  const IN_PLACE: [string, Edit][] = [
    ["an object", rename],
    ["nested objects", assign(({ board }) => ({ board: { ...board, inner: { ...board.inner, count: 1 } } }))],
    [
      "a longer array in an object",
      assign(({ board }) => ({ board: { ...board, cards: [...board.cards, { id: 1, text: "" }] } })),
    ],
    ["an object without a key", assign(({ table: { k7: _dropped, ...table } }) => ({ table }))],
    ["an object with a new integer key", assign(({ table }) => ({ table: { 3: { id: 3, text: "" }, ...table } }))],
    ["an object with the key __proto__", assign(({ table }) => ({ table: { ...table, ["__proto__"]: { id: 3, text: "" } } }))],
    ["a Map", assign(({ map }) => ({ map: new Map(map).set(3, { id: 3, text: "" }) }))],
    ["a Set", assign(({ set }) => ({ set: new Set([...set, "new"]) }))],
    ["a value of a Map", ({ map }) => map.set(7, renumbered(map.get(7) as Row))],
    [
      "a Map and its values",
      assign(({ map }) => ({ map: new Map([...map].map(([id, each]) => [id, { ...renumbered(each) }])) })),
    ],
    ["an element", ({ rows }) => Object.assign(rows, { 7: renumbered(rows[7] as Row) })],
    ["a spliced element", ({ rows }) => rows.splice(7, 1, renumbered(rows[7] as Row))],
    ["an array and an element", assign(({ rows }) => ({ rows: rows.map(renumbered) }))],
    ["an array and all its elements", assign(({ rows }) => ({ rows: rows.map((each) => ({ ...renumbered(each) })) }))],
    ["a copy", (state) => [rename(state), rename(state)]],
  ];
  const MOVING: [string, Edit][] = [
    ["an element behind a new one", assign(({ rows }) => ({ rows: [{ id: 0, text: "" }, ...rows.map(renumbered)] }))],
    [
      "reversed elements",
      assign(({ tagged }) => ({
        tagged: tagged
          .slice(0, 4)
          .reverse()
          .map((each) => ({ ...each })),
      })),
    ],
  ];

  test.each([...IN_PLACE, ...MOVING])("of %s logs only what differs", (_, edit) => {
    expect(logged([edit])).toBeLessThan(200);
  });

  test.each(IN_PLACE)("of %s works with any codec", (_, edit) => {
    expect(logged([edit], { codec: { encode: serialize, decode: deserialize } })).toBeLessThan(200);
  });

  test("of an element is not displaced by a similar new element", () => {
    const text = "a text that is long enough to be worth keeping";
    const label: Edit = ({ tagged }) => tagged.map((each) => Object.assign(each, { text }));
    const prepend = assign(({ tagged }) => ({ tagged: [{ id: 0, text, tags: [] }, ...tagged.map((each) => ({ ...each }))] }));
    expect(logged([label, prepend])).toBeLessThan(200);
  });

  test("logs a key again that has moved to the end", () => {
    const bytes = logged([assign(({ table: { k7, ...rest } }) => ({ table: { ...rest, k7: k7 as Row } }))]);
    expect(Math.floor(bytes / TEXT.length)).toBe(1);
  });

  test("is compared with the result of the commands before it, even if they are not applied", () => {
    const restore = assign(({ board }) => ({ board: { ...board, title: "" } }));
    expect(logged([rename, restore])).toBeLessThan(200);
  });

  test("has the later changes to the children that it shares, but not those to the original", () => {
    const edit: Edit = (state) => {
      const { board, rows } = state;
      const first = rows[0] as Row;
      rename(state);
      rows.splice(0, 1, { ...first });
      board.inner.count = 5;
      board.cards = [];
      first.id = 99;
    };
    expect(logged([edit])).toBeLessThan(200);
  });

  test("leaves no trace if its command is rejected, or its entry is lost", () => {
    const reject: Edit = (state) => {
      rename(state);
      throw new Rejection("no");
    };
    const { leader, commands } = start([reject, rename]);
    leader.run(commands.slice(0, 1));
    leader.batch(commands.slice(1));
    expect(ordered(leader.machine.state)).toBe(ordered(initialState()));
    leader.run(commands.slice(1));
    expect(leader.machine.state.board.title).toBe("new");
  });

  test.each<[string, Edit]>([
    ["keeps the original", assign(({ board }) => ({ spare: board.inner, board: { ...board, inner: { count: 1, cards: [] } } }))],
    ["hands over an array", assign(({ rows }) => ({ spare: rows, rows: [] }))],
  ])("that %s shares no object", (_, edit) => {
    expect(logged([edit])).toBeGreaterThan(0);
  });

  test.each<[string, Edit, string]>([
    ["a symbol", assign(({ board }) => ({ board: { ...board, [Symbol.iterator]: 1 } })), "state.board has the property"],
    ["a property", assign(({ map }) => ({ map: Object.assign(new Map(map), { extra: 1 }) })), "state.map has the property"],
    ["a function", assign(({ board }) => ({ board: { ...board, call() {} } })), "state.board.call is"],
    ["a cycle", (state) => [rename(state), Object.assign(state.board, { self: state.board })], "a cycle"],
    ["its previous version", assign(({ table }) => ({ spare: table, table: { ...table } })), "are the same object"],
    ["the original's elements", assign(({ rows }) => ({ spare: rows, rows: rows.slice(1) })), "are the same object"],
    ["a child twice", assign(({ table }) => ({ table: { ...table, again: table["k7"] as Row } })), "are the same object"],
    ["two places", (state) => [rename(state), Object.assign(state, { spare: state.board })], "are the same object"],
  ])("with %s is refused", async (_, edit, message) => {
    await expect(start([edit]).leader.client.edit(0)).rejects.toThrow(message);
  });
});

test.each<[string, Partial<State>]>([
  ["an empty Map", { map: new Map() }],
  ["a Set with one common member", { set: new Set([row(0).text]) }],
  ["an object with other keys", { table: Object.fromEntries(list((id) => [`other ${id}`, row(id)])) }],
  ["records with a common field", { map: new Map(list((id) => [id, { id, text: "other" }])) }],
  ["nested arrays", { board: { title: "", at: new Date(1), cards: list((id) => row(-id - 1)), inner: { count: 0, cards: [] } } }],
])("a replacement by %s logs no more if the command has read the old value", (_, values) => {
  const replace = assign(() => values);
  expect(logged([(state) => [ordered(state), replace(state)]])).toBeLessThanOrEqual(logged([replace]));
});

describe("looking for the element that a value is a copy of", () => {
  /** Runs a command that logs no patch. `wrap` observes how often the leader lists the keys of a value. */
  function listings<Data extends object>(initial: Data, edit: (state: Data, wrap: (value: object) => object) => void): number {
    let count = 0;
    const ownKeys = (target: object): (string | symbol)[] => {
      count += 1;
      return Reflect.ownKeys(target);
    };
    const definition = defineMachine({
      version: 1,
      initial,
      commands: { edit: (state) => edit(state, (value) => new Proxy(value, { ownKeys })) },
    });
    const leader = new LocalLeader(definition);
    leader.run([definition.prepare("edit").command]);
    expect(leader.warnings).toEqual([]);
    return count;
  }

  test("does not repeat a comparison at each level of a tree", () => {
    type Post = { replies: Post[]; meta?: object; info?: unknown };
    const thread = (depth: number): Post[] => (depth === 0 ? [] : [{ replies: thread(depth - 1), meta: {} }]);
    const cost = (depth: number): number =>
      listings({ posts: thread(depth) }, (state, wrap) => {
        const renamed = ({ replies, meta }: Post): Post => wrap({ replies: replies.map(renamed), info: meta }) as Post;
        state.posts = state.posts.map(renamed);
      });
    expect(cost(20)).toBeLessThan(4 * cost(10));
  });

  test("does not compare an element with each value that has a part of it", () => {
    const table = { options: {}, ...Object.fromEntries(list((id) => [`k${id}`, {}], 200)) };
    const patchFor = vi.spyOn(Draft.prototype as unknown as { patchFor(): unknown }, "patchFor");
    onTestFinished(() => patchFor.mockRestore());
    listings({ rows: [table] as object[] }, (state) => {
      state.rows = Object.values(state.rows[0] as object).map((value: unknown) => ({ options: { value } }));
    });
    expect(patchFor.mock.calls.length).toBeLessThan(10);
  });
});

describe("a command that is too large", () => {
  const long = "x".repeat(30_000);

  test.each<[Edit, RegExp]>([
    [
      assign(({ board }) => ({ spare: board, board: null as never })),
      /: state\.spare takes \d{6} bytes, because .* has moved is logged whole\. Leave it/,
    ],
    [
      ({ map }) => Object.assign(map.get(3) as Row, { text: long }),
      /: state\.map\.get\(3\)\.text takes 300\d\d bytes, so store it/,
    ],
    [assign(({ table }) => ({ table: { first: row(0), ...table } })), /changes to state\.table take .* add new ones last$/],
    [assign(({ map }) => ({ map: new Map([[-1, row(0)], ...map]) })), /: state\.map takes .* add new ones last$/],
    [({ board }) => board.cards.push(...list(row)), /: split the work .* the changes to state\.board\.cards take 5\d{4} bytes$/],
    [({ rows }) => rows.map((each) => Object.assign(each, { text: `${each.id}${TEXT}` })), /the changes to state\.rows take/],
    [({ set }) => set.add(long), /the changes to state\.set take/],
    [({ table }) => Object.assign(table, { [long]: row(0) }), /: state\.table\.x{187}… takes/],
  ])("names the path that took the space: %#", async (edit, message) => {
    await expect(start([edit], { maxEntryBytes: 20_000 }).leader.client.edit(0)).rejects.toThrow(message);
  });

  const definition = defineMachine({
    version: 1,
    initial: { live: list(row, 100), archive: [] as Row[] },
    commands: {
      archive: (state) => void Object.assign(state, { archive: state.live, live: [] }),
      list: (state) => state.live,
      note: (_state, text: string) => text.length,
      scheduleNote() {
        this.after(0, "note", "x".repeat(70_000));
      },
      scheduleArchive() {
        this.after(0, "archive");
      },
    },
  });

  test("says so if its result or its timers took the space", async () => {
    const { client } = new LocalLeader(definition);
    await expect(client.list()).rejects.toThrow(/: return less, .* the result takes \d{6} bytes/);
    await expect(client.scheduleNote()).rejects.toThrow(/its timers and events take 700\d\d bytes/);
  });

  test("names the path in a timer's warning", async () => {
    const leader = new LocalLeader(definition);
    await leader.client.scheduleArchive();
    leader.settle();
    expect(leader.warnings).toEqual([expect.stringMatching(/^a timer is being retried, .*: .*state\.archive\b/)]);
  });
});
