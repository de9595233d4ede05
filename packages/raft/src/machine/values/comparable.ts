/** Prepares the results of a watch for `isDeepStrictEqual`, which ignores the order of keys, and cannot see private fields. */

import type { MachineCodec } from "./codec.js";
import { copyDateOrBytes, isTemporal } from "./leaves.js";
import { decode } from "./round-trip.js";
import { temporalText, temporalTypeOf } from "./temporal.js";
import { entriesOf, haveOneType, isObject, kindOf } from "./values.js";

/** Returns a copy in which every container is a list. A value that cannot be compared becomes one that equals no other. */
export function comparable(codec: MachineCodec, value: unknown): unknown {
  if (!isObject(value)) return typeof value === "function" ? Symbol() : value;
  const kind = kindOf(value);
  if (kind === null) return comparableLeaf(codec, value);
  const members = kind === "array" ? (value as unknown[]) : entriesOf(value).flat();
  return [kind, members.map((member) => comparable(codec, member))];
}

function comparableLeaf(codec: MachineCodec, leaf: object): unknown {
  // To `isDeepStrictEqual`, all Temporal values of one type are equal.
  if (isTemporal(leaf)) return [leaf.constructor, temporalTypeOf(leaf) === null ? leaf.toJSON() : temporalText(leaf)];
  const copy = copyDateOrBytes(leaf);
  if (copy !== leaf) return copy;
  if (ArrayBuffer.isView(leaf)) return [leaf.constructor, new Uint8Array(leaf.buffer, leaf.byteOffset, leaf.byteLength).slice()];
  try {
    // A codec that restores a class has encoded all that matters of its instances.
    const bytes = new Uint8Array(codec.encode([leaf]));
    return haveOneType(leaf, (decode(codec, bytes) as [unknown])[0]) ? ["encoded", bytes] : Symbol();
  } catch {
    return Symbol();
  }
}
