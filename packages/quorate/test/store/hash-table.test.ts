import { expect, test } from "vitest";
import { HashTable } from "../../src/store/mvcc/hash-table.js";

test("the hash table agrees with a Map while it grows and shrinks", () => {
  const table = new HashTable();
  const model = new Map<number, number>();
  const hashes = Array.from({ length: 3000 }, (_, index) => Math.imul(index * index, 0x0100_0193) >>> 2);
  let random = 1;
  for (const percentPresent of [5, 90, 40, 1, 70, 0]) {
    for (const [slot, hash] of hashes.entries()) {
      random = (random * 48_271) % 2_147_483_647;
      const isWanted = random % 100 < percentPresent;
      if (isWanted && !model.has(hash)) {
        expect([table.add(hash, slot), table.add(hash, slot + 1)]).toEqual([true, false]);
        model.set(hash, slot);
      } else if (!isWanted && model.delete(hash)) table.delete(hash);
    }
    expect(hashes.map((hash) => table.get(hash))).toEqual(hashes.map((hash) => model.get(hash)));
  }
});
