/**
 * Buffers a command's changes to one container of the state. The state itself changes only after the command has returned and
 * all its changes are known to be valid, so a rejected command leaves no trace. The cost depends on what the command touches,
 * not on the size of the state.
 */

import { copyLeaf, isSameLeaf } from "../values/leaves.js";
import { unguarded } from "../values/read-only.js";
import { checkedMembers, type Member } from "../values/round-trip.js";
import type { Change } from "../values/state-tree.js";
import { hasGaps, hasMember, InvalidValue, isObject, type Kind, kindOf, memberOf, pathTo } from "../values/values.js";
import { Overlay } from "./overlay.js";
import type { DraftScope } from "./scope.js";

/** A change, and the container that it belongs to. */
export interface DraftChange extends Change {
  readonly container: object;
}

export class Draft {
  readonly kind: Kind;
  readonly base: object;
  readonly scope: DraftScope;
  readonly parent: Draft | null;
  /** The original key in the parent. */
  readonly key: unknown;
  /** What the command sees instead of `base`: a proxy or a real copy. */
  readonly view: object;
  /** Null while the container equals `base`. */
  protected overlay: Overlay | null;
  /** The views of the original members. A first scan only lists them in order, because indexing them would take longer. */
  #children: Map<unknown, object | undefined> | (object | undefined)[] | null = null;
  /** The children that have changed, or null if nothing has changed in this container or inside it. */
  protected changed: Draft[] | null = null;

  constructor(view: object, base: object, scope: DraftScope, parent: Draft | null, key: unknown) {
    this.kind = kindOf(base) ?? "object";
    this.view = view;
    this.base = base;
    this.scope = scope;
    this.parent = parent;
    this.key = key;
    const earlier = scope.overlays?.get(base);
    this.overlay = earlier === undefined ? null : new Overlay(base, earlier);
  }

  get path(): string {
    return this.parent === null ? "state" : pathTo(this.parent.path, this.parent.kind, this.key);
  }

  get isChanged(): boolean {
    return this.changed !== null;
  }

  /** The length of an array. */
  get length(): number {
    this.scope.count(this);
    return this.overlay?.length ?? (this.base as unknown[]).length;
  }

  set length(length: number) {
    this.#writable().length = length;
  }

  /** The size of a map or set. */
  get size(): number {
    this.scope.count(this);
    return (this.overlay ?? (this.base as Set<unknown>)).size;
  }

  has(key: unknown): boolean {
    this.scope.count(this);
    return this.overlay === null ? hasMember(this.base, key) : this.overlay.has(key);
  }

  get(key: unknown): unknown {
    this.scope.count(this);
    const { overlay } = this;
    if (overlay !== null && !overlay.isUnchanged(key)) return overlay.get(key);
    const value = overlay === null ? memberOf(this.base, key) : overlay.original(key);
    if (!isObject(value)) return value;
    if (kindOf(value) !== null) return this.scope.handOut(this.childAt(key) ?? this.addChild(value, key));
    // Changes inside a leaf, such as a Date, cannot be tracked. The command gets a copy, which replaces the original.
    const copy = copyLeaf(this.scope.codec, value);
    this.#writable().set(key, copy);
    return copy;
  }

  set(key: unknown, value: unknown): void {
    this.scope.count(this);
    if (isObject(value) && this.childAt(key) === value && this.overlay?.isUnchanged(key) !== false) return;
    this.scope.wrote();
    this.#writable().set(key, value);
  }

  delete(key: unknown): boolean {
    this.scope.wrote();
    return this.#writable().delete(key);
  }

  /** Like the iterator of a Map, this sees the changes that are made while it runs. */
  *keys(): Generator<unknown, undefined> {
    this.scope.count(this);
    this.overlay ??= new Overlay(this.base);
    yield* this.overlay.keys();
  }

  /** The keys of an object or array, unless it may have changed. */
  unchangedKeys(): string[] | null {
    const keys = this.overlay === null && this.changed === null ? Object.keys(unguarded(this.base)) : null;
    this.scope.count(this, keys?.length);
    return keys;
  }

  /** The values or entries of a map, as `keys` and `get` would give them, but several times faster. */
  *scan(item: (key: unknown, value: unknown) => unknown): Generator<unknown, undefined> {
    if (this.overlay !== null || this.#children !== null) {
      for (const key of this.keys()) yield item(key, this.get(key));
      return;
    }
    const { scope } = this;
    const scanned: (object | undefined)[] = [];
    this.#children = scanned;
    const keys = (this.base as Map<unknown, unknown>).keys();
    for (const value of (this.base as Map<unknown, unknown>).values()) {
      scope.count(this);
      const key: unknown = keys.next().value;
      const isUntouched = this.overlay === null && this.#children === scanned;
      const view = isUntouched && kindOf(value) !== null ? scope.view(value as object, this, key) : undefined;
      if (isUntouched) scanned.push(view);
      if (view !== undefined) yield item(key, scope.handOut(view));
      else if (isUntouched && !isObject(value)) yield item(key, value);
      else if ((this.overlay as Overlay | null)?.deleted?.has(key) !== true) yield item(key, this.get(key));
    }
    for (const key of (this.overlay as Overlay | null)?.added?.keys() ?? []) yield item(key, this.get(key));
  }

  /** Whether reading the key copies a value that is not a container. */
  isLeafAt(key: unknown): boolean {
    const value = this.overlay === null ? memberOf(this.base, key) : this.overlay.get(key);
    return isObject(value) && kindOf(value) === null;
  }

  protected childAt(key: unknown): object | undefined {
    if (Array.isArray(this.#children)) {
      const keys = (this.base as Map<unknown, unknown>).keys();
      this.#children = new Map(this.#children.map((view) => [keys.next().value, view]));
    }
    return this.#children?.get(key);
  }

  /** Call `childAt` first. */
  protected addChild(value: object, key: unknown): object {
    const view = this.scope.view(value, this, key);
    this.#children ??= new Map();
    (this.#children as Map<unknown, object>).set(key, view);
    return view;
  }

  #writable(): Overlay {
    this.markChanged();
    this.overlay ??= new Overlay(this.base);
    return this.overlay;
  }

  protected markChanged(): Draft[] {
    this.scope.count(this);
    if (this.changed === null) {
      this.changed = [];
      this.parent?.markChanged().push(this);
    }
    return this.changed;
  }

  // ---- After the command ----

  /** Whether a child is still a part of this container. Valid after `collect`. */
  holds(child: Draft): boolean {
    return this.#isInPlace(child) || child.isReused;
  }

  #isInPlace(child: Draft): boolean {
    return this.overlay?.isUnchanged(this.#keyOf(child)) !== false;
  }

  /** The keys of an array are strings in overlays and paths. */
  #keyOf({ key }: Draft): unknown {
    return this.kind === "array" ? String(key) : key;
  }

  /** Whether `reuseFor` has succeeded. */
  protected get isReused(): boolean {
    return false;
  }

  /** Expresses the value that replaces this container as changes to it, if it can. */
  protected reuseFor(_value: unknown, _changes: DraftChange[], _path: readonly unknown[]): boolean {
    return false;
  }

  /** Adds the changes to this container and those inside it, without changing the state. Throws InvalidValue. */
  collect(changes: DraftChange[], path: readonly unknown[]): void {
    const { overlay } = this;
    for (const child of this.scope.purpose === "replayed" ? this.#visited() : [...(this.changed ?? [])])
      if (this.#isInPlace(child)) child.collect(changes, [...path, this.#keyOf(child)]);
    if (overlay === null) return;
    const { replaced, added, deleted, length } = overlay;
    if ((replaced ?? added ?? deleted) === undefined) return;
    if (this.kind === "array") this.#checkNoGaps(overlay);
    const changed: Member[] = [];
    for (const [key, value] of replaced ?? []) {
      if (isSameLeaf(value, overlay.original(key))) continue;
      const previous = Array.isArray(value) ? this.scope.draftOf(this.childAt(key)) : undefined;
      if (previous?.reuseFor(value, changes, [...path, key]) !== true) changed.push([key, value]);
    }
    for (const member of added ?? []) changed.push(member);
    if (changed.length === 0 && deleted === undefined) return;
    const members = this.checked(changed, path);
    changes.push({ container: this.base, path, deleted: deleted === undefined ? [] : [...deleted], members, length });
  }

  /** Checking a value can read, and thereby change, a draft that is collected later. Replayed commands keep that order. */
  #visited(): Draft[] {
    this.childAt(undefined);
    return [...(this.#children?.values() ?? [])].flatMap((view) => this.scope.draftOf(view) ?? []);
  }

  protected checked(members: readonly Member[], path: readonly unknown[]): readonly Member[] {
    this.scope.placed?.push([this, members]);
    return checkedMembers(this.scope.codec, this.kind, members, () => this.path, path.length);
  }

  #checkNoGaps({ deleted, originalLength }: Overlay): void {
    const isGap = (key: unknown): boolean => Number(key) < this.length && !this.has(key);
    let hasGap = [...(deleted ?? [])].some(isGap);
    for (let index = originalLength; index < this.length && !hasGap; index += 1) hasGap = isGap(String(index));
    if (hasGap) throw new InvalidValue(hasGaps(this.path));
  }
}
