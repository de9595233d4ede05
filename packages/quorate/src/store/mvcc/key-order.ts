/**
 * The slots of all keys, in order of the keys: a linked list of leaves, each a short array of slots. A tree (range-map.ts) finds
 * the leaf for a key. Only the first leaf may be empty.
 *
 * Comparing a key with a slot's key reads a record, which costs several cache misses in a large store. A leaf therefore stores
 * each slot together with an abbreviated key: the six bytes after the prefix that all keys of the leaf share. Only equal
 * abbreviations need a full comparison.
 */
import { abbreviate, sharedPrefixLength } from "./abbreviation.js";
import { RangeMap } from "./range-map.js";
import type { SlotKeys } from "./slots.js";

/** A leaf with more slots is split. Two neighbors are merged when they have half as many between them. */
const LEAF_SLOTS = 64;

interface Leaf {
  /** The leaf has the keys from this one up to the next leaf's. The key itself may be gone. */
  readonly low: string;
  /** The length of a prefix that all keys in the range of the leaf share. */
  prefixLength: number;
  slots: number[];
  /** The abbreviated key of each slot. */
  abbreviations: number[];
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
  private readonly pageSlots: number[] = [];
  private lastLeaf: Leaf = { low: "", prefixLength: 0, slots: [], abbreviations: [], before: null, next: null };
  private readonly tree = new RangeMap(this.lastLeaf);
  /** The length of the keys that are kept as text. */
  textBytes = 0;

  constructor(keys: SlotKeys) {
    this.keys = keys;
  }

  add(key: string, slot: number): void {
    const leaf = this.leafFor(key);
    const { slots, abbreviations } = leaf;
    // Keys often come in ascending order, and the last leaf has no shared prefix, so its abbreviations may all be equal.
    const last = leaf.next === null ? slots.at(-1) : undefined;
    const isLargest = last !== undefined && this.keys.compareAt(last, key) < 0;
    const position = isLargest ? slots.length : this.countBelow(leaf, key);
    for (let at = slots.length; at > position; at -= 1) {
      slots[at] = slots[at - 1] as number;
      abbreviations[at] = abbreviations[at - 1] as number;
    }
    slots[position] = slot;
    abbreviations[position] = abbreviate(key, leaf.prefixLength);
    if (slots.length > LEAF_SLOTS) this.split(leaf);
  }

  delete(key: string, slot: number): void {
    const leaf = this.leafFor(key);
    const { slots, abbreviations, before, next } = leaf;
    const position = slots.indexOf(slot);
    slots.splice(position, 1);
    abbreviations.splice(position, 1);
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
    return key >= this.lastLeaf.low ? this.lastLeaf : this.tree.find(key);
  }

  /** How many keys of the leaf are smaller than `key`, which must be in the leaf's range or at its end. */
  private countBelow({ slots, abbreviations, prefixLength }: Leaf, key: string): number {
    const abbreviated = abbreviate(key, prefixLength);
    let low = 0;
    for (let high = abbreviations.length; low < high;) {
      const middle = (low + high) >>> 1;
      const other = abbreviations[middle] as number;
      if (other < abbreviated || (other === abbreviated && this.keys.compareAt(slots[middle] as number, key) < 0))
        low = middle + 1;
      else high = middle;
    }
    return low;
  }

  private split(leaf: Leaf): void {
    const slots = leaf.slots.slice(LEAF_SLOTS / 2);
    const abbreviations = leaf.abbreviations.slice(LEAF_SLOTS / 2);
    // Copy the arrays, because truncating them would not release their memory.
    leaf.slots = leaf.slots.slice(0, LEAF_SLOTS / 2);
    leaf.abbreviations = leaf.abbreviations.slice(0, LEAF_SLOTS / 2);
    const low = this.keys.keyAt(slots[0] as number);
    const upper: Leaf = { low, prefixLength: leaf.prefixLength, slots, abbreviations, before: null, next: null };
    this.link(upper, leaf.next);
    this.link(leaf, upper);
    this.tree.add(upper);
    this.textBytes += upper.low.length;
    // The narrower ranges may share longer prefixes. Reading every key is worthwhile only if the old abbreviations are often equal.
    for (const half of [leaf, upper]) if (sharedLength(half) > half.prefixLength && hasManyTies(half)) this.reabbreviate(half);
  }

  private merge(lower: Leaf, upper: Leaf): void {
    lower.slots = lower.slots.concat(upper.slots);
    lower.abbreviations = lower.abbreviations.concat(upper.abbreviations);
    this.link(lower, upper.next);
    this.tree.delete(upper);
    this.textBytes -= upper.low.length;
    if (lower.prefixLength !== upper.prefixLength || lower.prefixLength > sharedLength(lower)) this.reabbreviate(lower);
  }

  private reabbreviate(leaf: Leaf): void {
    const { slots, abbreviations } = leaf;
    leaf.prefixLength = sharedLength(leaf);
    for (let at = 0; at < slots.length; at += 1)
      abbreviations[at] = this.keys.abbreviationAt(slots[at] as number, leaf.prefixLength);
  }

  private link(leaf: Leaf, next: Leaf | null): void {
    leaf.next = next;
    if (next === null) this.lastLeaf = leaf;
    else next.before = leaf;
  }
}

/** The length of the prefix that both ends of the leaf's range share, and therefore all keys between them. */
function sharedLength({ low, next }: Leaf): number {
  return sharedPrefixLength(low, next?.low ?? "");
}

function hasManyTies({ abbreviations }: Leaf): boolean {
  let ties = 0;
  for (let at = 1; at < abbreviations.length; at += 1) if (abbreviations[at - 1] === abbreviations[at]) ties += 1;
  return ties > abbreviations.length / 4;
}

function areSmall(lower: Leaf, upper: Leaf): boolean {
  return lower.slots.length + upper.slots.length <= LEAF_SLOTS / 2;
}
