/** The messages of etcdserverpb.Watch, and mvccpb.Event, as plain data and as protobuf. */

import { decodeUtf8 } from "@quorate/raft/internal/helpers";
import type { KeyValue } from "./kv/messages.js";
import { decodeHeader, decodeKeyValue, type ResponseHeader } from "./kv/response-codec.js";
import { ProtobufError, WireReader, WireWriter } from "./wire-format.js";

export const EventType = { PUT: 0, DELETE: 1 } as const;
/** Events that a watcher does not want. */
export const WatchFilter = { NOPUT: 0, NODELETE: 1 } as const;

export interface WatchCreateRequest {
  /** Empty: from the smallest key on. */
  readonly key: Uint8Array;
  /** As in a RangeRequest. */
  readonly rangeEnd: Uint8Array;
  /** The first revision whose events are wanted. 0: the next one. */
  readonly startRevision: number;
  readonly progressNotify: boolean;
  readonly filters: readonly number[];
  readonly prevKv: boolean;
  /** 0: the server chooses. */
  readonly watchId: bigint;
  /** Whether the events of one revision may come in several responses. */
  readonly fragment: boolean;
}

/** `empty` is a request that has no content, or only unknown fields. */
export type WatchRequest =
  | { readonly kind: "create"; readonly request: WatchCreateRequest }
  | { readonly kind: "cancel"; readonly watchId: bigint }
  | { readonly kind: "progress" }
  | { readonly kind: "empty" };

export interface WatchEvent {
  readonly type: number;
  /** For a deletion, only the key and `modRevision`. */
  readonly kv: KeyValue;
  readonly prevKv: KeyValue | null;
}

export interface WatchResponse {
  readonly header: ResponseHeader;
  readonly watchId: bigint;
  readonly created: boolean;
  readonly canceled: boolean;
  readonly compactRevision: number;
  readonly cancelReason: string;
  readonly fragment: boolean;
  readonly events: readonly WatchEvent[];
}

const NOTHING: Uint8Array = new Uint8Array(0);
const NO_KEY_VALUE: KeyValue = { key: NOTHING, createRevision: 0, modRevision: 0, version: 0, value: NOTHING, lease: 0n };

export function encodeWatchRequest(request: WatchRequest): Uint8Array {
  const writer = new WireWriter(64);
  if (request.kind === "create") {
    const start = writer.beginMessage(1);
    writeCreate(writer, request.request);
    writer.endMessage(start);
  } else if (request.kind === "cancel") {
    const start = writer.beginMessage(2);
    writer.int64ExactField(1, request.watchId);
    writer.endMessage(start);
  } else if (request.kind === "progress") writer.endMessage(writer.beginMessage(3));
  return writer.finish();
}

function writeCreate(writer: WireWriter, request: WatchCreateRequest): void {
  writer.bytesField(1, request.key);
  writer.bytesField(2, request.rangeEnd);
  writer.int64Field(3, request.startRevision);
  writer.boolField(4, request.progressNotify);
  if (request.filters.length > 0) {
    const start = writer.beginMessage(5);
    for (const filter of request.filters) writer.varint(filter);
    writer.endMessage(start);
  }
  writer.boolField(6, request.prevKv);
  writer.int64ExactField(7, request.watchId);
  writer.boolField(8, request.fragment);
}

export function decodeWatchRequest(bytes: Uint8Array): WatchRequest {
  const reader = new WireReader(bytes);
  let request: WatchRequest = { kind: "empty" };
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x0a) request = { kind: "create", request: decodeCreate(reader.view()) };
    else if (tag === 0x12) request = { kind: "cancel", watchId: decodeCancel(reader.view()) };
    else if (tag === 0x1a) {
      reader.span();
      request = { kind: "progress" };
    } else reader.unknown(tag, 3);
  }
  return request;
}

function decodeCreate(bytes: Uint8Array): WatchCreateRequest {
  const reader = new WireReader(bytes);
  let [key, rangeEnd] = [NOTHING, NOTHING];
  let startRevision = 0;
  let watchId = 0n;
  let [progressNotify, prevKv, fragment] = [false, false, false];
  const filters: number[] = [];
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x0a) key = reader.view();
    else if (tag === 0x12) rangeEnd = reader.view();
    else if (tag === 0x18) startRevision = reader.int64();
    else if (tag === 0x20) progressNotify = reader.bool();
    else if (tag === 0x28) filters.push(reader.int32());
    // A repeated numeric field may be packed or unpacked.
    else if (tag === 0x2a)
      for (const packed = new WireReader(reader.view()); packed.at < packed.end;) filters.push(packed.int32());
    else if (tag === 0x30) prevKv = reader.bool();
    else if (tag === 0x38) watchId = reader.int64Exact();
    else if (tag === 0x40) fragment = reader.bool();
    else reader.unknown(tag, 8);
  }
  return { key, rangeEnd, startRevision, progressNotify, filters, prevKv, watchId, fragment };
}

function decodeCancel(bytes: Uint8Array): bigint {
  const reader = new WireReader(bytes);
  let watchId = 0n;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x08) watchId = reader.int64Exact();
    else reader.unknown(tag, 1);
  }
  return watchId;
}

/** Keys and values of the events are views of `bytes`. */
export function decodeWatchResponse(bytes: Uint8Array): WatchResponse {
  const reader = new WireReader(bytes);
  let header: ResponseHeader = { clusterId: 0n, memberId: 0n, revision: 0, raftTerm: 0 };
  let watchId = 0n;
  let compactRevision = 0;
  let cancelReason = "";
  let [created, canceled, fragment] = [false, false, false];
  const events: WatchEvent[] = [];
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x0a) header = decodeHeader(reader.view());
    else if (tag === 0x10) watchId = reader.int64Exact();
    else if (tag === 0x18) created = reader.bool();
    else if (tag === 0x20) canceled = reader.bool();
    else if (tag === 0x28) compactRevision = reader.int64();
    else if (tag === 0x32) cancelReason = textOf(reader.view());
    else if (tag === 0x38) fragment = reader.bool();
    else if (tag === 0x5a) events.push(decodeWatchEvent(reader.view()));
    else reader.unknown(tag, 7);
  }
  return { header, watchId, created, canceled, compactRevision, cancelReason, fragment, events };
}

function decodeWatchEvent(bytes: Uint8Array): WatchEvent {
  const reader = new WireReader(bytes);
  let type = 0;
  let kv = NO_KEY_VALUE;
  let prevKv: KeyValue | null = null;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x08) type = reader.int32();
    else if (tag === 0x12) kv = decodeKeyValue(reader.view());
    else if (tag === 0x1a) prevKv = decodeKeyValue(reader.view());
    else reader.unknown(tag, 3);
  }
  return { type, kv, prevKv };
}

function textOf(bytes: Uint8Array): string {
  const text = decodeUtf8(bytes);
  if (text === null) throw new ProtobufError("cancelReason is not UTF-8");
  return text;
}
