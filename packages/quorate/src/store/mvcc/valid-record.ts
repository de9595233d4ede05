/** What a record from a file must satisfy before `MvccStore.restore` may add it. */
import type { KeyValue } from "../../protocol/kv/messages.js";
import { varintSize } from "../../protocol/wire-format.js";

/** `keyValue` must have been decoded from `body`, so that its key is a view of it. */
export function isValidRecord(keyValue: KeyValue, body: Uint8Array, revision: number, tombstone: boolean): boolean {
  return isConsistent(keyValue, revision, tombstone) && beginsWithKey(body, keyValue.key);
}

function isConsistent(keyValue: KeyValue, revision: number, tombstone: boolean): boolean {
  const { key, createRevision, modRevision, version, value, lease } = keyValue;
  if (key.length === 0) return false;
  if (tombstone) return createRevision === 0 && modRevision === 0 && version === 0 && value.length === 0 && lease === 0n;
  return modRevision === revision && version >= 1 && createRevision >= 1 && createRevision <= modRevision;
}

/** Protobuf allows any order of fields, but the index reads the key from the front. `key` is a view of `body`. */
function beginsWithKey(body: Uint8Array, key: Uint8Array): boolean {
  return body[0] === 0x0a && key.byteOffset === body.byteOffset + 1 + varintSize(key.length);
}
