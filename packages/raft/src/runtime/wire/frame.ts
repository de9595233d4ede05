/**
 * The framing of payloads after the handshake (docs/internals/wire-format.md):
 *
 *     u32 length | u32 crc32c(payload) | payload
 *
 * Integers are little endian. TCP's 16-bit checksum misses corruption often enough to matter at volume (Stone and Partridge,
 * SIGCOMM 2000), so each payload has a 32-bit one. After an invalid frame, the next frame cannot be found, so the connection is
 * closed and the sender redials.
 */
import { crc32c } from "../crc32c.js";
import { checksumOfReceived } from "./append-checksums.js";

export const FRAME_HEADER_BYTES = 8;

/** Exceeds the largest message that the runtime creates, which is a 64 MiB command plus overhead. */
export const DEFAULT_MAX_FRAME_BYTES = 80 * 1024 * 1024;

/** The initial buffer size for a frame. The buffer grows only as data arrives, so a large announced length allocates nothing. */
const FIRST_BYTES = 64 * 1024;
/**
 * A frame's buffer grows to this multiple of the bytes received. A smaller factor would copy most large messages several times.
 */
const GROWTH = 8;

/** Larger payloads carry entries and go to several peers, so their checksum is computed once (append-checksums.ts). */
export const SHARED_BYTES = 4096;
const checksums = new WeakMap<Uint8Array, number>();

/** The eight bytes before a payload, written into `target` at `at`. */
export function writeFrameHeader(payload: Uint8Array, target: DataView, at: number): void {
  target.setUint32(at, payload.length, true);
  target.setUint32(at + 4, checksumOf(payload), true);
}

/** Caches the checksum of an outgoing payload. */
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
 * Decodes payloads from stream chunks of any size. Each payload is a copy, so the stream's buffers are not retained and may be
 * reused.
 */
export class FrameDecoder {
  readonly #maxFrameBytes: number;
  readonly #header = new Uint8Array(FRAME_HEADER_BYTES);
  readonly #headerView = new DataView(this.#header.buffer);
  /** The payload being received, or null while its header is being received. */
  #payload: Uint8Array | null = null;
  /** How many bytes of the header or payload have been received. */
  #length = 0;
  /** The length of the largest valid payload so far. Those bytes count as received, so that similar frames never have to grow. */
  #largest = 0;
  /** Why the stream is invalid, or null while it is valid. */
  failure: string | null = null;

  constructor(maxFrameBytes = DEFAULT_MAX_FRAME_BYTES) {
    this.#maxFrameBytes = maxFrameBytes;
  }

  /** The memory held for an incomplete frame. */
  get bufferedBytes(): number {
    return this.#payload?.length ?? 0;
  }

  /**
   * Returns the payloads that `chunk` completes, in order. Check `failure` afterwards. Once it is set, all payloads before the
   * fault have been returned, and no more will be.
   */
  push(chunk: Uint8Array): Uint8Array[] {
    const payloads: Uint8Array[] = [];
    for (let at = 0; at < chunk.length && this.failure === null;) {
      const isHeader = this.#payload === null;
      const wanted = isHeader ? FRAME_HEADER_BYTES : this.#headerView.getUint32(0, true);
      const end = Math.min(chunk.length, at + wanted - this.#length);
      const target = this.#payload === null ? this.#header : this.#withCapacity(this.#payload, this.#length + end - at, wanted);
      // A header is so short that copying it byte by byte costs less than creating a view.
      if (isHeader) for (let from = at; from < end; from += 1) target[this.#length + from - at] = chunk[from] as number;
      else target.set(chunk.subarray(at, end), this.#length);
      this.#length += end - at;
      at = end;
      if (this.#length < wanted) break;
      this.#length = 0;
      if (isHeader) this.#begin(chunk.length - at);
      else if (this.#end(target)) payloads.push(target);
    }
    return payloads;
  }

  /** `arrived` is the number of bytes available after the header. */
  #begin(arrived: number): void {
    const length = this.#headerView.getUint32(0, true);
    if (length === 0) this.failure = "a frame declares a length of 0 bytes, but a payload cannot be empty";
    else if (length > this.#maxFrameBytes)
      this.failure = `a frame declares ${length} bytes, but the limit is ${this.#maxFrameBytes}`;
    else this.#payload = new Uint8Array(Math.min(length, Math.max(FIRST_BYTES, GROWTH * Math.max(arrived, this.#largest))));
  }

  #withCapacity(payload: Uint8Array, needed: number, wanted: number): Uint8Array {
    if (needed <= payload.length) return payload;
    const larger = new Uint8Array(Math.min(wanted, GROWTH * needed));
    larger.set(payload.subarray(0, this.#length));
    this.#payload = larger;
    return larger;
  }

  /** Verifies the payload's checksum. */
  #end(payload: Uint8Array): boolean {
    this.#payload = null;
    const checksum = (payload.length < SHARED_BYTES ? null : checksumOfReceived(payload)) ?? crc32c(payload);
    const expected = this.#headerView.getUint32(4, true);
    if (checksum === expected) {
      this.#largest = Math.max(this.#largest, payload.length);
      return true;
    }
    this.failure = `a frame of ${payload.length} bytes is damaged: its checksum is ${hex(checksum)}, but its header says ${hex(expected)}`;
    return false;
  }
}

function hex(value: number): string {
  return value.toString(16).padStart(8, "0");
}
