/** The committed state of a defined machine. Every change goes through a `Place`, which keeps snapshots in progress consistent. */

import { DecodeError } from "../../core/bytes.js";
import { headOf, LONG_ARRAY, rearrange, removeHead } from "./arrays.js";
import { Capture, type SliceListener } from "./capture.js";
import type { Change } from "./change.js";
import {
  copyOfCollection,
  guarded,
  IMMUTABLE,
  MAX_FROZEN_KEYS,
  makeReadOnly,
  mapsOfImmutables,
  READ_ONLY,
  unguarded,
  WRITABLE,
  writableLeaf,
} from "./read-only.js";
import { isObject, type Kind, kindOfContainer, lookUp, setOwn, shallowCopy } from "./values.js";

/** A member that serves no reads would otherwise freeze everything that has changed since its last snapshot in one step. */
const MAX_THAWED = 16_384;
const NO_CONTAINER = "has a change whose path leads to no container";
const ANY_KEY = Symbol("any key");

/** A container that may be changed in place, until the state is next read. */
export interface Place {
  readonly parent: Place | null;
  /** The key of the root's member that it is, or is inside. */
  readonly rootKey: unknown;
  readonly depth: number;
  readonly kind: Kind;
  /** The container as its parent holds it. */
  readonly container: object;
  /** The same without its guard, because every operation on a proxy is slow. */
  readonly target: object;
  /** Whether it is a map, or inside one. */
  readonly isInMap: boolean;
}

export class StateTree {
  #root: object;
  #rootPlace: Place | null = null;
  readonly isReadOnly: boolean;
  /** Counts the changes. */
  revision = 0;
  /** Writable copies of frozen containers. They are frozen before the next read, so that most changes need no copy. */
  readonly #thawed = new Set<object>();
  /** Writable copies that a query does not freeze, so that appending to a journal needs no copy either. */
  readonly #longArrays = new Set<object>();
  #mustKeepArrays = false;
  /** The containers that must not change in place any more. */
  #kept: WeakSet<object> | null = null;
  /** After `keepAll`, the maps, sets and guarded objects that have been copied since. Only those may change in place. */
  #copiedSinceKept: WeakSet<object> | null = null;
  /** The keys of the root under which a `WRITABLE` value has ever been stored. It has `ANY_KEY` instead if they are data. */
  readonly #writableKeys = new Set<unknown>();
  /** Held weakly, because a snapshot can be abandoned without notice. */
  readonly #captures = new Set<WeakRef<Capture>>();

  /** Takes ownership of `root`. */
  constructor(root: object, isReadOnly: boolean) {
    this.#root = root;
    if (isReadOnly && makeReadOnly(root, this.#writableKeys) === WRITABLE) this.#limitWritableKeys();
    this.isReadOnly = isReadOnly;
  }

  /** The state as ordinary data. If it is read-only, the next change to each array has to copy that array. */
  get root(): object {
    this.#freezeAll();
    return this.#root;
  }

  /** The root for the drafts of a query, which hand out only those values directly that are frozen. */
  get queryBase(): object {
    this.#freezeShort();
    return this.#root;
  }

  /** Keeps the next changes from reaching the arrays that a query has seen. */
  keepArrays(): void {
    this.#mustKeepArrays = true;
  }

  /** Keeps all later changes from reaching a map, set or guarded object. It is copied before it first changes. */
  keep(container: object): void {
    this.#kept ??= new WeakSet();
    this.#kept.add(container);
  }

  /** Like `keep`, for every container. */
  keepAll(): void {
    this.#freezeAll();
    this.#copiedSinceKept = new WeakSet();
  }

  /** Whether nothing in the state can be written to. */
  get isProtected(): boolean {
    return this.#writableKeys.size === 0;
  }

  /** The same for one member of the root. */
  isProtectedAt(key: unknown): boolean {
    return !this.#writableKeys.has(key) && !this.#writableKeys.has(ANY_KEY);
  }

  #limitWritableKeys(): void {
    if (kindOfContainer(this.#root) === "object" && this.#writableKeys.size <= MAX_FROZEN_KEYS) return;
    this.#writableKeys.clear();
    this.#writableKeys.add(ANY_KEY);
  }

  #freezeShort(): void {
    if (this.#thawed.size === 0) return;
    this.#rootPlace = null;
    for (const container of this.#thawed)
      if (isLongArray(container)) this.#longArrays.add(container);
      else Object.freeze(container);
    this.#thawed.clear();
  }

  #freezeAll(): void {
    this.#freezeShort();
    for (const array of this.#longArrays) {
      removeHead(array);
      Object.freeze(array);
    }
    this.#rootPlace = null;
    this.#longArrays.clear();
    this.#mustKeepArrays = false;
  }

  /** The root for a draft, which needs no protection. */
  get draftBase(): object {
    return unguarded(this.#root);
  }

  /** Takes ownership of the change's values. `isLarge` announces that many more changes will add to the container. */
  apply(change: Change, isLarge = false): void {
    const { path, deleted, members } = change;
    const newKeys = isLarge ? Number.POSITIVE_INFINITY : members.length;
    let place = this.begin(path.length === 0 ? newKeys : 0);
    for (const key of path) place = this.enter(place, key, place.depth + 1 === path.length ? newKeys : 0);
    this.preserve(place);
    if (place.kind === "array") this.rearrange(place, change);
    else for (const key of deleted) this.delete(place, key);
    for (const member of members) this.set(place, member[0], member[1]);
  }

  /** Starts some changes, and returns the root. `newKeys` says how many keys they may add to it. */
  begin(newKeys = 0): Place {
    this.revision += 1;
    if (this.#mustKeepArrays) this.#freezeAll();
    if (this.#thawed.size >= MAX_THAWED) this.#freezeShort();
    this.#rootPlace ??= this.#placeOf(this.#root, null, undefined, newKeys);
    return this.#rootPlace;
  }

  /** Throws a DecodeError unless the member is a container. */
  enter(parent: Place, given: unknown, newKeys = 0): Place {
    const { kind, target } = parent;
    const key = kind === "array" ? storedIndex(target, given) : given;
    const member = kind === "array" ? (target as unknown[])[key as number] : lookUp(kind, target, key);
    if (!isObject(member)) throw new DecodeError(NO_CONTAINER);
    return this.#placeOf(member, parent, key, newKeys);
  }

  /** Must be called before the container itself is changed. */
  preserve({ container }: Place): void {
    if (this.#captures.size > 0 && !this.#thawed.has(container) && !this.#longArrays.has(container))
      for (const reference of this.#captures) {
        const capture = reference.deref();
        if (capture === undefined) this.#captures.delete(reference);
        else capture.preserve(container);
      }
  }

  /** Moves the elements of an array, and truncates it. */
  rearrange(place: Place, change: Change): void {
    rearrange(place.target as unknown[], change, this.isReadOnly);
    if (place.isInMap && change.length >= LONG_ARRAY) noteMutable(place);
  }

  delete({ kind, target }: Place, key: unknown): void {
    if (kind === "map") Map.prototype.delete.call(target, key);
    else if (kind === "set") Set.prototype.delete.call(target, key);
    else Reflect.deleteProperty(target, key as string);
  }

  /** Takes ownership of the value. */
  set(place: Place, key: unknown, value: unknown): void {
    const { kind, target } = place;
    if (kind === "object") setOwn(target, key as string, value);
    else if (kind === "array") (target as unknown[])[Number(key) + headOf(target)] = value;
    else put(target, key, value);
    const protection = this.isReadOnly ? makeReadOnly(value) : IMMUTABLE;
    if (protection >= READ_ONLY && place.isInMap) noteMutable(place);
    if (protection !== WRITABLE) return;
    this.#writableKeys.add(place.parent === null ? key : place.rootKey);
    this.#limitWritableKeys();
  }

  /** Captures the current state, in constant time. Call `release` when the capture is no longer needed. */
  capture(copyLeaf: (leaf: object) => unknown = writableLeaf, onSlice?: SliceListener): Capture {
    const capture = new Capture(this.root, copyLeaf, () => this.#captures.delete(reference), onSlice);
    const reference: WeakRef<Capture> = new WeakRef(capture);
    this.#captures.add(reference);
    return capture;
  }

  /** Like `capture`, but only valid until the state next changes. */
  view(): Capture {
    return new Capture(this.root, writableLeaf, () => undefined);
  }

  /** Replaces the container with a copy if it is frozen or kept. */
  #placeOf(stored: object, parent: Place | null, key: unknown, newKeys: number): Place {
    let container = stored;
    let target = unguarded(stored);
    const kind = kindOfContainer(target);
    if (kind === "object" && (target instanceof Date || target instanceof Uint8Array)) throw new DecodeError(NO_CONTAINER);
    const isCollection = kind === "map" || kind === "set";
    const isKept =
      (isCollection || target !== stored) && (this.#kept?.has(stored) === true || this.#copiedSinceKept?.has(stored) === false);
    if (isCollection ? isKept : isKept || !Object.isExtensible(target)) {
      if (isCollection) target = copyOfCollection(target as Map<unknown, unknown> | Set<unknown>);
      else target = kind === "array" ? Array.from(target as unknown[]) : shallowCopy(target);
      container = kind === "object" && Object.keys(target).length + newKeys > MAX_FROZEN_KEYS ? guarded(target) : target;
      if (isCollection || container !== target) this.#copiedSinceKept?.add(container);
      else this.#thawed.add(target);
      if (parent === null) this.#root = container;
      else {
        this.preserve(parent);
        put(parent.target, key, container);
      }
    }
    const isInMap = kind === "map" || parent?.isInMap === true;
    const rootKey = parent?.parent == null ? key : parent.rootKey;
    const place = { parent, rootKey, depth: parent === null ? 0 : parent.depth + 1, kind, container, target, isInMap };
    if (isInMap && (target !== container || (kind === "array" && isLongArray(target)))) noteMutable(place);
    return place;
  }
}

function isLongArray(container: object): boolean {
  return Array.isArray(container) && (container.length >= LONG_ARRAY || headOf(container) > 0);
}

/** Notes that the maps which lead to a place hold something that is not going to be frozen. */
function noteMutable(place: Place): void {
  for (let each: Place | null = place; each !== null; each = each.parent)
    if (each.kind === "map") mapsOfImmutables.delete(each.target);
}

/** A key that is not an index finds nothing, not even a slot of the head. */
function storedIndex(array: object, key: unknown): number {
  const index = Number(key);
  return index >= 0 ? index + headOf(array) : -1;
}

/** A read-only map or set hides the methods of its prototype, so they are called directly. */
export function put(container: object, key: unknown, value: unknown): void {
  if (Array.isArray(container)) container[Number(key)] = value;
  else if (container instanceof Map) Map.prototype.set.call(container, key, value);
  else if (container instanceof Set) Set.prototype.add.call(container, key);
  else setOwn(container, key as string, value);
}
