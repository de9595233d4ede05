/**
 * Serializes the store's state as a byte stream that is split into chunks. reader.ts reads it.
 *
 * `freeze` synchronously captures the list of slabs, the end of the last slab, the two revisions, the leases and the cluster
 * state. The records in these slabs never change in a way that is visible at the frozen compacted revision (mvcc/records.ts), so
 * the chunks can be produced one by one while the store continues to write, compact and sweep. Two stores with the same content
 * produce the same bytes.
 *
 *     chunk     CRC-32C of the rest (4 bytes), sequence number from 0 (4), then up to 256 KiB of the stream
 *     stream    head, auth records, leases in grant order, records in revision order, end
 *     head      "quorate-kv", format (1), current revision (8), compacted revision + 1 (8), number of cluster records (4),
 *               and for each: length (4), the body of an `attributes` command; the first also has the leases' deadlines
 *     auth      4, length (4), a record of auth/records.ts
 *     lease     3, id (8), TTL in seconds (8), renewedAt (8); its keys are recovered from the records
 *     record    1 (a version) or 2 (a tombstone), revision (8), sub (4), length of the body (4), body: mvccpb.KeyValue
 *     end       255, number of records (8), not counting auth records and leases
 *
 * The format is the feature version that is needed to restore the snapshot (cluster/feature-version.ts). Format 1 has no leases,
 * and auth records begin with format 4. Integers are unsigned and big-endian. Compacted records are omitted, and the index is rebuilt from the records.
 */

import { encodeUtf8Lossy } from "@quorate/raft/internal/helpers";
import { crc32c } from "@quorate/raft/runtime";
import { WireWriter } from "../../protocol/wire-format.js";
import { type AuthRecordFields, encodeAuthRecord } from "../auth/records.js";
import type { ClusterState, FrozenCluster } from "../cluster/state.js";
import { encodeAttributes } from "../commands.js";
import { encodeDeadlines, type FrozenLeases, freezeLeases, leaseRecord } from "../leases/records.js";
import type { MvccStore } from "../mvcc/mvcc.js";
import { RecordCursor, type RecordView } from "../mvcc/records.js";

/** The data is not a snapshot of this store, or it needs a newer build. */
export class SnapshotError extends Error {
  override readonly name = "SnapshotError";
}

export const CHUNK_BYTES = 256 * 1024;
export const CHUNK_HEAD_BYTES = 8;
export const MAGIC = encodeUtf8Lossy("quorate-kv");
export const VERSION_RECORD = 1;
export const TOMBSTONE_RECORD = 2;
export const AUTH_RECORD = 4;
export const END = 255;
export const HEAD_BYTES = MAGIC.length + 21;
export const RECORD_HEAD_BYTES = 17;
export const TWO_TO_32 = 4_294_967_296;

export interface FrozenState {
  readonly records: RecordView;
  readonly currentRevision: number;
  readonly compactedRevision: number;
  readonly cluster: FrozenCluster;
  readonly leases: FrozenLeases;
}

export function freeze(store: MvccStore, cluster: ClusterState): FrozenState {
  const { currentRevision, compactedRevision } = store;
  const leases = freezeLeases(store.leases);
  return { records: store.records.freeze(), currentRevision, compactedRevision, cluster: cluster.freeze(), leases };
}

/** Produces the chunks lazily. */
export function* snapshotChunks(state: FrozenState): Generator<Uint8Array, void, undefined> {
  const chunker = new Chunker();
  chunker.add(encodeHead(state));
  yield* chunker.full();
  for (const record of state.cluster.auth) {
    chunker.add(authRecord(record));
    if (chunker.hasFull) yield* chunker.full();
  }
  for (let index = 0; index < state.leases.ids.length; index += 1) {
    chunker.add(leaseRecord(state.leases, index));
    if (chunker.hasFull) yield* chunker.full();
  }
  const cursor = new RecordCursor();
  const head = new Uint8Array(RECORD_HEAD_BYTES);
  const headView = new DataView(head.buffer);
  const { slabs, lastUsed } = state.records;
  let count = 0;
  for (const [position, slab] of slabs.entries()) {
    const end = position === slabs.length - 1 ? lastUsed : slab.used;
    for (let offset = 0; offset < end;) {
      cursor.moveTo(slab, offset / 8);
      offset += cursor.size;
      if (cursor.isDead(state.compactedRevision)) continue;
      count += 1;
      putRecordHead(headView, cursor);
      chunker.add(head);
      chunker.add(cursor.bytes, cursor.bodyStart, cursor.bodyStart + cursor.bodyLength);
      if (chunker.hasFull) yield* chunker.full();
    }
  }
  const end = new WireWriter(9);
  end.byte(END);
  end.uint64(count);
  chunker.add(end.finish());
  yield* chunker.full();
  yield* chunker.rest();
}

function encodeHead(state: FrozenState): Uint8Array {
  const writer = new WireWriter(256);
  writer.raw(MAGIC);
  writer.byte(state.cluster.version);
  writer.uint64(state.currentRevision);
  writer.uint64(state.compactedRevision + 1);
  writer.uint32(state.cluster.attributes.length);
  for (const [index, attributes] of state.cluster.attributes.entries()) {
    const body = encodeAttributes(attributes);
    const deadlines = index === 0 ? encodeDeadlines(state.leases) : new Uint8Array(0);
    writer.uint32(body.length + deadlines.length);
    writer.raw(body);
    writer.raw(deadlines);
  }
  return writer.finish();
}

function authRecord(record: AuthRecordFields): Uint8Array {
  const body = encodeAuthRecord(record);
  const writer = new WireWriter(5 + body.length);
  writer.byte(AUTH_RECORD);
  writer.uint32(body.length);
  writer.raw(body);
  return writer.finish();
}

function putRecordHead(head: DataView, cursor: RecordCursor): void {
  const revision = cursor.modRevision;
  head.setUint8(0, cursor.isTombstone ? TOMBSTONE_RECORD : VERSION_RECORD);
  head.setUint32(1, Math.floor(revision / TWO_TO_32));
  head.setUint32(5, revision % TWO_TO_32);
  head.setUint32(9, cursor.sub);
  head.setUint32(13, cursor.bodyLength);
}

/** Splits a stream into chunks. */
class Chunker {
  private readonly done: Uint8Array[] = [];
  private chunk = new Uint8Array(CHUNK_BYTES);
  private at = CHUNK_HEAD_BYTES;
  private sequence = 0;

  get hasFull(): boolean {
    return this.done.length > 0;
  }

  add(bytes: Uint8Array, start = 0, end = bytes.length): void {
    for (let from = start; from < end;) {
      const part = Math.min(end - from, CHUNK_BYTES - this.at);
      this.chunk.set(part === bytes.length ? bytes : bytes.subarray(from, from + part), this.at);
      this.at += part;
      from += part;
      if (this.at === CHUNK_BYTES) this.close();
    }
  }

  *full(): Generator<Uint8Array, void, undefined> {
    yield* this.done.splice(0);
  }

  *rest(): Generator<Uint8Array, void, undefined> {
    if (this.at > CHUNK_HEAD_BYTES) this.close();
    yield* this.full();
  }

  private close(): void {
    const chunk = this.chunk.subarray(0, this.at);
    const view = new DataView(chunk.buffer);
    view.setUint32(4, this.sequence);
    view.setUint32(0, crc32c(chunk, 4));
    this.sequence += 1;
    this.done.push(chunk);
    this.chunk = new Uint8Array(CHUNK_BYTES);
    this.at = CHUNK_HEAD_BYTES;
  }
}
