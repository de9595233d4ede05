/** Encodes responses from plain data, for mock servers and round trips. The server itself writes them directly from its records. */
import { encodeUtf8Lossy } from "@quorate/raft/internal/helpers";
import {
  type DeleteRangeResponse,
  type PutResponse,
  type RangeResponse,
  type ResponseHeader,
  type TxnResponse,
  type WatchResponse,
  WireWriter,
  writeHeader,
  writeInnerHeader,
  writeKeyValueField,
  writeRangeBody,
} from "../../src/protocol/index.js";

function writePutBody(writer: WireWriter, response: PutResponse): void {
  if (response.prevKv !== null) writeKeyValueField(writer, 2, response.prevKv);
}

function writeDeleteRangeBody(writer: WireWriter, response: DeleteRangeResponse): void {
  writer.int64Field(2, response.deleted);
  for (const keyValue of response.prevKvs) writeKeyValueField(writer, 3, keyValue);
}

/** `revision` goes into the header of every nested response. */
function writeTxnBody(writer: WireWriter, response: TxnResponse, revision: number): void {
  writer.boolField(2, response.succeeded);
  for (const op of response.responses) {
    const start = writer.beginMessage(3);
    const inner = writer.beginMessage(op.kind === "range" ? 1 : op.kind === "put" ? 2 : op.kind === "deleteRange" ? 3 : 4);
    writeInnerHeader(writer, revision);
    if (op.kind === "range") writeRangeBody(writer, op.response);
    else if (op.kind === "put") writePutBody(writer, op.response);
    else if (op.kind === "deleteRange") writeDeleteRangeBody(writer, op.response);
    else writeTxnBody(writer, op.response, revision);
    writer.endMessage(inner);
    writer.endMessage(start);
  }
}

export function encodeRangeResponse(response: RangeResponse, header: ResponseHeader): Uint8Array {
  const writer = new WireWriter(64);
  writeHeader(writer, header);
  writeRangeBody(writer, response);
  return writer.finish();
}

export function encodePutResponse(response: PutResponse, header: ResponseHeader): Uint8Array {
  const writer = new WireWriter(64);
  writeHeader(writer, header);
  writePutBody(writer, response);
  return writer.finish();
}

export function encodeDeleteRangeResponse(response: DeleteRangeResponse, header: ResponseHeader): Uint8Array {
  const writer = new WireWriter(64);
  writeHeader(writer, header);
  writeDeleteRangeBody(writer, response);
  return writer.finish();
}

/** Nested responses get `header.revision`. */
export function encodeTxnResponse(response: TxnResponse, header: ResponseHeader): Uint8Array {
  const writer = new WireWriter(128);
  writeHeader(writer, header);
  writeTxnBody(writer, response, header.revision);
  return writer.finish();
}

export function encodeCompactionResponse(_response: Record<string, never>, header: ResponseHeader): Uint8Array {
  const writer = new WireWriter(64);
  writeHeader(writer, header);
  return writer.finish();
}

export function encodeWatchResponse(response: WatchResponse): Uint8Array {
  const writer = new WireWriter(64);
  writeHeader(writer, response.header);
  writer.int64ExactField(2, response.watchId);
  writer.boolField(3, response.created);
  writer.boolField(4, response.canceled);
  writer.int64Field(5, response.compactRevision);
  writer.bytesField(6, encodeUtf8Lossy(response.cancelReason));
  writer.boolField(7, response.fragment);
  for (const { type, kv, prevKv } of response.events) {
    const event = writer.beginMessage(11);
    writer.int64Field(1, type);
    writeKeyValueField(writer, 2, kv);
    if (prevKv !== null) writeKeyValueField(writer, 3, prevKv);
    writer.endMessage(event);
  }
  return writer.finish();
}
