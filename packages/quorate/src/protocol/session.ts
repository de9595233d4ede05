/** The hand-written codec of quoratepb.Session/Write (proto/session.proto), which carries every write of Quorate's own client. */
import { decodeUtf8, encodeUtf8Lossy } from "@quorate/raft/internal/helpers";
import { ProtobufError, WireReader, WireWriter } from "./wire-format.js";

/** The paths of the methods that a session can carry, indexed by `Call.Method`. */
export const SESSION_METHODS: readonly (string | undefined)[] = [
  undefined,
  "/etcdserverpb.KV/Put",
  "/etcdserverpb.KV/DeleteRange",
  "/etcdserverpb.KV/Txn",
  "/etcdserverpb.KV/Compact",
  "/etcdserverpb.Lease/LeaseGrant",
  "/etcdserverpb.Lease/LeaseRevoke",
];

export const MAX_CALLS_PER_WRITE = 256;

const FIRST_ATTEMPT_MS = 3000;
/** A write in a session gets another millisecond per this many bytes, because the client cannot see it being replicated. */
const SLOW_BYTES_PER_MS = 100;

/**
 * How long the first attempt of a retryable call may go without progress before the client tries another server. It doubles with
 * each attempt, because some requests are legitimately slow.
 */
export function firstAttemptMs(sessionWriteBytes = 0): number {
  return FIRST_ATTEMPT_MS + 1000 * Math.floor(sessionWriteBytes / SLOW_BYTES_PER_MS / 1000);
}

export interface SessionCall {
  readonly sequence: number;
  /** An index into `SESSION_METHODS`. */
  readonly method: number;
  readonly request: Uint8Array;
}

export interface SessionWrite {
  readonly session: number;
  readonly lowestWaiting: number;
  readonly calls: readonly SessionCall[];
}

export interface FailedCall {
  readonly code: number;
  readonly message: string;
  readonly isRecorded: boolean;
}

/** The encoded response of a call, or its error. */
export type CallResult = Uint8Array | FailedCall;

/** An upper bound of the tags, lengths and numbers around one request or response. */
const OVERHEAD_BYTES = 32;
const NOTHING: Uint8Array = new Uint8Array(0);

export function encodeSessionWrite({ session, lowestWaiting, calls }: SessionWrite): Uint8Array {
  let capacity = OVERHEAD_BYTES;
  for (const { request } of calls) capacity += OVERHEAD_BYTES + request.length;
  const writer = new WireWriter(capacity);
  writer.int64Field(1, session);
  writer.int64Field(2, lowestWaiting);
  for (const { sequence, method, request } of calls) {
    const expected = request.length + 14;
    const start = writer.beginMessage(3, expected);
    writer.int64Field(1, sequence);
    writer.int64Field(2, method);
    writer.bytesField(3, request);
    writer.endMessage(start, expected);
  }
  return writer.finish();
}

/** The requests are views of `bytes`. */
export function decodeSessionWrite(bytes: Uint8Array): SessionWrite {
  const reader = new WireReader(bytes);
  let session = 0;
  let lowestWaiting = 0;
  const calls: SessionCall[] = [];
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x08) session = reader.int64();
    else if (tag === 0x10) lowestWaiting = reader.int64();
    else if (tag === 0x1a) calls.push(decodeCall(nested(reader)));
    else reader.unknown(tag, 3);
    if (calls.length > MAX_CALLS_PER_WRITE) throw new ProtobufError(`a write has more than ${MAX_CALLS_PER_WRITE} calls`);
  }
  return { session, lowestWaiting, calls };
}

function nested(reader: WireReader): WireReader {
  reader.span();
  return new WireReader(reader.bytes, reader.spanStart, reader.spanEnd);
}

function decodeCall(reader: WireReader): SessionCall {
  let sequence = 0;
  let method = 0;
  let request = NOTHING;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x08) sequence = reader.int64();
    else if (tag === 0x10) method = reader.int32();
    else if (tag === 0x1a) request = reader.view();
    else reader.unknown(tag, 3);
  }
  return { sequence, method, request };
}

export function encodeCallResults(results: readonly CallResult[]): Uint8Array {
  let capacity = 0;
  for (const result of results) capacity += OVERHEAD_BYTES + (result instanceof Uint8Array ? result : result.message).length;
  const writer = new WireWriter(capacity);
  for (const result of results) {
    const expected = result instanceof Uint8Array ? result.length + 2 : 0;
    const start = writer.beginMessage(1, expected);
    if (result instanceof Uint8Array) {
      writer.bytesField(1, result);
    } else {
      writer.int64Field(2, result.code);
      writer.bytesField(3, encodeUtf8Lossy(result.message));
      writer.boolField(4, result.isRecorded);
    }
    writer.endMessage(start, expected);
  }
  return writer.finish();
}

/** The responses are views of `bytes`. */
export function decodeCallResults(bytes: Uint8Array): CallResult[] {
  const reader = new WireReader(bytes);
  const results: CallResult[] = [];
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x0a) results.push(decodeCallResult(nested(reader)));
    else reader.unknown(tag, 1);
  }
  return results;
}

function decodeCallResult(reader: WireReader): CallResult {
  let response = NOTHING;
  let code = 0;
  let message = "";
  let isRecorded = false;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x0a) response = reader.view();
    else if (tag === 0x10) code = reader.int32();
    else if (tag === 0x1a) message = decodeUtf8(reader.view()) ?? "";
    else if (tag === 0x20) isRecorded = reader.bool();
    else reader.unknown(tag, 4);
  }
  return code === 0 ? response : { code, message, isRecorded };
}
