/**
 * The state at one moment, which can be read in small slices while commands continue to change it. It is copy-on-write: before a
 * container changes for the first time, the capture keeps the list of its members.
 *
 * The copies of records are not created by literals. A slice outlives a collection while its snapshot pauses, from which V8 can
 * conclude that everything from that literal is long-lived (pretenuring). The rest of the state would be copied into the old space.
 */
import { unguarded } from "./read-only.js";
import { localized } from "./realms.js";
import type { Member } from "./round-trip.js";
import { checkDepth, isObject, isOwnInLoop, type Kind, kindOfCopy, setOwn, shallowCopy } from "./values.js";

/**
 * Part of a container: either copies of consecutive members, or one member that is large enough to have slices of its own. `isJson`
 * means that the members contain nothing that JSON lacks.
 */
export type Slice =
  { readonly members: readonly Member[]; readonly isJson: boolean } | { readonly key: unknown; readonly large: object };

/** Sees the members of every slice. */
export type SliceListener = (kind: Kind, members: readonly Member[]) => void;

/** The members of a container. Two arrays are several times quicker to create than an array of pairs. */
interface Contents {
  /** Null for an array. */
  readonly keys: readonly unknown[] | null;
  /** Null for a set. */
  readonly values: readonly unknown[] | null;
}

/** A value weighs 1, plus 1 for each 64 bytes of text or binary data. A slice takes a few milliseconds to encode or restore. */
const SLICE_WEIGHT = 4096;
const BYTES_PER_WEIGHT = 64;
/** The result of a copy that would exceed the weight of a slice. */
export const TOO_LARGE: unique symbol = Symbol("too large");

export class Capture {
  readonly root: object;
  readonly release: () => void;
  readonly #copyLeaf: (leaf: object) => unknown;
  readonly #onSlice: SliceListener | undefined;
  readonly #preserved = new Map<object, Contents>();
  #weight = 0;
  #isJson = true;
  #sharesFrozen = false;

  constructor(root: object, copyLeaf: (leaf: object) => unknown, release: () => void, onSlice?: SliceListener) {
    this.#onSlice = onSlice;
    this.root = root;
    this.#copyLeaf = copyLeaf;
    this.release = release;
  }

  preserve(container: object): Contents {
    const contents = this.#preserved.get(container) ?? contentsOf(container);
    this.#preserved.set(container, contents);
    return contents;
  }

  /**
   * Returns a copy of a value, or TOO_LARGE. With `sharesFrozen`, frozen leaves and objects stand for their copies, because no change
   * can reach them. Such an object is still copied if one of its members is, such as a map, which changes in place.
   */
  copy(value: unknown, depth = 0, sharesFrozen = false): unknown {
    this.#weight = 0;
    this.#isJson = true;
    this.#sharesFrozen = sharesFrozen;
    return this.#copy(value, depth);
  }

  /** The boundaries of the slices depend only on the contents, so equal states have equal snapshots. */
  *slices(container: object, depth: number, sharesFrozen = false): Generator<Slice, void> {
    checkDepth(depth, "the state");
    const { keys, values } = this.preserve(container);
    let members: Member[] = [];
    let weight = 0;
    let isJson = true;
    for (let index = 0; index < (keys ?? values ?? []).length; index += 1) {
      const key = keys === null ? String(index) : keys[index];
      const copy = this.copy(values?.[index], depth + 1, sharesFrozen);
      if (copy !== TOO_LARGE) members.push(pairOf(key, copy));
      isJson &&= this.#isJson && isJsonPrimitive(key);
      weight += this.#weight + weightOf(key);
      if (weight < SLICE_WEIGHT) continue;
      this.#onSlice?.(kindOfCopy(container) as Kind, members);
      if (members.length > 0) yield { members, isJson };
      if (copy === TOO_LARGE) yield { key, large: localized(values?.[index] as object) };
      members = [];
      weight = 0;
      isJson = true;
    }
    this.#onSlice?.(kindOfCopy(container) as Kind, members);
    if (members.length > 0) yield { members, isJson };
  }

  /** This is kept short, so that V8 inlines it into the loops. */
  #copy(value: unknown, depth: number): unknown {
    if (isObject(value)) return this.#copyComposite(value, depth);
    this.#weight += weightOf(value);
    this.#isJson &&= isJsonPrimitive(value);
    return value;
  }

  #copyComposite(given: object, depth: number): unknown {
    // A migration may have stored foreign data.
    const value = localized(given);
    const kind = kindOfCopy(value);
    const isShared = this.#sharesFrozen && !Object.isExtensible(value);
    if (kind === null) {
      this.#weight += weightOf(value);
      this.#isJson = false;
      return isShared ? value : this.#copyLeaf(value);
    }
    this.#weight += 1;
    checkDepth(depth, "the state");
    const known = this.#preserved.get(value);
    if (kind === "object" && known === undefined) return this.#copyObject(value, depth, isShared);
    // Do not list a large container only to count its members.
    const count = known === undefined ? sizeOf(value, kind) : (known.keys ?? known.values ?? []).length;
    if (this.#weight + count > SLICE_WEIGHT) return this.#tooLarge();
    if (kind === "array") return this.#copyArray(known?.values ?? (value as unknown[]), depth);
    this.#isJson = false;
    const { keys, values } = known ?? contentsOf(value);
    const copy = emptyLike(value);
    for (let index = 0; index < (keys ?? values ?? []).length; index += 1) {
      const member = this.#copy(values?.[index], depth + 1);
      const key = keys?.[index];
      this.#weight += weightOf(key) - 1;
      if (this.#weight > SLICE_WEIGHT) return this.#tooLarge();
      if (kind === "object") setOwn(copy, key as string, member);
      else if (kind === "map") (copy as Map<unknown, unknown>).set(key, member);
      else (copy as Set<unknown>).add(key);
    }
    return copy;
  }

  /** An array is never shared, because one frozen array makes `JSON.stringify` three times slower for the whole slice. */
  #copyArray(array: readonly unknown[], depth: number): unknown {
    const copy = Array.from(array);
    for (let index = 0; index < copy.length; index += 1) {
      copy[index] = this.#copy(copy[index], depth + 1);
      if (this.#weight > SLICE_WEIGHT) return this.#tooLarge();
    }
    return copy;
  }

  /** Most of a state consists of small objects, which are quickest to copy as a whole. */
  #copyObject(container: object, depth: number, isShared: boolean): unknown {
    const object = (isShared ? container : unguarded(container)) as Record<string, unknown>;
    const keys = Object.keys(object);
    // Listing a large object takes long, so keep the list for its slices.
    if (keys.length > SLICE_WEIGHT) this.#preserved.set(container, { keys, values: keys.map((key) => object[key]) });
    if (this.#weight + keys.length > SLICE_WEIGHT) return this.#tooLarge();
    let copy = isShared ? null : shallowCopy(object);
    this.#isJson &&= object instanceof Object;
    const source = copy ?? object;
    for (const key in source) {
      if (!isOwnInLoop(source, key)) continue;
      const member = source[key];
      const copied = this.#copy(member, depth + 1);
      this.#isJson &&= key !== "$";
      this.#weight += weightOf(key) - 1;
      if (this.#weight > SLICE_WEIGHT) return this.#tooLarge();
      if (!isObject(member) || copied === member) continue;
      copy ??= shallowCopy(object);
      copy[key] = copied;
    }
    return copy ?? object;
  }

  #tooLarge(): typeof TOO_LARGE {
    this.#weight = SLICE_WEIGHT + 1;
    return TOO_LARGE;
  }
}

export function emptyLike(container: object): object {
  if (container instanceof Map) return new Map();
  if (container instanceof Set) return new Set();
  if (Array.isArray(container)) return [];
  return Reflect.getPrototypeOf(container) === null ? (Object.create(null) as object) : {};
}

function sizeOf(container: object, kind: Kind): number {
  return kind === "array" ? (container as unknown[]).length : (container as Set<unknown>).size;
}

function contentsOf(container: object): Contents {
  if (container instanceof Map) return { keys: Array.from(container.keys()), values: Array.from(container.values()) };
  if (container instanceof Set) return { keys: Array.from(container), values: null };
  if (Array.isArray(container)) return { keys: null, values: Array.from(container) };
  // Listing the keys through a proxy is several times slower.
  const object = unguarded(container) as Record<string, unknown>;
  const keys = Object.keys(object);
  return { keys, values: keys.map((key) => object[key]) };
}

/** Rest parameters are no literal (see above), and are several times faster than `Array.of`. */
function pairOf(...pair: Member): Member {
  return pair;
}

function isJsonPrimitive(value: unknown): boolean {
  if (typeof value === "number") return Number.isFinite(value) && !Object.is(value, -0);
  return typeof value === "string" || typeof value === "boolean" || value === null;
}

function weightOf(value: unknown): number {
  return typeof value === "string" || value instanceof Uint8Array ? 1 + Math.floor(value.length / BYTES_PER_WEIGHT) : 1;
}
