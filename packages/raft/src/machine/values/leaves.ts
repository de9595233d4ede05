/** Copies and compares the values of a state that are not containers. Only dates and bytes can be handled without the codec. */
import type { MachineCodec } from "./codec.js";
import { writableLeaf } from "./read-only.js";
import { decode } from "./round-trip.js";
import { isObject } from "./values.js";

/** Returns any other leaf unchanged. */
export function copyDateOrBytes(leaf: object): object {
  const prototype = Reflect.getPrototypeOf(leaf);
  if (prototype === Date.prototype) return new Date((leaf as Date).getTime());
  if (prototype === Buffer.prototype) return Buffer.from(new Uint8Array(leaf as Buffer).buffer);
  return prototype === Uint8Array.prototype ? new Uint8Array(leaf as Uint8Array) : writableLeaf(leaf);
}

export function copyLeaf(codec: MachineCodec, leaf: object): unknown {
  const copy = copyDateOrBytes(leaf);
  return copy === leaf ? (decode(codec, codec.encode([leaf])) as [unknown])[0] : copy;
}

/** Detects a Date or bytes that a command has only read. Other leaves cannot be compared, because they may have private fields. */
export function isSameLeaf(value: unknown, original: unknown): boolean {
  if (!isObject(value) || !isObject(original)) return false;
  const prototype = Reflect.getPrototypeOf(value);
  if (prototype !== Reflect.getPrototypeOf(writableLeaf(original))) return false;
  if (prototype === Date.prototype) return Object.is((value as Date).getTime(), (original as Date).getTime());
  const isBytes = prototype === Uint8Array.prototype || prototype === Buffer.prototype;
  return isBytes && Buffer.compare(value as Uint8Array, original as Uint8Array) === 0;
}

/** These values are immutable, and their text says all about them. */
export function isTemporal(leaf: object): leaf is { toJSON(): string } {
  return Object.prototype.toString.call(leaf).startsWith("[object Temporal.");
}
