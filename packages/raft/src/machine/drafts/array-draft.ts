/**
 * The draft of an array whose elements may move. A few writes go to the overlay, as in any draft. `shift`, `splice`, `sort` and the
 * like would rewrite every element there, so the draft then switches to a list of slots, from which it derives moves.
 */

import { copyLeaf, isSameLeaf } from "../values/leaves.js";
import type { Member } from "../values/round-trip.js";
import { arrayIndex, checkShape, hasGaps, InvalidValue, isObject, kindOf, withLength } from "../values/values.js";
import { Draft, type DraftChange } from "./draft.js";
import { Overlay } from "./overlay.js";

/** The index of an original element, a value that the command stored, or a hole. `from` is the index that the value may equal. */
type Slot = number | { readonly value: unknown; readonly from?: number } | undefined;

/** After this many elements have been overwritten, or searched for in vain, one pass over the whole array is worth its cost. */
const FEW = 64;
/** How far ahead an element is looked for, which is the number of consecutive elements that `filter` may have removed. */
const LOOKAHEAD = 16;
const NOWHERE = -1;

export class ArrayDraft extends Draft {
  readonly #children: object[] = [];
  #slots: Slot[] | null = null;
  #originals: readonly unknown[] | null = null;
  /** Marks the original elements that the final array contains. */
  #kept: Uint8Array | null = null;
  #isReused = false;

  override get length(): number {
    this.scope.count(this);
    return (this.#slots ?? this.overlay ?? (this.base as unknown[])).length;
  }

  override set length(length: number) {
    if (this.#slots === null) super.length = length;
    else this.#rearranged().length = length;
  }

  override has(key: unknown): boolean {
    const index = arrayIndex(key);
    return index >= 0 && this.hasAt(index);
  }

  hasAt(index: number): boolean {
    if (index >= this.length) return false;
    return this.#slots === null ? this.overlay?.has(String(index)) !== false : this.#slots[index] !== undefined;
  }

  override get(key: unknown): unknown {
    return this.#slots === null ? super.get(key) : this.at(arrayIndex(key));
  }

  /** Like `get`, for scans. */
  at(index: number): unknown {
    this.scope.count(this);
    if (this.#slots !== null) return this.#valueAt(this.#slots, index);
    if (this.overlay !== null) return super.get(String(index));
    const value = (this.base as unknown[])[index];
    if (!isObject(value)) return value;
    if (kindOf(value) === null) return super.get(String(index));
    return this.scope.handOut(this.#children[index] ?? this.addChild(value, index));
  }

  override set(key: unknown, value: unknown): void {
    if (this.#slots === null && (this.overlay?.replaced?.size ?? 0) < FEW) super.set(key, value);
    else this.#rearranged()[Number(key)] = { value };
  }

  override delete(key: unknown): boolean {
    if (!this.has(key)) return false;
    if (this.#slots === null) return super.delete(key);
    this.#rearranged()[Number(key)] = undefined;
    return true;
  }

  override *keys(): Generator<unknown, undefined> {
    for (let index = 0; index < this.length; index += 1) if (this.hasAt(index)) yield String(index);
  }

  override isLeafAt(key: unknown): boolean {
    if (this.#slots === null) return super.isLeafAt(key);
    const slot = this.#slots[Number(key)];
    const value = typeof slot === "number" ? this.#original[slot] : null;
    return isObject(value) && kindOf(value) === null;
  }

  /** `range` holds the first two arguments of `Array.prototype.splice`, as far as they were given. */
  splice(range: readonly unknown[], values: readonly unknown[]): unknown[] {
    const added = values.map((value) => ({ value }));
    const removed = Reflect.apply(Array.prototype.splice, this.#rearranged(), [...range, ...added]) as Slot[];
    const result = withLength(removed.length);
    for (const [index, slot] of removed.entries()) if (slot !== undefined) result[index] = this.#valueAt(removed, index);
    return result;
  }

  /** Replaces all elements. */
  assign(values: readonly unknown[]): void {
    const leaves = new Map(
      this.#rearranged().flatMap((slot) =>
        typeof slot === "object" && isObject(slot.value) ? [[slot.value as unknown, slot]] : [],
      ),
    );
    this.#slots = values.map((value) => leaves.get(value) ?? { value });
  }

  /** The elements before this command. */
  get #original(): readonly unknown[] {
    this.#originals ??= this.scope.overlays?.get(this.base)?.toArray() ?? (this.base as unknown[]);
    return this.#originals;
  }

  #rearranged(): Slot[] {
    this.scope.wrote();
    this.markChanged();
    if (this.#slots !== null) return this.#slots;
    const { length, originalLength, replaced, deleted, added } = this.overlay ?? new Overlay(this.base);
    const slots: Slot[] = withLength(length);
    for (let index = 0; index < length && index < originalLength; index += 1) slots[index] = index;
    for (const key of deleted ?? []) if (Number(key) < length) slots[Number(key)] = undefined;
    for (const [key, value] of replaced ?? []) slots[Number(key)] = { value, from: Number(key) };
    for (const [key, value] of added ?? []) slots[Number(key)] = { value };
    this.#slots = slots;
    return slots;
  }

  #valueAt(slots: Slot[], index: number): unknown {
    const slot = slots[index];
    if (typeof slot !== "number") return slot?.value;
    const value = this.#original[slot];
    if (!isObject(value)) return value;
    if (kindOf(value) !== null) return this.scope.handOut(this.#children[slot] ?? this.addChild(value, slot));
    const copy = copyLeaf(this.scope.codec, value);
    slots[index] = { value: copy, from: slot };
    return copy;
  }

  protected override childAt(key: unknown): object | undefined {
    return this.#children[Number(key)];
  }

  protected override addChild(value: object, key: unknown): object {
    const view = this.scope.view(value, this, Number(key));
    this.#children[Number(key)] = view;
    return view;
  }

  // ---- After the command ----

  override holds(child: Draft): boolean {
    return this.#kept === null ? super.holds(child) : this.#kept[child.key as number] === 1;
  }

  protected override get isReused(): boolean {
    return this.#isReused;
  }

  /** Handles `state.list = state.list.filter(...)`. This draft keeps its contents, because the command may have stored it elsewhere. */
  protected override reuseFor(value: unknown, changes: DraftChange[], path: readonly unknown[]): boolean {
    if (!this.scope.mayMove || kindOf(value) !== "array" || this.scope.draftOf(value) !== undefined) return false;
    checkShape(value as unknown[], () => this.path);
    this.#isReused = true;
    this.#collectSlots(
      (value as unknown[]).map((each) => ({ value: each })),
      changes,
      path,
    );
    return true;
  }

  override collect(changes: DraftChange[], path: readonly unknown[]): void {
    if (this.#slots === null) super.collect(changes, path);
    else this.#collectSlots(this.#slots, changes, path);
  }

  #collectSlots(slots: Slot[], changes: DraftChange[], path: readonly unknown[]): void {
    const original = this.#original;
    const { mayMove } = this.scope;
    const primitives = new PrimitiveFinder(original);
    const kept = new Uint8Array(original.length);
    const members: Member[] = [];
    const moves: [to: number, from: number, count: number][] = [];
    let expected = 0;
    for (let to = 0; to < slots.length; to += 1) {
      const slot = slots[to];
      if (slot === undefined) throw new InvalidValue(hasGaps(this.path));
      const from = typeof slot === "number" ? slot : this.#originOf(slot, primitives, mayMove ? expected : to);
      // A container that appears twice must be copied, because the state is a tree.
      if (from === NOWHERE || (from !== to && !mayMove) || (kept[from] === 1 && isObject(original[from]))) {
        members.push([String(to), this.#valueAt(slots, to)]);
        continue;
      }
      kept[from] = 1;
      expected = from + 1;
      if (from === to) continue;
      const last = moves[moves.length - 1];
      if (last !== undefined && last[0] + last[2] === to && last[1] + last[2] === from) last[2] += 1;
      else moves.push([to, from, 1]);
    }
    this.#kept = kept;
    // The changes inside an element come first, so their path has its original index.
    for (const child of [...(this.changed ?? [])]) if (this.holds(child)) child.collect(changes, [...path, String(child.key)]);
    if (members.length === 0 && moves.length === 0 && slots.length === original.length) return;
    const { length } = slots;
    changes.push({
      container: this.base,
      path,
      deleted: [],
      members: this.checked(members, path),
      length,
      moves,
    });
  }

  #originOf({ value, from = NOWHERE }: Slot & object, primitives: PrimitiveFinder, expected: number): number {
    if (!isObject(value)) return primitives.find(value, expected);
    // Checking the next few views first saves creating a draft for each element.
    for (let index = expected; index < expected + LOOKAHEAD; index += 1) if (this.#children[index] === value) return index;
    const draft = this.scope.draftOf(value);
    if (draft?.parent === this) return draft.key as number;
    return isSameLeaf(value, this.#original[from]) ? from : NOWHERE;
  }
}

/** Finds an original element that equals a primitive. Any one will do, but the one that continues a move gives a smaller entry. */
class PrimitiveFinder {
  readonly #original: readonly unknown[];
  #misses = 0;
  #indexes: Map<unknown, number> | null = null;

  constructor(original: readonly unknown[]) {
    this.#original = original;
  }

  find(value: unknown, expected: number): number {
    const original = this.#original;
    const end = Math.min(original.length, expected + LOOKAHEAD);
    for (let index = expected; index < end; index += 1) if (Object.is(original[index], value)) return index;
    this.#misses += 1;
    if (this.#misses < FEW) return NOWHERE;
    if (this.#indexes === null) {
      this.#indexes = new Map();
      for (let index = original.length - 1; index >= 0; index -= 1) this.#indexes.set(original[index], index);
    }
    const index = this.#indexes.get(value);
    // A Map does not distinguish 0 from -0.
    return index !== undefined && Object.is(original[index], value) ? index : NOWHERE;
  }
}
