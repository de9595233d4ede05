/**
 * A snapshot shares the frozen records of the state, and lets the runtime encode the slices that are plain JSON. Its bytes must equal
 * those of the general way, which copies every value. A codec with the same functions, but another identity, always takes that way.
 */
import { expect, onTestFinished, test } from "vitest";
import type { Change } from "../../src/machine/values/change.js";
import { defaultCodec, type MachineCodec } from "../../src/machine/values/codec.js";
import { StateTree } from "../../src/machine/values/state-tree.js";
import { stateRecords } from "../../src/machine/versioned/snapshot.js";
import { SeededRandom } from "../../src/sim/index.js";

const COPYING: MachineCodec = { ...defaultCodec };
const SEEDS = 8;

const NAMES = ["a", "b", "", "v", "toJSON", "__proto__", "constructor", "length", "0", "10", "k".repeat(130)];
const JSON_PRIMITIVES = [...NAMES, "$", '"$"\\\n', "é😀\ud800\u2028", 0, -1, 0.1, 2 ** 53 - 1, 1e21, 5e-324, true, false, null];
const OTHER_PRIMITIVES = [undefined, -0, Number.NaN, Number.NEGATIVE_INFINITY, -(2n ** 70n)];
const OTHERS: readonly (() => unknown)[] = [
  ...OTHER_PRIMITIVES.map((value) => () => value),
  () => new Date(1e12),
  () => new Date(Number.NaN),
  () => Temporal.PlainDate.from("2020-02-29"),
  () => new Uint8Array(200),
  () => Buffer.from("ab"),
  () => new Map([["a", { b: [1] }]]),
  () => new Set(["a"]),
  () => ({ $: "Date", v: 1 }),
  () => Object.assign(Object.create(null) as object, { a: 1 }),
];

/** Equal seeds give equal states. Values that JSON lacks are rare, so that most slices have at most one. */
function stateOf(seed: number): object {
  const random = new SeededRandom(seed);
  const pick = <Item>(items: readonly Item[]): Item => items[random.below(items.length)] as Item;
  const isRare = (): boolean => random.below(4000) === 0;
  const value = (depth: number): unknown => {
    if (isRare()) return pick(OTHERS)();
    if (random.chance(250 * depth)) return pick(JSON_PRIMITIVES);
    const members = Array.from({ length: random.below(5) }, () => value(depth + 1));
    return random.chance(300) ? members : Object.fromEntries(members.map((member) => [pick(NAMES), member]));
  };
  const values = (): unknown[] => Array.from({ length: 500 + random.below(1000) }, () => value(0));
  return {
    list: values(),
    table: Object.fromEntries(values().map((each, index) => [isRare() ? "$" : `key${index}`, each])),
    map: new Map(values().map((each, index) => [random.below(1000) === 0 ? pick(OTHER_PRIMITIVES) : index, each])),
    nested: new Map([[pick(OTHER_PRIMITIVES), { set: new Set(Array.from({ length: 3000 }, (_, index) => index)) }]]),
    // These are small containers that change in place, inside a frozen object.
    last: [{ map: new Map([["a", 1]]), set: new Set(["a"]), wide: Object.fromEntries(values().entries().take(300)) }],
  };
}

function change(tree: StateTree, step: number): void {
  const set = (path: readonly unknown[], key: unknown): Change => ({ path, deleted: [], members: [[key, step]], length: 0 });
  for (const name of ["map", "set", "wide"]) tree.apply(set(["last", "0", name], `new${step}`));
  tree.apply(set(["map"], step));
  tree.apply(set(["table"], `key${step}`));
}

function recordsOf(codec: MachineCodec, seed: number, isChanging: boolean): string[] {
  const tree = new StateTree(stateOf(seed), true);
  change(tree, 0);
  return Array.from(stateRecords(codec, tree.capture(), false), (record, index) => {
    if (isChanging) change(tree, 1 + index);
    return Buffer.from(record).toString("latin1");
  });
}

test("both ways of encoding a state give the same records, even while it changes", () => {
  const slices = { plain: 0, tagged: 0 };
  for (let seed = 0; seed < SEEDS; seed += 1) {
    const expected = recordsOf(COPYING, seed, false);
    expect(recordsOf(defaultCodec, seed, seed % 2 === 0), `seed ${seed}`).toEqual(expected);
    for (const record of expected) slices[record.includes('{"$":') ? "tagged" : "plain"] += 1;
  }
  expect(Math.min(slices.plain, slices.tagged)).toBeGreaterThan(4 * SEEDS);
});

test("each value that JSON lacks is preserved as the only one in its slice", () => {
  for (const other of OTHERS)
    for (const wrap of [(value: unknown) => value, (value: unknown) => ({ value }), (value: unknown) => [value]]) {
      const [actual, expected] = [defaultCodec, COPYING].map((codec) => {
        const tree = new StateTree([wrap(other()), "x".repeat(300_000)], true);
        return Buffer.concat([...stateRecords(codec, tree.capture(), false)]).toString("latin1", 0, 1000);
      });
      expect(actual).toBe(expected);
    }
});

test("a library that gives arrays a toJSON does not change the records", () => {
  const expected = recordsOf(defaultCodec, 0, false).slice(1);
  const tree = new StateTree(stateOf(0), true);
  change(tree, 0);
  Object.defineProperty(Array.prototype, "toJSON", { value: () => "array", configurable: true });
  onTestFinished(() => void Reflect.deleteProperty(Array.prototype, "toJSON"));
  const records = [...stateRecords(defaultCodec, tree.capture(), false)].slice(1);
  Reflect.deleteProperty(Array.prototype, "toJSON");
  expect(records.map((record) => Buffer.from(record).toString("latin1"))).toEqual(expected);
});

test("a frozen record is not copied", () => {
  const record = { name: "a", at: new Date(0), address: { city: "b" } };
  const capture = new StateTree([record], true).capture();
  const [slice] = capture.slices(capture.root, 0, true);
  expect(slice !== undefined && "members" in slice && slice.members[0]?.[1]).toBe(record);
});
