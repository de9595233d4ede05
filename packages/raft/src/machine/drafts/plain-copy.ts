/** Turns a value that contains drafts into plain data. */

import { headOf } from "../values/arrays.js";
import { copyDateOrBytes, copyLeaf } from "../values/leaves.js";
import { unguarded } from "../values/read-only.js";
import { copyTree, isObject, isOwnInLoop, kindOf, shallowCopy } from "../values/values.js";
import type { Scope } from "./draft.js";
import { draftOfView } from "./views.js";

/**
 * Returns a deep copy of a part of a machine's state, made of ordinary objects, arrays, maps and sets. Unlike the state, the copy
 * can be kept after the command or query has returned, and changing it does not change the state. Instances of other classes than
 * Date and Uint8Array may be shared with the original.
 *
 * ```ts
 * state.history.push(plainCopy(state.current));
 * ```
 */
export function plainCopy<Value>(value: Value): Value {
  return copyOut(value, "the value", copyDateOrBytes);
}

/** `ownLeaf` gets the leaves that the user's function has created or already holds. */
export function copyOut<Value>(value: Value, path: string, ownLeaf: (leaf: object) => unknown): Value {
  return copyTree(value, path, 0, (object) => {
    if (kindOf(object) === null) return ownLeaf(object);
    const draft = draftOfView(object);
    if (draft?.scope.isAsStored(draft) !== true) return undefined;
    // Copying the container itself is many times faster than reading it through proxies.
    draft.scope.count(draft);
    return copyStored(draft.scope, draft.base);
  }) as Value;
}

/** The state has been checked, so it has no cycles, getters, holes or symbols. */
function copyStored(scope: Scope, stored: unknown): unknown {
  if (!isObject(stored)) return stored;
  const kind = kindOf(stored);
  if (kind === null) return copyLeaf(scope.codec, stored);
  scope.checkScan();
  if (kind === "set") return new Set(stored as Set<unknown>);
  if (kind === "array") return (stored as unknown[]).slice(headOf(stored)).map((member) => copyStored(scope, member));
  if (kind === "map")
    return new Map(Array.from(stored as Map<unknown, unknown>, ([key, member]) => [key, copyStored(scope, member)]));
  const copy = shallowCopy(unguarded(stored));
  for (const key in copy) if (isObject(copy[key]) && isOwnInLoop(copy, key)) copy[key] = copyStored(scope, copy[key]);
  return copy;
}
