/**
 * The encoded result of a command. It travels from the member that applied the command to the service that proposed it, which may
 * be on another member and adds its own response header.
 *
 *     done      0x10, revision (8 bytes, big-endian), the response's protobuf without its header
 *     refused   0x11, length of the code's name (1 byte), the code's name (ASCII), the message (UTF-8)
 *
 * `revision` is the store's revision after the command, for the header.
 */

import { decodeUtf8, encodeUtf8Lossy } from "@quorate/raft/internal/helpers";
import { FAULT_NAMES, type StoreFault } from "../protocol/faults.js";
import { type ResponseHeader, withHeader } from "../protocol/kv/response-codec.js";
import { ProtobufError, partOf, WireWriter } from "../protocol/wire-format.js";

const DONE = 0x10;
const REFUSED = 0x11;
const DONE_HEAD_BYTES = 9;

/** `body` is the response without its header. It may be a view of the result. */
export type CommandResult =
  | { readonly ok: true; readonly revision: number; readonly body: Uint8Array }
  | { readonly ok: false; readonly fault: StoreFault };

/** The fields of the header that the store does not know. A whole ResponseHeader works too; its revision is ignored. */
export type ResponseOrigin = Omit<ResponseHeader, "revision">;

/** Starts a successful result. The body is written after it. */
export function beginDone(revision: number, capacity = 0, limit = Number.POSITIVE_INFINITY): WireWriter {
  const writer = new WireWriter(DONE_HEAD_BYTES + capacity, limit);
  writer.byte(DONE);
  writer.uint64(revision);
  return writer;
}

export function encodeFault(fault: StoreFault): Uint8Array {
  const code = encodeUtf8Lossy(fault.code);
  const writer = new WireWriter(2 + code.length + fault.message.length);
  writer.byte(REFUSED);
  writer.byte(code.length);
  writer.raw(code);
  writer.raw(encodeUtf8Lossy(fault.message));
  return writer.finish();
}

/** Big-endian. Creating a DataView would cost more than reading four bytes. */
function uint32At(bytes: Uint8Array, at: number): number {
  const high = ((bytes[at] ?? 0) << 8) | (bytes[at + 1] ?? 0);
  return high * 65_536 + (((bytes[at + 2] ?? 0) << 8) | (bytes[at + 3] ?? 0));
}

/** Throws a ProtobufError if the bytes are not a result. */
export function decodeResult(result: Uint8Array): CommandResult {
  if (result[0] === DONE && result.length >= DONE_HEAD_BYTES) {
    const revision = uint32At(result, 1) * 4_294_967_296 + uint32At(result, 5);
    if (!Number.isSafeInteger(revision)) throw new ProtobufError("a result's revision is too large");
    return { ok: true, revision, body: partOf(result, DONE_HEAD_BYTES, result.length) };
  }
  if (result[0] === REFUSED) {
    const end = 2 + (result[1] ?? 0);
    const name = decodeUtf8(result.subarray(2, end));
    const message = decodeUtf8(result.subarray(end));
    const code = FAULT_NAMES.find((each) => each === name);
    if (code !== undefined && message !== null) return { ok: false, fault: { code, message } };
  }
  throw new ProtobufError("these bytes are no result of a command");
}

/** The complete response for the client: the header with the result's revision, and the unchanged body. */
export function encodeResponseWithHeader(
  origin: ResponseOrigin,
  result: { readonly revision: number; readonly body: Uint8Array },
): Uint8Array {
  return withHeader(headerOf(origin, result.revision), result.body);
}

/** Copies field by field, because `{ ...origin, revision }` takes V8 several microseconds, a quarter of a one-key read. */
export function headerOf({ clusterId, memberId, raftTerm }: ResponseOrigin, revision: number): ResponseHeader {
  return { clusterId, memberId, revision, raftTerm };
}
