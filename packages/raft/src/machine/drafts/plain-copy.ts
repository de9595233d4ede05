/** Turns a value that contains drafts into plain data. */

import { headOf } from "../values/arrays.js";
import type { MachineCodec } from "../values/codec.js";
import { copyDateOrBytes, copyLeaf } from "../values/leaves.js";
import { unguarded } from "../values/read-only.js";
import { copyTree, isObject, isOwnInLoop, kindOf, type Meter, shallowCopy } from "../values/values.js";
import { draftBehind } from "./targets.js";

interface Copyable {
  /** Both are undefined if the function could see anything else than the stored container. */
  copyIfUnchanged(meter?: Meter): unknown;
  readonly baseIfUnchanged: object | undefined;
}

/**
 * Returns a deep copy of a part of a machine's state, made of ordinary objects, arrays, maps and sets. Unlike the state, the copy
 * can be kept after the command or query has returned, and changing it does not change the state. Instances of other classes than
 * Date, Uint8Array and those of Temporal may be shared with the original.
 *
 * ```ts
 * state.history.push(plainCopy(state.current));
 * ```
 */
export function plainCopy<Value>(value: Value): Value {
  return copyOut(value, "the value", copyDateOrBytes);
}

/** `ownLeaf` gets the leaves that the user's function has created or already holds. */
export function copyOut<Value>(value: Value, path: string, ownLeaf: (leaf: object) => unknown, meter?: Meter): Value {
  // Copying the container itself is many times faster than reading it through proxies.
  const copyOther = (object: object): unknown =>
    kindOf(object) === null ? ownLeaf(object) : (draftBehind(object) as Copyable | undefined)?.copyIfUnchanged(meter);
  return copyTree(value, path, 0, copyOther, meter) as Value;
}

/** The container of the state that a value stands for, if it is an unchanged draft. */
export function storedBehind(value: object): object | undefined {
  return (draftBehind(value) as Copyable | undefined)?.baseIfUnchanged;
}

/** The state has been checked, so it has no cycles, getters, holes or symbols. `onContainer` can throw to stop the work. */
export function copyStored(codec: MachineCodec, stored: unknown, onContainer?: (container: object) => void): unknown {
  if (!isObject(stored)) return stored;
  const kind = kindOf(stored);
  if (kind === null) return copyLeaf(codec, stored);
  onContainer?.(stored);
  if (kind !== "object") return copyCollection(stored, (member) => copyStored(codec, member, onContainer));
  const copy = shallowCopy(unguarded(stored));
  for (const key in copy)
    if (isObject(copy[key]) && isOwnInLoop(copy, key)) copy[key] = copyStored(codec, copy[key], onContainer);
  return copy;
}

function copyCollection(stored: object, copyOf: (member: unknown) => unknown): object {
  if (Array.isArray(stored)) return stored.slice(headOf(stored)).map(copyOf);
  if (stored instanceof Set) return new Set(stored);
  return new Map(Array.from(stored as Map<unknown, unknown>, ([key, member]) => [key, copyOf(member)]));
}

/** Counts the keys and values of a stored container. */
export function addMembers(meter: Meter, container: object): void {
  if (Array.isArray(container))
    for (let index = headOf(container); index < container.length; index += 1) meter.add(container[index]);
  else if (container instanceof Set) for (const key of container) meter.add(key);
  else if (container instanceof Map) for (const [key, value] of container) addEntry(meter, key, value);
  else {
    const object = unguarded(container);
    for (const key in object) addEntry(meter, key, object[key as keyof object]);
  }
}

function addEntry(meter: Meter, key: unknown, value: unknown): void {
  meter.add(key);
  meter.add(value);
}
