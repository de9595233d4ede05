/** Enters in a draft what a function has changed in the real copy that it got instead of a proxy. */

import { checkShape, InvalidValue, keysIn, memberOf } from "../values/values.js";
import { ArrayDraft } from "./array-draft.js";
import type { Draft } from "./draft.js";
import { displacedKeys } from "./patch.js";

export function writeBack(draft: Draft): void {
  const copy = draft.view;
  if (Reflect.getPrototypeOf(copy) !== Reflect.getPrototypeOf(draft.base))
    throw new InvalidValue(`${draft.path} is a replicated ${draft.kind}, which does not support Object.setPrototypeOf`);
  checkShape(copy, () => draft.path);
  if (draft instanceof ArrayDraft) {
    draft.assign(copy as unknown[]);
    return;
  }
  const keys = keysIn(copy);
  for (const key of displacedKeys(draft.kind, [...draft.keys()], keys)) draft.delete(key);
  for (const key of keys) {
    const value = memberOf(copy, key);
    if (!draft.has(key) || !Object.is(draft.get(key), value)) draft.set(key, value);
  }
}
