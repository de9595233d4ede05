/**
 * Gives a long query the records of a read-only state without proxies, which would make its scan tens of times slower.
 *
 * A frozen object or array cannot be changed, so the query can have the original. Anything else in a record, such as a Date, is
 * copied, and so are the containers that lead to it.
 */

import type { MachineCodec } from "../values/codec.js";
import { copyLeaf } from "../values/leaves.js";
import { isReadOnlyDate, writableLeaf } from "../values/read-only.js";
import { isObject, isOwnInLoop, kindOf, shallowCopy } from "../values/values.js";

/** A larger value keeps its proxy, so that the cost of reading it does not depend on its size. */
const MAX_VALUES = 256;
const TOO_LARGE = Symbol("too large");

let budget = 0;

/** Returns the value itself, a copy that shares only frozen parts with it, or undefined if it needs a proxy. */
export function frozenOrCopy(codec: MachineCodec, value: object): object | undefined {
  budget = MAX_VALUES;
  const result = shared(codec, value);
  return result === TOO_LARGE ? undefined : (result as object);
}

function shared(codec: MachineCodec, value: unknown): unknown {
  if (!isObject(value)) return value;
  // Most values are plain objects or dates, and these checks take a fraction of the time of `kindOf` and `copyLeaf`.
  if (value.constructor === Object && !Object.isExtensible(value)) return sharedObject(codec, value as Record<string, unknown>);
  const date = writableLeaf(value);
  if (date !== value) return date;
  const kind = kindOf(value);
  if (kind === null) return copyLeaf(codec, value);
  if (kind === "object") return Object.isExtensible(value) ? TOO_LARGE : sharedObject(codec, value as Record<string, unknown>);
  budget -= kind === "array" ? (value as unknown[]).length : (value as Set<unknown>).size;
  if (budget < 0 || Object.isExtensible(value)) return TOO_LARGE;
  if (kind === "set") return new Set(value as Set<unknown>);
  if (kind === "array") return sharedArray(codec, value as unknown[]);
  const map = new Map<unknown, unknown>();
  for (const [key, member] of value as Map<unknown, unknown>) {
    const result = shared(codec, member);
    if (result === TOO_LARGE) return TOO_LARGE;
    map.set(key, result);
  }
  return map;
}

function sharedObject(codec: MachineCodec, object: Record<string, unknown>): unknown {
  let copy = object;
  for (const key in object) {
    budget -= 1;
    if (budget < 0) return TOO_LARGE;
    const member = object[key];
    if (!isObject(member) || !isOwnInLoop(object, key)) continue;
    const result = isReadOnlyDate(member) ? new Date(member.getTime()) : shared(codec, member);
    if (result === TOO_LARGE) return TOO_LARGE;
    if (result === member) continue;
    if (copy === object) copy = shallowCopy(object);
    copy[key] = result;
  }
  return copy === object ? object : Object.freeze(copy);
}

function sharedArray(codec: MachineCodec, array: unknown[]): unknown {
  let copy = array;
  for (let index = 0; index < array.length; index += 1) {
    const result = shared(codec, array[index]);
    if (result === TOO_LARGE) return TOO_LARGE;
    if (Object.is(result, array[index])) continue;
    if (copy === array) copy = [...array];
    copy[index] = result;
  }
  return copy === array ? array : Object.freeze(copy);
}
