/**
 * Writes the store's state as a stream of bytes, cut into pieces. snapshot-reader.ts reads it.
 *
 * In one turn, it freezes the list of slabs with the end of the last one, the two revisions and the members' attributes. No
 * record in these slabs changes in a way that is visible at the frozen compacted revision (records.ts). Then the pieces are made
 * one at a time, while the store continues to write, compact and tidy. Two stores with the same content give the same bytes.
 *
 *     piece     CRC-32C of what follows (4 bytes), the piece's number from 0 (4), then up to 256 KiB of the stream
 *     stream    head, leases in the order of their grants, records in the order of their revisions, end
 *     head      "quorate-kv", format (1 byte: the feature version needed), current revision (8), compacted revision + 1 (8),
 *               number of members (4), for each: length (4), etcdserverpb.Member as in the `attributes` command
 *     lease     3, id (8), time to live in seconds (8), renewedAt (8); the records tell which keys it has
 *     record    1 (a version) or 2 (a tombstone), revision (8), sub (4), length of the body (4), body: mvccpb.KeyValue
 *     end       255, number of records (8), leases not included
 *
 * Integers are unsigned, most significant byte first. Records that compaction removed are omitted. The index and everything else
 * are rebuilt from the records.
 */

import { encodeUtf8Lossy } from "@quorate/raft/core";
import { crc32c } from "@quorate/raft/runtime";
import { WireWriter } from "../../protocol/wire-format.js";
import type { ClusterState, FrozenCluster } from "../cluster/state.js";
import { encodeAttributes } from "../commands.js";
import { type FrozenLeases, freezeLeases, leaseRecord } from "../leases/records.js";
import type { MvccStore } from "../mvcc/mvcc.js";
import { RecordCursor, type RecordView, recordBytes } from "../mvcc/records.js";

/** The pieces are not a snapshot of this store, or one of a newer version. */
export class SnapshotError extends Error {
  override readonly name = "SnapshotError";
}

export const PIECE_BYTES = 256 * 1024;
export const PIECE_HEAD_BYTES = 8;
export const MAGIC = encodeUtf8Lossy("quorate-kv");
export const VERSION_RECORD = 1;
export const TOMBSTONE_RECORD = 2;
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

/** The pieces, made on demand. */
export function* snapshotPieces(state: FrozenState): Generator<Uint8Array, void, undefined> {
  const cutter = new Cutter();
  cutter.add(encodeHead(state));
  yield* cutter.full();
  for (let place = 0; place < state.leases.ids.length; place += 1) {
    cutter.add(leaseRecord(state.leases, place));
    if (cutter.hasFull) yield* cutter.full();
  }
  const cursor = new RecordCursor();
  const head = new Uint8Array(RECORD_HEAD_BYTES);
  const headView = new DataView(head.buffer);
  const { slabs, lastUsed } = state.records;
  let count = 0;
  for (const [position, slab] of slabs.entries()) {
    const end = position === slabs.length - 1 ? lastUsed : slab.used;
    for (let offset = 0; offset < end; ) {
      cursor.stand(slab, offset / 8);
      offset += recordBytes(cursor.bodyLength);
      if (cursor.isDead(state.compactedRevision)) continue;
      count += 1;
      putRecordHead(headView, cursor);
      cutter.add(head);
      cutter.add(cursor.bytes, cursor.bodyStart, cursor.bodyStart + cursor.bodyLength);
      if (cutter.hasFull) yield* cutter.full();
    }
  }
  const end = new WireWriter(9);
  end.byte(END);
  end.uint64(count);
  cutter.add(end.finish());
  yield* cutter.full();
  yield* cutter.rest();
}

function encodeHead(state: FrozenState): Uint8Array {
  const writer = new WireWriter(256);
  writer.raw(MAGIC);
  writer.byte(state.cluster.version);
  writer.uint64(state.currentRevision);
  writer.uint64(state.compactedRevision + 1);
  writer.uint32(state.cluster.attributes.length);
  for (const attributes of state.cluster.attributes) {
    const body = encodeAttributes(attributes);
    writer.uint32(body.length);
    writer.raw(body);
  }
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

/** Cuts a stream into pieces. */
class Cutter {
  private readonly done: Uint8Array[] = [];
  private piece = new Uint8Array(PIECE_BYTES);
  private at = PIECE_HEAD_BYTES;
  private sequence = 0;

  get hasFull(): boolean {
    return this.done.length > 0;
  }

  add(bytes: Uint8Array, start = 0, end = bytes.length): void {
    for (let from = start; from < end; ) {
      const part = Math.min(end - from, PIECE_BYTES - this.at);
      this.piece.set(part === bytes.length ? bytes : bytes.subarray(from, from + part), this.at);
      this.at += part;
      from += part;
      if (this.at === PIECE_BYTES) this.close();
    }
  }

  *full(): Generator<Uint8Array, void, undefined> {
    yield* this.done.splice(0);
  }

  *rest(): Generator<Uint8Array, void, undefined> {
    if (this.at > PIECE_HEAD_BYTES) this.close();
    yield* this.full();
  }

  private close(): void {
    const piece = this.piece.subarray(0, this.at);
    const view = new DataView(piece.buffer);
    view.setUint32(4, this.sequence);
    view.setUint32(0, crc32c(piece, 4));
    this.sequence += 1;
    this.done.push(piece);
    this.piece = new Uint8Array(PIECE_BYTES);
    this.at = PIECE_HEAD_BYTES;
  }
}
