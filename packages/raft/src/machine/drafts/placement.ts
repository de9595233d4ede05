/** Checks what a command or migration has stored in the state: a tree of containers that their lists of members describe fully. */

import { localized } from "../values/realms.js";
import { checkDepth, checkShape, keysIn, kindOf, memberOf, pathTo } from "../values/values.js";
import type { Draft } from "./draft.js";
import type { DraftScope } from "./scope.js";

/** Calls `visit` for a container and those inside it, parents first. It descends where `visit` returns true. */
export function* walk(
  value: unknown,
  path: () => string,
  visit: (container: object, path: () => string) => boolean,
  depth = 0,
): Generator<void, void> {
  const local = localized(value as object);
  const kind = kindOf(local);
  if (kind === null || !visit(value as object, path)) return;
  checkDepth(depth, "the state");
  yield;
  if (kind === "set") return;
  for (const key of keysIn(local)) {
    const member = memberOf(local, key);
    if (kindOf(localized(member)) !== null) yield* walk(member, () => pathTo(path(), kind, key), visit, depth + 1);
  }
}

/** Collects the containers of a new state. Throws InvalidValue for one that cannot be stored whole. */
export class Placement {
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

  /** Call this after `drafts.changes()`. */
  static of(drafts: DraftScope): Placement {
    const placement = new Placement();
    const visit = (container: object, path: () => string): boolean => {
      const draft = drafts.draftOf(container);
      if (draft === undefined) checkShape(localized(container), path);
      else if (isInState(draft)) return placement.add(container, path, true);
      return placement.add(container, path) && draft?.isChanged !== false;
    };
    for (const [draft, members] of drafts.placed ?? [])
      for (const [key, value] of members)
        if (kindOf(localized(value)) !== null) Array.from(walk(value, () => pathTo(draft.path, draft.kind, key), visit));
    return placement;
  }
}

function isInState(draft: Draft): boolean {
  return draft.parent === null || (draft.parent.holds(draft) && isInState(draft.parent));
}
