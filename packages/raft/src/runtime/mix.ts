/**
 * A 32-bit hash for comparing results between members. It runs for every command, so its cost is bounded: of a long input, it
 * reads only the length and both ends. It is part of the peer protocol, and must not change.
 */

/** How many bytes or characters are read at each end of a long input. */
const END_LENGTH = 128;

/** Adds a 32-bit integer to a hash. For a given hash, different integers give different results. */
export function mixed(hash: number, value: number): number {
  const product = Math.imul(hash ^ value, 0x9e3779b1);
  return ((product ^ (product >>> 15)) + 0x7f4a7c15) | 0;
}

export function mixedBytes(seed: number, bytes: Uint8Array): number {
  const { length } = bytes;
  let hash = mixed(seed, length);
  let at = 0;
  for (; at + 4 <= length; at += 4) {
    if (at === END_LENGTH) at = Math.max(at, length - END_LENGTH);
    const low = (bytes[at] as number) | ((bytes[at + 1] as number) << 8);
    hash = mixed(hash, low | ((bytes[at + 2] as number) << 16) | ((bytes[at + 3] as number) << 24));
  }
  for (; at < length; at += 1) hash = mixed(hash, bytes[at] as number);
  return hash;
}

export function mixedText(seed: number, text: string): number {
  const { length } = text;
  let hash = mixed(seed, length);
  let at = 0;
  for (; at + 2 <= length; at += 2) {
    if (at === END_LENGTH) at = Math.max(at, length - END_LENGTH);
    hash = mixed(hash, text.charCodeAt(at) | (text.charCodeAt(at + 1) << 16));
  }
  return at < length ? mixed(hash, text.charCodeAt(at)) : hash;
}
