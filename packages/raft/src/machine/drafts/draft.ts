/**
 * Buffers a command's changes to one container of the state. The state itself changes only after the command has returned and
 * all its changes are known to be valid, so a rejected command leaves no trace. The cost depends on what the command touches,
 * not on the size of the state.
 */

import { type Change, NONE } from "../values/change.js";
import { defaultCodec, type MachineCodec } from "../values/codec.js";
import { copyLeaf, isSameLeaf } from "../values/leaves.js";
import { unguarded } from "../values/read-only.js";
import { localized } from "../values/realms.js";
import { checkedMembers, isPrimitiveMember, type Member } from "../values/round-trip.js";
import {
  checkShape,
  hasMember,
  haveOneType,
  isObject,
  type Kind,
  keysIn,
  kindOf,
  type Meter,
  memberOf,
  pathTo,
  withLength,
} from "../values/values.js";
import { Overlay, type Overlays } from "./overlay.js";
import { displacedKeys, isEmpty, isUnrelated, type Patch, SMALL_BYTES, savesSpace, takesAtLeast } from "./patch.js";
import { addMembers, copyStored } from "./plain-copy.js";

/** A change, and the container that it belongs to. */
export interface DraftChange extends Change {
  readonly container: object;
}

export type Purpose = "command" | "query";

/** What the drafts of one call of a user's function share. */
export interface Scope {
  readonly codec: MachineCodec;
  readonly purpose: Purpose;
  /** The changes of earlier commands that the state does not have yet. */
  readonly overlays: Overlays | undefined;
  /** Whether changes may contain moves. */
  readonly mayMove: boolean;
  /** The members that the function has stored in a container, unless all are primitives, or its copy. Filled by `collect`. */
  readonly placed: { readonly draft: Draft; readonly members: readonly Member[]; readonly copy?: object }[] | null;
  /** Limits the size of what `collect` copies. */
  readonly meter: Meter | undefined;
  /** Whether a running query gets immutable values without proxies. */
  readonly sharesFrozen: boolean;
  /** Creates what the function sees instead of an object in the state. It is the object itself if that is immutable. */
  view(base: object, parent: Draft | null, key: unknown): object;
  /** Called with each view that the function receives. */
  handOut(view: object): object;
  draftOf(view: unknown): Draft | undefined;
  /** Called before every access to a draft. Throws once the call has ended, or has exceeded its time limit. */
  count(draft: { readonly path: string }, accesses?: number): void;
  /** Called for each step of a scan that counts as one access. Throws once the call has exceeded its time limit. */
  checkScan(): void;
  /** Called before the function changes a draft. Throws in a query. */
  checkWrite(draft: Draft): void;
  /** Whether everything that the function could see of a draft is still as it is in the state. */
  isAsStored(draft: Draft): boolean;
}

export class Draft {
  readonly kind: Kind;
  readonly base: object;
  readonly scope: Scope;
  readonly parent: Draft | null;
  /** The original key in the parent. */
  readonly key: unknown;
  /** What the command sees instead of `base`: a proxy or a real copy. */
  readonly view: object;
  /** Null while the container equals `base`. */
  overlay: Overlay | null;
  /** The views of the original members. Scans only list them in order, because indexing them would take longer. */
  #children: Map<unknown, object> | (object | undefined)[] | null = null;
  /** The keys of that list. A query may keep the draft of a map, whose positions change with later commands. */
  #scannedKeys: unknown[] | null = null;
  /** The children that have changed, or null if nothing has changed in this container or inside it. */
  protected changed: Draft[] | null = null;
  /** What was logged instead of this draft's own changes, because a copy has replaced it. */
  #patch: Patch | null = null;

  constructor(view: object, base: object, scope: Scope, parent: Draft | null, key: unknown) {
    this.kind = kindOf(base) ?? "object";
    this.view = view;
    this.base = base;
    this.scope = scope;
    this.parent = parent;
    this.key = key;
    const earlier = scope.overlays?.get(base);
    this.overlay = earlier instanceof Overlay ? new Overlay(base, earlier) : null;
  }

  get path(): string {
    return this.parent === null ? "state" : pathTo(this.parent.path, this.parent.kind, this.key);
  }

  get isChanged(): boolean {
    return this.changed !== null;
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
    if (this.hasView(value)) return this.child(value, key);
    // Changes inside a leaf, such as a Date, cannot be tracked. The command gets a copy, which replaces the original.
    const copy = copyLeaf(this.scope.codec, value);
    this.#writable().set(key, copy);
    return copy;
  }

  set(key: unknown, value: unknown): void {
    this.scope.count(this);
    if (isObject(value) && this.childAt(key) === value && this.overlay?.isUnchanged(key) !== false) return;
    this.scope.checkWrite(this);
    this.#writable().set(key, value);
  }

  delete(key: unknown): boolean {
    this.scope.count(this);
    this.scope.checkWrite(this);
    return this.#writable().delete(key);
  }

  /** Like the iterator of a Map, this sees the changes that are made while it runs. */
  *keys(): Generator<unknown, undefined> {
    this.scope.count(this);
    this.overlay ??= new Overlay(this.base);
    for (const key of this.overlay.keys()) {
      this.scope.checkScan();
      yield key;
    }
  }

  /** The keys of an object or array, unless it may have changed. */
  unchangedKeys(): string[] | null {
    const keys = this.overlay === null && this.changed === null ? Object.keys(unguarded(this.base)) : null;
    this.scope.count(this, keys?.length);
    return keys;
  }

  /** The value of a key as it is stored, without a view or a copy. */
  peek(key: unknown): unknown {
    return this.overlay === null ? memberOf(this.base, key) : this.overlay.get(key);
  }

  copyIfUnchanged(meter?: Meter): unknown {
    const { scope } = this;
    if (!scope.isAsStored(this)) return undefined;
    scope.count(this);
    return copyStored(scope.codec, this.base, (container) => {
      scope.checkScan();
      if (meter !== undefined) addMembers(meter, container);
    });
  }

  /** A query changes nothing, so its copies of leaves can be kept like the views of containers. */
  protected hasView(value: object): boolean {
    return this.scope.purpose === "query" || kindOf(value) !== null;
  }

  /** Returns the same view each time, because functions compare them. */
  protected child(value: object, key: unknown): object {
    let view = this.childAt(key);
    if (view === undefined) {
      view = this.scope.view(value, this, key);
      // Finding out that a value is immutable takes longer than a lookup if a loop keeps reading one property.
      if (view !== value || this.kind === "object") this.keepChild(key, view);
    }
    return view === value ? view : this.scope.handOut(view);
  }

  /** Whether a scan can hand out the stored values from this position on, provided that they are immutable. */
  isUnseenFrom(position: number): boolean {
    const children = this.#children;
    return this.overlay === null && (children === null || (Array.isArray(children) && children.length <= position));
  }

  /** Like `get`, for the value at a position of a map, but several times faster. */
  valueInScan(value: unknown, key: unknown, position: number): unknown {
    if (this.overlay !== null) return this.get(key);
    if (!isObject(value)) return value;
    if (!this.hasView(value)) return this.get(key);
    this.#children ??= [];
    const scanned = this.#children;
    if (!Array.isArray(scanned)) return this.child(value, key);
    this.#scannedKeys ??= [];
    const known = position < scanned.length ? scanned[position] : undefined;
    if (known !== undefined) return this.#scannedKeys[position] === key ? this.scope.handOut(known) : this.child(value, key);
    const view = this.scope.view(value, this, key);
    if (view === value) return view;
    scanned[position] = view;
    this.#scannedKeys[position] = key;
    return this.scope.handOut(view);
  }

  protected childAt(key: unknown): object | undefined {
    if (Array.isArray(this.#children)) {
      const children = new Map<unknown, object>();
      for (const [position, view] of this.#children.entries())
        if (view !== undefined) children.set(this.#scannedKeys?.[position], view);
      this.#children = children;
    }
    return this.#children?.get(key);
  }

  /** Call `childAt` first. */
  protected keepChild(key: unknown, view: object): void {
    this.#children ??= new Map();
    (this.#children as Map<unknown, object>).set(key, view);
  }

  /** The caller has counted the access. */
  #writable(): Overlay {
    this.#noteChange();
    this.overlay ??= new Overlay(this.base);
    return this.overlay;
  }

  markChanged(): void {
    this.scope.count(this);
    this.#noteChange();
  }

  #noteChange(): Draft[] {
    if (this.changed === null) {
      this.changed = [];
      if (this.parent !== null) this.parent.#noteChange().push(this);
    }
    return this.changed;
  }

  // ---- After the command ----

  /** Whether a child is still a part of this container. Valid after `collect`. */
  holds(child: Draft): boolean {
    return child.isPatched || (this.#patch?.keeps(child) ?? this.isInPlace(child));
  }

  /** Whether the container stays in the state, but with the contents of a copy instead of this draft's. Valid after `collect`. */
  get isPatched(): boolean {
    return this.#patch !== null;
  }

  protected isInPlace(child: Draft): boolean {
    return this.overlay?.isUnchanged(child.key) !== false;
  }

  /** The keys of an array are strings in paths. */
  #keyOf({ key }: Draft): unknown {
    return this.kind === "array" ? String(key) : key;
  }

  /** Adds the changes that turn a child into the value that the function has put in its place. Returns false if it is not a copy. */
  protected reuseChild(key: unknown, value: unknown, changes: DraftChange[], path: readonly unknown[]): boolean {
    if (this.childAt(key) === undefined) return false;
    // The leader learns from the change to an array that it has become long, and must allow moves.
    const isRequired = Array.isArray(value) && this.scope.mayMove;
    if (!isRequired && !takesAtLeast(this, value, SMALL_BYTES)) return false;
    const patch = this.patchOfChild(key, value, path, isRequired);
    if (patch !== null) this.collectPatch(patch, changes);
    return patch !== null;
  }

  /** Returns null unless the value is a new container of the child's type, and is worth patching. It changes nothing. */
  protected patchOfChild(key: unknown, value: unknown, path: readonly unknown[], isRequired = false): Patch | null {
    // A function cannot have copied a child that it has not read.
    const view = this.childAt(key);
    const child = view === undefined || this.scope.draftOf(value) !== undefined ? undefined : this.scope.draftOf(view);
    const contents = localized(value) as object;
    if (child === undefined || !haveOneType(child.base, contents)) return null;
    const patch = child.patchFor(value as object, contents, extended(path, key));
    return patch !== null && (isRequired || savesSpace(patch)) ? patch : null;
  }

  /** Compares a copy with the container as it was before this command. `contents` is the copy as data of this realm. */
  protected patchFor(copy: object, contents: object, path: readonly unknown[]): Patch | null {
    const earlier = this.scope.overlays?.get(this.base) as Overlay | undefined;
    if (isUnrelated(contents, this.base, earlier)) return null;
    checkShape(contents, () => this.path);
    const original = earlier ?? new Overlay(unguarded(this.base));
    const keys = keysIn(contents);
    const listed = this.kind === "object" ? original.allKeys() : null;
    // Dropping most of a large container must not take the time to list what is deleted.
    const dropped = (listed?.length ?? original.size) - keys.length;
    if (dropped > 0 && !takesAtLeast(this, contents, 2 * dropped)) return null;
    const deleted = displacedKeys(this.kind, listed ?? original.allKeys(), keys);
    const displaced = deleted.length === 0 ? null : new Set(deleted);
    const members: Member[] = [];
    const nested: Patch[] = [];
    const same: unknown[] = [];
    const kept = new Set<object>();
    for (const key of keys) {
      const value = memberOf(contents, key);
      if (displaced?.has(key) === true || !original.has(key)) members.push([key, value]);
      else if (isObject(value) && value === this.childAt(key)) {
        kept.add(value);
        same.push(key, value);
      } else if (isObject(value) ? isSameLeaf(value, original.get(key)) : Object.is(value, original.get(key))) {
        same.push(key);
        if (this.kind !== "set") same.push(value);
      } else {
        const patch = isObject(value) ? this.patchOfChild(key, value, path) : null;
        if (patch === null) members.push([key, value]);
        else nested.push(patch);
      }
    }
    const change = { path, deleted, members, length: 0, moves: NONE };
    return { draft: this, copy, change, lengthBefore: 0, nested, same: () => same, keeps: (child) => kept.has(child.view) };
  }

  /** Like `collect`, for the patch of a child. */
  protected collectPatch(patch: Patch, changes: DraftChange[]): void {
    const { draft, copy, change } = patch;
    const { path, deleted, members, length, moves } = change;
    draft.#patch = patch;
    this.scope.placed?.push({ draft, members: NONE, copy });
    for (const child of draft.changedChildren())
      if (patch.keeps(child)) child.collect(changes, extended(path, draft.#keyOf(child)));
    for (const each of patch.nested) draft.collectPatch(each, changes);
    if (!isEmpty(patch))
      changes.push({ container: draft.base, path, deleted, members: draft.checked(members, path), length, moves });
  }

  /** Adds the changes to this container and those inside it, without changing the state. Throws InvalidValue. */
  collect(changes: DraftChange[], path: readonly unknown[]): void {
    const { overlay } = this;
    for (const child of this.changedChildren()) if (this.isInPlace(child)) child.collect(changes, extended(path, child.key));
    if (overlay === null) return;
    const { replaced, added, deleted } = overlay;
    if ((replaced ?? added ?? deleted) === undefined) return;
    const changed: Member[] = [];
    replaced?.forEach((value, key) => {
      if (!isObject(value) || !(isSameLeaf(value, overlay.original(key)) || this.reuseChild(key, value, changes, path)))
        changed.push([key, value]);
    });
    added?.forEach((value, key) => void changed.push([key, value]));
    if (changed.length === 0 && deleted === undefined) return;
    const members = this.checked(changed, path);
    changes.push({
      container: this.base,
      path,
      deleted: deleted === undefined ? NONE : [...deleted],
      members,
      length: 0,
      moves: NONE,
    });
  }

  /** A copy, because checking a value can change further children. */
  protected changedChildren(): readonly Draft[] {
    return this.changed === null || this.changed.length === 0 ? NONE : this.changed.slice();
  }

  protected checked(members: readonly Member[], path: readonly unknown[]): readonly Member[] {
    if (this.scope.codec === defaultCodec && members.every(isPrimitiveMember)) return members;
    this.scope.placed?.push({ draft: this, members });
    return checkedMembers(this.scope.codec, this.kind, members, () => this.path, path.length, this.scope.meter);
  }
}

/** A spread would allocate several times as much, because it leaves space for more keys. */
export function extended(path: readonly unknown[], key: unknown): unknown[] {
  const longer = withLength(path.length + 1);
  for (let index = 0; index < path.length; index += 1) longer[index] = path[index];
  longer[path.length] = key;
  return longer;
}
