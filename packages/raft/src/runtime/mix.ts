/**
 * A 32-bit hash for comparing results between members. It runs for every command, so its cost is bounded: of a long input, it
 * reads only the length and both ends. It is part of the peer protocol, and must not change.
 */

/** How many bytes or characters are read at each end of a long input. */
const END_LENGTH = 64;
const MIN_VIEW_BYTES = 16;
const MULTIPLIER = 0x9e3779b1 | 0;

const scratch = new Uint8Array(2048);
const scratchView = new DataView(scratch.buffer);

/** Adds a 32-bit integer to a hash. For a given hash, different integers give different results. */
export function mixed(hash: number, value: number): number {
  const product = Math.imul(hash ^ value, MULTIPLIER);
  return ((product ^ (product >>> 15)) + 0x7f4a7c15) | 0;
}

export function mixedBytes(seed: number, bytes: Uint8Array): number {
  const { length } = bytes;
  let head = seed;
  let tail = length;
  if (length < MIN_VIEW_BYTES) {
    for (let at = 0; at < length; at += 1) head = (Math.imul(head, MULTIPLIER) + (bytes[at] as number)) | 0;
  } else {
    const view = viewOf(bytes);
    // Reading from both ends at once lets the processor overlap the multiplications.
    for (let at = 0; at < END_LENGTH && 2 * at < length; at += 4) {
      head = (Math.imul(head, MULTIPLIER) + view.getInt32(at, true)) | 0;
      tail = (Math.imul(tail, MULTIPLIER) + view.getInt32(length - 4 - at, true)) | 0;
    }
  }
  return mixed(mixed(0, head), tail);
}

/** Copying a short array is faster than creating a view of it. */
function viewOf(bytes: Uint8Array): DataView {
  if (bytes.length > scratch.length) return new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  scratch.set(bytes);
  return scratchView;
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
