/**
 * Copies and compares the values of a state that are not containers. Only dates, which include Temporal values, and bytes can be
 * handled without the codec.
 */

import type { MachineCodec } from "./codec.js";
import { writableLeaf } from "./read-only.js";
import { decode } from "./round-trip.js";
import { copyTemporal, temporalText, temporalTypeOf } from "./temporal.js";
import { isObject } from "./values.js";

/** Returns any other leaf unchanged. */
export function copyDateOrBytes(leaf: object): object {
  const prototype = Reflect.getPrototypeOf(leaf);
  if (prototype === Date.prototype) return new Date((leaf as Date).getTime());
  if (prototype === Buffer.prototype) return Buffer.from(new Uint8Array(leaf as Buffer).buffer);
  if (prototype === Uint8Array.prototype) return new Uint8Array(leaf as Uint8Array);
  const date = writableLeaf(leaf);
  return date === leaf ? copyTemporal(leaf) : date;
}

export function copyLeaf(codec: MachineCodec, leaf: object): unknown {
  const copy = copyDateOrBytes(leaf);
  return copy === leaf ? (decode(codec, codec.encode([leaf])) as [unknown])[0] : copy;
}

/** Detects a date or bytes that a command has only read. Other leaves cannot be compared, because they may have private fields. */
export function isSameLeaf(value: unknown, original: unknown): boolean {
  if (!isObject(value) || !isObject(original)) return false;
  const prototype = Reflect.getPrototypeOf(value);
  if (prototype !== Reflect.getPrototypeOf(writableLeaf(original))) return false;
  if (prototype === Date.prototype) return Object.is((value as Date).getTime(), (original as Date).getTime());
  if (prototype === Uint8Array.prototype || prototype === Buffer.prototype)
    return Buffer.compare(value as Uint8Array, original as Uint8Array) === 0;
  return prototype !== Object.prototype && temporalTypeOf(value) !== null && temporalText(value) === temporalText(original);
}

/** Unlike `temporalTypeOf`, this also accepts the immutable values of a polyfill that is not installed as the global. */
export function isTemporal(leaf: object): leaf is { toJSON(): string } {
  return Object.prototype.toString.call(leaf).startsWith("[object Temporal.");
}
