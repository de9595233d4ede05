/**
 * The changes that a leader has computed but not applied, by path. Later commands read the applied state through them.
 *
 * Each change has the *tick* of its entry, and counts only until that entry is applied. A path leads to the same value whether it is
 * read from a change or from the applied state, so applying an entry invalidates nothing, although it replaces containers.
 *
 * - Setting a key drops the changes below it. The tree also records when a key was deleted or appended, which gives the order of
 *   keys.
 * - A shift adds to an array's offset. Any other move lists the elements in their new order, and copies none. An element with
 *   unapplied changes keeps them, and records its position in the applied array.
 */
import { invariant } from "../../core/invariants.js";
import { headOf, rearrange, shiftOf } from "../values/arrays.js";
import { emptyLike } from "../values/capture.js";
import type { Change } from "../values/change.js";
import { unguarded } from "../values/read-only.js";
import { put } from "../values/state-tree.js";
import { ABSENT, isObject, type Kind, kindOfContainer, lookUp, withLength } from "../values/values.js";
import { KeyedList } from "./keyed-list.js";

interface Clock {
  /** The tick of the last applied entry. */
  readonly applied: number;
}

/** What has happened to one key of a container. The key of an element is its index plus the array's offset. */
class PendingMember {
  key: unknown;
  next: PendingMember | null = null;
  /** ABSENT if the key was deleted. */
  value: unknown = ABSENT;
  setAt = 0;
  /** When the key was deleted or appended. */
  movedAt = 0;
  inside: Pending | null = null;
  /** An element's key before each entry that moves it together with the changes inside it. */
  origins: { readonly tick: number; readonly key: number }[] | null = null;

  constructor(key: unknown) {
    this.key = key;
  }

  /** The key of such an element in the stored array, until its moves are applied. */
  originAfter(applied: number): number | undefined {
    const { origins } = this;
    if (origins === null) return undefined;
    while (origins[0] !== undefined && origins[0].tick <= applied) origins.shift();
    return origins[0]?.key;
  }
}

/** The elements after a move, and the array's offset at that time. */
interface Moved {
  readonly tick: number;
  readonly offset: number;
  readonly elements: readonly unknown[];
}

/** The changes to one container and those inside it. Appended keys are listed in their order. */
export class Pending extends KeyedList<PendingMember> {
  readonly clock: Clock;
  /** The latest change at any depth, the latest one to the container's own members, and the latest one to its keys. */
  changedAt = 0;
  editedAt = 0;
  reorderedAt = 0;
  /** The size of a map, set or array. Null if it is that of the stored container. */
  size: number | null = null;
  /** How many elements have been shifted off an array. */
  offset = 0;
  readonly #createdAt: number;
  /** The offset before each entry that shifts. */
  #shifts: { readonly tick: number; readonly offset: number }[] | null = null;
  #moved: Moved | null = null;

  constructor(clock: Clock, tick: number) {
    super();
    this.clock = clock;
    this.#createdAt = tick;
  }

  /** Whether the container's own members differ from the stored ones. */
  get isEdited(): boolean {
    return this.editedAt > this.clock.applied;
  }

  get isReordered(): boolean {
    return this.reorderedAt > this.clock.applied;
  }

  /** The latest move other than a shift, until it is applied. */
  get moved(): Moved | null {
    return this.#moved !== null && this.#moved.tick > this.clock.applied ? this.#moved : null;
  }

  /** The changes inside a member. */
  inside(key: unknown): Pending | null {
    const inside = this.find(key)?.inside ?? null;
    return inside !== null && inside.changedAt > this.clock.applied ? inside : null;
  }

  shift(count: number, tick: number): void {
    this.#shifts ??= [];
    if (this.#shifts.at(-1)?.tick !== tick) this.#shifts.push({ tick, offset: this.offset });
    this.offset += count;
  }

  /**
   * Lists the elements in their new order. Applying earlier entries changes or replaces the elements that they touch, and those can be
   * too large to copy. They therefore keep their changes, and are looked up in the stored array each time.
   */
  move(stored: readonly unknown[], change: Change, tick: number): void {
    const { offset, moved } = this;
    const { applied } = this.clock;
    const elements = new Elements(stored, this).list();
    for (let member = this.first; member !== null; member = member.next) {
      const key = member.key as number;
      if (key < offset || key >= offset + elements.length || (member.inside?.changedAt ?? 0) <= applied) continue;
      // The stored array may lack the element until the previous move is applied.
      if (moved !== null && member.setAt <= applied && member.originAfter(applied) === undefined) {
        member.value = elements[key - offset];
        member.setAt = moved.tick;
      }
      member.origins ??= [];
      if (member.origins.at(-1)?.tick !== tick) member.origins.push({ tick, key });
      elements[key - offset] = member;
    }
    rearrange(elements, change);
    for (const member of change.members) elements[Number(member[0])] = member[1];
    this.retain(() => false);
    for (let index = 0; index < elements.length; index += 1) {
      const member = elements[index];
      if (!(member instanceof PendingMember)) continue;
      member.key = index + offset;
      this.add(member);
    }
    this.#moved = { tick, offset, elements };
  }

  /** How many of the shifted elements the stored array still has. */
  unappliedShift(): number {
    const shifts = this.#shifts;
    if (shifts === null) return 0;
    while (shifts[0] !== undefined && shifts[0].tick <= this.clock.applied) shifts.shift();
    return this.offset - (shifts[0]?.offset ?? this.offset);
  }

  sweep(): void {
    const { applied } = this.clock;
    this.#moved = this.moved;
    if (this.#createdAt <= applied) this.retain((member) => sweep(member, applied));
  }
}

/** Frees what has expired, and returns whether anything remains. */
function sweep(member: PendingMember, applied: number): boolean {
  if (member.setAt <= applied) member.value = ABSENT;
  if (member.inside !== null && member.inside.changedAt > applied) member.inside.sweep();
  else member.inside = null;
  return member.setAt > applied || member.inside !== null || member.originAfter(applied) !== undefined;
}

export class PendingTree implements Clock {
  applied = 0;
  /** The tick of the entry that is being filled. */
  tick = 1;
  readonly #top = new PendingMember(null);

  /** The changes inside the root. */
  get changes(): Pending | null {
    const { inside } = this.#top;
    return inside !== null && inside.changedAt > this.applied ? inside : null;
  }

  /** Makes a change visible. Like `StateTree.apply`, it follows the path through the earlier changes. */
  stage(root: object, change: Change): void {
    const { path } = change;
    let holder = this.#top;
    let container: unknown = root;
    for (let depth = 0; depth < path.length; depth += 1) {
      const parent = this.#enter(holder);
      const key = Array.isArray(container) ? Number(path[depth]) + parent.offset : path[depth];
      holder = parent.find(key) ?? parent.add(new PendingMember(key));
      if (holder.setAt > this.applied) container = holder.value;
      else if (Array.isArray(container)) container = new Elements(container, parent).at(Number(path[depth]));
      else container = container instanceof Map ? container.get(key) : (container as Record<string, unknown>)[key as string];
      if (!isObject(container)) invariant(false, "an unapplied change has a container", `at a depth of ${path.length}`);
      container = unguarded(container);
    }
    const pending = this.#enter(holder);
    pending.editedAt = this.tick;
    if (!Array.isArray(container)) return this.#edit(pending, container as object, change);
    const shift = shiftOf(change);
    const isMove = shift === 0 && (change.moves?.length ?? 0) > 0;
    if (shift > 0) pending.shift(shift, this.tick);
    if (isMove) pending.move(container, change, this.tick);
    pending.size = change.length;
    if (isMove) return;
    for (const member of change.members) {
      const key = Number(member[0]) + pending.offset;
      this.#set(pending.find(key) ?? pending.add(new PendingMember(key)), member[1]);
    }
  }

  /** Frees what has expired. Correctness does not depend on it. */
  sweep(): void {
    sweep(this.#top, this.applied);
  }

  #enter(holder: PendingMember): Pending {
    if (holder.inside === null || holder.inside.changedAt <= this.applied) holder.inside = new Pending(this, this.tick);
    holder.inside.changedAt = this.tick;
    return holder.inside;
  }

  #edit(pending: Pending, container: object, { deleted, members }: Change): void {
    const kind = kindOfContainer(container);
    let growth = -deleted.length;
    for (const key of deleted) {
      const member = pending.find(key) ?? pending.add(new PendingMember(key));
      this.#set(member, ABSENT);
      member.movedAt = pending.reorderedAt = this.tick;
    }
    for (const each of members) {
      const key = each[0];
      let member = pending.find(key);
      if ((member !== undefined && member.setAt > this.applied ? member.value : lookUp(kind, container, key)) === ABSENT) {
        member = pending.add(new PendingMember(key));
        member.movedAt = pending.reorderedAt = this.tick;
        growth += 1;
      }
      this.#set(member ?? pending.add(new PendingMember(key)), each[1]);
    }
    if (kind !== "object") pending.size = sizeAfter(container, pending) + growth;
  }

  #set(member: PendingMember, value: unknown): void {
    member.value = value;
    member.setAt = this.tick;
    member.inside = null;
  }
}

// ---- Reading a stored container through its changes ----

/** The size of a map or set. */
export function sizeAfter(stored: object, pending: Pending | null): number {
  return pending?.size ?? (stored as Set<unknown>).size;
}

/** A member of an object, map or set, or ABSENT. */
export function memberAfter(kind: Kind, stored: object, pending: Pending | null, key: unknown): unknown {
  if (pending?.isEdited === true) {
    const member = pending.find(key);
    if (member !== undefined && member.setAt > pending.clock.applied) return member.value;
  }
  return lookUp(kind, stored, key);
}

/** The keys of an object, map or set: those that have kept their position, and then the appended ones. */
export function keysAfter(stored: object, pending: Pending | null): Iterable<unknown> {
  const keys = stored instanceof Map || stored instanceof Set ? stored.keys() : Object.keys(unguarded(stored));
  return pending?.isReordered === true ? reordered(keys, pending) : keys;
}

function* reordered(keys: Iterable<unknown>, pending: Pending): Generator<unknown, void> {
  const { applied } = pending.clock;
  for (const key of keys) if ((pending.find(key)?.movedAt ?? 0) <= applied) yield key;
  for (let member = pending.first; member !== null; member = member.next)
    if (member.movedAt > applied && member.value !== ABSENT) yield member.key;
}

/** The elements of an array. With changes, it is valid until an entry is staged or applied. */
export class Elements {
  readonly length: number;
  readonly #array: readonly unknown[];
  readonly #pending: Pending | null;
  readonly #shift: number;
  /** The array's head, and its stored length when that was looked up. Removing the head changes both. */
  #head: number;
  #storedLength: number;

  constructor(stored: readonly unknown[], pending: Pending | null) {
    this.#head = headOf(stored);
    this.length = pending?.size ?? stored.length - this.#head;
    this.#array = stored;
    this.#pending = pending?.isEdited === true ? pending : null;
    this.#shift = pending?.unappliedShift() ?? 0;
    this.#storedLength = stored.length;
  }

  at(index: number): unknown {
    if (index < 0 || index >= this.length) return undefined;
    const pending = this.#pending;
    let position = index + this.#shift;
    if (pending !== null) {
      const key = index + pending.offset;
      const member = pending.find(key);
      if (member !== undefined && member.setAt > pending.clock.applied) return member.value;
      const { moved } = pending;
      if (moved !== null) {
        const origin = member?.originAfter(pending.clock.applied);
        if (origin === undefined) return moved.elements[key - moved.offset];
        position += origin - key;
      }
    }
    if (this.#array.length !== this.#storedLength) [this.#head, this.#storedLength] = [headOf(this.#array), this.#array.length];
    return this.#array[position + this.#head];
  }

  list(): unknown[] {
    const list = withLength(this.length);
    for (let index = 0; index < list.length; index += 1) list[index] = this.at(index);
    return list;
  }
}

/** A value with its changes. The containers that have changes are copies, and all others are shared. */
export function viewOf(stored: unknown, pending: Pending | null): unknown {
  if (pending === null) return stored;
  const kind = kindOfContainer(stored as object);
  if (kind === "array") {
    const list = new Elements(stored as unknown[], pending).list();
    for (let member = pending.first; member !== null; member = member.next) {
      const index = (member.key as number) - pending.offset;
      if (index >= 0 && index < list.length) list[index] = viewOf(list[index], pending.inside(member.key));
    }
    return list;
  }
  const copy = emptyLike(stored as object);
  for (const key of keysAfter(stored as object, pending))
    put(copy, key, viewOf(memberAfter(kind, stored as object, pending, key), pending.inside(key)));
  return copy;
}
