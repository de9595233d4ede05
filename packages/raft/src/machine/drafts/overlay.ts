/** Uncommitted changes to one container of the state, and the container as it would be with them. */
import { type Change, rearrange } from "../values/state-tree.js";
import { hasMember, memberOf } from "../values/values.js";

/** The overlays of a batch, by container. They hold the changes of the batch's earlier commands. */
export type Overlays = Map<object, Overlay>;

export class Overlay {
  /** The length of an array. Its keys are strings, like those of an object. */
  length: number;
  readonly originalLength: number;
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
    this.length = below?.length ?? (Array.isArray(base) ? base.length : 0);
    this.originalLength = this.length;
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

  /** The elements of an array that has no earlier overlay. */
  toArray(): unknown[] {
    const array = Array.from(this.#base as unknown[]);
    array.length = this.length;
    for (const [key, value] of [...(this.replaced ?? []), ...(this.added ?? [])]) array[Number(key)] = value;
    return array;
  }

  /** Whether the key is an original one and has not been deleted. */
  #isInPlace(key: unknown): boolean {
    if (this.deleted?.has(key) === true) return false;
    return this.#below === undefined ? hasMember(this.#base, key) : this.#below.has(key);
  }
}

/** Makes a command's changes visible to the later commands of its batch. */
export function addToOverlays(overlays: Overlays, container: object, change: Change): void {
  const earlier = overlays.get(container) ?? new Overlay(container);
  if (change.moves !== undefined) {
    const array = earlier.toArray();
    rearrange(array, change);
    for (const [key, value] of change.members) array[Number(key)] = value;
    overlays.set(container, new Overlay(array));
    return;
  }
  overlays.set(container, earlier);
  for (const key of change.deleted) earlier.delete(key);
  for (const [key, value] of change.members) earlier.set(key, value);
  earlier.length = change.length;
}
