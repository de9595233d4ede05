/**
 * Keys as the index stores them: strings with one character (U+0000 to U+00FF) per byte. V8 stores such a string as one flat
 * object and compares it natively, in the same order as the bytes. A typed array would need about a hundred bytes per key, and
 * would be slow to compare.
 */

/** Sorts after every key, because a key's characters are at most U+00FF. */
export const AFTER_ALL_KEYS = "\u0100";

/** fromCharCode takes each element as an argument, and the stack is limited. */
const PART = 1024;
const SHORT_KEY_BYTES = 128;
/** An array for each length of a short key. V8 passes an array as arguments several times faster than a typed array. */
const CODES: number[][] = [];

export function keyFromBytes(bytes: Uint8Array, start = 0, end = bytes.length): string {
  const length = end - start;
  if (length > SHORT_KEY_BYTES) return longKeyFromBytes(bytes, start, end);
  CODES[length] ??= Array.from({ length }, () => 0);
  const codes = CODES[length];
  for (let at = 0; at < length; at += 1) codes[at] = bytes[start + at] as number;
  return String.fromCharCode.apply(null, codes);
}

function longKeyFromBytes(bytes: Uint8Array, start: number, end: number): string {
  let key = "";
  for (let at = start; at < end; at += PART)
    key += String.fromCharCode.apply(null, bytes.subarray(at, Math.min(at + PART, end)) as unknown as number[]);
  return key;
}

export function keyToBytes(key: string): Uint8Array {
  const bytes = new Uint8Array(key.length);
  for (let at = 0; at < key.length; at += 1) bytes[at] = key.charCodeAt(at);
  return bytes;
}

export function compareKeys(a: string, b: string): number {
  return a < b ? -1 : a === b ? 0 : 1;
}

export function compareBytes(a: Uint8Array, b: Uint8Array): number {
  const shorter = Math.min(a.length, b.length);
  for (let at = 0; at < shorter; at += 1) {
    const difference = (a[at] ?? 0) - (b[at] ?? 0);
    if (difference !== 0) return difference;
  }
  return a.length - b.length;
}

/** Whether `rangeEnd` is the single zero byte that makes a range unbounded. */
export function isOpenEnd(rangeEnd: Uint8Array): boolean {
  return rangeEnd.length === 1 && rangeEnd[0] === 0;
}

/** The `rangeEnd` that selects all keys with this prefix. It is the open end if no key comes after all of them. */
export function endOfPrefix(prefix: Uint8Array): Uint8Array {
  const last = prefix.findLastIndex((byte) => byte < 0xff);
  if (last === -1) return Uint8Array.of(0);
  return Uint8Array.from(prefix.subarray(0, last + 1), (byte, at) => (at === last ? byte + 1 : byte));
}

export interface KeyRange {
  readonly key: Uint8Array;
  /** If empty, the range is just `key`. If a single zero byte, it is all keys greater than or equal to `key`. */
  readonly rangeEnd: Uint8Array;
}

export function contains({ key: start, rangeEnd }: KeyRange, key: Uint8Array): boolean {
  if (rangeEnd.length === 0) return compareBytes(key, start) === 0;
  return compareBytes(key, start) >= 0 && (isOpenEnd(rangeEnd) || compareBytes(key, rangeEnd) < 0);
}

/** The next possible key. */
export function keyAfter(key: Uint8Array): Uint8Array {
  const next = new Uint8Array(key.length + 1);
  next.set(key);
  return next;
}
