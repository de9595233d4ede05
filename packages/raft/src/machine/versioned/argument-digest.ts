/**
 * Recognizes a key that returns with other arguments. Equal values can have different bytes, so the digest is of decoded values, and
 * ignores the order of keys and members. Logs and snapshots store it, so it must not change.
 */
import { mixed } from "../../runtime/mix.js";
import type { MachineCodec } from "../values/codec.js";
import { isObject, kindOf } from "../values/values.js";

const SEEDS = [0x243f6a88, 0x13198a2e] as const;
const float = new DataView(new ArrayBuffer(8));

/** Returns 52 bits. */
export function digestOf(codec: MachineCodec, args: unknown): number {
  return (hashOf(codec, args, SEEDS[0]) >>> 12) * 2 ** 32 + (hashOf(codec, args, SEEDS[1]) >>> 0);
}

function hashOf(codec: MachineCodec, value: unknown, seed: number): number {
  if (typeof value === "string") return withText(mixed(seed, 1), value);
  if (typeof value === "number" && !Number.isNaN(value)) {
    float.setFloat64(0, value + 0);
    return mixed(mixed(mixed(seed, 2), float.getInt32(0)), float.getInt32(4));
  }
  if (!isObject(value)) return withText(mixed(seed, 3), String(value));
  const kind = kindOf(value);
  if (kind === null) return (value instanceof Uint8Array ? value : codec.encode([value])).reduce(mixed, mixed(seed, 4));
  if (kind === "array") return (value as unknown[]).reduce<number>((hash, each) => hashOf(codec, each, hash), mixed(seed, 5)) ^ 1;
  const start = mixed(seed, kind === "object" ? 6 : kind === "map" ? 7 : 8);
  let sum = 0;
  for (const [key, member] of kind === "object" ? Object.entries(value) : (value as Map<unknown, unknown>).entries())
    sum = (sum + hashOf(codec, member, hashOf(codec, key, start))) | 0;
  return mixed(start, sum);
}

function withText(seed: number, text: string): number {
  let hash = mixed(seed, text.length);
  for (let index = 0; index < text.length; index += 1) hash = mixed(hash, text.charCodeAt(index));
  return hash;
}
