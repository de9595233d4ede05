/**
 * Sends a connection's data within the peer's flow-control windows. Whatever fits is written at once. The rest is queued on its
 * stream, and queued streams are served round-robin, one frame at a time.
 */

import type { Duplex } from "node:stream";
import { setImmediate } from "node:timers";
import {
  DEFAULT_FRAME_BYTES,
  DEFAULT_WINDOW_BYTES,
  Flag,
  FRAME_HEADER_BYTES,
  FrameType,
  writeFrameHeader,
  writeUint32,
} from "./frames.js";
import { HeaderEncoder, type PreparedHeaders } from "./hpack/encoder.js";
import { Output } from "./output.js";
import type { Stream } from "./stream.js";

/** After sending this much, the sender yields to other connections. */
const TURN_BYTES = 1024 * 1024;

export type Body = Uint8Array | readonly Uint8Array[];

export class Sender {
  readonly output: Output;
  readonly encoder = new HeaderEncoder();
  /** The connection's send window. */
  window = DEFAULT_WINDOW_BYTES;
  /** The initial send window of a stream. */
  initialWindow = DEFAULT_WINDOW_BYTES;
  readonly #waiting = new Set<Stream>();
  #isSending = false;

  constructor(socket: Duplex, onFlowing: () => void) {
    this.output = new Output(socket, onFlowing);
  }

  headers(stream: Stream, headers: PreparedHeaders, isLast: boolean): void {
    const { output } = this;
    output.reserve(FRAME_HEADER_BYTES + headers.maxBytes);
    output.at = this.#writeHeaders(stream.id, headers, isLast);
  }

  /**
   * Sends a complete response, or returns false without sending anything if it does not fit at once. The data starts with
   * `prefix`, which is copied.
   */
  respondWhole(
    stream: Stream,
    headers: PreparedHeaders,
    prefix: Uint8Array,
    body: Body,
    bodyBytes: number,
    trailers: PreparedHeaders,
  ): boolean {
    const length = prefix.length + bodyBytes;
    if (length > DEFAULT_FRAME_BYTES || length > this.window || length > stream.sendWindow || this.output.isBlocked) return false;
    const { output } = this;
    output.reserve(3 * FRAME_HEADER_BYTES + headers.maxBytes + length + trailers.maxBytes);
    output.at = this.#writeHeaders(stream.id, headers, false);
    const { buffer } = output;
    let at = writeFrameHeader(buffer, output.at, length, FrameType.DATA, 0, stream.id);
    buffer.set(prefix, at);
    at += prefix.length;
    if (body instanceof Uint8Array) {
      buffer.set(body, at);
    } else {
      for (const chunk of body) {
        buffer.set(chunk, at);
        at += chunk.length;
      }
      at -= bodyBytes;
    }
    output.at = at + bodyBytes;
    this.window -= length;
    stream.sendWindow -= length;
    output.at = this.#writeHeaders(stream.id, trailers, true);
    return true;
  }

  #writeHeaders(streamId: number, headers: PreparedHeaders, isLast: boolean): number {
    const { buffer, at } = this.output;
    const start = at + FRAME_HEADER_BYTES;
    const end = this.encoder.write(headers, buffer, start);
    const flags = isLast ? Flag.END_HEADERS | Flag.END_STREAM : Flag.END_HEADERS;
    writeFrameHeader(buffer, at, end - start, FrameType.HEADERS, flags, streamId);
    return end;
  }

  /** Ends a stream with an empty DATA frame. */
  end(stream: Stream): void {
    this.control(FrameType.DATA, Flag.END_STREAM, stream.id, new Uint8Array(0));
  }

  /** The stream has data or trailers to send. */
  add(stream: Stream): void {
    this.#waiting.add(stream);
    this.send();
  }

  remove(stream: Stream): void {
    this.#waiting.delete(stream);
  }

  /** Sends as much as the windows and the socket accept. Must be called when either accepts more. */
  send(): void {
    if (this.#isSending) return;
    this.#isSending = true;
    let bytes = 0;
    for (const stream of this.#waiting) {
      if (this.output.isBlocked || bytes > TURN_BYTES) break;
      // A stream that must wait again goes to the end of the queue, which this loop reaches too.
      this.#waiting.delete(stream);
      const sent = this.#sendFrame(stream);
      if (sent === -1) {
        this.#waiting.add(stream);
        break;
      }
      bytes += sent;
    }
    this.#isSending = false;
    if (bytes > TURN_BYTES) setImmediate(continueSending, this);
  }

  /** Returns how many bytes of data were sent, or -1 if the connection's window is used up. */
  #sendFrame(stream: Stream): number {
    let length = 0;
    if (stream.waitingBytes > 0) {
      if (this.window <= 0) return -1;
      // The stream is added again when its own window grows.
      if (stream.sendWindow <= 0) return 0;
      length = Math.min(stream.waitingBytes, DEFAULT_FRAME_BYTES, this.window, stream.sendWindow);
      const { output } = this;
      output.reserve(FRAME_HEADER_BYTES + length);
      const start = writeFrameHeader(output.buffer, output.at, length, FrameType.DATA, 0, stream.id);
      stream.take(output.buffer, start, length);
      output.at = start + length;
      this.window -= length;
      stream.sendWindow -= length;
    }
    if (stream.waitingBytes > 0) this.#waiting.add(stream);
    else stream.allSent();
    return length;
  }

  /** Sends a short frame that is not subject to flow control. */
  control(type: number, flags: number, streamId: number, payload: Uint8Array): void {
    const { output } = this;
    output.reserve(FRAME_HEADER_BYTES + payload.length);
    const start = writeFrameHeader(output.buffer, output.at, payload.length, type, flags, streamId);
    output.buffer.set(payload, start);
    output.at = start + payload.length;
  }

  /** Sends RST_STREAM or WINDOW_UPDATE, whose payload is a single number. */
  number(type: number, streamId: number, value: number): void {
    const { output } = this;
    output.reserve(FRAME_HEADER_BYTES + 4);
    const start = writeFrameHeader(output.buffer, output.at, 4, type, 0, streamId);
    writeUint32(output.buffer, start, value);
    output.at = start + 4;
  }
}

function continueSending(sender: Sender): void {
  sender.send();
}
