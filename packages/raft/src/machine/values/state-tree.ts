/** The committed state of a defined machine. It changes only by `apply`, which keeps snapshots in progress consistent. */

import { DecodeError } from "../../core/bytes.js";
import { headOf, LONG_ARRAY, rearrange, removeHead } from "./arrays.js";
import { Capture, type SliceListener } from "./capture.js";
import type { Change } from "./change.js";
import { guarded, MAX_FROZEN_KEYS, makeReadOnly, mapsOfImmutables, unguarded, writableLeaf } from "./read-only.js";
import { type Kind, kindOfCopy, lookUp, setOwn, shallowCopy } from "./values.js";

/** A member that serves no reads would otherwise freeze everything that has changed since its last snapshot in one step. */
const MAX_THAWED = 16_384;

export class StateTree {
  /** Holds the root, which can then be replaced like any other container. */
  readonly #top: { root: object };
  readonly isReadOnly: boolean;
  /** Counts the changes. */
  revision = 0;
  /** Writable copies of frozen containers. They are frozen before the next read, so that most changes need no copy. */
  readonly #thawed = new Set<object>();
  /** Writable copies that a query does not freeze, so that appending to a journal needs no copy either. */
  readonly #longArrays = new Set<object>();
  #mustKeepArrays = false;
  /** Held weakly, because a snapshot can be abandoned without notice. */
  readonly #captures = new Set<WeakRef<Capture>>();

  /** Takes ownership of `root`. */
  constructor(root: object, isReadOnly: boolean) {
    if (isReadOnly) makeReadOnly(root);
    this.#top = { root };
    this.isReadOnly = isReadOnly;
  }

  /** The state as ordinary data. If it is read-only, the next change to each array has to copy that array. */
  get root(): object {
    this.#freezeAll();
    return this.#top.root;
  }

  /** The root for the drafts of a query, which hand out only those values directly that are frozen. */
  get queryBase(): object {
    this.#freezeShort();
    return this.#top.root;
  }

  /** Keeps the next changes from reaching the arrays that a query has seen. */
  keepArrays(): void {
    this.#mustKeepArrays = true;
  }

  #freezeShort(): void {
    if (this.#thawed.size === 0) return;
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
    this.#longArrays.clear();
    this.#mustKeepArrays = false;
  }

  /** The root for a draft, which needs no protection. */
  get draftBase(): object {
    return unguarded(this.#top.root);
  }

  /**
   * Takes ownership of the change's values. `isLarge` announces that many more changes will add to the container. `check` can throw to
   * refuse the change.
   */
  apply(change: Change, isLarge = false, check?: (kind: Kind, container: object, change: Change) => void): void {
    const { path, deleted, members } = change;
    this.revision += 1;
    if (this.#mustKeepArrays) this.#freezeAll();
    if (this.#thawed.size >= MAX_THAWED) this.#freezeShort();
    /** The maps along the path. Each holds something mutable if a container below it is not going to be frozen. */
    let maps: object[] | null = null;
    // Every operation on the proxy of a guarded container is slow, so `target` is the container without it.
    let container: object = this.#top;
    let target = container;
    let kind: Kind = "object";
    for (let depth = 0; depth <= path.length; depth += 1) {
      const given = depth === 0 ? "root" : path[depth - 1];
      const key = kind === "array" ? storedIndex(target, given) : given;
      const member = kind === "array" ? (target as unknown[])[key as number] : lookUp(kind, target, key);
      const parent = container;
      container = member as object;
      target = unguarded(container);
      const found = kindOfCopy(target);
      if (found === null) throw new DecodeError("has a change whose path leads to no container");
      kind = found;
      if (kind === "map") maps = maps === null ? [target] : [...maps, target];
      else if (kind !== "set" && !Object.isExtensible(target)) {
        const newKeys = depth < path.length ? 0 : isLarge ? Number.POSITIVE_INFINITY : members.length;
        container = this.#thaw(parent, key, target, newKeys);
        target = unguarded(container);
      }
      if (maps !== null && (target !== container || (kind === "array" && isLongArray(target)))) maps = noteMutable(maps);
    }
    check?.(kind, target, change);
    this.#preserve(container);
    if (kind === "array") {
      rearrange(target as unknown[], change, this.isReadOnly);
      const head = headOf(target);
      for (const member of members) (target as unknown[])[Number(member[0]) + head] = member[1];
    } else {
      for (let index = 0; index < deleted.length; index += 1) remove(target, deleted[index]);
      if (kind === "object") for (const member of members) setOwn(target, member[0] as string, member[1]);
      else for (const member of members) put(target, member[0], member[1]);
    }
    if (!this.isReadOnly) return;
    let holdsMutable = maps !== null && kind === "array" && isLongArray(target);
    for (const member of members) if (!makeReadOnly(member[1])) holdsMutable = true;
    if (holdsMutable && maps !== null) noteMutable(maps);
  }

  /** Captures the current state, in constant time. Call `release` when the capture is no longer needed. */
  capture(copyLeaf: (leaf: object) => unknown = writableLeaf, onSlice?: SliceListener): Capture {
    const capture = new Capture(this.root, copyLeaf, () => this.#captures.delete(reference), onSlice);
    const reference: WeakRef<Capture> = new WeakRef(capture);
    this.#captures.add(reference);
    return capture;
  }

  /** Replaces a frozen member of a writable container with a copy. */
  #thaw(parent: object, key: unknown, container: object, newKeys: number): object {
    let copy: object = Array.isArray(container) ? Array.from(container) : shallowCopy(container);
    if (!Array.isArray(copy) && Object.keys(copy).length + newKeys > MAX_FROZEN_KEYS) copy = guarded(copy);
    else this.#thawed.add(copy);
    if (parent !== this.#top) this.#preserve(parent);
    put(unguarded(parent), key, copy);
    return copy;
  }

  /** Prepares a container for a change in place. */
  #preserve(container: object): void {
    if (this.#captures.size > 0 && !this.#thawed.has(container) && !this.#longArrays.has(container))
      for (const reference of this.#captures) {
        const capture = reference.deref();
        if (capture === undefined) this.#captures.delete(reference);
        else capture.preserve(container);
      }
  }
}

function isLongArray(container: object): boolean {
  return Array.isArray(container) && (container.length >= LONG_ARRAY || headOf(container) > 0);
}

function noteMutable(maps: readonly object[]): null {
  for (const map of maps) mapsOfImmutables.delete(map);
  return null;
}

/** A key that is not an index finds nothing, not even a slot of the head. */
function storedIndex(array: object, key: unknown): number {
  const index = Number(key);
  return index >= 0 ? index + headOf(array) : -1;
}

// A read-only map or set hides the methods of its prototype, so these functions call them directly.

export function put(container: object, key: unknown, value: unknown): void {
  if (Array.isArray(container)) container[Number(key)] = value;
  else if (container instanceof Map) Map.prototype.set.call(container, key, value);
  else if (container instanceof Set) Set.prototype.add.call(container, key);
  else setOwn(container, key as string, value);
}

function remove(container: object, key: unknown): void {
  if (container instanceof Map) Map.prototype.delete.call(container, key);
  else if (container instanceof Set) Set.prototype.delete.call(container, key);
  else Reflect.deleteProperty(container, key as string);
}
