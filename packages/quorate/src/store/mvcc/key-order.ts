/**
 * The slots of all keys, in order of the keys: a linked list of leaves, each a short array of slots. A tree (`sorted-btree`) finds
 * the leaf for a key. Only the first leaf may be empty.
 */
import * as sortedBtree from "sorted-btree";
import { compareKeys } from "../../protocol/keys.js";
import type { SlotKeys } from "./slots.js";

/** A leaf with more slots is split. Two neighbors are merged when they have half as many between them. */
const LEAF_SLOTS = 64;

interface Leaf {
  /** The leaf has the keys from this one up to the next leaf's. The key itself may be gone. */
  readonly low: string;
  slots: number[];
  before: Leaf | null;
  next: Leaf | null;
}

/** A part of a range, in order of keys. */
export interface IndexPage {
  /** Only the first `length` elements are valid. */
  readonly slots: readonly number[];
  readonly length: number;
  /** The first key of the next page. Null: this is the last one. */
  readonly next: string | null;
}

export class KeyOrder {
  private readonly keys: SlotKeys;
  private readonly tree: Tree = new BTree(undefined, compareKeys);
  private readonly pageSlots: number[] = [];
  private lastLeaf: Leaf = { low: "", slots: [], before: null, next: null };
  /** The length of the keys that are kept as text. */
  textBytes = 0;

  constructor(keys: SlotKeys) {
    this.keys = keys;
    this.tree.set("", this.lastLeaf);
  }

  add(key: string, slot: number): void {
    const leaf = this.leafFor(key);
    const place = this.countBelow(leaf, key);
    const { slots } = leaf;
    for (let at = slots.length; at > place; at -= 1) slots[at] = slots[at - 1] as number;
    slots[place] = slot;
    if (slots.length > LEAF_SLOTS) this.split(leaf);
  }

  delete(key: string, slot: number): void {
    const leaf = this.leafFor(key);
    const { slots, before, next } = leaf;
    slots.splice(slots.indexOf(slot), 1);
    if (before !== null && (slots.length === 0 || areSmall(before, leaf))) this.merge(before, leaf);
    else if (next !== null && areSmall(leaf, next)) this.merge(leaf, next);
  }

  last(): string | undefined {
    const slot = this.lastLeaf.slots.at(-1);
    return slot === undefined ? undefined : this.keys.keyAt(slot);
  }

  /** The first `limit` keys in `[low, end)`. Valid until the next call. */
  page(low: string, end: string, limit: number): IndexPage {
    const slots = this.pageSlots;
    let length = 0;
    let next: string | null = null;
    this.walk(low, end, (source, from, to) => {
      const taken = Math.min(to - from, limit - length);
      for (let at = 0; at < taken; at += 1) slots[length + at] = source[from + at] as number;
      length += taken;
      if (from + taken < to) next = this.keys.keyAt(source[from + taken] as number);
      return next === null;
    });
    return { slots, length, next };
  }

  /** The number of keys in `[low, end)`. */
  count(low: string, end: string): number {
    let count = 0;
    this.walk(low, end, (_slots, from, to) => {
      count += to - from;
      return true;
    });
    return count;
  }

  /** Calls `visit` with each leaf's part of `[low, end)`, as long as it returns true. */
  private walk(low: string, end: string, visit: (slots: readonly number[], from: number, to: number) => boolean): void {
    if (low >= end) return;
    let leaf = this.leafFor(low);
    const last = leaf.next === null || end <= leaf.next.low ? leaf : this.leafFor(end);
    let from = this.countBelow(leaf, low);
    for (; leaf !== last; leaf = leaf.next as Leaf) {
      if (!visit(leaf.slots, from, leaf.slots.length)) return;
      from = 0;
    }
    visit(last.slots, from, this.countBelow(last, end));
  }

  private leafFor(key: string): Leaf {
    // Keys often come in ascending order.
    return key >= this.lastLeaf.low ? this.lastLeaf : this.tree.getPairOrNextLower(key)[1];
  }

  /** How many keys of the leaf are smaller than `key`. */
  private countBelow({ slots }: Leaf, key: string): number {
    let low = 0;
    for (let high = slots.length; low < high; ) {
      const middle = (low + high) >>> 1;
      if (this.keys.compareAt(slots[middle] as number, key) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  private split(leaf: Leaf): void {
    const slots = leaf.slots.slice(LEAF_SLOTS / 2);
    // Copy the array, because truncating it would not release its memory.
    leaf.slots = leaf.slots.slice(0, LEAF_SLOTS / 2);
    const upper: Leaf = { low: this.keys.keyAt(slots[0] as number), slots, before: null, next: null };
    this.link(upper, leaf.next);
    this.link(leaf, upper);
    this.tree.set(upper.low, upper);
    this.textBytes += upper.low.length;
  }

  private merge(lower: Leaf, upper: Leaf): void {
    lower.slots = lower.slots.concat(upper.slots);
    this.link(lower, upper.next);
    this.tree.delete(upper.low);
    this.textBytes -= upper.low.length;
  }

  private link(leaf: Leaf, next: Leaf | null): void {
    leaf.next = next;
    if (next === null) this.lastLeaf = leaf;
    else next.before = leaf;
  }
}

function areSmall(lower: Leaf, upper: Leaf): boolean {
  return lower.slots.length + upper.slots.length <= LEAF_SLOTS / 2;
}

/** The methods of the tree that are used. */
interface Tree {
  set(low: string, leaf: Leaf): boolean;
  delete(low: string): boolean;
  /** Always finds a leaf, because the first leaf starts at the empty key. */
  getPairOrNextLower(key: string): [string, Leaf];
}

type TreeConstructor = new (entries: undefined, compare: (a: string, b: string) => number) => Tree;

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
