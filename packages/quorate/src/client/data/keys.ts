/** Converts keys between strings and bytes, and key selectors to ranges. */
import { encodeUtf8Lossy } from "@quorate/raft/core";
import { compareBytes, endOfPrefix, isOpenEnd } from "../../protocol/keys.js";
import { invalid } from "../basics/errors.js";

/**
 * Selects keys. A string that ends in "/" selects all keys with that prefix, "" selects all keys, and any other string selects a
 * single key. `{ prefix }` selects all keys that start with an arbitrary prefix.
 */
export type Keys = string | { readonly prefix: string };

export interface KeyRange {
  readonly key: Uint8Array;
  /** If empty, the range is just `key`. If a single zero byte, it is all keys greater than or equal to `key`. */
  readonly rangeEnd: Uint8Array;
}

const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
const NOTHING = new Uint8Array(0);
const ZERO = new Uint8Array(1);

export function keyBytes(key: string): Uint8Array {
  if (typeof key !== "string" || key === "")
    throw invalid(`the key is ${key === "" ? '""' : typeof key}: it must be a non-empty string`);
  // TextEncoder allocates a buffer outside the heap, which costs more than encoding a short key.
  return encodeUtf8Lossy(key);
}

/** Invalid UTF-8 in keys of other clients becomes U+FFFD. */
export function keyText(key: Uint8Array): string {
  return decoder.decode(key);
}

export function contains({ key: start, rangeEnd }: KeyRange, key: Uint8Array): boolean {
  if (rangeEnd.length === 0) return compareBytes(key, start) === 0;
  return compareBytes(key, start) >= 0 && (isOpenEnd(rangeEnd) || compareBytes(key, rangeEnd) < 0);
}

export function rangeOf(keys: Keys): KeyRange {
  if (typeof keys === "string" && keys !== "" && !keys.endsWith("/")) return { key: keyBytes(keys), rangeEnd: NOTHING };
  const prefix = typeof keys === "string" ? keys : keys.prefix;
  if (prefix === "") return { key: ZERO, rangeEnd: ZERO };
  const key = keyBytes(prefix);
  return { key, rangeEnd: endOfPrefix(key) };
}

/** The next possible key. */
export function keyAfter(key: Uint8Array): Uint8Array {
  const next = new Uint8Array(key.length + 1);
  next.set(key);
  return next;
}
