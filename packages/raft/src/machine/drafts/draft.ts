/**
 * Buffers a command's changes to one container of the state. The state itself changes only after the command has returned and
 * all its changes are known to be valid, so a rejected command leaves no trace. The cost depends on what the command touches,
 * not on the size of the state.
 */

import { emptyLike } from "../values/capture.js";
import { type Change, NONE } from "../values/change.js";
import { defaultCodec, type MachineCodec } from "../values/codec.js";
import { copyLeaf, isSameLeaf } from "../values/leaves.js";
import { localized } from "../values/realms.js";
import { checkedMembers, isPrimitiveMember, type Member } from "../values/round-trip.js";
import {
  ABSENT,
  appended,
  checkShape,
  haveOneType,
  isObject,
  type Kind,
  keysIn,
  kindOfContainer,
  type Meter,
  memberOf,
  pathTo,
  withLength,
} from "../values/values.js";
import { KeyedList } from "./keyed-list.js";
import { displacedKeys, isEmpty, isUnrelated, type Patch, SMALL_BYTES, savesSpace, takesAtLeast } from "./patch.js";
import { keysAfter, memberAfter, type Pending, sizeAfter } from "./pending-tree.js";
import { addMembers, copyStored } from "./plain-copy.js";
import type { Placements } from "./stored-tree.js";

export type Purpose = "command" | "query";

/** What the drafts of one call of a user's function share. */
export interface Scope {
  readonly codec: MachineCodec;
  readonly purpose: Purpose;
  /** The changes of earlier commands that the state does not have yet. */
  readonly pending: Pending | null;
  /** What the function has stored, apart from primitives. Filled by `collect`. */
  readonly placements: Placements;
  /** Limits the size of what `collect` copies. */
  readonly meter: Meter | undefined;
  /** Whether a running query has read so much that it gets records without proxies. */
  readonly isLong: boolean;
  /**
   * Creates what the function sees instead of an object in the state. It may be the object itself if that is read-only, and undefined for a
   * leaf in a command. A query changes nothing, so its copies of leaves can be kept like the views of containers.
   */
  view(base: object, parent: Draft | null, key: unknown): object | undefined;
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

const READ = 0;
const REPLACED = 1;
/** These three mean that an original key has lost its position. A dropped key was added, and then deleted. */
const DELETED = 2;
const ADDED = 3;
const DROPPED = 4;

/** Something that the function has done with a key. The latest one describes the key. */
class Touch {
  readonly key: unknown;
  next: Touch | null = null;
  kind: typeof READ | typeof REPLACED | typeof DELETED | typeof ADDED | typeof DROPPED;
  /** The value that was written, or ABSENT. */
  value: unknown;
  /** The view of the original member. */
  readonly child: object | undefined;

  constructor(kind: Touch["kind"], key: unknown, value: unknown, child: object | undefined) {
    // A Map turns the key -0 into 0.
    this.key = key === 0 ? 0 : key;
    this.kind = kind;
    this.value = value;
    this.child = child;
  }
}

export class Draft {
  readonly kind: Kind;
  readonly base: object;
  /** The changes of earlier commands to `base`. With them, it is the *original* container. */
  readonly pending: Pending | null;
  readonly scope: Scope;
  readonly parent: Draft | null;
  /** The original key in the parent. */
  readonly key: unknown;
  /** What the command sees instead of `base`: a proxy or a real copy. */
  readonly view: object;
  /** Whether the members may differ from those of `base`. */
  isEdited: boolean;
  /** Set once an iterator hands out a map's frozen values. A lookup must then return the same objects. */
  sharesValues = false;
  #touches: KeyedList<Touch> | null = null;
  #growth = 0;
  /** Whether the function has deleted or added a key. */
  #isReordered = false;
  /** Whether the function has deleted all original keys at once. They have no touches that say so. */
  #isCleared = false;
  /** The views from a scan, by position, because indexing them would take longer. It excludes `#touches`. */
  #scanned: (object | undefined)[] | null = null;
  /** The keys of that list. A query may keep the draft of a map, whose positions change with later commands. */
  #scannedKeys: unknown[] | null = null;
  /** Whether anything has changed in this container or inside it. */
  isChanged = false;
  #changedChildren: Draft[] | null = null;
  /** What was logged instead of this draft's own changes, because a copy has replaced it. */
  #patch: Patch | null = null;

  constructor(view: object, base: object, pending: Pending | null, scope: Scope, parent: Draft | null, key: unknown) {
    this.kind = kindOfContainer(base);
    this.view = view;
    this.base = base;
    this.pending = pending;
    this.scope = scope;
    this.parent = parent;
    this.key = key;
    this.isEdited = pending?.isEdited === true;
  }

  get path(): string {
    return this.parent === null ? "state" : pathTo(this.parent.path, this.parent.kind, this.key);
  }

  /** The size of a map or set. */
  get size(): number {
    this.scope.count(this);
    return sizeAfter(this.base, this.pending) + this.#growth;
  }

  has(key: unknown): boolean {
    this.scope.count(this);
    return this.#valueOf(key) !== ABSENT;
  }

  get(key: unknown): unknown {
    const value = this.read(key);
    return value === ABSENT ? undefined : value;
  }

  /** Like `get`, but returns ABSENT if an object, map or set lacks the key. */
  read(key: unknown): unknown {
    this.scope.count(this);
    const touch = this.isEdited ? this.#touchOf(key) : undefined;
    if (touch !== undefined && touch.kind !== READ) return touch.value;
    const value = this.#untouched(key);
    if (!isObject(value)) return value;
    const view = this.child(value, key);
    if (view !== undefined) return view;
    // Changes inside a leaf, such as a Date, cannot be tracked. The command gets a copy, which replaces the original.
    const copy = copyLeaf(this.scope.codec, value);
    this.#write(REPLACED, key, copy, undefined);
    return copy;
  }

  set(key: unknown, value: unknown): void {
    this.scope.count(this);
    const touch = this.#touchOf(key);
    if (touch?.kind === READ && touch.child === value) return;
    this.scope.checkWrite(this);
    if (touch?.kind === REPLACED || touch?.kind === ADDED) touch.value = value;
    else if (touch === undefined ? this.#untouched(key) !== ABSENT : touch.kind === READ)
      this.#write(REPLACED, key, value, touch);
    else {
      this.#write(ADDED, key, value, touch);
      this.#growth += 1;
    }
  }

  delete(key: unknown): boolean {
    this.scope.count(this);
    this.scope.checkWrite(this);
    if (this.#valueOf(key) === ABSENT) return false;
    const touch = this.#touchOf(key);
    if (touch?.kind !== ADDED) this.#write(DELETED, key, ABSENT, touch);
    if (touch !== undefined) [touch.kind, touch.value] = [DROPPED, ABSENT];
    this.#growth -= 1;
    return true;
  }

  /** Empties a map or set. It visits only the keys that the function has touched. */
  clear(): void {
    const { size } = this;
    if (size === 0) return;
    this.scope.checkWrite(this);
    if (this.#scanned !== null) this.#indexScanned(this.#scanned);
    for (let touch = this.#touches?.first ?? null; touch !== null; touch = touch.next) {
      this.scope.checkScan();
      [touch.kind, touch.value] = [DROPPED, ABSENT];
    }
    this.#noteChange();
    this.isEdited = this.#isReordered = this.#isCleared = true;
    this.#growth -= size;
  }

  /** Like the iterator of a Map, this sees the changes that are made while it runs. */
  *keys(): Generator<unknown, undefined> {
    this.scope.count(this);
    for (const key of keysAfter(this.base, this.pending)) {
      if (this.#isCleared) break;
      this.scope.checkScan();
      if (!this.hasDeleted(key)) yield key;
    }
    yield* this.addedKeys();
  }

  /** Whether the function has deleted an original key, even if it has then set it again. */
  hasDeleted(key: unknown): boolean {
    return this.#isReordered && (this.#isCleared || (this.#touchOf(key)?.kind ?? READ) >= DELETED);
  }

  /** The keys that follow the original ones. */
  *addedKeys(): Generator<unknown, undefined> {
    for (let touch = this.#touches?.first ?? null; touch !== null; touch = touch.next) {
      this.scope.checkScan();
      if (touch.kind === ADDED) yield touch.key;
    }
  }

  /** The enumerable properties. */
  properties(): string[] {
    if (this.kind !== "object") return [];
    // A real object lists integer keys first, in ascending order.
    if (this.#isReordered || this.pending?.isReordered === true)
      return Object.keys(Object.fromEntries(Array.from(this.keys(), (key) => [String(key), null] as const)));
    const keys = Object.keys(this.base);
    this.scope.count(this, keys.length);
    return keys;
  }

  /** The value of a key as it is stored, without a view or a copy. */
  peek(key: unknown): unknown {
    return this.#valueOf(key);
  }

  /** The value of a key before this call, or ABSENT. */
  original(key: unknown): unknown {
    return memberAfter(this.kind, this.base, this.pending, key);
  }

  /** The changes of earlier commands inside an original member. */
  pendingIn(key: unknown): Pending | null {
    return this.pending === null ? null : this.pending.inside(key);
  }

  #valueOf(key: unknown): unknown {
    const touch = this.isEdited ? this.#touchOf(key) : undefined;
    return touch === undefined || touch.kind === READ ? this.#untouched(key) : touch.value;
  }

  /** The value of a key that the function has neither set nor deleted. */
  #untouched(key: unknown): unknown {
    return this.#isCleared ? ABSENT : this.original(key);
  }

  get baseIfUnchanged(): object | undefined {
    if (!this.scope.isAsStored(this)) return undefined;
    this.scope.count(this);
    return this.base;
  }

  copyIfUnchanged(meter?: Meter): unknown {
    const { scope } = this;
    if (this.baseIfUnchanged === undefined) return undefined;
    return copyStored(scope.codec, this.base, (container) => {
      scope.checkScan();
      if (meter !== undefined) addMembers(meter, container);
    });
  }

  /** Returns the same view each time, because functions compare them. Returns undefined for a leaf in a command. */
  protected child(value: object, key: unknown): object | undefined {
    let view = this.childAt(key);
    if (view === undefined) {
      view = this.scope.view(value, this, key);
      if (view === undefined) return view;
      // Finding out that a value is immutable takes longer than a lookup if a loop keeps reading one property.
      if (view !== value || this.kind === "object") this.keepChild(key, view);
    }
    return view === value ? view : this.scope.handOut(view);
  }

  /** Whether a scan can hand out the stored values from this position on, provided that they are immutable. */
  isUnseenFrom(position: number): boolean {
    return !this.isEdited && this.#touches === null && (this.#scanned?.length ?? 0) <= position;
  }

  /** Like `get`, for the value at a position of a map, but several times faster. */
  valueInScan(value: unknown, key: unknown, position: number): unknown {
    if (this.isEdited) return this.get(key);
    if (!isObject(value)) return value;
    if (this.#touches !== null) return this.child(value, key) ?? this.get(key);
    this.#scanned ??= [];
    this.#scannedKeys ??= [];
    const scanned = this.#scanned;
    const known = position < scanned.length ? scanned[position] : undefined;
    if (known !== undefined) return this.#scannedKeys[position] === key ? this.scope.handOut(known) : this.child(value, key);
    const view = this.scope.view(value, this, key);
    if (view === undefined) return this.get(key);
    if (view === value) return view;
    scanned[position] = view;
    this.#scannedKeys[position] = key;
    return this.scope.handOut(view);
  }

  protected childAt(key: unknown): object | undefined {
    return this.#touchOf(key)?.child;
  }

  protected keepChild(key: unknown, view: object): void {
    this.#add(new Touch(READ, key, ABSENT, view));
  }

  #touchOf(key: unknown): Touch | undefined {
    if (this.#scanned !== null) this.#indexScanned(this.#scanned);
    return this.#touches?.find(key);
  }

  #indexScanned(views: readonly (object | undefined)[]): void {
    this.#scanned = null;
    for (const [position, view] of views.entries()) if (view !== undefined) this.keepChild(this.#scannedKeys?.[position], view);
  }

  #add(touch: Touch): void {
    if (this.#scanned !== null) this.#indexScanned(this.#scanned);
    this.#touches ??= new KeyedList();
    this.#touches.add(touch);
  }

  /** The caller has counted the access. */
  #write(kind: Touch["kind"], key: unknown, value: unknown, previous: Touch | undefined): void {
    this.#noteChange();
    this.isEdited = true;
    this.#isReordered ||= kind !== REPLACED;
    this.#add(new Touch(kind, key, value, previous?.child));
  }

  markChanged(): void {
    this.scope.count(this);
    this.#noteChange();
  }

  #noteChange(): void {
    if (this.isChanged) return;
    this.isChanged = true;
    const { parent } = this;
    if (parent === null) return;
    parent.#noteChange();
    parent.#changedChildren = appended(parent.#changedChildren, this);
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
    return !this.isEdited || (this.#touchOf(child.key)?.kind ?? READ) === READ;
  }

  /** The keys of an array are strings in paths. */
  #keyOf({ key }: Draft): unknown {
    return this.kind === "array" ? String(key) : key;
  }

  /** Adds the changes that turn a child into the value that the function has put in its place. Returns false if it is not a copy. */
  protected reuseChild(key: unknown, value: unknown, changes: Change[], path: readonly unknown[]): boolean {
    if (this.childAt(key) === undefined) return false;
    if (!takesAtLeast(this, value, SMALL_BYTES)) return false;
    const patch = this.patchOfChild(key, value, path);
    if (patch !== null) this.collectPatch(patch, changes);
    return patch !== null;
  }

  /** Returns null unless the value is a new container of the child's type, and is worth patching. It changes nothing. */
  protected patchOfChild(key: unknown, value: unknown, path: readonly unknown[]): Patch | null {
    // A function cannot have copied a child that it has not read.
    const view = this.childAt(key);
    const child = view === undefined || this.scope.draftOf(value) !== undefined ? undefined : this.scope.draftOf(view);
    const contents = localized(value) as object;
    if (child === undefined || !haveOneType(child.base, contents)) return null;
    const patch = child.patchFor(value as object, contents, extended(path, key));
    return patch !== null && savesSpace(patch) ? patch : null;
  }

  /** Compares a copy with the container as it was before this command. `contents` is the copy as data of this realm. */
  protected patchFor(copy: object, contents: object, path: readonly unknown[]): Patch | null {
    if (isUnrelated(contents, this)) return null;
    checkShape(contents, () => this.path);
    const keys = keysIn(contents);
    const listed = this.kind === "object" ? [...keysAfter(this.base, this.pending)] : null;
    // Dropping most of a large container must not take the time to list what is deleted.
    const dropped = (listed?.length ?? sizeAfter(this.base, this.pending)) - keys.length;
    if (dropped > 0 && !takesAtLeast(this, contents, 2 * dropped)) return null;
    const deleted = displacedKeys(this.kind, listed ?? keysAfter(this.base, this.pending), keys);
    const displaced = deleted.length === 0 ? null : new Set(deleted);
    const members: Member[] = [];
    const nested: Patch[] = [];
    const same: unknown[] = [];
    const kept = new Set<object>();
    for (const key of keys) {
      const value = memberOf(contents, key);
      const original = this.original(key);
      if (displaced?.has(key) === true || original === ABSENT) members.push([key, value]);
      else if (isObject(value) && value === this.childAt(key)) {
        kept.add(value);
        same.push(key, value);
      } else if (isObject(value) ? isSameLeaf(value, original) : Object.is(value, original)) {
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
  protected collectPatch(patch: Patch, changes: Change[]): void {
    const { draft, copy, change } = patch;
    const { path, deleted, members, length, moves } = change;
    draft.#patch = patch;
    this.scope.placements.addCopy(draft, copy);
    for (const child of draft.changedChildren())
      if (patch.keeps(child)) child.collect(changes, extended(path, draft.#keyOf(child)));
    for (const each of patch.nested) draft.collectPatch(each, changes);
    if (!isEmpty(patch)) changes.push({ path, deleted, members: draft.checked(members, path), length, moves });
  }

  /** Adds the changes to this container and those inside it, without changing the state. Throws InvalidValue. */
  collect(changes: Change[], path: readonly unknown[]): void {
    for (const child of this.changedChildren()) if (this.isInPlace(child)) child.collect(changes, extended(path, child.key));
    if (!this.isEdited) return;
    const first = this.#touches?.first ?? null;
    let members: Member[] | null = null;
    let deleted = this.#isCleared ? this.#collectClearing(changes, path) : null;
    for (let touch = first; touch !== null; touch = touch.next) {
      const { kind, key, value } = touch;
      if (kind === DELETED) deleted = appended(deleted, key);
      if (kind !== REPLACED) continue;
      if (!isObject(value) || !(isSameLeaf(value, this.original(key)) || this.reuseChild(key, value, changes, path)))
        members = appended(members, [key, value]);
    }
    for (let touch = this.#isReordered ? first : null; touch !== null; touch = touch.next)
      if (touch.kind === ADDED) members = appended(members, [touch.key, touch.value]);
    if (members === null && deleted === null) return;
    changes.push({ path, deleted: deleted ?? NONE, members: this.checked(members ?? NONE, path), length: 0, moves: NONE });
  }

  /** Replaces the container with an empty one. No change can replace the root, so its keys are returned, to be deleted one by one. */
  #collectClearing(changes: Change[], path: readonly unknown[]): unknown[] | null {
    if (this.parent === null) return [...keysAfter(this.base, this.pending)];
    const members: Member[] = [[path.at(-1), emptyLike(this.base)]];
    // The parent's own change comes later, so an array still has its original indexes and length.
    changes.push({ path: path.slice(0, -1), deleted: NONE, members, length: this.parent.lengthBefore, moves: NONE });
    return null;
  }

  /** The length of an array before this command, and 0 for any other container. */
  protected get lengthBefore(): number {
    return 0;
  }

  /** A copy, because checking a value can change further children. */
  protected changedChildren(): readonly Draft[] {
    return this.#changedChildren?.slice() ?? NONE;
  }

  protected checked(members: readonly Member[], path: readonly unknown[]): readonly Member[] {
    return this.scope.codec === defaultCodec && members.every(isPrimitiveMember) ? members : this.#copied(members, path);
  }

  #copied(members: readonly Member[], path: readonly unknown[]): readonly Member[] {
    const { codec, meter, placements } = this.scope;
    placements.addMembers(this, members);
    return checkedMembers(codec, this.kind, members, () => this.path, path.length, meter, placements);
  }
}

/** A spread would allocate several times as much, because it leaves space for more keys. */
export function extended(path: readonly unknown[], key: unknown): unknown[] {
  const longer = withLength(path.length + 1);
  for (let index = 0; index < path.length; index += 1) longer[index] = path[index];
  longer[path.length] = key;
  return longer;
}
