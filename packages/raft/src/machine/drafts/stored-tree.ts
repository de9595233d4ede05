/** Checks what a command or migration has stored in the state: a tree of containers that their lists of members describe fully. */

import { NONE } from "../values/change.js";
import type { Inspector } from "../values/copier.js";
import { localized } from "../values/realms.js";
import type { Member } from "../values/round-trip.js";
import {
  appended,
  checkDepth,
  checkShape,
  hasOnlyFields,
  InvalidValue,
  isObject,
  type Kind,
  keysIn,
  keysOf,
  kindOf,
  memberOf,
  pathTo,
} from "../values/values.js";
import type { Draft, Scope } from "./draft.js";
import { keysOfView } from "./targets.js";

/** Visiting this many containers takes a few milliseconds. */
const CONTAINERS_PER_STEP = 4096;

/** A container whose members are being visited. */
interface Frame {
  readonly container: object;
  readonly kind: Kind;
  /** Null for an array. */
  readonly keys: readonly unknown[] | null;
  readonly length: number;
  next: number;
}

/**
 * Calls `visit` for a container and those inside it, parents first. It descends where `visit` returns true, and yields between slices
 * of the work. A path is valid only during its visit.
 */
function* walk(
  root: unknown,
  rootPath: () => string,
  visit: (container: object, path: () => string) => boolean,
): Generator<null, void> {
  const stack: Frame[] = [];
  const path = (): string => stack.reduce((outer, frame) => pathTo(outer, frame.kind, keyAt(frame, frame.next - 1)), rootPath());
  for (let value = root, count = 1; isObject(value); value = nextObject(stack), count += 1) {
    if (count % CONTAINERS_PER_STEP === 0) yield null;
    const container = localized(value);
    const kind = kindOf(container);
    if (kind === null || !visit(value, path)) continue;
    checkDepth(stack.length, "the state");
    if (kind === "set") continue;
    const keys = kind === "array" ? null : keysIn(container);
    stack.push({ container, kind, keys, length: (keys ?? (container as unknown[])).length, next: 0 });
  }
}

function keyAt({ keys }: Frame, index: number): unknown {
  return keys === null ? index : keys[index];
}

/** Advances to the next member that is an object, if there is one. */
function nextObject(stack: Frame[]): object | null {
  for (; stack.length > 0; stack.pop()) {
    const frame = stack[stack.length - 1] as Frame;
    while (frame.next < frame.length) {
      const member = memberOf(frame.container, keyAt(frame, frame.next++));
      if (isObject(member)) return member;
    }
  }
  return null;
}

/**
 * Collects the containers of a new state. One that is in two places would become two copies, so that a later change through one place
 * would not reach the other. That makes no difference for a frozen container, provided that those inside it are frozen too.
 */
class StoredTree {
  readonly containers = new Set<object>();
  /** The first container that was added twice, and its second path. */
  shared: { readonly container: object; readonly path: string } | null = null;
  /** The frozen containers whose members have been visited twice. */
  #revisited: Set<object> | null = null;
  readonly #known: StoredTree["shared"];

  /** Paths are too costly to keep, so a second pass, which knows the shared container, finds its first path. */
  constructor(known: StoredTree["shared"] = null) {
    this.#known = known;
  }

  /** Returns whether the container's members must be visited. */
  add(container: object, path: () => string): boolean {
    if (container === this.#known?.container) throw sharedError(path(), this.#known.path);
    if (this.shared !== null) return false;
    const count = this.containers.size;
    if (this.containers.add(container).size > count) return true;
    if (!Object.isFrozen(container)) {
      this.shared = { container, path: path() };
      return false;
    }
    this.#revisited ??= new Set();
    const isThird = this.#revisited.has(container);
    this.#revisited.add(container);
    return !isThird;
  }
}

function sharedError(first: string, second: string): InvalidValue {
  return new InvalidValue(
    `${first} and ${second} are the same object, but the state must be a tree: store an ID in one place, or use plainCopy if you want a copy`,
  );
}

/** Throws InvalidValue unless a whole state can be stored. Returns its containers, and yields between slices of the work. */
export function* checkState(
  root: object,
  name = "state",
  known: StoredTree["shared"] = null,
): Generator<null, ReadonlySet<object>> {
  const tree = new StoredTree(known);
  const visit = (container: object, path: () => string): boolean => {
    checkShape(localized(container), path);
    return tree.add(container, path);
  };
  yield* walk(root, () => name, visit);
  return tree.shared === null ? tree.containers : yield* checkState(root, name, tree.shared);
}

/**
 * Like `checkState`, for what a command has stored. It sees the containers while they are copied, which suffices to accept nearly every
 * command. Only if it has a doubt does it walk them again, with their paths.
 */
export class Placements implements Inspector {
  readonly keysOf = keysOfView;
  readonly #scope: Scope;
  /** The members that the function has stored in a container, or the copy with which it has replaced that. */
  #placed: { readonly draft: Draft; readonly members: readonly Member[]; readonly copy?: object }[] | null = null;
  #seen: object[] | null = null;
  /** The drafts among those. */
  #moved: Draft[] | null = null;
  #hasDoubt = false;

  constructor(scope: Scope) {
    this.#scope = scope;
  }

  addMembers(draft: Draft, members: readonly Member[]): void {
    this.#placed = appended(this.#placed, { draft, members });
  }

  addCopy(draft: Draft, copy: object): void {
    this.#placed = appended(this.#placed, { draft, members: NONE, copy });
    this.#seen = appended(this.#seen, copy);
  }

  see(container: object, isRecord = false): void {
    this.#seen = appended(this.#seen, container);
    const draft = this.#scope.draftOf(container);
    if (draft !== undefined) this.#moved = appended(this.#moved, draft);
    else if (isRecord) this.#hasDoubt ||= !hasOnlyFields(container);
    else if (!Array.isArray(container)) this.#hasDoubt ||= keysOf(container).length > 0;
  }

  miss(): void {
    this.#hasDoubt = true;
  }

  /** Throws InvalidValue. Call this after the changes have been collected. */
  check(): void {
    const seen = this.#seen ?? NONE;
    const hasRepeats = seen.length > 1 && new Set(seen).size < seen.length;
    if (this.#hasDoubt || hasRepeats || this.#moved?.some(isStillStored) === true) this.#walk(null);
  }

  #walk(known: StoredTree["shared"]): void {
    const tree = new StoredTree(known);
    const visit = (container: object, path: () => string): boolean => {
      const draft = this.#scope.draftOf(container);
      if (draft === undefined) checkShape(localized(container), path);
      else if (isStillStored(draft)) throw sharedError(draft.path, path());
      return tree.add(container, path);
    };
    for (const { draft, copy } of this.#placed ?? NONE) if (copy !== undefined) tree.add(copy, () => draft.path);
    for (const { draft, members } of this.#placed ?? NONE)
      for (const member of members)
        if (isObject(member[1])) finished(walk(member[1], () => pathTo(draft.path, draft.kind, member[0]), visit));
    if (tree.shared !== null) this.#walk(tree.shared);
  }
}

function isStillStored(draft: Draft): boolean {
  return !draft.isPatched && isInState(draft);
}

/** Runs sliced work without pauses. */
export function finished<Result>(work: Generator<null, Result>): Result {
  for (let step = work.next(); ; step = work.next()) if (step.done === true) return step.value;
}

/** Whether the state still has the container, or the copy that it was patched into. */
function isInState(draft: Draft): boolean {
  return draft.parent === null || (draft.parent.holds(draft) && isInState(draft.parent));
}
