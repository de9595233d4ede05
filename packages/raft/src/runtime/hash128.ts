/**
 * The 128-bit MurmurHash3 variant for 32-bit arithmetic (x86_128), which its author, Austin Appleby, placed in the public domain.
 * In plain JavaScript it is faster than a table-driven checksum, and it also runs in browsers.
 *
 * It detects accidental differences of any size, but is not collision resistant. That is acceptable, because a malicious peer
 * could do worse.
 */

// Signed, so that V8 need not convert them in the loop.
const C1 = 0x239b961b | 0;
const C2 = 0xab0e9789 | 0;
const C3 = 0x38b34ae5 | 0;
const C4 = 0xa1e38b93 | 0;

export const HASH_BYTES = 16;

const rotate = (value: number, by: number): number => (value << by) | (value >>> (32 - by));
const scatter = (word: number, first: number, by: number, second: number): number =>
  Math.imul(rotate(Math.imul(word, first), by), second);

export function hash128(bytes: Uint8Array, seed = 0): Uint8Array {
  const whole = bytes.length - (bytes.length % HASH_BYTES);
  const state = new Int32Array(4).fill(seed);
  mixBlocks(new DataView(bytes.buffer, bytes.byteOffset, whole), whole, state);
  let [h1 = 0, h2 = 0, h3 = 0, h4 = 0] = state;
  // Pad the tail with zeros. The four words are no longer mixed with each other, so a zero word has no effect.
  const rest = new DataView(new ArrayBuffer(HASH_BYTES));
  for (let at = whole; at < bytes.length; at += 1) rest.setUint8(at - whole, bytes[at] ?? 0);
  h1 ^= scatter(rest.getInt32(0, true), C1, 15, C2);
  h2 ^= scatter(rest.getInt32(4, true), C2, 16, C3);
  h3 ^= scatter(rest.getInt32(8, true), C3, 17, C4);
  h4 ^= scatter(rest.getInt32(12, true), C4, 18, C1);
  return finish(h1 ^ bytes.length, h2 ^ bytes.length, h3 ^ bytes.length, h4 ^ bytes.length);
}

/** A separate function, with its state in a typed array, so that V8 keeps all values in 32-bit registers. */
function mixBlocks(view: DataView, length: number, state: Int32Array): void {
  let h1 = state[0] as number;
  let h2 = state[1] as number;
  let h3 = state[2] as number;
  let h4 = state[3] as number;
  for (let at = 0; at < length; at += HASH_BYTES) {
    h1 ^= scatter(view.getInt32(at, true), C1, 15, C2);
    h1 = (Math.imul((rotate(h1, 19) + h2) | 0, 5) + 0x561ccd1b) | 0;
    h2 ^= scatter(view.getInt32(at + 4, true), C2, 16, C3);
    h2 = (Math.imul((rotate(h2, 17) + h3) | 0, 5) + 0x0bcaa747) | 0;
    h3 ^= scatter(view.getInt32(at + 8, true), C3, 17, C4);
    h3 = (Math.imul((rotate(h3, 15) + h4) | 0, 5) + (0x96cd1c35 | 0)) | 0;
    h4 ^= scatter(view.getInt32(at + 12, true), C4, 18, C1);
    h4 = (Math.imul((rotate(h4, 13) + h1) | 0, 5) + 0x32ac3b17) | 0;
  }
  state[0] = h1;
  state[1] = h2;
  state[2] = h3;
  state[3] = h4;
}

function finish(a: number, b: number, c: number, d: number): Uint8Array {
  const sum = (a + b + c + d) | 0;
  const words = [sum, b + sum, c + sum, d + sum].map(avalanche) as [number, number, number, number];
  const all = (words[0] + words[1] + words[2] + words[3]) | 0;
  const hash = new DataView(new ArrayBuffer(HASH_BYTES));
  for (const [index, word] of words.entries()) hash.setInt32(4 * index, index === 0 ? all : (word + all) | 0, true);
  return new Uint8Array(hash.buffer);
}

/** Makes each input bit flip about half of the output bits. */
function avalanche(word: number): number {
  let mixed = word ^ (word >>> 16);
  mixed = Math.imul(mixed, 0x85ebca6b);
  mixed ^= mixed >>> 13;
  mixed = Math.imul(mixed, 0xc2b2ae35);
  return mixed ^ (mixed >>> 16);
}
