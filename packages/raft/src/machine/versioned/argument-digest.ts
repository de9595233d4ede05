/**
 * Recognizes a key that returns with other arguments. Equal values can have different bytes, so the digest is of decoded values, and
 * ignores the order of keys and members. Logs and snapshots store it, so it must not change.
 */
import { mixed } from "../../runtime/mix.js";
import type { MachineCodec } from "../values/codec.js";
import { isObject, kindOf } from "../values/values.js";

const SEEDS = [0x243f6a88, 0x13198a2e] as const;
const EXACT = 2 ** 52;
const float = new DataView(new ArrayBuffer(8));

/**
 * Returns 52 bits, and above them whether the digest is exact. The digest of release 0.14.0 is not: it overlooks where nested arrays
 * end, and counts properties that are undefined. It remains for the keys that are stored before entry format 4.
 */
export function digestOf(codec: MachineCodec, args: unknown, isExact = true): number {
  const hashOf = (value: unknown, seed: number): number => {
    if (typeof value === "string") return withText(mixed(seed, 1), value);
    if (typeof value === "number" && !Number.isNaN(value)) {
      float.setFloat64(0, value + 0);
      return mixed(mixed(mixed(seed, 2), float.getInt32(0)), float.getInt32(4));
    }
    if (!isObject(value)) return withText(mixed(seed, 3), String(value));
    const kind = kindOf(value);
    if (kind === null) {
      const bytes = value instanceof Uint8Array ? value : codec.encode([value]);
      return bytes.reduce(mixed, startOf(seed, 4, bytes.length, isExact));
    }
    if (kind === "array") {
      const array = value as unknown[];
      return array.reduce<number>((hash, each) => hashOf(each, hash), startOf(seed, 5, array.length, isExact)) ^ 1;
    }
    const start = mixed(seed, kind === "object" ? 6 : kind === "map" ? 7 : 8);
    let [sum, count] = [0, 0];
    for (const [key, member] of kind === "object" ? Object.entries(value) : (value as Map<unknown, unknown>).entries()) {
      if (isExact && kind === "object" && member === undefined) continue;
      sum = (sum + hashOf(member, hashOf(key, start))) | 0;
      count += 1;
    }
    return isExact ? mixed(mixed(start, count), sum) : mixed(start, sum);
  };
  return (isExact ? EXACT : 0) + (hashOf(args, SEEDS[0]) >>> 12) * 2 ** 32 + (hashOf(args, SEEDS[1]) >>> 0);
}

export function isExactDigest(digest: number): boolean {
  return digest >= EXACT;
}

function startOf(seed: number, type: number, length: number, isExact: boolean): number {
  return isExact ? mixed(mixed(seed, type), length) : mixed(seed, type);
}

function withText(seed: number, text: string): number {
  let hash = mixed(seed, text.length);
  for (let index = 0; index < text.length; index += 1) hash = mixed(hash, text.charCodeAt(index));
  return hash;
}
