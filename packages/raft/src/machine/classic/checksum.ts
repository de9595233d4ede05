/**
 * The checksum of what a command did, which members compare in order to detect divergence. It is computed from values and not from
 * their encoding, because a codec such as `v8.serialize` can give equal values different bytes. It is part of the peer protocol.
 */
import { mixed, mixedBytes, mixedText } from "../../runtime/mix.js";
import type { Change } from "../values/change.js";
import { defaultCodec, type MachineCodec } from "../values/codec.js";
import { isObject, kindOf } from "../values/values.js";

/** The wording of an error is not compared, because it can change with the program, its location on disk or the engine. */
export const REJECTED = 1;
export const FAILED = 2;

/** Bounds the cost for a large value: only this many of the values inside it are read. */
const MAX_VALUES = 64;

const TAG = { number: 1, object: 2, bytes: 3, date: 4, other: 5, deleted: 6 } as const;

const float = new DataView(new ArrayBuffer(8));
let budget = 0;

/** The terms are added up, so that the order in which a command touches the state does not matter. */
export function checksumOfChanges(changes: readonly Change[]): number {
  let sum = 0;
  for (const { path, deleted, members, length } of changes) {
    let container = length;
    for (const key of path) container = mixedValue(container, key);
    for (const key of deleted) sum = (sum + mixed(mixedValue(container, key), TAG.deleted)) | 0;
    for (const member of members) {
      budget = MAX_VALUES;
      sum = (sum + mixedValue(mixedValue(container, member[0]), member[1])) | 0;
    }
  }
  return sum;
}

/** The bytes of the default codec are canonical, and are faster to read than a result that contains drafts. */
export function withResult(checksum: number, codec: MachineCodec, result: unknown, bytes: Uint8Array): number {
  budget = MAX_VALUES;
  return codec === defaultCodec && isObject(result) ? mixedBytes(checksum, bytes) : mixedValue(checksum, result);
}

function mixedValue(hash: number, value: unknown): number {
  if (typeof value === "string") return mixedText(hash, value);
  if (typeof value === "number") return mixedNumber(mixed(hash, TAG.number), value);
  return isObject(value) ? mixedObject(hash, value) : mixedText(mixed(hash, TAG.other), String(value));
}

function mixedNumber(hash: number, value: number): number {
  if ((value | 0) === value) return mixed(hash, value);
  // NaN has many bit patterns.
  if (Number.isNaN(value)) return hash;
  float.setFloat64(0, value);
  return mixed(mixed(hash, float.getInt32(0)), float.getInt32(4));
}

function mixedObject(seed: number, value: object): number {
  const kind = kindOf(value);
  if (kind === null) return mixedLeaf(seed, value);
  let hash = mixed(seed, TAG.object);
  if (kind === "object") {
    for (const key of Object.keys(value)) {
      if (!spend()) break;
      hash = mixedValue(mixedText(hash, key), (value as Record<string, unknown>)[key]);
    }
    return hash;
  }
  hash = mixed(hash, kind === "array" ? (value as unknown[]).length : (value as Set<unknown>).size);
  for (const member of value as Iterable<unknown>) {
    if (!spend()) break;
    hash = mixedValue(hash, member);
  }
  return hash;
}

function spend(): boolean {
  budget -= 1;
  return budget >= 0;
}

/** Other leaves are opaque: an instance of a class may hold caches or IDs that legitimately differ between members. */
function mixedLeaf(hash: number, value: object): number {
  if (value instanceof Date) return mixedNumber(mixed(hash, TAG.date), value.getTime());
  return value instanceof Uint8Array ? mixedBytes(mixed(hash, TAG.bytes), value) : hash;
}
