/**
 * The draft of an array whose elements may move. It records a few writes one by one, and counts the elements that were shifted off
 * the front, so a journal or a queue costs the same at any length. `splice`, `sort` and the like would rewrite every element that
 * way, so the draft then switches to a list of all slots, from which it derives moves.
 */
import { LONG_ARRAY } from "../values/arrays.js";
import { type Change, type Move, NONE } from "../values/change.js";
import { copyLeaf, isSameLeaf } from "../values/leaves.js";
import type { Member } from "../values/round-trip.js";
import {
  appended,
  arrayIndex,
  checkShape,
  hasGaps,
  InvalidValue,
  isObject,
  keysIn,
  kindOf,
  memberOf,
  withLength,
} from "../values/values.js";
import { FROZEN_STEPS_PER_COUNT } from "./cursor.js";
import { Draft, extended } from "./draft.js";
import { type Patch, SMALL_BYTES, takesAtLeast } from "./patch.js";
import { Elements, type Pending } from "./pending-tree.js";

/** The index of an original element, a value that the command stored, or a hole. `from` is the index that the value may equal. */
type Slot = number | { readonly value: unknown; readonly from?: number } | undefined;

type GrowingMove = [to: number, from: number, count: number];

type Edits = { readonly members: readonly Member[]; readonly length: number; readonly moves: readonly Move[] };

/** How a list of slots derives from the original elements. `kept` says for each of those what has become of it. */
type Arrangement = Edits & { readonly kept: Uint8Array; readonly nested: readonly Patch[] };

/** After this many overwrites or failed searches, one pass over the whole array is worth its cost. */
const FEW = 64;
/** How far ahead an element is looked for, which is the number of consecutive elements that `filter` may have removed. */
const LOOKAHEAD = 16;
const TIMED_STEPS = 4096;
const NOWHERE = -1;
/** An original element stays in the array, either with its own changes or as the base of a copy. */
const KEPT = 1;
const PATCHED = 2;

export class ArrayDraft extends Draft {
  readonly mayChangeInPlace = this.scope.purpose === "query" && Object.isExtensible(this.base);
  /** The elements before this command. */
  readonly #original = new Elements(this.base as unknown[], this.pending);
  /** By original index. */
  readonly #children: object[] = [];
  // These describe the array until it has `#slots`. A *position* is an index plus `#shifted`.
  #length = this.#original.length;
  #shifted = 0;
  /** The slots that were written at original positions, and those that follow them. */
  #written: Map<number, Slot> | null = null;
  #appended: Slot[] | null = null;
  #overwrites = 0;
  #slots: Slot[] | null = null;
  /** Marks the original elements that the final array contains. */
  #kept: Uint8Array | null = null;

  get length(): number {
    this.scope.count(this);
    return this.#slots?.length ?? this.#length;
  }

  /** The elements beyond the new length must have been deleted. */
  set length(length: number) {
    this.#change();
    if (this.#slots === null) this.#length = length;
    else this.#slots.length = length;
  }

  override has(key: unknown): boolean {
    const index = arrayIndex(key);
    return index >= 0 && this.hasAt(index);
  }

  hasAt(index: number): boolean {
    this.scope.count(this);
    return this.#slotAt(index) !== undefined;
  }

  override get(key: unknown): unknown {
    return this.at(Number(key));
  }

  /** Like `get`, for an index that is a number. */
  at(index: number): unknown {
    this.scope.count(this);
    return this.#read(index);
  }

  /** Like `at`, for a scan from the first element. A long query's scan that gets far has quick steps, so few need to be timed. */
  inScan(index: number): unknown {
    if (index < TIMED_STEPS || index % FROZEN_STEPS_PER_COUNT === 0 || !this.scope.isLong) this.scope.count(this);
    return this.#read(index);
  }

  #read(index: number): unknown {
    const slot = this.#slotAt(index);
    if (typeof slot !== "number") return slot?.value;
    const value = this.#original.at(slot);
    if (!isObject(value)) return value;
    const view = this.child(value, slot);
    if (view !== undefined) return view;
    const copy = copyLeaf(this.scope.codec, value);
    this.markChanged();
    this.#put(index, { value: copy, from: slot });
    return copy;
  }

  override peek(key: unknown): unknown {
    const slot = this.#slotAt(Number(key));
    return typeof slot === "number" ? this.#original.at(slot) : undefined;
  }

  override set(key: unknown, value: unknown): void {
    this.#change();
    if (typeof this.#slotAt(Number(key)) === "number") this.#overwrites += 1;
    if (this.#overwrites > FEW) this.#rearranged();
    this.#put(Number(key), { value });
  }

  override delete(key: unknown): boolean {
    if (!this.has(key)) return false;
    this.#change();
    this.#put(Number(key), undefined);
    return true;
  }

  override *keys(): Generator<unknown, undefined> {
    for (let index = 0; index < this.length; index += 1) if (this.#slotAt(index) !== undefined) yield String(index);
  }

  override properties(): string[] {
    return [...this.keys()] as string[];
  }

  /** Returns the new length. */
  push(values: readonly unknown[]): number {
    this.#change();
    for (const value of values) this.#put(this.#slots?.length ?? this.#length++, { value });
    return this.#slots?.length ?? this.#length;
  }

  /** `range` holds the first two arguments of `Array.prototype.splice`, as far as they were given. */
  splice(range: readonly unknown[], values: readonly unknown[]): unknown[] {
    const [start, count] = range;
    const added = values.map((value) => ({ value }));
    // In a short array, slots cost little, and let an element that is put back be logged as a move.
    const mayShift = this.#slots === null && this.#length >= LONG_ARRAY;
    const removed =
      mayShift && start === 0 && typeof count === "number" && added.length === 0
        ? this.#shift(count)
        : (Reflect.apply(Array.prototype.splice, this.#rearranged(), [...range, ...added]) as Slot[]);
    const result = withLength(removed.length);
    for (const [index, slot] of removed.entries()) if (slot !== undefined) result[index] = this.#valueOf(slot);
    return result;
  }

  #shift(count: number): Slot[] {
    this.#change();
    const removed = Array.from({ length: Math.min(count, this.#length) }, (_, index) => this.#slotAt(index));
    this.#shifted += removed.length;
    this.#length -= removed.length;
    return removed;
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

  #change(): void {
    this.scope.checkWrite(this);
    this.markChanged();
  }

  #slotAt(index: number): Slot {
    if (this.#slots !== null) return this.#slots[index];
    if (index >= this.#length) return undefined;
    const position = index + this.#shifted;
    if (position >= this.#original.length) return this.#appended?.[position - this.#original.length];
    return this.#written?.has(position) === true ? this.#written.get(position) : position;
  }

  #put(index: number, slot: Slot): void {
    const beyond = index + this.#shifted - this.#original.length;
    if (this.#slots !== null) this.#slots[index] = slot;
    else if (beyond === 0 && this.#appended === null) this.#appended = [slot];
    else if (beyond >= 0) {
      this.#appended ??= [];
      this.#appended[beyond] = slot;
    } else {
      this.#written ??= new Map();
      this.#written.set(index + this.#shifted, slot);
    }
  }

  #rearranged(): Slot[] {
    this.#change();
    if (this.#slots !== null) return this.#slots;
    const slots: Slot[] = withLength(this.#length);
    for (let index = 0; index < slots.length; index += 1) slots[index] = this.#slotAt(index);
    this.#slots = slots;
    return slots;
  }

  #valueOf(slot: Slot): unknown {
    if (typeof slot !== "number") return slot?.value;
    const value = this.#original.at(slot);
    if (!isObject(value)) return value;
    return this.child(value, slot) ?? copyLeaf(this.scope.codec, value);
  }

  override pendingIn(key: unknown): Pending | null {
    return this.pending === null ? null : this.pending.inside((key as number) + this.pending.offset);
  }

  protected override childAt(key: unknown): object | undefined {
    return this.#children[Number(key)];
  }

  protected override keepChild(key: unknown, view: object): void {
    this.#children[Number(key)] = view;
  }

  // ---- After the command ----

  protected override get lengthBefore(): number {
    return this.#original.length;
  }

  protected override isInPlace({ key, view }: Draft): boolean {
    if (this.#kept !== null) return this.#kept[key as number] === KEPT;
    const index = (key as number) - this.#shifted;
    const slot = index < 0 ? undefined : this.#slotAt(index);
    return typeof slot === "number" || slot?.value === view;
  }

  /** Handles `state.list = state.list.filter(...)`. */
  protected override patchFor(copy: object, contents: object, path: readonly unknown[]): Patch {
    checkShape(contents, () => this.path);
    const slots = (contents as unknown[]).map((value) => ({ value }));
    const { members, length, moves, kept, nested } = this.#arrange(slots, path);
    const change = { path, deleted: NONE, members, length, moves };
    const isSame = (from: number): boolean => from !== NOWHERE && kept[from] === KEPT;
    const same = (): unknown[] => originsOf(change).flatMap((from, to) => (isSame(from) ? [slots[to]?.value] : []));
    const keeps = (child: Draft): boolean => isSame(child.key as number);
    return { draft: this, copy, change, lengthBefore: this.#original.length, nested, same, keeps };
  }

  override collect(changes: Change[], path: readonly unknown[]): void {
    if (this.#slots === null) this.#collectWrites(changes, path);
    else this.#collectSlots(this.#slots, changes, path);
  }

  #collectWrites(changes: Change[], path: readonly unknown[]): void {
    const original = this.#original;
    const shifted = this.#shifted;
    const length = this.#length;
    this.#collectChildren(changes, path);
    const remaining = Math.max(0, Math.min(original.length - shifted, length));
    let members: Member[] | null = null;
    for (const position of this.#written === null ? NONE : [...this.#written.keys()].sort((one, other) => one - other)) {
      if (position < shifted || position >= shifted + length) continue;
      const value = this.#writtenAt(position - shifted);
      const isSame = isObject(value) && (value === this.#children[position] || isSameLeaf(value, original.at(position)));
      if (!isSame && !this.reuseChild(String(position), value, changes, path))
        members = appended(members, [position - shifted, value]);
    }
    for (let index = remaining; index < length; index += 1) members = appended(members, [index, this.#writtenAt(index)]);
    this.#addChange(changes, path, {
      members: members ?? NONE,
      length,
      moves: shifted > 0 && remaining > 0 ? [[0, shifted, remaining]] : NONE,
    });
  }

  #writtenAt(index: number): unknown {
    const slot = this.#slotAt(index);
    if (typeof slot !== "object") throw new InvalidValue(hasGaps(this.path));
    return slot.value;
  }

  #collectSlots(slots: Slot[], changes: Change[], path: readonly unknown[]): void {
    const arrangement = this.#arrange(slots, path);
    this.#kept = arrangement.kept;
    this.#collectChildren(changes, path);
    for (const patch of arrangement.nested) this.collectPatch(patch, changes);
    this.#addChange(changes, path, arrangement);
  }

  /** Changes nothing. */
  #arrange(slots: readonly Slot[], path: readonly unknown[]): Arrangement {
    const original = this.#original;
    const primitives = new PrimitiveFinder(original);
    const kept = new Uint8Array(original.length);
    const members: Member[] = [];
    const moves: GrowingMove[] = [];
    let expected = 0;
    for (let to = 0; to < slots.length; to += 1) {
      const slot = slots[to];
      if (slot === undefined) throw new InvalidValue(hasGaps(this.path));
      const from = typeof slot === "number" ? slot : this.#originOf(slot, primitives, expected);
      // A container that appears twice must be copied, because the state is a tree.
      if (from === NOWHERE || (kept[from] === KEPT && isObject(original.at(from)))) {
        members.push([String(to), this.#valueOf(slot)]);
        continue;
      }
      kept[from] = KEPT;
      expected = from + 1;
      addMove(moves, to, from);
    }
    const arrangement = { members, length: slots.length, moves, kept, nested: NONE };
    const mayHaveCopies = members.some((member) => isObject(member[1])) && takesAtLeast(this, members, SMALL_BYTES);
    return mayHaveCopies ? this.#withCopies(arrangement, path) : arrangement;
  }

  /** Finds the members that are copies of left-over elements. This comes last, because an element itself has the first claim. */
  #withCopies(arrangement: Arrangement, path: readonly unknown[]): Arrangement {
    const { members, length, kept } = arrangement;
    const origins = originsOf(arrangement);
    const objects = members.filter(([, value]) => isObject(value)).map(([to, value]) => [Number(to), value as object] as const);
    const patches: Patch[] = [];
    const isLeft = (index: number): boolean => index >= 0 && kept[index] === 0;
    const match = (to: number, value: object, from: number): void => {
      if (!isLeft(from)) return;
      const patch = this.patchOfChild(String(from), value, path);
      if (patch !== null) patches.push(patch);
      else if (!isSameLeaf(value, this.#original.at(from))) return;
      origins[to] = from;
      kept[from] = patch === null ? KEPT : PATCHED;
    };
    // The first value that has parts of an element is almost certainly its copy, so it comes before the guesses below. Trying all
    // such values would take quadratic time, and trying one again would double the time at each level of a tree.
    const claimants = new Map<number, number>();
    if (this.#children.length > 0)
      for (const [to, value] of objects) {
        const from = this.#ownerOfParts(value);
        if (claimants.has(from)) continue;
        claimants.set(from, to);
        match(to, value, from);
      }
    // These guesses need no further move, so a wrong one cannot make the entry larger.
    for (const [to, value] of objects) {
      if (origins[to] !== NOWHERE) continue;
      const [previous = NOWHERE, next = NOWHERE] = [origins[to - 1], origins[to + 1]];
      let from = isLeft(next - 1) ? next - 1 : to;
      if (previous !== NOWHERE && isLeft(previous + 1)) from = previous + 1;
      if (claimants.get(from) !== to) match(to, value, from);
    }
    const moves: GrowingMove[] = [];
    for (let to = 0; to < length; to += 1) if (origins[to] !== NOWHERE) addMove(moves, to, origins[to] as number);
    return { members: members.filter(([to]) => origins[Number(to)] === NOWHERE), length, moves, kept, nested: patches };
  }

  /** Searches the first few containers in a value for a part of an original element, and returns that element's index. */
  #ownerOfParts(value: object): number {
    const queue = [value];
    for (const container of queue) {
      let draft = this.scope.draftOf(container) ?? null;
      if (draft === null && queue.length < FEW && kindOf(container) !== null)
        for (const key of keysIn(container)) {
          const member = memberOf(container, key);
          if (isObject(member) && queue.push(member) >= FEW) break;
        }
      for (; draft !== null; draft = draft.parent) if (draft.parent === this) return draft.key as number;
    }
    return NOWHERE;
  }

  /** The changes inside an element come first, so their path has its original index. */
  #collectChildren(changes: Change[], path: readonly unknown[]): void {
    for (const child of this.changedChildren())
      if (this.isInPlace(child)) child.collect(changes, extended(path, String(child.key)));
  }

  #addChange(changes: Change[], path: readonly unknown[], { members, length, moves }: Edits): void {
    if (members.length === 0 && moves.length === 0 && length === this.#original.length) return;
    changes.push({ path, deleted: NONE, members: this.checked(members, path), length, moves });
  }

  #originOf({ value, from = NOWHERE }: Slot & object, primitives: PrimitiveFinder, expected: number): number {
    if (!isObject(value)) return primitives.find(value, expected);
    // Checking the next few views first saves creating a draft for each element.
    for (let index = expected; index < expected + LOOKAHEAD; index += 1) if (this.#children[index] === value) return index;
    const draft = this.scope.draftOf(value);
    if (draft?.parent === this) return draft.key as number;
    return isSameLeaf(value, this.#original.at(from)) ? from : NOWHERE;
  }
}

function addMove(moves: GrowingMove[], to: number, from: number): void {
  if (from === to) return;
  const last = moves[moves.length - 1];
  if (last !== undefined && last[0] + last[2] === to && last[1] + last[2] === from) last[2] += 1;
  else moves.push([to, from, 1]);
}

/** The original index of each element, or NOWHERE for one that is set. */
function originsOf({ members, length, moves }: Edits): number[] {
  const origins = withLength<number>(length);
  for (let to = 0; to < length; to += 1) origins[to] = to;
  for (const [to, from, count] of moves) for (let index = 0; index < count; index += 1) origins[to + index] = from + index;
  for (const [to] of members) origins[Number(to)] = NOWHERE;
  return origins;
}

/** Finds an original element that equals a primitive. Any one will do, but the one that continues a move gives a smaller entry. */
class PrimitiveFinder {
  readonly #original: Elements;
  #misses = 0;
  #indexes: Map<unknown, number> | null = null;

  constructor(original: Elements) {
    this.#original = original;
  }

  find(value: unknown, expected: number): number {
    const original = this.#original;
    const end = Math.min(original.length, expected + LOOKAHEAD);
    for (let index = expected; index < end; index += 1) if (Object.is(original.at(index), value)) return index;
    this.#misses += 1;
    if (this.#misses < FEW) return NOWHERE;
    if (this.#indexes === null) {
      this.#indexes = new Map();
      for (let index = original.length - 1; index >= 0; index -= 1) this.#indexes.set(original.at(index), index);
    }
    const index = this.#indexes.get(value);
    // A Map does not distinguish 0 from -0.
    return index !== undefined && Object.is(original.at(index), value) ? index : NOWHERE;
  }
}
