/** A binary change either fits the state, or is refused. pending-tree.test.ts applies the changes of real commands. */
import { expect, test } from "vitest";
import { DecodeError } from "../../src/core/bytes.js";
import { LONG_ARRAY } from "../../src/machine/values/arrays.js";
import { BinaryReader, BinaryWriter } from "../../src/machine/values/binary.js";
import type { Change, Move } from "../../src/machine/values/change.js";
import { StateTree } from "../../src/machine/values/state-tree.js";
import { applyBinaryChanges, readBinaryChanges, writeBinaryChanges } from "../../src/machine/versioned/binary-changes.js";
import { SeededRandom } from "../../src/sim/index.js";

const NOTHING: Change = { path: [], deleted: [], members: [], length: 0, moves: [] };

function readerOf(...changes: Partial<Change>[]): BinaryReader {
  const writer = new BinaryWriter();
  writeBinaryChanges(
    writer,
    changes.map((change) => ({ ...NOTHING, ...change })),
  );
  return new BinaryReader(writer.finish().slice());
}

const nested = (depth: number): unknown => (depth === 0 ? 1 : [nested(depth - 1)]);

test("tools read the changes that were written", () => {
  const changes: Partial<Change>[] = [
    { path: ["a", 1, "2"], members: [["3", { b: 1 }]], length: 5, moves: [[0, 1, 3]] },
    { path: ["a", 1], deleted: [null, "x"], members: [[7, undefined]] },
    { path: ["a", Number.NaN, "list"] },
    { members: [["0", 1]] },
  ];
  expect(readBinaryChanges(readerOf(...changes))).toEqual(changes.map((change) => ({ ...NOTHING, ...change })));
});

test.each<[string, Partial<Change>]>([
  ["a missing path", { path: ["missing"] }],
  ["a path to a prototype", { path: ["__proto__"], members: [["polluted", 1]] }],
  ["a path through an array to its prototype", { path: ["list", "__proto__"], members: [["polluted", 1]] }],
  ["a path to a date", { path: ["at"], members: [["a", 1]] }],
  ["a path into a set", { path: ["set", "a"] }],
  ["a number as the key of an object", { members: [[1, 1]] }],
  ["a length for an object", { members: [["0", 1]], length: 1 }],
  ["a property of an array", { path: ["list"], members: [["length", 1]] }],
  ["a deletion from an array", { path: ["list"], deleted: ["0"], length: 2 }],
  ["a length without elements", { path: ["list"], length: 3 }],
  ["an element after a gap", { path: ["list"], members: [["3", 1]], length: 4 }],
  ["a huge length", { path: ["list"], length: 2 ** 32 - 1, moves: [[1, 0, 1]] }],
  ["a value that is too deep at its path", { members: [["a", nested(100)]] }],
])("%s is refused", (_, change) => {
  const tree = new StateTree({ list: [{}, {}], at: new Date(0), set: new Set(["a"]) }, true);
  expect(() => applyBinaryChanges(readerOf(change), tree)).toThrow(DecodeError);
  expect("polluted" in []).toBe(false);
});

test.each([0, LONG_ARRAY])(
  "a random change to an array of more than %i elements leaves no hole and no shared element",
  (padding) => {
    let applied = 0;
    for (let seed = 0; seed < 3000; seed += 1) {
      const random = new SeededRandom(seed);
      const list = <Item>(item: () => Item): Item[] => Array.from({ length: random.below(3) }, item);
      const near = (): number => random.below(5) + (random.chance(500) ? padding : 0);
      const before = Array.from({ length: padding + 4 }, (_, index) => (index % 4 === 3 ? index : { index }));
      const tree = new StateTree(structuredClone(before), true);
      const length = padding + 1 + random.below(5);
      const moves = list((): Move => [random.below(4), random.below(4), near()]);
      const members = list(() => [near(), "new"] as const);
      const expected: unknown[] = before.slice(0, length);
      for (const [to, from, count] of moves)
        for (let index = 0; index < count; index += 1) expected[to + index] = before[from + index];
      for (const [index, value] of members) expected[index] = value;
      try {
        applyBinaryChanges(readerOf({ length, moves, members }), tree);
      } catch (error) {
        expect([error instanceof DecodeError, (tree.root as unknown[]).includes(undefined)], `seed ${seed}`).toEqual([
          true,
          false,
        ]);
        continue;
      }
      applied += 1;
      expect(JSON.stringify(tree.root), `seed ${seed}`).toBe(JSON.stringify(expected));
      expect([(tree.root as unknown[]).length, expected.includes(undefined)], `seed ${seed}`).toEqual([length, false]);
      const objects = (tree.root as unknown[]).filter((each) => typeof each === "object");
      expect(new Set(objects).size, `seed ${seed}`).toBe(objects.length);
    }
    expect(applied).toBeGreaterThan(200);
  },
);
