/** Converts keys between strings and bytes, and key selectors to ranges. */
import { encodeUtf8Lossy } from "@quorate/raft/internal/helpers";
import { endOfPrefix, type KeyRange } from "../../protocol/keys.js";

export { contains, type KeyRange, keyAfter } from "../../protocol/keys.js";

/**
 * Selects keys. A string that ends in "/" selects all keys with that prefix, "" selects all keys, and any other string selects a
 * single key. `{ prefix }` selects all keys that start with an arbitrary prefix. `deleteAll` rejects "", which is usually an unset
 * variable, so pass `{ prefix: "" }` to delete every key.
 */
export type Keys = string | { readonly prefix: string };

const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
const NOTHING = new Uint8Array(0);
const ZERO = new Uint8Array(1);

export function keyBytes(key: string): Uint8Array {
  // TextEncoder allocates a buffer outside the heap, which costs more than encoding a short key.
  return encodeUtf8Lossy(key);
}

/** Invalid UTF-8 in keys of other clients becomes U+FFFD. */
export function keyText(key: Uint8Array): string {
  return decoder.decode(key);
}

/** A string that identifies a key in a Map or Set. Latin-1 preserves every byte. */
export function keyId(key: Uint8Array): string {
  return Buffer.from(key.buffer, key.byteOffset, key.length).toString("latin1");
}

export function rangeOf(keys: Keys): KeyRange {
  if (typeof keys === "string" && keys !== "" && !keys.endsWith("/")) return { key: keyBytes(keys), rangeEnd: NOTHING };
  const prefix = typeof keys === "string" ? keys : keys.prefix;
  if (prefix === "") return { key: ZERO, rangeEnd: ZERO };
  const key = keyBytes(prefix);
  return { key, rangeEnd: endOfPrefix(key) };
}
