/**
 * gRPC messages inside the DATA of an HTTP/2 stream: a byte that says whether the message is compressed, four bytes for the
 * length (big endian), and the message. A chunk of DATA may end in the middle of a message and may contain several.
 *
 * Source: "gRPC over HTTP2", Length-Prefixed-Message.
 */
import { freeBuffer } from "@quorate/raft/internal";
import { decompress } from "./compression.js";
import { GrpcCode, GrpcError } from "./status.js";

export const FRAME_HEADER_BYTES = 5;

/** A response message, either whole or as consecutive chunks, which saves joining them. */
export type Reply = Uint8Array | readonly Uint8Array[];

export function bytesOf(reply: Reply): number {
  if (reply instanceof Uint8Array) return reply.length;
  let bytes = 0;
  for (const chunk of reply) bytes += chunk.length;
  return bytes;
}

/** The five bytes before an uncompressed message. The next call reuses the buffer, so callers must copy it at once. */
export function prefixOf(messageBytes: number): Uint8Array {
  PREFIX.writeUInt32BE(messageBytes, 1);
  return PREFIX;
}

const PREFIX = Buffer.alloc(FRAME_HEADER_BYTES);

/** True for nearly every chunk of a unary call. */
export function isOneWholeMessage(chunk: Uint8Array, maxReceiveBytes: number): boolean {
  if (chunk.length < FRAME_HEADER_BYTES || chunk[0] !== 0 || chunk.length - FRAME_HEADER_BYTES > maxReceiveBytes) return false;
  const length = ((chunk[1] ?? 0) << 24) | ((chunk[2] ?? 0) << 16) | ((chunk[3] ?? 0) << 8) | (chunk[4] ?? 0);
  return length === chunk.length - FRAME_HEADER_BYTES;
}

/** Counts the bytes in unfinished messages and in large headers, over all calls of a server, to limit its memory. */
export class ReceiveBudget {
  readonly limitBytes: number;
  usedBytes = 0;

  constructor(limitBytes: number) {
    this.limitBytes = limitBytes;
  }

  take(bytes: number): void {
    const refusal = this.tryTake(bytes);
    if (refusal !== null) throw refusal;
  }

  /** Reserves the bytes and returns null, or returns the error if the budget is exhausted. */
  tryTake(bytes: number): GrpcError | null {
    if (this.usedBytes + bytes > this.limitBytes) {
      return new GrpcError(
        GrpcCode.RESOURCE_EXHAUSTED,
        `the server holds ${this.limitBytes} bytes of unfinished requests, its limit; try again later`,
      );
    }
    this.usedBytes += bytes;
    return null;
  }

  giveBack(bytes: number): void {
    this.usedBytes -= bytes;
  }
}

/** The initial buffer for a message that arrives in parts. It grows with what has arrived, not with the announced length. */
const FIRST_CAPACITY_BYTES = 4096;
const EMPTY = new Uint8Array(0);

/**
 * Splits chunks into messages. A message inside a single chunk is a view of it and is not copied. Throws a GrpcError for a
 * message that is too large or can't be unpacked, which ends the call.
 */
export class GrpcFrameReader {
  readonly #maxMessageBytes: number;
  readonly #budget: ReceiveBudget;
  readonly #encoding: string | undefined;
  #held: Uint8Array = EMPTY;
  #heldBytes = 0;

  /** `encoding`: of compressed messages, as named by the client. */
  constructor(maxMessageBytes: number, budget: ReceiveBudget, encoding?: string) {
    this.#maxMessageBytes = maxMessageBytes;
    this.#budget = budget;
    this.#encoding = encoding;
  }

  /** True in the middle of a message: if the stream ends here, the message is truncated. */
  get midMessage(): boolean {
    return this.#heldBytes > 0;
  }

  /** Reads a chunk and calls `onMessage` for every message that is complete, in order. */
  push(chunk: Uint8Array, onMessage: (message: Uint8Array) => void): void {
    let rest = chunk;
    if (this.#heldBytes > 0) {
      rest = this.#complete(chunk, onMessage);
    }
    while (rest.length >= FRAME_HEADER_BYTES) {
      const end = FRAME_HEADER_BYTES + this.#checkedLength(rest);
      if (rest.length < end) {
        break;
      }
      onMessage(this.#messageIn(rest, end));
      rest = rest.subarray(end);
    }
    this.#hold(rest);
  }

  /** Frees the buffer. Must be called once when the call ends. */
  release(): void {
    this.#budget.giveBack(this.#held.length);
    this.#held = EMPTY;
    this.#heldBytes = 0;
  }

  /** Completes the current message as far as possible. Returns the rest of the chunk. */
  #complete(chunk: Uint8Array, onMessage: (message: Uint8Array) => void): Uint8Array {
    let rest = chunk;
    if (this.#heldBytes < FRAME_HEADER_BYTES) {
      const lacking = Math.min(FRAME_HEADER_BYTES - this.#heldBytes, rest.length);
      this.#hold(rest.subarray(0, lacking));
      rest = rest.subarray(lacking);
      if (this.#heldBytes < FRAME_HEADER_BYTES) {
        return rest;
      }
    }
    const end = FRAME_HEADER_BYTES + this.#checkedLength(this.#held);
    const lacking = Math.min(end - this.#heldBytes, rest.length);
    this.#hold(rest.subarray(0, lacking), end);
    if (this.#heldBytes === end) {
      const message = this.#messageIn(this.#held, end);
      this.release();
      onMessage(message);
    }
    return rest.subarray(lacking);
  }

  #messageIn(frame: Uint8Array, end: number): Uint8Array {
    const message = frame.subarray(FRAME_HEADER_BYTES, end);
    return frame[0] === 0 ? message : decompress(message, this.#encoding, this.#maxMessageBytes);
  }

  #checkedLength(frame: Uint8Array): number {
    const flag = frame[0] ?? 0;
    if (flag > 1) {
      throw new GrpcError(GrpcCode.INTERNAL, `not a gRPC message: its first byte is ${flag}, which is neither 0 nor 1`);
    }
    const length = ((frame[1] ?? 0) << 24) | ((frame[2] ?? 0) << 16) | ((frame[3] ?? 0) << 8) | (frame[4] ?? 0);
    if (length >>> 0 > this.#maxMessageBytes) {
      throw new GrpcError(
        GrpcCode.RESOURCE_EXHAUSTED,
        `grpc: received message larger than max (${length >>> 0} vs. ${this.#maxMessageBytes})`,
      );
    }
    return length;
  }

  /** `largest` is the size of the whole frame, if it is known. The buffer grows only as data arrives. */
  #hold(bytes: Uint8Array, largest = FRAME_HEADER_BYTES + this.#maxMessageBytes): void {
    if (bytes.length === 0) {
      return;
    }
    const needed = this.#heldBytes + bytes.length;
    if (needed > this.#held.length) {
      const doubled = Math.max(needed, this.#held.length * 2, FIRST_CAPACITY_BYTES);
      // Skip the last step if it would add little.
      const capacity = doubled * 1.5 >= largest ? Math.max(largest, needed) : doubled;
      this.#budget.take(capacity - this.#held.length);
      const grown = new Uint8Array(capacity);
      grown.set(this.#held.subarray(0, this.#heldBytes));
      freeBuffer(this.#held);
      this.#held = grown;
    }
    this.#held.set(bytes, this.#heldBytes);
    this.#heldBytes = needed;
  }
}
