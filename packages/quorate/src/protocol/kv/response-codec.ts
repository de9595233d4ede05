/**
 * Decodes the responses of etcdserverpb.KV. A response is a header (field 1) followed by a body. The store writes
 * the body directly from its records, and the API service adds the header. Responses nested in a transaction have their own
 * headers, which contain only a revision.
 */
import { ProtobufError, putVarint, varintSize, WireReader, WireWriter } from "../wire-format.js";
import type { DeleteRangeResponse, KeyValue, PutResponse, RangeResponse, ResponseOp, TxnResponse } from "./messages.js";
import { TXN_DEPTH_LIMIT } from "./request-codec.js";

/** etcdserverpb.ResponseHeader. */
export interface ResponseHeader {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly revision: number;
  readonly raftTerm: number;
}

/** A decoded response with its header. */
export interface Decoded<Response> {
  readonly header: ResponseHeader;
  readonly response: Response;
}

const NO_HEADER: ResponseHeader = { clusterId: 0n, memberId: 0n, revision: 0, raftTerm: 0 };
const NOTHING: Uint8Array = new Uint8Array(0);

/** Caches the encoded cluster and member IDs, which are the same in every response from a server. */
let lastIds: { readonly clusterId: bigint; readonly memberId: bigint; readonly bytes: Uint8Array } = {
  clusterId: 0n,
  memberId: 0n,
  bytes: new Uint8Array(0),
};

function idsOf({ clusterId, memberId }: ResponseHeader): Uint8Array {
  if (clusterId !== lastIds.clusterId || memberId !== lastIds.memberId) {
    const writer = new WireWriter(24);
    writer.int64ExactField(1, clusterId);
    writer.int64ExactField(2, memberId);
    lastIds = { clusterId, memberId, bytes: writer.finish() };
  }
  return lastIds.bytes;
}

export function writeHeader(writer: WireWriter, header: ResponseHeader): void {
  const start = writer.beginMessage(1);
  writer.raw(idsOf(header));
  writer.int64Field(3, header.revision);
  writer.int64Field(4, header.raftTerm);
  writer.endMessage(start);
}

/** Prepends a header to a response body, in a buffer of exactly the right size. This is on the path of every write. */
export function withHeader(header: ResponseHeader, body: Uint8Array): Uint8Array {
  const { revision, raftTerm } = header;
  const ids = idsOf(header);
  const length = ids.length + fieldSize(revision) + fieldSize(raftTerm);
  const bytes = new Uint8Array(1 + varintSize(length) + length + body.length);
  bytes[0] = 0x0a;
  let at = putVarint(bytes, 1, length);
  bytes.set(ids, at);
  at = putField(bytes, at + ids.length, 3, revision);
  bytes.set(body, putField(bytes, at, 4, raftTerm));
  return bytes;
}

/** The encoded size of an integer field, which is omitted if it is zero. */
function fieldSize(value: number): number {
  return value === 0 ? 0 : 1 + varintSize(value);
}

function putField(bytes: Uint8Array, at: number, field: number, value: number): number {
  if (value === 0) return at;
  bytes[at] = field * 8;
  return putVarint(bytes, at + 1, value);
}

/** Writes the header of a nested response, which contains only the revision. */
export function writeInnerHeader(writer: WireWriter, revision: number): void {
  const start = writer.beginMessage(1);
  writer.int64Field(3, revision);
  writer.endMessage(start);
}

/** mvccpb.KeyValue with fields in order and zeros omitted: exactly the bytes that etcd stores. */
function writeKeyValue(writer: WireWriter, keyValue: KeyValue): void {
  writer.bytesField(1, keyValue.key);
  writer.int64Field(2, keyValue.createRevision);
  writer.int64Field(3, keyValue.modRevision);
  writer.int64Field(4, keyValue.version);
  writer.bytesField(5, keyValue.value);
  writer.int64ExactField(6, keyValue.lease);
}

export function writeKeyValueField(writer: WireWriter, field: number, keyValue: KeyValue): void {
  const start = writer.beginMessage(field);
  writeKeyValue(writer, keyValue);
  writer.endMessage(start);
}

export function writeRangeBody(writer: WireWriter, response: RangeResponse): void {
  for (const keyValue of response.kvs) writeKeyValueField(writer, 2, keyValue);
  writer.boolField(3, response.more);
  writer.int64Field(4, response.count);
}

export function decodeKeyValue(bytes: Uint8Array, start = 0, end = bytes.length): KeyValue {
  const reader = new WireReader(bytes, start, end);
  let key = NOTHING;
  let createRevision = 0;
  let modRevision = 0;
  let version = 0;
  let value = NOTHING;
  let lease = 0n;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x0a) key = reader.view();
    else if (tag === 0x10) createRevision = reader.int64();
    else if (tag === 0x18) modRevision = reader.int64();
    else if (tag === 0x20) version = reader.int64();
    else if (tag === 0x2a) value = reader.view();
    else if (tag === 0x30) lease = reader.int64Exact();
    else reader.unknown(tag, 6);
  }
  return { key, createRevision, modRevision, version, value, lease };
}

export function decodeHeader(bytes: Uint8Array, start = 0, end = bytes.length): ResponseHeader {
  const reader = new WireReader(bytes, start, end);
  let clusterId = 0n;
  let memberId = 0n;
  let revision = 0;
  let raftTerm = 0;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x08) clusterId = reader.uint64Exact();
    else if (tag === 0x10) memberId = reader.uint64Exact();
    else if (tag === 0x18) revision = reader.int64();
    else if (tag === 0x20) raftTerm = reader.int64();
    else reader.unknown(tag, 4);
  }
  return { clusterId, memberId, revision, raftTerm };
}

export function decodeRangeResponse(bytes: Uint8Array, start = 0, end = bytes.length): Decoded<RangeResponse> {
  const reader = new WireReader(bytes, start, end);
  let header = NO_HEADER;
  const kvs: KeyValue[] = [];
  let more = false;
  let count = 0;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x0a) header = messageOf(reader, decodeHeader);
    else if (tag === 0x12) kvs.push(messageOf(reader, decodeKeyValue));
    else if (tag === 0x18) more = reader.bool();
    else if (tag === 0x20) count = reader.int64();
    else reader.unknown(tag, 4);
  }
  return { header, response: { kvs, more, count } };
}

export function decodePutResponse(bytes: Uint8Array, start = 0, end = bytes.length): Decoded<PutResponse> {
  const reader = new WireReader(bytes, start, end);
  let header = NO_HEADER;
  let prevKv: KeyValue | null = null;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x0a) header = messageOf(reader, decodeHeader);
    else if (tag === 0x12) prevKv = messageOf(reader, decodeKeyValue);
    else reader.unknown(tag, 2);
  }
  return { header, response: { prevKv } };
}

export function decodeDeleteRangeResponse(bytes: Uint8Array, start = 0, end = bytes.length): Decoded<DeleteRangeResponse> {
  const reader = new WireReader(bytes, start, end);
  let header = NO_HEADER;
  let deleted = 0;
  const prevKvs: KeyValue[] = [];
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x0a) header = messageOf(reader, decodeHeader);
    else if (tag === 0x10) deleted = reader.int64();
    else if (tag === 0x1a) prevKvs.push(messageOf(reader, decodeKeyValue));
    else reader.unknown(tag, 3);
  }
  return { header, response: { deleted, prevKvs } };
}

/** If `innerRevisions` is given, the revision of each nested response is appended to it, in order. */
export function decodeTxnResponse(bytes: Uint8Array, innerRevisions: number[] = []): Decoded<TxnResponse> {
  return decodeTxnAnswer(bytes, 0, bytes.length, 0, innerRevisions);
}

function decodeTxnAnswer(
  bytes: Uint8Array,
  start: number,
  end: number,
  depth: number,
  revisions: number[],
): Decoded<TxnResponse> {
  if (depth > TXN_DEPTH_LIMIT) throw new ProtobufError(`answers are nested more than ${TXN_DEPTH_LIMIT} deep`);
  const reader = new WireReader(bytes, start, end);
  let header = NO_HEADER;
  let succeeded = false;
  const responses: ResponseOp[] = [];
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x0a) header = messageOf(reader, decodeHeader);
    else if (tag === 0x10) succeeded = reader.bool();
    else if (tag === 0x1a) {
      reader.span();
      const op = decodeResponseOp(bytes, reader.spanStart, reader.spanEnd, depth, revisions);
      if (op !== null) responses.push(op);
    } else reader.unknown(tag, 3);
  }
  return { header, response: { succeeded, responses } };
}

function decodeResponseOp(bytes: Uint8Array, start: number, end: number, depth: number, revisions: number[]): ResponseOp | null {
  const reader = new WireReader(bytes, start, end);
  let op: ResponseOp | null = null;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag !== 0x0a && tag !== 0x12 && tag !== 0x1a && tag !== 0x22) {
      reader.unknown(tag, 4);
      continue;
    }
    reader.span();
    const { spanStart, spanEnd } = reader;
    const index = revisions.push(0) - 1;
    let header: ResponseHeader;
    if (tag === 0x0a) {
      const decoded = decodeRangeResponse(bytes, spanStart, spanEnd);
      header = decoded.header;
      op = { kind: "range", response: decoded.response };
    } else if (tag === 0x12) {
      const decoded = decodePutResponse(bytes, spanStart, spanEnd);
      header = decoded.header;
      op = { kind: "put", response: decoded.response };
    } else if (tag === 0x1a) {
      const decoded = decodeDeleteRangeResponse(bytes, spanStart, spanEnd);
      header = decoded.header;
      op = { kind: "deleteRange", response: decoded.response };
    } else {
      const decoded = decodeTxnAnswer(bytes, spanStart, spanEnd, depth + 1, revisions);
      header = decoded.header;
      op = { kind: "txn", response: decoded.response };
    }
    revisions[index] = header.revision;
  }
  return op;
}

export function decodeCompactionResponse(bytes: Uint8Array): Decoded<Record<string, never>> {
  const reader = new WireReader(bytes);
  let header = NO_HEADER;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x0a) header = messageOf(reader, decodeHeader);
    else reader.unknown(tag, 1);
  }
  return { header, response: {} };
}

function messageOf<Message>(reader: WireReader, decode: (bytes: Uint8Array, start: number, end: number) => Message): Message {
  reader.span();
  return decode(reader.bytes, reader.spanStart, reader.spanEnd);
}
