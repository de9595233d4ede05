/** Enters in a draft what a function has changed in the real copy that it got instead of a proxy. */

import { arrayIndex, checkShape, InvalidValue, memberOf } from "../values/values.js";
import { ArrayDraft } from "./array-draft.js";
import type { Draft } from "./draft.js";

export function writeBack(draft: Draft): void {
  const copy = draft.view;
  if (Reflect.getPrototypeOf(copy) !== Reflect.getPrototypeOf(draft.base))
    throw new InvalidValue(`${draft.path} is a replicated ${draft.kind}, which does not support Object.setPrototypeOf`);
  checkShape(copy, () => draft.path);
  if (draft instanceof ArrayDraft) {
    draft.assign(copy as unknown[]);
    return;
  }
  const keys = draft.kind === "object" ? Object.keys(copy) : [...(copy as Set<unknown>).keys()];
  // An object sorts its integer keys, wherever they were added.
  const isSorted = (key: unknown): boolean => draft.kind === "object" && arrayIndex(key) >= 0;
  const ordered = keys.filter((key) => !isSorted(key));
  // A draft keeps its keys in place and appends new ones, so a key that has moved is deleted here, and set again below.
  let inPlace = 0;
  for (const key of [...draft.keys()]) {
    if (inPlace < ordered.length && Object.is(key, ordered[inPlace])) inPlace += 1;
    else if (!isSorted(key) || !Object.prototype.propertyIsEnumerable.call(copy, key as string)) draft.delete(key);
  }
  for (const key of keys) {
    const value = memberOf(copy, key);
    if (!draft.has(key) || !Object.is(draft.get(key), value)) draft.set(key, value);
  }
}
