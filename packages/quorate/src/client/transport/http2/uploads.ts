/**
 * Writes a connection's large requests in chunks. Node.js passes all pending data to the socket in one write, and reads nothing until
 * that write completes. On a slow link, a large write would therefore hide every sign of life, and hold up reads and renewals.
 *
 * Requests are written first in, first out, so that chunking does not reorder writes.
 */
import type { ClientHttp2Stream } from "node:http2";
import { setImmediate } from "node:timers";

/** A request of up to one frame needs no chunks. */
const SMALL_BYTES = 16 * 1024;
/** This share of a tick's throughput may be pending, so that a fast link does not pay for small chunks. */
const SHARE = 1 / 4;
const MIN_BUDGET = 256 * 1024;

const framesOf = (bytes: number): number => Math.ceil(bytes / SMALL_BYTES);

interface Upload {
  rest: Buffer;
  /** The bytes that the stream has been given, and the socket has yet to accept. */
  pendingBytes: number;
  readonly moved: () => void;
}

export class Uploads {
  readonly #queue = new Map<ClientHttp2Stream, Upload>();
  #budget = MIN_BUDGET;
  #isScheduled = false;
  #ticks = 0;
  /** Both are reset at each tick. */
  #acceptedBytes = 0;
  #hasServerRead = false;

  /** Sends a request, and ends its stream. `moved` is called while it, or a request ahead of it, is leaving. */
  send(stream: ClientHttp2Stream, request: Buffer, isWrite: boolean, moved: () => void): void {
    if (stream.destroyed || stream.writableEnded) return;
    if (request.length <= SMALL_BYTES && (!isWrite || this.#queue.size === 0)) {
      stream.write(request);
      stream.end();
      return;
    }
    this.#queue.set(stream, { rest: request, pendingBytes: 0, moved });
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
    this.#budget = Math.max(MIN_BUDGET, Math.floor(this.#acceptedBytes * SHARE));
    this.#acceptedBytes = 0;
    this.#hasServerRead = false;
    this.#ticks += 1;
    // Node.js 20 emits no event if the server resets a blocked upload without an error code, so nothing else would start the next.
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

  #write(): void {
    let available = this.#budget;
    let framesAhead = 0;
    for (const [stream, upload] of this.#queue) {
      if (stream.destroyed || stream.closed) continue;
      if (upload.pendingBytes === 0) {
        // Node.js 20 sends a frame of each stream in turn, so a shorter request would end before the one ahead of it.
        if (framesOf(upload.rest.length) < framesAhead) return;
        this.#writeChunk(stream, upload, Math.max(available, SMALL_BYTES));
      }
      framesAhead = framesOf(upload.pendingBytes);
      available -= upload.pendingBytes;
      if (available <= 0 || upload.rest.length > 0) return;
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
      this.#budget = Math.max(this.#budget, Math.floor(this.#acceptedBytes * SHARE));
      upload.pendingBytes = 0;
      if (upload.rest.length === 0) this.#queue.delete(stream);
      upload.moved();
      this.#schedule();
    });
    if (upload.rest.length === 0) stream.end();
  }
}
