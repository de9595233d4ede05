/**
 * Gives a long query the records of a read-only state without proxies, which would make its scan tens of times slower.
 *
 * A frozen object or array cannot be changed, so the query can have the original. Anything else in a record, such as a Date, is
 * copied, and so are the containers that lead to it. Copies that cannot be frozen are checked for changes after the query.
 */

import type { MachineCodec } from "../values/codec.js";
import { copyDateOrBytes, copyLeaf, isSameLeaf } from "../values/leaves.js";
import { isReadOnlyDate, writableLeaf } from "../values/read-only.js";
import { isObject, isOwnInLoop, kindOf, shallowCopy } from "../values/values.js";

/** A larger value keeps its proxy, so that the cost of reading it does not depend on its size. */
const MAX_VALUES = 256;
const TOO_LARGE = Symbol("too large");

let budget = 0;

/** Each writable copy that a query has received, followed by a value with its original contents. */
export type Copies = object[];

/** Returns the value itself, a copy that shares only frozen parts with it, or undefined if it needs a proxy. */
export function frozenOrCopy(codec: MachineCodec, value: object, copies: Copies): object | undefined {
  budget = MAX_VALUES;
  const { length } = copies;
  const result = shared(codec, value, copies);
  if (result !== TOO_LARGE) return result as object;
  copies.length = length;
  return undefined;
}

export function areUnchanged(copies: Copies): boolean {
  for (let index = 0; index < copies.length; index += 2)
    if (!isUnchanged(copies[index] as object, copies[index + 1] as object)) return false;
  return true;
}

function isUnchanged(copy: object, original: object): boolean {
  if (copy instanceof Date) return Object.is(copy.getTime(), (original as Date).getTime());
  if (!(copy instanceof Map || copy instanceof Set)) return isSameLeaf(copy, original);
  const before = original as typeof copy;
  return copy.size === before.size && areSame(copy.keys(), before.keys()) && areSame(copy.values(), before.values());
}

function areSame(values: Iterable<unknown>, others: Iterator<unknown>): boolean {
  for (const value of values) if (!Object.is(value, others.next().value)) return false;
  return true;
}

function noted(copies: Copies, copy: object, original: object): object {
  copies.push(copy, original);
  return copy;
}

function shared(codec: MachineCodec, value: unknown, copies: Copies): unknown {
  if (!isObject(value)) return value;
  // Most values are plain objects or dates, and these checks take a fraction of the time of `kindOf` and `copyLeaf`.
  if (value.constructor === Object && !Object.isExtensible(value))
    return sharedObject(codec, value as Record<string, unknown>, copies);
  const date = writableLeaf(value);
  if (date !== value) return noted(copies, date, value);
  const kind = kindOf(value);
  if (kind === null) {
    const copy = copyDateOrBytes(value);
    return copy === value ? copyLeaf(codec, value) : noted(copies, copy, value);
  }
  if (kind === "object")
    return Object.isExtensible(value) ? TOO_LARGE : sharedObject(codec, value as Record<string, unknown>, copies);
  budget -= kind === "array" ? (value as unknown[]).length : (value as Set<unknown>).size;
  if (budget < 0 || Object.isExtensible(value)) return TOO_LARGE;
  if (kind === "set") return noted(copies, new Set(value as Set<unknown>), value);
  if (kind === "array") return sharedArray(codec, value as unknown[], copies);
  const map = new Map<unknown, unknown>();
  let hasCopies = false;
  for (const [key, member] of value as Map<unknown, unknown>) {
    const result = shared(codec, member, copies);
    if (result === TOO_LARGE) return TOO_LARGE;
    hasCopies ||= result !== member;
    map.set(key, result);
  }
  return noted(copies, map, hasCopies ? new Map(map) : value);
}

function sharedObject(codec: MachineCodec, object: Record<string, unknown>, copies: Copies): unknown {
  let copy = object;
  for (const key in object) {
    budget -= 1;
    if (budget < 0) return TOO_LARGE;
    const member = object[key];
    if (!isObject(member) || !isOwnInLoop(object, key)) continue;
    const result = isReadOnlyDate(member) ? noted(copies, new Date(member.getTime()), member) : shared(codec, member, copies);
    if (result === TOO_LARGE) return TOO_LARGE;
    if (result === member) continue;
    if (copy === object) copy = shallowCopy(object);
    copy[key] = result;
  }
  return copy === object ? object : Object.freeze(copy);
}

function sharedArray(codec: MachineCodec, array: unknown[], copies: Copies): unknown {
  let copy = array;
  for (let index = 0; index < array.length; index += 1) {
    const result = shared(codec, array[index], copies);
    if (result === TOO_LARGE) return TOO_LARGE;
    if (Object.is(result, array[index])) continue;
    if (copy === array) copy = [...array];
    copy[index] = result;
  }
  return copy === array ? array : Object.freeze(copy);
}
