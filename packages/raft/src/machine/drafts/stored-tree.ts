/** Checks what a command or migration has stored in the state: a tree of containers that their lists of members describe fully. */

import { localized } from "../values/realms.js";
import { checkDepth, checkShape, isObject, type Kind, keysIn, kindOf, memberOf, pathTo } from "../values/values.js";
import type { Draft } from "./draft.js";
import type { DraftScope } from "./scope.js";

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
export function* walk(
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

/** Collects the containers of a new state. Throws InvalidValue for one that cannot be stored whole. */
export class StoredTree {
  readonly containers = new Set<object>();
  /** Describes the first container that is in two places, if any. */
  alias: string | null = null;

  /** Returns whether the container is new. */
  add(container: object, path: () => string, isElsewhere = this.containers.has(container)): boolean {
    this.containers.add(container);
    if (isElsewhere)
      this.alias ??= `${path()} is an object that is also in another place in the state. Each place gets its own copy, so later changes to one do not reach the other: store an ID instead, or use plainCopy if you want a copy`;
    return !isElsewhere;
  }

  /** Checks what a command has stored, and returns the `alias`. Call this after `drafts.changes()`. */
  static check(drafts: DraftScope): string | null {
    if (drafts.placed === null || drafts.placed.length === 0) return null;
    const tree = new StoredTree();
    const visit = (container: object, path: () => string): boolean => {
      const draft = drafts.draftOf(container);
      if (draft === undefined) checkShape(localized(container), path);
      else if (!draft.isPatched && isInState(draft)) return tree.add(container, path, true);
      // An array that was replaced may share elements with its replacement.
      return tree.add(container, path) && (draft?.isChanged !== false || (draft.isPatched && draft.kind === "array"));
    };
    for (const { draft, copy } of drafts.placed) if (copy !== undefined) tree.add(copy, () => draft.path);
    for (const { draft, members } of drafts.placed)
      for (const member of members)
        if (isObject(member[1])) for (const _ of walk(member[1], () => pathTo(draft.path, draft.kind, member[0]), visit));
    return tree.alias;
  }
}

/** Whether the state still has the container, or the copy that it was patched into. */
function isInState(draft: Draft): boolean {
  return draft.parent === null || (draft.parent.holds(draft) && isInState(draft.parent));
}
