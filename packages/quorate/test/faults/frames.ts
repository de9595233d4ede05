/** Parses and builds the HTTP/2 frames that pass through the proxy. */
import { FrameReader } from "../../src/transport/http2/frame-reader.js";
import { Flag, FRAME_HEADER_BYTES, FrameType } from "../../src/transport/http2/frames.js";
import { HeaderDecoder } from "../../src/transport/http2/hpack/decoder.js";
import type { HeaderField } from "../../src/transport/http2/hpack/field.js";
import { type Header, HeaderWriter } from "../transport/header-writer.js";
import { type Frame, frameOf, number, PREFACE } from "../transport/raw-client.js";
import type { Direction } from "./faults.js";

export interface ParsedFrame extends Frame {
  /** The `:path` of a request's HEADERS frame. */
  readonly path?: string | undefined;
}

/** Never adds to its dynamic table, so all connections can share it. */
const writer = new HeaderWriter();
const encodedFields = new Map<string, Buffer>();

function encodeField(header: Header): Buffer {
  const key = header.join(": ");
  const encoded = encodedFields.get(key) ?? writer.field(header, "leave", false);
  encodedFields.set(key, encoded);
  return encoded;
}

function headerBlock(headers: readonly Header[]): Buffer {
  return Buffer.concat(headers.map(encodeField));
}

/**
 * Returns a function that consumes the bytes of one direction. Header blocks are re-encoded without the HPACK dynamic table, so
 * that the proxy can drop or insert a HEADERS frame without desynchronizing the peers' tables.
 */
export function frameParser(direction: Direction, onFrame: (frame: ParsedFrame) => void): (chunk: Buffer) => void {
  const decoder = new HeaderDecoder();
  const reader = new FrameReader({
    frame(buffer, at, length) {
      const [type, flags, streamId] = [buffer.readUInt8(at + 3), buffer.readUInt8(at + 4), buffer.readUInt32BE(at + 5)];
      const payload = buffer.subarray(at + FRAME_HEADER_BYTES, at + FRAME_HEADER_BYTES + length);
      if (type !== FrameType.HEADERS) return onFrame({ type, flags, streamId, payload });
      if ((flags & ~Flag.END_STREAM) !== Flag.END_HEADERS)
        throw new Error(`the fault proxy does not support HEADERS with padding, priority or continuation (flags ${flags})`);
      const fields: HeaderField[] = [];
      decoder.decode(payload, 0, length, fields, Number.POSITIVE_INFINITY);
      const path = fields.find(({ name }) => name === ":path")?.value;
      onFrame({ type, flags, streamId, path, payload: headerBlock(fields.map(({ name, value }) => [name, value])) });
    },
  });
  // The reader expects the connection preface, which only clients send.
  if (direction === "response") reader.push(PREFACE);
  return (chunk) => reader.push(chunk);
}

export function encode({ type, flags, streamId, payload }: Frame): Buffer {
  return frameOf(type, flags, streamId, payload);
}

export function endsStream({ type, flags }: Frame): boolean {
  return (type === FrameType.HEADERS || type === FrameType.DATA) && (flags & Flag.END_STREAM) !== 0;
}

export function headersFrame(streamId: number, headers: readonly Header[], isLast: boolean): Buffer {
  return frameOf(FrameType.HEADERS, Flag.END_HEADERS | (isLast ? Flag.END_STREAM : 0), streamId, headerBlock(headers));
}

export function lastDataFrame(streamId: number, text = ""): Buffer {
  return frameOf(FrameType.DATA, Flag.END_STREAM, streamId, Buffer.from(text));
}

export function resetFrame(streamId: number, code: number): Buffer {
  return frameOf(FrameType.RST_STREAM, 0, streamId, number(code));
}

export function goAwayFrame(lastStreamId: number, code: number): Buffer {
  return frameOf(FrameType.GOAWAY, 0, 0, Buffer.concat([number(lastStreamId), number(code)]));
}

export function windowUpdateFrame(streamId: number, bytes: number): Buffer {
  return frameOf(FrameType.WINDOW_UPDATE, 0, streamId, number(bytes));
}
