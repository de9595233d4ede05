/**
 * The multi-version store: a history for each key, and one revision that every write raises. The rules are etcd's.
 *
 * A store begins at revision 1. A put, a deletion that deletes something, or a transaction with either raises it by one. All
 * writes of one command have the same revision and differ in `sub`, which starts at 0. A key's `version` counts its puts since it
 * was last created, and `createRevision` is the revision of the first of them. A deleted key has a tombstone until that is
 * compacted. Any revision from the compacted one to the current one can be read.
 *
 * A command makes its writes and then calls `commit`. Nothing here fails, because requests are validated first
 * (protocol/kv/checks.ts, txn.ts).
 *
 * Growth: each version needs its bytes, about 30 more for encoding and 24 to 40 for numbers, until it is compacted *and* its slab was
 * swept (sweeper.ts). Each key needs about 75 bytes more in the index, until its tombstone is removed. Nothing is deleted
 * automatically: the server compares `sizeInBytes` with a quota and compacts (api/space). The services limit the size of
 * requests.
 */

import { invariant } from "@quorate/raft/internal/helpers";
import { keyFromBytes } from "../../protocol/keys.js";
import type { KeyValue } from "../../protocol/kv/messages.js";
import { decodeKeyValue } from "../../protocol/kv/response-codec.js";
import { exactVarintSize, putExactVarint, putVarint, varintSize } from "../../protocol/wire-format.js";
import { LeaseTable } from "../leases/table.js";
import { OperationCounts } from "./counts.js";
import { entryReference, findAt, indexEntry, isTombstoneEntry, linkAfter } from "./history.js";
import { CompactionHashes } from "./history-hash.js";
import { KeyIndex, NO_SLOT } from "./key-index.js";
import { keyFieldLength, keyOf, leaseOf } from "./record-fields.js";
import { NO_RECORD, RecordCursor, type RecordHead, RecordLog } from "./records.js";
import { Sweeper } from "./sweeper.js";

export class MvccStore {
  readonly records = new RecordLog();
  readonly index = new KeyIndex(this.records);
  readonly leases = new LeaseTable();
  readonly compactionHashes = new CompactionHashes();
  readonly sweeper: Sweeper;
  /** The revision of the last command that wrote. */
  currentRevision = 1;
  /** -1 before the first compaction, as in etcd, where 0 can be compacted once. */
  compactedRevision = -1;
  /** The number of keys in the index whose newest record is a tombstone. */
  tombstones = 0;
  /** How many records the current command has written. */
  private changes = 0;

  private readonly head: RecordHead = {
    modRevision: 0,
    createRevision: 0,
    version: 0,
    previous: NO_RECORD,
    jump: NO_RECORD,
    sub: 0,
    depth: 1,
  };
  readonly counts: OperationCounts;
  /** The number of keys that exist now. */
  keyCount = 0;
  private readonly cursor = new RecordCursor();
  private readonly previous = new RecordCursor();
  private readonly probe = new RecordCursor();

  constructor(counts = new OperationCounts()) {
    this.counts = counts;
    this.sweeper = new Sweeper(this.records, this.index, this.compactionHashes, () => {
      this.tombstones -= 1;
    });
  }

  /** The revision that reads inside the current command see. It includes the command's own writes. */
  get revision(): number {
    return this.changes === 0 ? this.currentRevision : this.currentRevision + 1;
  }

  /** The memory for records, the index and leases, not counting free space in the open slab. */
  get sizeInBytes(): number {
    return this.records.capacityBytes - this.records.freeBytes + this.index.bytes + this.leases.bytes;
  }
  get sizeInUseInBytes(): number {
    return this.records.usedBytes + this.index.bytes + this.leases.bytes;
  }

  /** The first revision of the newest `bytes` of records. The current one if the last slab alone is larger. */
  revisionBefore(bytes: number): number {
    let kept = 0;
    for (let position = this.records.slabCount - 1; position >= 0; position -= 1) {
      const slab = this.records.slabAt(position);
      kept += slab?.used ?? 0;
      if (slab === undefined || kept <= bytes) continue;
      const next = this.records.slabAt(position + 1);
      if (next === undefined) return this.currentRevision;
      this.cursor.moveTo(next, 0);
      return this.cursor.modRevision;
    }
    return 0;
  }

  /** Ends a command. Its writes become the current revision. */
  commit(): void {
    if (this.changes > 0) this.currentRevision += 1;
    this.changes = 0;
  }

  /** Throws between a command's first write and its `commit`. Such writes would become visible with the next command's. */
  checkCommitted(): void {
    if (this.changes > 0) invariant(false, "a command commits all its writes", `${this.changes} after ${this.currentRevision}`);
  }

  /** The newest record of an existing key. NO_RECORD: no such key. */
  latest(key: string): number {
    const slot = this.index.find(key);
    return slot === NO_SLOT || isTombstoneEntry(this.index.newestAt(slot)) ? NO_RECORD : this.newestReference(slot);
  }

  /** A key's record at a revision, found from its newest one in the index. NO_RECORD: the key did not exist then. */
  at(newest: number, revision: number): number {
    const reference = findAt(this.records, entryReference(newest), revision, this.cursor, this.probe);
    return reference === NO_RECORD || this.cursor.isTombstone ? NO_RECORD : reference;
  }

  /** Writes a version of a key. Copies the bytes, so `value` may be a view of a record of this store. */
  put(key: string, keyBytes: Uint8Array, value: Uint8Array, lease: bigint): void {
    const { head, cursor, previous } = this;
    const slot = this.index.find(key);
    this.attach(key, slot, lease);
    this.begin(slot);
    const exists = head.previous !== NO_RECORD && !previous.isTombstone;
    head.version = exists ? previous.version + 1 : 1;
    head.createRevision = exists ? previous.createRevision : head.modRevision;
    const reference = this.records.append(head, keyValueSize(keyBytes.length, value.length, lease, head), cursor);
    putKeyValue(cursor.bytes, cursor.bodyStart, keyBytes, value, lease, head);
    this.enter(key, slot, reference, false);
  }

  /** Writes a tombstone for an existing key. */
  delete(key: string): void {
    this.deleteAt(this.index.find(key));
  }

  /** Like `delete`, for a key's slot. The key is copied from its last record, which is read anyway. */
  deleteAt(slot: number): void {
    if (slot === NO_SLOT || isTombstoneEntry(this.index.newestAt(slot)))
      invariant(false, "only an existing key is deleted", `after revision ${this.currentRevision}`);
    const { head, cursor, previous } = this;
    this.begin(slot);
    const lease = this.leases.size === 0 ? 0n : leaseOf(previous);
    if (lease !== 0n) this.leases.move(keyOf(previous), lease, 0n);
    head.version = 0;
    head.createRevision = 0;
    // A tombstone's body contains only the key field.
    const length = keyFieldLength(previous);
    let reference = this.records.appendBorrowing(head, length, cursor);
    if (reference === NO_RECORD) {
      reference = this.records.append(head, length, cursor);
      copyBody(previous, length, cursor);
    }
    this.index.setNewest(slot, indexEntry(reference, true));
    this.tombstones += 1;
    this.keyCount -= 1;
  }

  /** Adds a record from a snapshot. Records come in order of revisions, with bodies as `put` or `delete` made them. */
  restore(modRevision: number, sub: number, keyValue: KeyValue, body: Uint8Array): void {
    const { head, cursor, previous } = this;
    const key = keyFromBytes(keyValue.key);
    const slot = this.index.find(key);
    this.attach(key, slot, keyValue.lease);
    head.modRevision = modRevision;
    head.sub = sub;
    linkAfter(this.records, this.newestReference(slot), head, previous, this.probe);
    head.version = keyValue.version;
    head.createRevision = keyValue.createRevision;
    // Only a tombstone can be as short as its key. It borrows as it did before, so that a restart does not enlarge the store.
    const isOnlyKey = head.previous !== NO_RECORD && !previous.isTombstone && body.length === keyFieldLength(previous);
    let reference = isOnlyKey ? this.records.appendBorrowing(head, body.length, cursor) : NO_RECORD;
    if (reference === NO_RECORD) {
      reference = this.records.append(head, body.length, cursor);
      cursor.bytes.set(body, cursor.bodyStart);
    }
    this.enter(key, slot, reference, keyValue.version === 0);
  }

  /**
   * Makes everything below `revision` unreadable. The caller has checked that it is above the last compacted one and not in the
   * future.
   */
  compact(revision: number): void {
    if (!(this.compactedRevision < revision && revision <= this.currentRevision))
      invariant(false, "compacted < compaction <= current", `${this.compactedRevision}, ${revision}, ${this.currentRevision}`);
    this.compactionHashes.start(this.records, this.compactedRevision, revision);
    this.compactedRevision = revision;
    this.sweeper.start(revision);
  }

  /** Moves the cursor to an existing record. */
  read(reference: number, cursor: RecordCursor): void {
    if (!this.records.find(reference, cursor)) throw new Error(`record ${reference} is not there`);
  }

  /** Returns a version as plain data. Key and value are views of an immutable slab, so copy them to keep them for long. */
  keyValue(reference: number): KeyValue {
    this.read(reference, this.cursor);
    const { bytes, bodyStart, bodyLength } = this.cursor;
    return decodeKeyValue(bytes, bodyStart, bodyStart + bodyLength);
  }

  /** Moves a key to `lease` from the lease named in its newest record. */
  private attach(key: string, slot: number, lease: bigint): void {
    if (this.leases.size === 0) return;
    this.leases.move(key, this.findVersion(slot, this.cursor) ? leaseOf(this.cursor) : 0n, lease);
  }

  /** Moves the cursor to the newest version of a slot's key. False if the key does not exist now. */
  private findVersion(slot: number, cursor: RecordCursor): boolean {
    // The index entry of a tombstone is negative, so `find` does not find it.
    return slot !== NO_SLOT && this.records.find(this.index.newestAt(slot), cursor);
  }

  /** The newest record of a slot's key, including tombstones. */
  private newestReference(slot: number): number {
    return slot === NO_SLOT ? NO_RECORD : entryReference(this.index.newestAt(slot));
  }

  /**
   * Sets the fields that every record of the current command has. The caller sets the rest. `previous` is then at the key's last
   * record, if there is one.
   */
  private begin(slot: number): void {
    const { head } = this;
    head.modRevision = this.currentRevision + 1;
    head.sub = this.changes;
    this.changes += 1;
    linkAfter(this.records, this.newestReference(slot), head, this.previous, this.probe);
    if (head.previous !== NO_RECORD && this.previous.modRevision > head.modRevision)
      invariant(false, "a key's revisions never decrease", `${this.previous.modRevision} to ${head.modRevision}`);
  }

  private enter(key: string, slot: number, reference: number, tombstone: boolean): void {
    const newest = indexEntry(reference, tombstone);
    if (tombstone) this.tombstones += 1;
    else this.keyCount += 1;
    if (slot !== NO_SLOT && !isTombstoneEntry(this.index.newestAt(slot))) this.keyCount -= 1;
    if (slot === NO_SLOT) this.index.add(key, newest);
    else {
      if (isTombstoneEntry(this.index.newestAt(slot))) this.tombstones -= 1;
      this.index.setNewest(slot, newest);
    }
  }
}

const MAX_COPIED_BY_WORDS = 256;

/** Copies the first `length` bytes of a record's body. Copying whole words is safe because bodies are word-aligned and padded. */
function copyBody(from: RecordCursor, length: number, to: RecordCursor): void {
  if (length > MAX_COPIED_BY_WORDS) {
    to.bytes.set(from.bytes.subarray(from.bodyStart, from.bodyStart + length), to.bodyStart);
    return;
  }
  const source = from.words;
  const target = to.words;
  const first = from.bodyStart >>> 2;
  const start = to.bodyStart >>> 2;
  const words = (length + 3) >>> 2;
  for (let word = 0; word < words; word += 1) target[start + word] = source[first + word] as number;
}

function keyValueSize(keyLength: number, valueLength: number, lease: bigint, head: RecordHead): number {
  let size =
    4 +
    varintSize(keyLength) +
    keyLength +
    varintSize(head.createRevision) +
    varintSize(head.modRevision) +
    varintSize(head.version);
  if (valueLength > 0) size += 1 + varintSize(valueLength) + valueLength;
  if (lease !== 0n) size += 1 + exactVarintSize(lease);
  return size;
}

/** The mvccpb.KeyValue of a put, as the codec's `writeKeyValue` would write it. */
function putKeyValue(
  bytes: Uint8Array,
  start: number,
  key: Uint8Array,
  value: Uint8Array,
  lease: bigint,
  head: RecordHead,
): void {
  let at = start;
  bytes[at] = 0x0a;
  at = putVarint(bytes, at + 1, key.length);
  bytes.set(key, at);
  at += key.length;
  bytes[at] = 0x10;
  at = putVarint(bytes, at + 1, head.createRevision);
  bytes[at] = 0x18;
  at = putVarint(bytes, at + 1, head.modRevision);
  bytes[at] = 0x20;
  at = putVarint(bytes, at + 1, head.version);
  if (value.length > 0) {
    bytes[at] = 0x2a;
    at = putVarint(bytes, at + 1, value.length);
    bytes.set(value, at);
    at += value.length;
  }
  if (lease !== 0n) {
    bytes[at] = 0x30;
    putExactVarint(bytes, at + 1, lease);
  }
}
