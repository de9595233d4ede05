/**
 * The default codec's shortcuts accept, refuse, copy and encode exactly as a round trip does, because classic machines replay their
 * logs through them. A codec with the same functions, but another identity, always takes the round trip.
 */
import { inspect } from "node:util";
import { runInNewContext } from "node:vm";
import { expect, test } from "vitest";
import { defaultCodec, type MachineCodec } from "../../src/machine/values/codec.js";
import { encodeCommand, encodeResult, encodeResultInPlace } from "../../src/machine/values/messages.js";
import { refusingForeignData } from "../../src/machine/values/realms.js";
import { checkedMembers, checkSlice, type Member } from "../../src/machine/values/round-trip.js";
import { StateTree } from "../../src/machine/values/state-tree.js";
import { entriesOf, isObject } from "../../src/machine/values/values.js";
import { encodeChanges } from "../../src/machine/versioned/entries.js";
import { SeededRandom } from "../../src/sim/index.js";

const VALUES_PER_SEED = 50;
const FIRST = Number(process.env["DIFFERENTIAL_FIRST_SEED"] ?? 0) * VALUES_PER_SEED;
const COUNT = Number(process.env["DIFFERENTIAL_SEEDS"] ?? 30) * VALUES_PER_SEED;
const ROUND_TRIP: MachineCodec = { ...defaultCodec };

const NAMES = ["a", "b", "", "$", "v", "toJSON", "__proto__", "constructor", "length", "0", "7", "10", "01", "4294967295"];
const TEXTS = [
  ...NAMES,
  '"$"',
  "a\\b",
  "\n\u001f",
  "\u007f",
  "é",
  "😀",
  "\ud800",
  "\ufeff\u2028",
  "x".repeat(64),
  "x".repeat(65),
];
const NUMBERS = [0, -0, -1, 0.1, 2 ** 31, 2 ** 53, 1e21, 5e-324, Number.NaN, Number.NEGATIVE_INFINITY, -(2n ** 70n)];
const INTEGERS = [1, 9, 10, 1e15 - 1, 1e15, 2 ** 53 - 3, 2 ** 53 - 1];
const PRIMITIVES = [...TEXTS, ...NUMBERS, ...INTEGERS, true, false, null, undefined];
const FOREIGN: unknown = runInNewContext("({ list: [new Date(1)] })");

const LEAVES = [
  () => new Date(1e12),
  () => new Date(Number.NaN),
  () => Uint8Array.of(1, 2, 255).subarray(1),
  () => Buffer.from("ab"),
];
const PROTOTYPES = [
  null,
  ...[Object, Array, Map, Set, Date, Uint8Array, Buffer, class Money {}].map((each) => each.prototype as object),
];
const ODD_LEAVES = [
  () => Math.abs,
  () => Symbol.iterator,
  () => /a/,
  () => new Int8Array(1),
  () => Buffer.alloc(0),
  () => FOREIGN,
];

/** Equal seeds give equal values. */
class Values {
  readonly #random: SeededRandom;
  #reads = 0;

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
  }

  pick<Item>(items: readonly Item[]): Item {
    return items[this.#random.below(items.length)] as Item;
  }

  seed(): number {
    return this.#random.below(2 ** 31);
  }

  list<Item>(item: () => Item): Item[] {
    return Array.from({ length: this.#random.below(4) }, item);
  }

  key(): unknown {
    return this.#random.chance(50) ? this.pick([...ODD_LEAVES, ...LEAVES, () => ({})])() : this.pick(PRIMITIVES);
  }

  value(depth = 0): unknown {
    if (this.#random.chance(300 * depth)) return this.key();
    const member = (): unknown => this.value(depth + 1);
    const value = this.pick<() => object>([
      () => this.list(member),
      () => Object.fromEntries(this.list(() => [this.pick(TEXTS), member()])),
      () => Object.fromEntries(this.list(() => [this.pick(NAMES), member()])),
      () => new Map(this.list(() => [this.key(), member()])),
      () => new Set(this.list(() => this.key())),
      this.pick(LEAVES),
    ])();
    return this.#random.chance(150) ? this.#twisted(value) : value;
  }

  #twisted(value: object): unknown {
    const key = this.pick(["extra", "5", "getTime", "valueOf", "toJSON", Symbol.for("key")]);
    const define = (descriptor: PropertyDescriptor): unknown => Reflect.defineProperty(value, key, descriptor) && value;
    // With the prototype of an array, `{ length: 2 ** 32 - 1 }` keeps either path busy for many minutes.
    const { length } = value as { length?: unknown };
    const isLong = (typeof length === "string" || typeof length === "number") && Number(length) > 1000;
    return this.pick<() => unknown>([
      () => (isLong ? value : (Object.setPrototypeOf(value, this.pick(PROTOTYPES)) as object)),
      () => define({ value: this.pick([1, () => 1, value]), enumerable: this.#random.chance(700) }),
      // This shows a second read, and reads in another order.
      () => define({ get: () => this.#reads++, enumerable: true }),
      () => Reflect.deleteProperty(value, 0) && value,
      () => Reflect.deleteProperty(value, 0) && define({ value: 1, enumerable: true }),
      () => new Proxy(value, {}),
      () => [value, value],
    ])();
  }
}

function objectsIn(value: unknown): object[] {
  return isObject(value) ? [value, ...entriesOf(value).flatMap(([, member]) => objectsIn(member))] : [];
}

function storeMembers(codec: MachineCodec, values: Values): string {
  const kind = values.pick(["object", "array", "map", "set"] as const);
  const key = (): unknown => (kind === "map" || kind === "set" ? values.key() : values.pick(NAMES));
  // The last value is never a primitive, because members that are all primitives have never taken a round trip.
  const given = [...new Map([...values.list((): Member => [key(), values.value(1)]), [key(), [values.value()]]])];
  const members = checkedMembers(codec, kind, given, () => "state.x", values.pick([0, 0, 0, 96, 97, 98, 99]));
  const copies = objectsIn(members);
  if (new Set(copies).size < copies.length) return "an object is in two places";
  const bytes = encodeChanges(codec, [{ path: ["x", values.pick(PRIMITIVES)], deleted: [], members, length: 0 }], false);
  return `${inspect(members, { depth: null })} ${textOf(bytes)}`;
}

function storeSlice(codec: MachineCodec, values: Values): string {
  const map = new Map([[values.key(), { value: values.value() }]]);
  const depth = values.pick([0, 0, 0, 96, 97, 98]);
  const [{ members }] = [...new StateTree(map, false).capture().slices(map, depth)] as [{ members: Member[]; isJson: boolean }];
  checkSlice(codec, "map", members, () => "state.x", depth);
  return textOf(encodeChanges(codec, [{ path: ["x"], deleted: [], members, length: 0 }], false));
}

function encodeInPlace(codec: MachineCodec, values: Values): string {
  // The round trip after a failed attempt would read each getter a second time, so it gets a value of its own.
  const seed = values.seed();
  const bytes = codec === defaultCodec ? encodeResultInPlace(new Values(seed).value(), 2 ** 20, () => undefined) : null;
  return textOf(bytes ?? encodeResult(codec, new Values(seed).value()));
}

const textOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString("latin1");

test.each<[string, typeof storeMembers]>([
  ["arguments", (codec, values) => textOf(encodeCommand(codec, "é", [values.value(), values.value(2)]))],
  ["results", (codec, values) => textOf(encodeResult(codec, values.value()))],
  ["results of named queries", encodeInPlace],
  ["members", storeMembers],
  ["slices", storeSlice],
])("generated %s have the same outcome", { timeout: 600_000 }, (_, use) => {
  let refused = 0;
  for (let seed = FIRST; seed < FIRST + COUNT; seed += 1) {
    const [actual, expected] = [defaultCodec, ROUND_TRIP].map((codec) => {
      const call = (): string => use(codec, new Values(seed));
      try {
        return seed % 2 === 0 ? call() : refusingForeignData(call);
      } catch (error) {
        if (codec === ROUND_TRIP) refused += 1;
        return `${(error as Error).constructor.name}: ${(error as Error).message}`;
      }
    });
    expect(actual, `value ${seed}`).toBe(expected);
  }
  expect(Math.min(refused, COUNT - refused)).toBeGreaterThan(COUNT / 25);
});

test.each<{ prototype: object }>([Buffer, Uint8Array])(
  "a slice encodes an array with the prototype of $name as the codec does",
  ({ prototype }) => {
    const change = { path: [], deleted: [], members: [["a", Object.setPrototypeOf([], prototype)] as const], length: 0 };
    const [actual, expected] = [defaultCodec, ROUND_TRIP].map((codec) => textOf(encodeChanges(codec, [change], false)));
    expect(actual).toBe(expected);
  },
);

test.each<[string, (array: unknown[]) => unknown, string]>([
  ["a hole", (array) => Reflect.deleteProperty(array, 500), "sparse"],
  ["a property", (array) => Reflect.set(array, "extra", 1), "would drop"],
  ["a symbol", (array) => Reflect.set(array, Symbol.for("extra"), 1), "would drop"],
])("a long array with %s is refused", (_, twist, message) => {
  const array = Array.from({ length: 1000 }, () => undefined);
  twist(array);
  expect(encodeResultInPlace(array, 2 ** 20, () => undefined)).toBeNull();
  expect(() => encodeResult(defaultCodec, array)).toThrow(message);
});

test("a getter that encodes something does not corrupt the result that is being written", () => {
  const value = [
    "first",
    Object.defineProperty({}, "size", { enumerable: true, get: () => encodeResult(defaultCodec, 1).length }),
  ];
  expect(encodeResultInPlace(value, 2 ** 20, () => undefined)).toBeNull();
});

test("getters are called depth first, as in a round trip", () => {
  let reads = 0;
  const counted = (object: object): object => Object.defineProperty(object, "read", { enumerable: true, get: () => reads++ });
  const bytes = encodeResult(defaultCodec, counted({ inner: counted({}) }));
  expect(textOf(bytes)).toContain('{"inner":{"read":0},"read":1}');
});

test("a copy shares nothing with the original", () => {
  const value = { leaves: LEAVES.map((create) => create()), map: new Map([[1, {}]]), set: new Set([1]) };
  const copies = objectsIn(checkedMembers(defaultCodec, "object", [["a", value]], () => "state", 0));
  expect(objectsIn(value).filter((each) => copies.includes(each))).toEqual([]);
});

test("encoded commands stay intact while others, of any size, are encoded", () => {
  const lists = [10, 70_000, 0, 300_000, 5].map((size) => [
    Array.from({ length: size / 50 }, () => "x".repeat(50)),
    "é".repeat(size),
  ]);
  const [actual, expected] = [defaultCodec, ROUND_TRIP].map((codec) =>
    lists.map((args) => encodeCommand(codec, "a", args)).map(textOf),
  );
  expect(actual).toEqual(expected);
});
