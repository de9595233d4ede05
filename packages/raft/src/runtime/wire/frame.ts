/**
 * Frames: how payloads follow each other on a connection once the handshake is done (docs/internals/wire-format.md).
 *
 *     u32 length | u32 crc32c(payload) | payload
 *
 * Little endian. TCP's own checksum has sixteen bits and misses damage often enough to matter at volume (Stone and
 * Partridge, SIGCOMM 2000), so each payload carries one of 32. A stream is broken at the first frame that does not fit:
 * there is no way to find the next one, so the connection is closed and the sender dials again.
 */
import { crc32c } from "../crc32c.js";
import { checksumOfReceived } from "./append-checksums.js";

export const FRAME_HEADER_BYTES = 8;

/** Above the largest message the runtime makes: a command of 64 MiB with room for what goes with it. */
export const DEFAULT_MAX_FRAME_BYTES = 80 * 1024 * 1024;

/** Memory for a frame grows with what arrives, beginning here: the announced length alone takes nothing. */
const FIRST_BYTES = 64 * 1024;
/** A frame gets room for so many times what has arrived. Less would mean to copy most messages with many entries several times. */
const ROOM_FACTOR = 8;

/** Larger payloads are entries, of which the same go to several peers: their checksum is made once (append-checksums.ts). */
export const SHARED_BYTES = 4096;
const checksums = new WeakMap<Uint8Array, number>();

/** The eight bytes before a payload, written into `target` at `at`. */
export function writeFrameHeader(payload: Uint8Array, target: DataView, at: number): void {
  target.setUint32(at, payload.length, true);
  target.setUint32(at + 4, checksumOf(payload), true);
}

/** For a payload that is to be sent. */
export function rememberChecksum(payload: Uint8Array, checksum: number): void {
  checksums.set(payload, checksum);
}

function checksumOf(payload: Uint8Array): number {
  if (payload.length < SHARED_BYTES) return crc32c(payload);
  const checksum = checksums.get(payload) ?? crc32c(payload);
  checksums.set(payload, checksum);
  return checksum;
}

/**
 * Takes a stream in pieces of any size and gives back payloads. Every payload is a copy of its own: it pins no piece of the
 * stream, and the stream's buffers may be used again.
 */
export class FrameDecoder {
  readonly #maxFrameBytes: number;
  readonly #header = new Uint8Array(FRAME_HEADER_BYTES);
  readonly #headerView = new DataView(this.#header.buffer);
  /** The payload under way; null while its header is. */
  #payload: Uint8Array | null = null;
  /** How much of the header or the payload is there. */
  #length = 0;
  /** Why the stream can't be read on; null as long as it can. */
  failure: string | null = null;

  constructor(maxFrameBytes = DEFAULT_MAX_FRAME_BYTES) {
    this.#maxFrameBytes = maxFrameBytes;
  }

  /** What is held for a frame that is not complete. */
  get bufferedBytes(): number {
    return this.#payload?.length ?? 0;
  }

  /**
   * The payloads that `chunk` completes, in order. Look at `failure` afterwards: once it is set, what came before the fault
   * has been given, and nothing more ever will be.
   */
  push(chunk: Uint8Array): Uint8Array[] {
    const payloads: Uint8Array[] = [];
    for (let at = 0; at < chunk.length && this.failure === null; ) {
      const isHeader = this.#payload === null;
      const wanted = isHeader ? FRAME_HEADER_BYTES : this.#headerView.getUint32(0, true);
      const end = Math.min(chunk.length, at + wanted - this.#length);
      const target = this.#payload === null ? this.#header : this.#withRoom(this.#payload, this.#length + end - at, wanted);
      target.set(chunk.subarray(at, end), this.#length);
      this.#length += end - at;
      at = end;
      if (this.#length < wanted) break;
      this.#length = 0;
      if (isHeader) this.#begin(chunk.length - at);
      else if (this.#end(target)) payloads.push(target);
    }
    return payloads;
  }

  /** `arrived`: how much there is after the header. */
  #begin(arrived: number): void {
    const length = this.#headerView.getUint32(0, true);
    if (length === 0) this.failure = "a frame announces no bytes at all; a payload has at least one";
    else if (length > this.#maxFrameBytes)
      this.failure = `a frame announces ${length} bytes, at most ${this.#maxFrameBytes} are allowed`;
    else this.#payload = new Uint8Array(Math.min(length, Math.max(FIRST_BYTES, ROOM_FACTOR * arrived)));
  }

  #withRoom(payload: Uint8Array, needed: number, wanted: number): Uint8Array {
    if (needed <= payload.length) return payload;
    const larger = new Uint8Array(Math.min(wanted, ROOM_FACTOR * needed));
    larger.set(payload.subarray(0, this.#length));
    this.#payload = larger;
    return larger;
  }

  /** Whether the payload is what was sent. */
  #end(payload: Uint8Array): boolean {
    this.#payload = null;
    const checksum = (payload.length < SHARED_BYTES ? null : checksumOfReceived(payload)) ?? crc32c(payload);
    const expected = this.#headerView.getUint32(4, true);
    if (checksum === expected) return true;
    this.failure = `a frame of ${payload.length} bytes is damaged: its checksum is ${hex(checksum)}, its header says ${hex(expected)}`;
    return false;
  }
}

function hex(value: number): string {
  return value.toString(16).padStart(8, "0");
}
