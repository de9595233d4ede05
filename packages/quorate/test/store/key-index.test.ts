/** The key index reads its keys from records that garbage collection moves and removes. It must still match a sorted array. */
import { describe, expect, it } from "vitest";
import { keyToBytes } from "../../src/protocol/keys.js";
import { hashOf } from "../../src/store/mvcc/key-hashes.js";
import { NO_SLOT } from "../../src/store/mvcc/key-index.js";
import { MvccStore } from "../../src/store/mvcc/mvcc.js";

const VALUE = new Uint8Array(300);
/** Writing this key raises the revision. It is in the middle, so that the first and the last leaf can become empty. */
const TICK = "tick";

function put(store: MvccStore, key: string, lease = 0n): void {
  store.put(key, keyToBytes(key), VALUE, lease);
  store.commit();
}

/** Deletes keys, and has them removed from the index. */
function forget(store: MvccStore, keys: readonly string[]): void {
  for (const key of keys) store.delete(key);
  store.commit();
  // A compaction keeps the tombstones of its own revision.
  put(store, TICK);
  store.compact(store.currentRevision);
  while (store.sweeper.busy) store.sweeper.step();
}

function storeWith(...keys: string[]): MvccStore {
  const store = new MvccStore();
  for (const key of [TICK, ...keys]) put(store, key);
  return store;
}

function found({ index }: MvccStore, key: string): string | null {
  const slot = index.find(key);
  return slot === NO_SLOT ? null : index.keyAt(slot);
}

function expectRange({ index }: MvccStore, model: string[], low: string, high: string, closed: boolean, max: number): void {
  const expected = model.filter((key) => key >= low && (closed ? key <= high : key < high));
  const { slots, length, next } = index.page(low, high, closed, max);
  expect(slots.slice(0, length).map((slot) => index.keyAt(slot))).toEqual(expected.slice(0, max));
  expect([next, index.count(low, high, closed)]).toEqual([expected[max] ?? null, expected.length]);
}

describe("the key index", () => {
  it.each([1, 2, 3, 4])("agrees with a sorted array while it grows and shrinks (seed %i)", (seed) => {
    let state = seed;
    const below = (limit: number): number => {
      state = (state * 48_271) % 0x7fff_ffff;
      return state % limit;
    };
    // Long shared prefixes make leaves change their abbreviations when they split and merge.
    const prefixes = seed <= 2 ? [""] : ["app/", "app/users/", "app/users/1", `app/${"x".repeat(130)}`, "zone/"];
    const newKey = (): string => (prefixes[seed <= 2 ? 0 : below(prefixes.length)] ?? "") + suffix();
    const suffix = (): string =>
      Array.from({ length: 1 + below(8) }, () => "\0a\x80\xff".charAt(below(4)))
        .join("")
        .padEnd([127, 128, 1025][below(30)] ?? 0, "\0");
    const store = storeWith();
    let model = [TICK];
    const bound = (): string => model[below(2 * model.length)] ?? newKey();

    for (let round = 0; round < 40 || model.length > 1; round += 1) {
      const added = Array.from({ length: round < 40 && round % 20 < 5 ? 300 : 0 }, newKey);
      for (const key of added) put(store, key);
      model = [...new Set([...model, ...added])].sort();
      // Neighbours at either end or in between, and a few from everywhere.
      const from = [0, model.length - 40][round % 3] ?? below(model.length);
      const gone = model.filter((key, at) => key !== TICK && ((at >= from && at < from + 40) || below(30) === 0));
      forget(store, gone);
      model = model.filter((key) => !gone.includes(key));

      expect([store.index.size, store.index.last()]).toEqual([model.length, model.at(-1)]);
      expect(model.filter((key) => found(store, key) !== key)).toEqual([]);
      expect(gone.filter((key) => found(store, key) !== null)).toEqual([]);
      expectRange(store, model, "\0", model.at(-1) ?? "", true, model.length);
      for (let read = 0; read < 8; read += 1) expectRange(store, model, bound(), bound(), read % 2 === 0, 1 + below(100));
    }
    expect(store.records.slabCount).toBeLessThan(store.records.slabsCreated);
    expect(store.index.bytes).toBe(storeWith().index.bytes);
  });

  it("finds its last key when the last leaf becomes empty next to a full one", () => {
    const keys = Array.from({ length: 200 }, (_, at) => `z${999 - at}`);
    const store = storeWith(...keys);
    for (const key of keys) {
      expect(store.index.last()).toBe(key);
      forget(store, [key]);
    }
  });

  const twins = ["1u9lnxj", "ijwvqk"] as const;
  it.each([twins, [twins[1], twins[0]] as const])(
    "distinguishes keys with the same hash when %s is deleted before %s",
    (first, second) => {
      expect(hashOf(first)).toBe(hashOf(second));
      const store = storeWith(...twins);
      const both = (): (string | null)[] => [found(store, first), found(store, second)];
      expect(both()).toEqual([first, second]);
      expect(store.index.bytes).toBe(storeWith("a", "b").index.bytes + twins[1].length);
      forget(store, [first]);
      expect(both()).toEqual([null, second]);
      put(store, second);
      put(store, first);
      expect([...both(), store.index.size]).toEqual([first, second, 3]);
      forget(store, [first, second]);
      expect(both()).toEqual([null, null]);
      expect(store.index.bytes).toBe(storeWith().index.bytes);
    },
  );
});

describe("the size of a store", () => {
  it("includes a key's bytes while the key is attached to a lease", () => {
    const store = storeWith();
    const leaseBytes = (): number => store.sizeInUseInBytes - store.records.usedBytes - store.index.bytes;
    for (const id of [1n, 2n]) store.leases.grant(id, 60, 1);
    const withoutKeys = leaseBytes();
    put(store, "k", 1n);
    const withShortKey = leaseBytes();
    put(store, "k");
    const long = "k".repeat(2001);
    for (const id of [1n, 1n, 2n]) {
      put(store, long, id);
      expect(leaseBytes()).toBe(withShortKey + 2000);
    }
    forget(store, [long]);
    expect(leaseBytes()).toBe(withoutKeys);
    put(store, long, 1n);
    for (const id of [1n, 2n]) store.leases.end(id);
    expect(leaseBytes()).toBe(0);
  });
});
