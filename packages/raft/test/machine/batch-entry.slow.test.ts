/** Seeded properties of entry format 3. Set FUZZ_SEEDS for a longer run. */
import { isDeepStrictEqual } from "node:util";
import { expect, test } from "vitest";
import { DecodeError, decoding } from "../../src/core/bytes.js";
import { defineMachine, plainCopy } from "../../src/index.js";
import { BinaryReader, BinaryWriter } from "../../src/machine/values/binary.js";
import { defaultCodec } from "../../src/machine/values/codec.js";
import { withKey } from "../../src/machine/values/messages.js";
import { describeCommands } from "../../src/machine/versioned/describe-entry.js";
import { PLAIN_SLOT } from "../../src/runtime/api/executor.js";
import { countSlots, Slots } from "../../src/runtime/api/slots.js";
import { encodeSessionRequest } from "../../src/runtime/group/session-table/request.js";
import { SeededRandom } from "../../src/sim/index.js";
import { LocalLeader, restored } from "./local.js";

const SEEDS = Number(process.env["FUZZ_SEEDS"] ?? 300);
const TEXTS = [
  "",
  "a",
  "$",
  "v",
  "__proto__",
  "constructor",
  "toJSON",
  "0",
  "10",
  "\ud800",
  "\udc00x",
  "é😀",
  "\u0000",
  '"\\',
  "\ufeff",
];
const NUMBERS = [0, -0, 1, -1, 127, 128, 2 ** 31, 2 ** 32 - 1, 2 ** 32, 2 ** 53, 0.1, 5e-324, Number.NaN, Infinity, -Infinity];
const PRIMITIVES = [...TEXTS, ...NUMBERS, undefined, null, true, false, 0n, -(2n ** 70n)];

function anyValue(random: SeededRandom, depth = 0): unknown {
  const pick = <Item>(items: readonly Item[]): Item => items[random.below(items.length)] as Item;
  const some = <Item>(item: () => Item): Item[] => Array.from({ length: random.below(random.chance(50) ? 30 : 4) }, item);
  const inner = (): unknown => anyValue(random, depth + 1);
  const object = (): object => Object.fromEntries(some(() => [pick(TEXTS), inner()]));
  if (depth > 3 || random.chance(400)) return pick(PRIMITIVES);
  return pick<() => unknown>([
    object,
    () => Object.setPrototypeOf(object(), null) as object,
    () => some(inner),
    () => new Map(some(() => [pick(PRIMITIVES), inner()])),
    () => new Set(some(() => pick(PRIMITIVES))),
    () => new Date(pick([0, -1, 8.64e15, 1_700_000_000_123])),
    () => Uint8Array.from(some(() => random.below(256))),
    () => Buffer.from(some(() => random.below(256))),
  ])();
}

/** Unlike a deep comparison, the encoding also shows the order of keys. */
const textOf = (value: unknown): string => Buffer.from(defaultCodec.encode(value)).toString();

test("the binary form and JSON restore the same values", () => {
  for (let seed = 0; seed < 10 * SEEDS; seed += 1) {
    const value = anyValue(new SeededRandom(seed));
    const writer = new BinaryWriter();
    writer.mark();
    writer.value(anyValue(new SeededRandom(seed, 1)));
    writer.rewind();
    writer.value(value);
    const [minSize, maxSize] = [writer.minSize, writer.maxSize];
    const bytes = writer.finish().slice();
    const reader = new BinaryReader(bytes);
    const [binary, json] = [reader.value(), defaultCodec.decode(defaultCodec.encode(value))];
    const isSame = isDeepStrictEqual(binary, json) && textOf(binary) === textOf(json);
    expect([isSame, reader.isDone, minSize <= bytes.length && bytes.length <= maxSize], `seed ${seed}`).toEqual([
      true,
      true,
      true,
    ]);
  }
});

const store = defineMachine({
  version: 1,
  initial: { byKey: new Map<unknown, unknown>(), list: [1, 2, 3] as unknown[], record: { tags: new Set<unknown>() } },
  commands: {
    put: (state, key: unknown, value: unknown) => state.byKey.set(key, value).size,
    drop: (state, key: unknown) => state.byKey.delete(key),
    rotate: (state, value: unknown) => state.list.push(value) && state.list.shift(),
    tag(state, key: unknown): void {
      state.record.tags.add(key);
      this.after(1e9, "drop", key);
    },
  },
});

/** A machine with some state, and a batch entry that follows it. */
function prepared(random: SeededRandom) {
  const leader = new LocalLeader(store, store(), { maxEntryBytes: 1024 * 1024 }).settle();
  const command = (): Uint8Array => {
    const [key, value] = [PRIMITIVES[random.below(PRIMITIVES.length)], anyValue(random)];
    const calls = [
      ["put", key, value],
      ["drop", key],
      ["rotate", value],
      ["tag", key],
    ] as const;
    const bytes = store.prepare(...(calls[random.below(calls.length)] as ["put", unknown, unknown])).command;
    return random.chance(200) ? withKey(`k${random.below(4)}`, bytes) : bytes;
  };
  leader.run(Array.from({ length: 5 }, command));
  const batch = leader.leader.begin();
  const session = { ledFor: 5, request: encodeSessionRequest({ kind: "keepAlive", session: 1 }), decision: "respond" } as const;
  for (let left = random.between(1, 6); left > 0; left -= 1)
    if (random.chance(200)) batch.add(null, { ...PLAIN_SLOT, session });
    else batch.add(command(), PLAIN_SLOT);
  return { machine: leader.machine, entry: batch.take().entries[0] as Uint8Array };
}

test("a state that batch entries have produced survives a snapshot", () => {
  for (let seed = 0; seed < SEEDS; seed += 1) {
    const { machine, entry } = prepared(new SeededRandom(seed));
    const copy = restored(store, machine);
    for (const each of [machine, copy]) each.apply([{ index: 9, term: 1, data: entry }]);
    expect(textOf(plainCopy(restored(store, machine).state)), `seed ${seed}`).toBe(textOf(plainCopy(copy.state)));
  }
});

test("a damaged entry is either refused with a clear error, or gives a state that can be saved", () => {
  const outcomes = { refused: 0, applied: 0 };
  for (let seed = 0; seed < SEEDS; seed += 1) {
    const random = new SeededRandom(seed);
    const { machine, entry } = prepared(random);
    const snapshot = [...machine.snapshot()];
    for (let round = 0; round < 20; round += 1) {
      // The first 17 bytes only decide whether the entry is applied.
      const data = entry.slice(0, random.chance(100) ? random.between(17, entry.length) : entry.length);
      for (let left = random.between(1, 3); left > 0; left -= 1)
        data[random.between(17, entry.length)] = random.chance(500) ? random.below(17) : random.below(256);
      const copy = restored(store, snapshot);
      describeCommands(data)?.map(({ changes }) => changes());
      try {
        const [result = new Uint8Array()] = copy.apply([{ index: 9, term: 1, data }]);
        if (countSlots(result) > 0) decoding(() => new Slots(result));
      } catch (error) {
        expect((error as Error).message, `seed ${seed}`).toMatch(/^the log entry at index 9 .*upgrade Quorate/s);
        outcomes.refused += 1;
        continue;
      }
      expect(textOf(plainCopy(restored(store, copy).state)), `seed ${seed}`).toBe(textOf(plainCopy(copy.state)));
      outcomes.applied += 1;
    }
  }
  expect(Math.min(outcomes.refused, outcomes.applied)).toBeGreaterThan(SEEDS);
  expect([Object.keys(Object.prototype), Object.keys(Array.prototype)]).toEqual([[], []]);
});

test("a reader allocates nothing for items that are not there", () => {
  for (const tag of [10, 11, 12, 14, 15])
    expect(() => new BinaryReader(Uint8Array.of(6, 0, 0, 0, tag, 255, 255, 255, 255, 15, 91, 93)).value()).toThrow(DecodeError);
});
