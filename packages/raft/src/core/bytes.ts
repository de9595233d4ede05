/**
 * Readers and writers for binary formats. Integers are little endian and within the safe integer range, and texts and blobs are
 * length-prefixed. A reader validates every length against the remaining input, and throws a `DecodeError` if it does not fit.
 */
import { decodeUtf8, encodeUtf8 } from "./utf8.js";

export class DecodeError extends Error {
  override readonly name = "DecodeError";
}

const HIGH = 2 ** 32;
/**
 * V8 stores typed arrays up to this size on its heap. Taking a `subarray` moves the data off the heap, which is ten times slower
 * than copying it, so small messages and results are copied.
 */
const MAX_HEAP_BYTES = 64;

// Works byte by byte, because creating a DataView would cost more than processing a small message.

function put64(bytes: Uint8Array, at: number, low: number, high: number): void {
  bytes[at] = low;
  bytes[at + 1] = low >>> 8;
  bytes[at + 2] = low >>> 16;
  bytes[at + 3] = low >>> 24;
  bytes[at + 4] = high;
  bytes[at + 5] = high >>> 8;
  bytes[at + 6] = high >>> 16;
  bytes[at + 7] = high >>> 24;
}

/** The caller has checked that the bytes are there. */
function get32(bytes: Uint8Array, at: number): number {
  const low = (bytes[at] as number) | ((bytes[at + 1] as number) << 8);
  const high = (bytes[at + 2] as number) | ((bytes[at + 3] as number) << 8);
  return (low | (high << 16)) >>> 0;
}

export class ByteWriter {
  #bytes: Uint8Array;
  #length = 0;

  /** Takes the initial capacity, or the buffer to start with. */
  constructor(capacity: number | Uint8Array = 256) {
    this.#bytes = typeof capacity === "number" ? new Uint8Array(capacity) : capacity;
  }

  get length(): number {
    return this.#length;
  }

  /** Reserves space. This may replace the buffer, so call it before reading the buffer field. */
  #grow(by: number): number {
    const at = this.#length;
    this.#length += by;
    if (this.#length > this.#bytes.length) {
      const bigger = new Uint8Array(Math.max(this.#length, this.#bytes.length * 2));
      bigger.set(this.#bytes.subarray(0, at));
      this.#bytes = bigger;
    }
    return at;
  }

  u8(value: number): void {
    const at = this.#grow(1);
    this.#bytes[at] = value;
  }

  u16(value: number): void {
    const at = this.#grow(2);
    this.#bytes[at] = value;
    this.#bytes[at + 1] = value >>> 8;
  }

  u32(value: number): void {
    const at = this.#grow(4);
    const bytes = this.#bytes;
    bytes[at] = value;
    bytes[at + 1] = value >>> 8;
    bytes[at + 2] = value >>> 16;
    bytes[at + 3] = value >>> 24;
  }

  /** A safe integer, not negative. */
  u64(value: number): void {
    const at = this.#grow(8);
    put64(this.#bytes, at, value, value < HIGH ? 0 : Math.floor(value / HIGH));
  }

  big64(value: bigint): void {
    const at = this.#grow(8);
    put64(this.#bytes, at, Number(value & 0xffffffffn), Number((value >> 32n) & 0xffffffffn));
  }

  raw(bytes: Uint8Array): void {
    const at = this.#grow(bytes.length);
    this.#bytes.set(bytes, at);
  }

  /** Length in four bytes, then the bytes. */
  blob(bytes: Uint8Array): void {
    this.u32(bytes.length);
    this.raw(bytes);
  }

  /** Writes a two-byte length followed by UTF-8. Throws a RangeError if the text is too long or is not valid Unicode. */
  text(text: string): void {
    const bytes = encodeUtf8(text);
    if (bytes === null || bytes.length > 0xffff) throw new RangeError(`a string of ${text.length} characters cannot be encoded`);
    this.u16(bytes.length);
    this.raw(bytes);
  }

  /** Returns the written bytes. The writer must not be used afterwards. */
  finish(): Uint8Array {
    const bytes = this.#bytes;
    if (this.#length === bytes.length) return bytes;
    return bytes.length <= MAX_HEAP_BYTES ? bytes.slice(0, this.#length) : bytes.subarray(0, this.#length);
  }
}

export class ByteReader {
  readonly #bytes: Uint8Array;
  #at: number;
  readonly #end: number;
  /** The underlying buffer, cached by the first view. Constructing a view from it is four times as fast as `subarray`. */
  #buffer: ArrayBufferLike | null = null;
  #offset = 0;

  constructor(bytes: Uint8Array, start = 0, end = bytes.length) {
    this.#bytes = bytes;
    this.#at = start;
    this.#end = end;
  }

  get remaining(): number {
    return this.#end - this.#at;
  }

  #take(length: number): number {
    const at = this.#at;
    if (length > this.#end - at)
      throw new DecodeError(`is truncated: expected ${length} bytes at offset ${at}, but found ${this.#end - at}`);
    this.#at = at + length;
    return at;
  }

  u8(): number {
    return this.#bytes[this.#take(1)] ?? 0;
  }

  u16(): number {
    const at = this.#take(2);
    return (this.#bytes[at] as number) | ((this.#bytes[at + 1] as number) << 8);
  }

  u32(): number {
    return get32(this.#bytes, this.#take(4));
  }

  u64(): number {
    const at = this.#take(8);
    const high = get32(this.#bytes, at + 4);
    if (high > 0x1fffff) throw new DecodeError(`contains a number above 2^53 at offset ${at}`);
    const low = get32(this.#bytes, at);
    // V8 treats the sum as a double even when it is small, and would box it in every entry.
    return high === 0 ? low : high * HIGH + low;
  }

  big64(): bigint {
    const at = this.#take(8);
    return (BigInt(get32(this.#bytes, at + 4)) << 32n) | BigInt(get32(this.#bytes, at));
  }

  /** 0 or 1. */
  flag(): boolean {
    const value = this.u8();
    if (value > 1) throw new DecodeError(`contains ${value} where a boolean was expected`);
    return value === 1;
  }

  skip(length: number): void {
    this.#take(length);
  }

  /** A view of the bytes, not a copy. */
  raw(length: number): Uint8Array {
    const at = this.#take(length);
    if (this.#buffer === null) {
      this.#buffer = this.#bytes.buffer;
      this.#offset = this.#bytes.byteOffset;
    }
    return new Uint8Array(this.#buffer, this.#offset + at, length);
  }

  blob(): Uint8Array {
    return this.raw(this.u32());
  }

  text(maxBytes: number): string {
    const length = this.u16();
    if (length > maxBytes) throw new DecodeError(`contains a string of ${length} bytes, but the limit is ${maxBytes}`);
    const text = decodeUtf8(this.raw(length));
    if (text === null) throw new DecodeError("contains a string that is not valid UTF-8");
    return text;
  }

  /** Reads a count of items that each take at least `minBytes`. Throws if that many cannot fit in the remaining input. */
  count(minBytes: number, max: number): number {
    const count = this.u32();
    if (count > max || count * minBytes > this.remaining)
      throw new DecodeError(`declares ${count} items, more than its length allows`);
    return count;
  }

  end(): void {
    if (this.remaining !== 0) throw new DecodeError(`has ${this.remaining} trailing bytes`);
  }
}

/** Runs a decoder and reports a DecodeError as the reason for failure. Any other error is a bug, and is rethrown. */
export function decoding<T>(
  body: () => T,
): { readonly ok: true; readonly value: T } | { readonly ok: false; readonly reason: string } {
  try {
    return { ok: true, value: body() };
  } catch (error) {
    if (error instanceof DecodeError) return { ok: false, reason: error.message };
    throw error;
  }
}
