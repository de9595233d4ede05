/**
 * The index: the newest record of each key, sorted (`sorted-btree`, a B+ tree) and by name (a hash map). In a million keys, a
 * search in the tree compares with twenty of them, each elsewhere in memory. A put to an existing key, the most frequent
 * operation, needs only the map. Both lead to the key's slot, a position in an array of numbers. An object per key would give the
 * garbage collector a million more objects to visit.
 */
import * as sortedBtree from "sorted-btree";
import { compareKeys } from "./keys.js";
import { Slots } from "./slots.js";

/** Returned by `find` for a missing key. */
export const NO_SLOT = -1;

/** The methods of the tree that are used. */
interface Tree {
  readonly size: number;
  set(key: string, slot: number): boolean;
  delete(key: string): boolean;
  maxKey(): string | undefined;
  forRange(
    low: string,
    high: string,
    includeHigh: boolean,
    onFound?: (key: string, slot: number) => { readonly break: number } | undefined,
  ): number;
}

type TreeConstructor = new (entries: undefined, compare: (a: string, b: string) => number, maxNodeSize: number) => Tree;

/** Larger nodes make scans and loads faster, smaller ones single inserts. In measurements, 64 was good for both. */
const MAX_NODE_SIZE = 64;
/** V8's maps hold at most 2^24 keys. At half of that, another map is started. */
const MAP_LIMIT = 1 << 23;
/** The memory per key besides its text: its share of the tree and the map, and its slot. Measured. */
const ENTRY_BYTES = 105;

/** A part of a range, in order of keys. */
export interface IndexPage {
  /** Only the first `length` count. */
  readonly slots: readonly number[];
  readonly length: number;
  /** The first key of the next page. Null: this is the last one. */
  readonly next: string | null;
}

export class KeyIndex {
  private readonly tree: Tree = new BTree(undefined, compareKeys, MAX_NODE_SIZE);
  private readonly maps: Map<string, number>[] = [new Map<string, number>()];
  private readonly newest = new Slots();
  private readonly lastPage = { slots: [] as number[], length: 0, most: 0, next: null as string | null };
  /** The memory of the index, estimated. */
  bytes = 0;

  get size(): number {
    return this.tree.size;
  }

  /** A key's slot, which is valid until the key is deleted. NO_SLOT: no such key. */
  find(key: string): number {
    for (const map of this.maps) {
      const slot = map.get(key);
      if (slot !== undefined) return slot;
    }
    return NO_SLOT;
  }

  /** The entry for the newest record, in the form of `indexEntry` (history.ts). Tombstones are negative. */
  newestAt(slot: number): number {
    return this.newest.get(slot);
  }

  setNewest(slot: number, newest: number): void {
    this.newest.set(slot, newest);
  }

  /** The key must be new. */
  add(key: string, newest: number): void {
    const slot = this.newest.take(newest);
    let map = this.maps.find((each) => each.size < MAP_LIMIT);
    if (map === undefined) {
      map = new Map();
      this.maps.push(map);
    }
    map.set(key, slot);
    this.tree.set(key, slot);
    this.bytes += ENTRY_BYTES + key.length;
  }

  delete(key: string): void {
    const slot = this.find(key);
    if (slot === NO_SLOT) return;
    for (const map of this.maps) map.delete(key);
    this.tree.delete(key);
    this.newest.release(slot);
    this.bytes -= ENTRY_BYTES + key.length;
  }

  /** The largest key. */
  last(): string | undefined {
    return this.tree.maxKey();
  }

  /** The first `most` keys from `low` to `high`, including tombstones. Valid until the next call, or until a key is deleted. */
  page(low: string, high: string, includeHigh: boolean, most: number): IndexPage {
    const { lastPage } = this;
    lastPage.most = most;
    lastPage.length = 0;
    lastPage.next = null;
    this.tree.forRange(low, high, includeHigh, this.addToPage);
    return lastPage;
  }

  /** All scans give the tree this one function, so that V8 can inline it. */
  private readonly addToPage = (key: string, slot: number): typeof STOP | undefined => {
    const { lastPage } = this;
    if (lastPage.length === lastPage.most) {
      lastPage.next = key;
      return STOP;
    }
    lastPage.slots[lastPage.length] = slot;
    lastPage.length += 1;
    return undefined;
  };

  /** The number of keys, including tombstones, without visiting each. */
  count(low: string, high: string, includeHigh: boolean): number {
    return this.tree.forRange(low, high, includeHigh);
  }
}

const STOP = { break: 0 } as const;

/**
 * The package is CommonJS, and Node.js, bundlers and test runners disagree about its default import: the module, the class, or a
 * module around the module.
 */
function findConstructor(imported: unknown): TreeConstructor {
  let candidate = imported;
  for (let layer = 0; layer < 3 && typeof candidate === "object" && candidate !== null; layer += 1) {
    candidate = (candidate as { readonly default?: unknown }).default;
  }
  if (typeof candidate !== "function") throw new TypeError("sorted-btree has no default export");
  return candidate as TreeConstructor;
}

const BTree = findConstructor(sortedBtree);
