/** Verifies the chunks of a snapshot (writer.ts) and restores a store from them. */

import { crc32c } from "@quorate/raft/runtime";
import { decodeKeyValue } from "../../protocol/kv/response-codec.js";
import { ProtobufError } from "../../protocol/wire-format.js";
import { decodeAuthRecord } from "../auth/records.js";
import { restoreAuthRecord } from "../auth/snapshot.js";
import { FeatureVersion, SUPPORTED_FEATURE_VERSION } from "../cluster/feature-version.js";
import type { ClusterState } from "../cluster/state.js";
import { decodeAttributes, type MemberAttributes } from "../commands.js";
import { decodeDeadlines, LEASE_BYTES, LEASE_RECORD, restoreLease } from "../leases/records.js";
import type { MvccStore } from "../mvcc/mvcc.js";
import { isValidRecord } from "../mvcc/valid-record.js";
import {
  AUTH_RECORD,
  CHUNK_BYTES,
  CHUNK_HEAD_BYTES,
  END,
  HEAD_BYTES,
  MAGIC,
  RECORD_HEAD_BYTES,
  SnapshotError,
  TOMBSTONE_RECORD,
  TWO_TO_32,
  VERSION_RECORD,
} from "./writer.js";

/** Whether the first chunk of a snapshot was written by this store. */
export function isStoreSnapshot(chunk: Uint8Array): boolean {
  return MAGIC.every((letter, offset) => chunk[CHUNK_HEAD_BYTES + offset] === letter);
}

/** Restores into a new store, which must be discarded after an error. */
export class SnapshotReader {
  private readonly store: MvccStore;
  private readonly cluster: ClusterState;
  private expected = 0;
  /** The unread part of the stream is `buffer[start, end)`. */
  private buffer = new Uint8Array(CHUNK_BYTES * 2);
  private view = new DataView(this.buffer.buffer);
  private start = 0;
  private end = 0;
  private stage: "head" | "records" | "ended" = "head";
  private hasLeases = false;
  private deadlines: DataView | null = null;
  private count = 0;
  private lastRevision = 0;
  private lastSub = 0;

  constructor(store: MvccStore, cluster: ClusterState) {
    this.store = store;
    this.cluster = cluster;
  }

  /** Throws a SnapshotError. */
  feed(chunk: Uint8Array, last: boolean): void {
    this.take(chunk);
    if (this.stage === "head") this.readHead();
    while (this.stage === "records" && this.readRecord());
    if (this.stage === "ended" && this.start !== this.end) throw new SnapshotError("the snapshot has bytes after its end");
    if (last && this.stage !== "ended") throw new SnapshotError("the snapshot is incomplete: chunks are missing at its end");
  }

  private take(chunk: Uint8Array): void {
    if (chunk.length <= CHUNK_HEAD_BYTES) throw new SnapshotError("a chunk of the snapshot is empty");
    const head = new DataView(chunk.buffer, chunk.byteOffset, chunk.byteLength);
    if (head.getUint32(0) !== crc32c(chunk, 4))
      throw new SnapshotError(`chunk ${this.expected} of the snapshot is damaged: its checksum differs`);
    if (head.getUint32(4) !== this.expected)
      throw new SnapshotError(`chunk ${this.expected} of the snapshot is missing or out of order`);
    this.expected += 1;
    const body = chunk.subarray(CHUNK_HEAD_BYTES);
    this.reserve(body.length);
    this.buffer.set(body, this.end);
    this.end += body.length;
  }

  private reserve(length: number): void {
    if (this.end + length <= this.buffer.length) return;
    const left = this.end - this.start;
    if (left + length > this.buffer.length) {
      const larger = new Uint8Array((left + length) * 2);
      larger.set(this.buffer.subarray(this.start, this.end));
      this.buffer = larger;
      this.view = new DataView(larger.buffer);
    } else this.buffer.copyWithin(0, this.start, this.end);
    this.start = 0;
    this.end = left;
  }

  private readHead(): void {
    if (this.end - this.start < HEAD_BYTES) return;
    for (const [offset, letter] of MAGIC.entries()) {
      if (this.buffer[this.start + offset] !== letter) throw new SnapshotError("this is not a snapshot of a key-value store");
    }
    let at = this.start + MAGIC.length;
    const format = this.view.getUint8(at);
    if (format < FeatureVersion.base || format > SUPPORTED_FEATURE_VERSION)
      throw new SnapshotError(
        `the snapshot has format ${format}; this version reads formats 1 to ${SUPPORTED_FEATURE_VERSION}: use the version that wrote it, or a newer one`,
      );
    this.hasLeases = format >= FeatureVersion.leases;
    const currentRevision = this.uint64(at + 1);
    const compactedRevision = this.uint64(at + 9) - 1;
    if (currentRevision < 1 || compactedRevision > currentRevision)
      throw new SnapshotError("the snapshot's revisions contradict each other");
    const members = this.view.getUint32(at + 17);
    at += 21;
    const found: MemberAttributes[] = [];
    for (let member = 0; member < members; member += 1) {
      if (this.end - at < 4) return;
      const length = this.view.getUint32(at);
      if (this.end - at - 4 < length) return;
      const body = this.buffer.slice(at + 4, at + 4 + length);
      found.push(protobufOf(() => decodeAttributes(body)));
      if (member === 0) this.deadlines = decodeDeadlines(body);
      at += 4 + length;
    }
    for (const attributes of found) this.cluster.put(attributes);
    this.cluster.raise(format);
    this.store.currentRevision = currentRevision;
    this.store.compactedRevision = compactedRevision;
    this.start = at;
    this.stage = "records";
  }

  /** False if more bytes are needed, or the end was reached. */
  private readRecord(): boolean {
    const { start } = this;
    const left = this.end - start;
    if (left === 0) return false;
    const kind = this.buffer[start];
    if (kind === END) return this.readEnd(left);
    if (kind === AUTH_RECORD && this.cluster.auth.isAvailable && this.count === 0) return this.readAuth(left);
    if (kind === LEASE_RECORD && this.hasLeases && this.count === 0) return this.readLease(left);
    if (kind !== VERSION_RECORD && kind !== TOMBSTONE_RECORD)
      throw new SnapshotError(`the snapshot has a record of unknown kind ${kind}`);
    if (left < RECORD_HEAD_BYTES) return false;
    const bodyStart = start + RECORD_HEAD_BYTES;
    const bodyEnd = bodyStart + this.view.getUint32(start + 13);
    if (bodyEnd > this.end) return false;
    this.restoreRecord(kind === TOMBSTONE_RECORD, this.uint64(start + 1), this.view.getUint32(start + 9), bodyStart, bodyEnd);
    this.start = bodyEnd;
    return true;
  }

  private readAuth(left: number): boolean {
    if (left < 5) return false;
    const end = this.start + 5 + this.view.getUint32(this.start + 1);
    if (end > this.end) return false;
    protobufOf(() => restoreAuthRecord(this.cluster.auth, decodeAuthRecord(this.buffer, this.start + 5, end)));
    this.start = end;
    return true;
  }

  private readLease(left: number): boolean {
    if (left < LEASE_BYTES) return false;
    if (!restoreLease(this.store.leases, this.view, this.start, this.deadlines))
      throw new SnapshotError("the snapshot has an impossible lease");
    this.start += LEASE_BYTES;
    return true;
  }

  private restoreRecord(tombstone: boolean, revision: number, sub: number, bodyStart: number, bodyEnd: number): void {
    const keyValue = protobufOf(() => decodeKeyValue(this.buffer, bodyStart, bodyEnd));
    const later = revision > this.lastRevision || (revision === this.lastRevision && sub > this.lastSub);
    if (!later || revision > this.store.currentRevision)
      throw new SnapshotError(`the snapshot's records are out of order at revision ${revision}`);
    const body = this.buffer.subarray(bodyStart, bodyEnd);
    if (!isValidRecord(keyValue, body, revision, tombstone))
      throw new SnapshotError(`the snapshot's record of revision ${revision} contradicts itself`);
    this.store.restore(revision, sub, keyValue, body);
    this.lastRevision = revision;
    this.lastSub = sub;
    this.count += 1;
  }

  private readEnd(left: number): boolean {
    if (left < 9) return false;
    if (this.uint64(this.start + 1) !== this.count)
      throw new SnapshotError("the snapshot does not contain the number of records that it declares");
    this.start += 9;
    this.stage = "ended";
    return false;
  }

  private uint64(at: number): number {
    const value = this.view.getUint32(at) * TWO_TO_32 + this.view.getUint32(at + 4);
    if (!Number.isSafeInteger(value)) throw new SnapshotError("the snapshot has a number that is too large");
    return value;
  }
}

function protobufOf<Message>(decode: () => Message): Message {
  try {
    return decode();
  } catch (error) {
    if (error instanceof ProtobufError) throw new SnapshotError(`the snapshot is damaged: ${error.message}`);
    throw error;
  }
}
