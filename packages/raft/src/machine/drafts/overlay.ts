/** Uncommitted changes to one container of the state, and the container as it would be with them. */
import { invariant } from "../../core/invariants.js";
import { headOf, rearrange, shiftOf } from "../values/arrays.js";
import type { Change } from "../values/change.js";
import { hasMember, isObject, keysIn, memberOf, withLength } from "../values/values.js";

/** The changes of the commands that a leader has run but not applied, by container. */
export type Overlays = Map<object, Overlay | ArrayOverlay>;

export class Overlay {
  // These are created on first use, because most containers are only read.
  /** New values for original keys that keep their position. */
  replaced: Map<unknown, unknown> | undefined;
  deleted: Set<unknown> | undefined;
  /** Keys that follow the original ones. A key that was deleted and set again is both here and in `deleted`. */
  added: Map<unknown, unknown> | undefined;
  readonly #base: object;
  readonly #below: Overlay | undefined;

  /** `below` is an earlier overlay of the same container, whose contents count as the original ones. */
  constructor(base: object, below?: Overlay) {
    this.#base = base;
    this.#below = below;
  }

  /** The size of a map or set. */
  get size(): number {
    const original = this.#below?.size ?? (this.#base as Set<unknown>).size;
    return original - (this.deleted?.size ?? 0) + (this.added?.size ?? 0);
  }

  has(key: unknown): boolean {
    return this.added?.has(key) === true || this.#isInPlace(key);
  }

  /** Whether the key still has its original value. */
  isUnchanged(key: unknown): boolean {
    return this.#isInPlace(key) && this.replaced?.has(key) !== true;
  }

  original(key: unknown): unknown {
    return this.#below === undefined ? memberOf(this.#base, key) : this.#below.get(key);
  }

  get(key: unknown): unknown {
    if (!this.#isInPlace(key)) return this.added?.get(key);
    return this.replaced?.has(key) === true ? this.replaced.get(key) : this.original(key);
  }

  set(key: unknown, value: unknown): void {
    if (this.#isInPlace(key)) {
      this.replaced ??= new Map();
      this.replaced.set(key, value);
    } else {
      this.added ??= new Map();
      this.added.set(key, value);
    }
  }

  delete(key: unknown): boolean {
    if (!this.#isInPlace(key)) return this.added?.delete(key) ?? false;
    this.replaced?.delete(key);
    this.deleted ??= new Set();
    this.deleted.add(key);
    return true;
  }

  /** Like the iterator of a Map, this sees the changes that are made while it runs. */
  *keys(): Generator<unknown, undefined> {
    const base = this.#base;
    const original = this.#below?.keys() ?? (base instanceof Map || base instanceof Set ? base.keys() : Object.keys(base));
    for (const key of original) if (this.deleted?.has(key) !== true) yield key;
    if (this.added !== undefined) yield* this.added.keys();
  }

  /** Like `keys`, but several times faster for an unchanged container. */
  allKeys(): readonly unknown[] {
    return (this.#below ?? this.deleted ?? this.added) === undefined ? keysIn(this.#base) : [...this.keys()];
  }

  /** Whether the key is an original one and has not been deleted. */
  #isInPlace(key: unknown): boolean {
    if (this.deleted?.has(key) === true) return false;
    return this.#below === undefined ? hasMember(this.#base, key) : this.#below.has(key);
  }
}

/** The elements of an array of the state, after the changes that have been added. */
export class ArrayOverlay {
  length: number;
  #array: readonly unknown[];
  /** The array's head, and its stored length when that was looked up. Removing the head changes both. */
  #head: number;
  #storedLength: number;
  #shifted = 0;
  /** By index before any shift. */
  #written: Map<number, unknown> | null = null;

  constructor(array: readonly unknown[]) {
    this.#array = array;
    this.#head = headOf(array);
    this.#storedLength = array.length;
    this.length = array.length - this.#head;
  }

  get(key: unknown): unknown {
    return this.at(Number(key));
  }

  at(index: number): unknown {
    if (index < 0 || index >= this.length) return undefined;
    const position = index + this.#shifted;
    if (this.#written?.has(position) === true) return this.#written.get(position);
    if (this.#array.length !== this.#storedLength) [this.#head, this.#storedLength] = [headOf(this.#array), this.#array.length];
    return this.#array[position + this.#head];
  }

  add(change: Change): void {
    const shift = shiftOf(change);
    if (shift === 0 && (change.moves?.length ?? 0) > 0) {
      const array = withLength(this.length);
      for (let index = 0; index < array.length; index += 1) array[index] = this.at(index);
      rearrange(array, change);
      [this.#array, this.#head, this.#shifted, this.#written] = [array, 0, 0, null];
    }
    this.#shifted += shift;
    this.length = change.length;
    this.#written ??= new Map();
    for (const member of change.members) this.#written.set(Number(member[0]) + this.#shifted, member[1]);
  }
}

/** A member of a container of the state, after the changes in the overlays. */
export function memberAfter(overlays: Overlays, container: object, key: unknown): unknown {
  const overlay = overlays.get(container) ?? (Array.isArray(container) ? new ArrayOverlay(container) : undefined);
  return overlay === undefined ? memberOf(container, key) : overlay.get(key);
}

/** Makes a change visible to later commands. Like `StateTree.apply`, it follows the path through the earlier changes. */
export function addToOverlays(overlays: Overlays, root: object, change: Change): void {
  let container = root;
  for (const key of change.path) {
    const member = memberAfter(overlays, container, key);
    if (!isObject(member)) invariant(false, "an unapplied change has a container", `at a depth of ${change.path.length}`);
    container = member;
  }
  let overlay = overlays.get(container);
  if (overlay === undefined) {
    overlay = Array.isArray(container) ? new ArrayOverlay(container) : new Overlay(container);
    overlays.set(container, overlay);
  }
  if (overlay instanceof ArrayOverlay) return overlay.add(change);
  for (const key of change.deleted) overlay.delete(key);
  for (const member of change.members) overlay.set(member[0], member[1]);
}
