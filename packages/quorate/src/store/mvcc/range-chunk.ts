/**
 * Reads a range one chunk at a time, for RangeStream. Unlike a range with a limit, a chunk is bounded in bytes, and does not count
 * the keys that follow it, which would make the whole stream take quadratic time.
 */
import { COMPACTED, type StoreFault } from "../../protocol/faults.js";
import { isOpenEnd, keyFromBytes, keyToBytes } from "../../protocol/keys.js";
import type { KeyValue, RangeRequest } from "../../protocol/kv/messages.js";
import { STEP_KEYS } from "../steps.js";
import type { MvccStore } from "./mvcc.js";
import { NO_RECORD } from "./records.js";

/** A chunk ends with the key that takes it beyond this size. */
const CHUNK_BYTES = 256 * 1024;
const NOTHING: Uint8Array = new Uint8Array(0);

export interface RangeChunk {
  /** Views of the store (MvccStore.keyValue). Empty if none of the keys that were visited existed at the revision. */
  readonly kvs: readonly KeyValue[];
  /** The key at which the next chunk starts. Null at the end of the range. */
  readonly next: Uint8Array | null;
}

/** The request must have a range end, a positive limit, and a revision that is not in the future. */
export function readChunk(store: MvccStore, { key, rangeEnd, revision, limit, keysOnly }: RangeRequest): RangeChunk | StoreFault {
  if (revision < store.compactedRevision) return COMPACTED;
  const kvs: KeyValue[] = [];
  const low = keyFromBytes(key);
  const open = isOpenEnd(rangeEnd);
  const high = open ? store.index.last() : keyFromBytes(rangeEnd);
  if (high === undefined || low > high) return { kvs, next: null };
  const { slots, length, next } = store.index.page(low, high, open, STEP_KEYS);
  let bytes = 0;
  for (let position = 0; position < length; position += 1) {
    const reference = store.at(store.index.newestAt(slots[position] as number), revision);
    if (reference === NO_RECORD) continue;
    const keyValue = store.keyValue(reference);
    if (bytes >= CHUNK_BYTES || kvs.length === limit) return { kvs, next: Uint8Array.from(keyValue.key) };
    kvs.push(keysOnly ? { ...keyValue, value: NOTHING } : keyValue);
    bytes += keyValue.key.length + (keysOnly ? 0 : keyValue.value.length);
  }
  return { kvs, next: next === null ? null : keyToBytes(next) };
}
