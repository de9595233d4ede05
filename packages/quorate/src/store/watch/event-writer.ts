/**
 * Writes records as mvccpb.Event, the `events` (field 11) of a WatchResponse. The version of the key is copied as it is stored.
 *
 * Source: etcd's rpc.proto and kv.proto, for the field numbers; server/storage/mvcc/watchable_store.go, for the content of
 * events.
 */
import { varintSize, WireWriter } from "../../protocol/wire-format.js";
import type { RecordCursor } from "../mvcc/records.js";
import type { History } from "./history.js";

/** Events are cut into chunks of about this size, each of which can be a response of its own that every client accepts. */
const CHUNK_BYTES = 1 << 20;

/** The events of one batch, for watchers with the same interest. */
export class EventWriter {
  private readonly chunks: Uint8Array[] = [];
  private writer: WireWriter | null = null;
  /** The size of all chunks. */
  bytes = 0;

  /** Adds the record at `cursor`. `previous`: the version that it replaced, or null. */
  add(cursor: RecordCursor, previous: RecordCursor | null): void {
    const { isTombstone, modRevision, bytes, bodyStart, bodyLength } = cursor;
    // For a deletion, the store has only the key.
    const keyValueLength = bodyLength + (isTombstone ? 1 + varintSize(modRevision) : 0);
    const previousLength = previous === null ? 0 : 1 + varintSize(previous.bodyLength) + previous.bodyLength;
    const length = (isTombstone ? 2 : 0) + 1 + varintSize(keyValueLength) + keyValueLength + previousLength;
    this.writer ??= new WireWriter(1 + varintSize(length) + length);
    const { writer } = this;
    const before = writer.length;
    writer.byte(0x5a);
    writer.varint(length);
    if (isTombstone) {
      writer.byte(0x08);
      writer.byte(1);
    }
    writer.byte(0x12);
    writer.varint(keyValueLength);
    writer.raw(bytes, bodyStart, bodyStart + bodyLength);
    if (isTombstone) {
      writer.byte(0x18);
      writer.varint(modRevision);
    }
    if (previous !== null)
      writer.alwaysBytesField(3, previous.bytes, previous.bodyStart, previous.bodyStart + previous.bodyLength);
    this.bytes += writer.length - before;
    if (writer.length < CHUNK_BYTES) return;
    this.chunks.push(writer.finish());
    this.writer = null;
  }

  finish(): readonly Uint8Array[] {
    if (this.writer !== null) this.chunks.push(this.writer.finish());
    this.writer = null;
    return this.chunks;
  }
}

/**
 * The version that a record replaced: the key's state at the revision before. Null if it did not exist, or that revision was
 * compacted.
 */
export function previousVersion(history: History, cursor: RecordCursor, found: RecordCursor): RecordCursor | null {
  const { modRevision } = cursor;
  if (cursor.createRevision === modRevision || modRevision <= history.compactedRevision) return null;
  let reference = cursor.previous;
  while (history.records.find(reference, found)) {
    if (found.modRevision < modRevision) return found.isTombstone ? null : found;
    // A transaction may delete a key and write it.
    reference = found.previous;
  }
  return null;
}
