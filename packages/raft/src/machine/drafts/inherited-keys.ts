/**
 * Fails a command that has read a key that an object only inherits, and has then stored that key. For the word "constructor",
 * `counts[word] = (counts[word] ?? 0) + 1` would commit the source of a function.
 */
import { shown } from "../../runtime/api/given-options.js";
import { hasMember, InvalidValue, kindOf, memberOf } from "../values/values.js";
import type { Draft } from "./draft.js";

/** `reads` has the inherited keys that were read from each object. Throws InvalidValue. */
export function checkInheritedKeys(reads: ReadonlyMap<Draft, ReadonlySet<string>>): void {
  for (const [draft, keys] of reads) {
    // The command may have stored the key in a copy, as in `state.counts = { ...state.counts, [word]: count }`.
    const successor = inPlaceOf(draft);
    const isNew = kindOf(successor) === "object" && draft.scope.draftOf(successor) === undefined;
    for (const key of keys)
      if (draft.has(key) || (isNew && Object.hasOwn(successor as object, key)))
        throw new InvalidValue(
          `it read the key ${shown(key)}, which ${draft.path} inherits like every object, and then stored that key: use a Map for keys that callers choose`,
        );
  }
}

/** The value that is now at the draft's original path. */
function inPlaceOf({ parent, key, view }: Draft): unknown {
  if (parent === null) return view;
  const container = inPlaceOf(parent) as object;
  return kindOf(container) !== null && hasMember(container, key) ? memberOf(container, key) : undefined;
}
