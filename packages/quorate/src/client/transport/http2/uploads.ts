/**
 * Writes a connection's large requests in chunks. Node.js passes all pending data to the socket in one write, and reads nothing until
 * that write completes. On a slow link, a large write would therefore hide every sign of life, and hold up reads and renewals.
 *
 * Earlier requests get the bandwidth first. But a stream carries only one flow-control window per round trip, and proxies grant as
 * little as 64 KiB, so requests that exceed the window are uploaded concurrently. A server cannot act on a request without its last
 * byte, and ordered requests send that byte in call order. Bun may still reorder streams that wait for the connection's window.
 */
import type { ClientHttp2Stream } from "node:http2";
import { setImmediate } from "node:timers";

/** A request of up to one frame needs no chunks. */
const SMALL_BYTES = 16 * 1024;
/** This share of a tick's throughput may be pending, so that a fast link does not pay for small chunks. */
const SHARE = 1 / 4;
const MIN_BUDGET = 256 * 1024;
/** How far uploads may run ahead of the oldest one. The server has to buffer them until that one ends. */
const MAX_AHEAD_BYTES = 16 * 1024 * 1024;

const framesOf = (bytes: number): number => Math.ceil(bytes / SMALL_BYTES);

interface Upload {
  readonly bytes: number;
  readonly isOrdered: boolean;
  rest: Buffer;
  /** The bytes that the stream has been given, and the socket has yet to accept. */
  pendingBytes: number;
  readonly moved: () => void;
}

export class Uploads {
  /** The initial flow-control window of a stream, from the server's settings. */
  windowBytes = 0;
  roundTripTicks = 0;

  readonly #queue = new Map<ClientHttp2Stream, Upload>();
  #previousTickBytes = 0;
  #isScheduled = false;
  #ticks = 0;
  /** Both are reset at each tick. */
  #acceptedBytes = 0;
  #hasServerRead = false;

  /** Sends a request, and ends its stream. `moved` is called while it, or a request ahead of it, is leaving. */
  send(stream: ClientHttp2Stream, request: Buffer, isOrdered: boolean, moved: () => void): void {
    if (stream.destroyed || stream.writableEnded) return;
    if (request.length <= SMALL_BYTES && (!isOrdered || this.#queue.size === 0)) {
      stream.write(request);
      stream.end();
      return;
    }
    this.#queue.set(stream, { bytes: request.length, isOrdered, rest: request, pendingBytes: 0, moved });
    if (this.#queue.size === 1) this.#write();
    else this.#schedule();
  }

  cancel(stream: ClientHttp2Stream): void {
    if (this.#queue.delete(stream)) this.#schedule();
  }

  /** Returns true if the server is known to have read since the last tick. Uploads can keep Node.js from reading at all. */
  tick(): boolean {
    const hasServerRead = this.#hasServerRead;
    if (this.#acceptedBytes > 0) for (const { moved } of this.#queue.values()) moved();
    this.#previousTickBytes = this.#acceptedBytes;
    this.#acceptedBytes = 0;
    this.#hasServerRead = false;
    this.#ticks += 1;
    // Deno emits no event if the server resets a blocked upload without an error code, so nothing else would start the next.
    this.#schedule();
    return hasServerRead;
  }

  #schedule(): void {
    if (this.#isScheduled || this.#queue.size === 0) return;
    this.#isScheduled = true;
    setImmediate(() => {
      this.#isScheduled = false;
      this.#write();
    });
  }

  /** How many bytes may be pending. */
  #budget(): number {
    const bytesPerTick = Math.max(this.#previousTickBytes, this.#acceptedBytes);
    if (this.windowBytes >= MIN_BUDGET) return Math.max(MIN_BUDGET, Math.floor(bytesPerTick * SHARE));
    // With small windows, each chunk is pending for a round trip. Allowing for two adds streams until the link is full. Any more
    // would only take bandwidth from the earliest request.
    const share = Math.min(Math.max(SHARE, 2 * this.roundTripTicks), 1);
    return Math.max(this.windowBytes, Math.floor(bytesPerTick * share));
  }

  #write(): void {
    let available = this.#budget();
    let bytesAhead = 0;
    /** Within how many frames the ordered requests so far will have ended. Infinite if that is unknown. */
    let framesAhead = 0;
    for (const [stream, upload] of this.#queue) {
      if (stream.destroyed || stream.closed) continue;
      const fitsWindow = upload.bytes <= this.windowBytes;
      if (upload.pendingBytes === 0) {
        const { length } = upload.rest;
        const maxBytes = Math.max(Math.min(available, this.windowBytes), SMALL_BYTES);
        // Bun interleaves the frames of concurrent streams, so a shorter request would end before the one ahead of it.
        if (!upload.isOrdered || framesOf(length) >= framesAhead) this.#writeChunk(stream, upload, maxBytes);
        else if (!fitsWindow && length > 1) this.#writeChunk(stream, upload, Math.min(maxBytes, length - 1));
      }
      if (upload.isOrdered)
        framesAhead = fitsWindow && upload.rest.length === 0 ? framesOf(upload.pendingBytes) : Number.POSITIVE_INFINITY;
      available -= upload.pendingBytes;
      bytesAhead += Math.max(upload.bytes, SMALL_BYTES);
      if (available <= 0 || bytesAhead >= MAX_AHEAD_BYTES) return;
    }
  }

  #writeChunk(stream: ClientHttp2Stream, upload: Upload, maxBytes: number): void {
    const chunk = upload.rest.subarray(0, maxBytes);
    const writtenAt = this.#ticks;
    upload.rest = upload.rest.subarray(chunk.length);
    upload.pendingBytes = chunk.length;
    stream.write(chunk, (error) => {
      if (error instanceof Error || !this.#queue.has(stream)) return this.cancel(stream);
      // The operating system also accepts data for a dead server. Only a write that had to wait shows that the server reads.
      this.#hasServerRead ||= writtenAt !== this.#ticks;
      this.#acceptedBytes += chunk.length;
      upload.pendingBytes = 0;
      if (upload.rest.length === 0) this.#queue.delete(stream);
      upload.moved();
      this.#schedule();
    });
    if (upload.rest.length === 0) stream.end();
  }
}
