/** Turns a value that contains drafts into plain data. */

import { headOf } from "../values/arrays.js";
import { copyDateOrBytes, copyLeaf } from "../values/leaves.js";
import { copyTree, kindOf } from "../values/values.js";
import type { Scope } from "./draft.js";
import { draftOfView } from "./views.js";

/**
 * Returns a deep copy of a part of a machine's state, made of ordinary objects, arrays, maps and sets. Unlike the state, the copy
 * can be kept after the command or query has returned, and changing it does not change the state. Instances of other classes than
 * Date and Uint8Array may be shared with the original.
 *
 * @example
 * state.history.push(plainCopy(state.current));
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
    return copyStored(draft.scope, draft.base, path);
  }) as Value;
}

function copyStored(scope: Scope, stored: object, path: string): unknown {
  return copyTree(stored, path, 0, (member) => {
    if (kindOf(member) === null) return copyLeaf(scope.codec, member);
    scope.checkScan();
    const head = Array.isArray(member) ? headOf(member) : 0;
    return head === 0 ? undefined : copyStored(scope, (member as unknown[]).slice(head), path);
  });
}
