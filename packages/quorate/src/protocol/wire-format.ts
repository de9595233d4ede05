/**
 * The Protocol Buffers wire format (protobuf.dev, "Encoding"), limited to what the hot-path codecs need: varints,
 * length-delimited fields, and skipping unknown fields. It is hand-written for speed, and the tests compare it with a generated
 * codec.
 *
 * The reader is strict. It throws a ProtobufError for a truncated field, a length that exceeds the message, a varint of more than
 * 64 bits, a known field with the wrong wire type, or an unterminated group. It never reads outside the given bytes and never
 * copies them.
 */

/** The bytes are not a message of the expected type. */
export class ProtobufError extends Error {
  override readonly name = "ProtobufError";
}

export const VARINT = 0;
const FIXED64 = 1;
export const LENGTH_DELIMITED = 2;
const START_GROUP = 3;
const END_GROUP = 4;
const FIXED32 = 5;

const TWO_TO_32 = 4_294_967_296;
const LARGEST = Number.MAX_SAFE_INTEGER;
/** The deepest nesting of skipped groups that is accepted. */
const GROUP_DEPTH_LIMIT = 64;

export class WireReader {
  readonly bytes: Uint8Array;
  at: number;
  readonly end: number;
  /** The position of the field that `span` last read. */
  spanStart = 0;
  spanEnd = 0;
  /** The last varint: its lower and upper 32 bits, unsigned. */
  private low = 0;
  private high = 0;

  constructor(bytes: Uint8Array, start = 0, end = bytes.length) {
    this.bytes = bytes;
    this.at = start;
    this.end = end;
  }

  /** Reads the next tag (field number times eight, plus wire type). Returns 0 at the end of the message. */
  tag(): number {
    if (this.at === this.end) return 0;
    this.varint();
    if (this.high !== 0 || this.low < 8) throw new ProtobufError("a field has an impossible number");
    return this.low;
  }

  bool(): boolean {
    this.varint();
    return this.low !== 0 || this.high !== 0;
  }

  /** An int32 or an enumeration: the lower 32 bits, signed. */
  int32(): number {
    this.varint();
    return this.low | 0;
  }

  /** Reads an int64, clamped to the range of safe integers. Revisions never reach those bounds. */
  int64(): number {
    this.varint();
    if (this.high === 0) return this.low;
    const value = (this.high | 0) * TWO_TO_32 + this.low;
    return Math.max(Math.min(value, LARGEST), -LARGEST);
  }

  int64Exact(): bigint {
    return BigInt.asIntN(64, this.uint64Exact());
  }

  uint64Exact(): bigint {
    this.varint();
    if (this.high === 0) return this.low === 0 ? 0n : BigInt(this.low);
    return (BigInt(this.high) << 32n) | BigInt(this.low);
  }

  /** Reads a length-delimited field into `spanStart` and `spanEnd`. */
  span(): void {
    this.varint();
    const length = this.low;
    if (this.high !== 0 || length > this.end - this.at) throw new ProtobufError("a field is longer than its message");
    this.spanStart = this.at;
    this.at += length;
    this.spanEnd = this.at;
  }

  /** A view, not a copy. */
  view(): Uint8Array {
    this.span();
    return this.bytes.subarray(this.spanStart, this.spanEnd);
  }

  /** Skips a field of any wire type. Use `unknown` to also reject known fields that have the wrong wire type. */
  skip(tag: number, depth = 0): void {
    switch (tag & 7) {
      case VARINT:
        this.varint();
        return;
      case FIXED64:
        return this.jump(8);
      case LENGTH_DELIMITED:
        return this.span();
      case FIXED32:
        return this.jump(4);
      case START_GROUP:
        return this.skipGroup(tag, depth);
      default:
        throw new ProtobufError("a field has an impossible wire type");
    }
  }

  /**
   * Handles a tag that a decoder did not match. Skips the field if its number is above `knownFields`. Otherwise it is a known
   * field with the wrong wire type, and this throws.
   */
  unknown(tag: number, knownFields: number): void {
    if (tag >>> 3 <= knownFields) throw new ProtobufError(`field ${tag >>> 3} has wire type ${tag & 7}`);
    this.skip(tag);
  }

  private skipGroup(tag: number, depth: number): void {
    if (depth === GROUP_DEPTH_LIMIT) throw new ProtobufError("groups are nested too deeply");
    const endTag = (tag & ~7) | END_GROUP;
    for (let inner = this.tag(); inner !== endTag >>> 0; inner = this.tag()) {
      if (inner === 0) throw new ProtobufError("a group has no end");
      this.skip(inner, depth + 1);
    }
  }

  private jump(length: number): void {
    if (length > this.end - this.at) throw new ProtobufError("the message ends inside a field");
    this.at += length;
  }

  private varint(): void {
    const { bytes, end } = this;
    let at = this.at;
    let byte = at < end ? (bytes[at] ?? 0) : 0;
    if (at < end && byte < 0x80) {
      this.at = at + 1;
      this.low = byte;
      this.high = 0;
      return;
    }
    let low = 0;
    let high = 0;
    for (let shift = 0; shift < 70; shift += 7) {
      if (at === end) throw new ProtobufError("the message ends inside a number");
      byte = bytes[at] ?? 0;
      at += 1;
      const part = byte & 0x7f;
      if (shift < 28) low |= part << shift;
      else if (shift === 28) {
        low |= part << 28;
        high = part >>> 4;
      } else if (shift < 63) high |= part << (shift - 32);
      else if (byte > 1) throw new ProtobufError("a number has more than 64 bits");
      else high |= part << 31;
      if (byte < 0x80) {
        this.at = at;
        this.low = low >>> 0;
        this.high = high >>> 0;
        return;
      }
    }
    throw new ProtobufError("a number has more than ten bytes");
  }
}

/** The length of the varint for a safe, non-negative integer. */
export function varintSize(value: number): number {
  if (value < 128) return 1;
  let size = 1;
  let rest = value;
  while (rest >= TWO_TO_32) {
    rest = Math.floor(rest / 128);
    size += 1;
  }
  while (rest >= 128) {
    rest >>>= 7;
    size += 1;
  }
  return size;
}

/** Writes the varint of a safe, non-negative integer, and returns the offset after it. */
export function putVarint(bytes: Uint8Array, start: number, value: number): number {
  let at = start;
  let rest = value;
  while (rest >= TWO_TO_32) {
    bytes[at++] = (rest % 128) | 0x80;
    rest = Math.floor(rest / 128);
  }
  while (rest >= 128) {
    bytes[at++] = (rest & 0x7f) | 0x80;
    rest >>>= 7;
  }
  bytes[at] = rest;
  return at + 1;
}

/** The length of the varint for a 64-bit integer. A negative one takes ten bytes, like protobuf's int64. */
export function exactVarintSize(value: bigint): number {
  const bits = BigInt.asUintN(64, value);
  const high = Number(bits >> 32n);
  if (high === 0) return varintSize(Number(bits));
  return high < 8 ? 5 : 5 + varintSize(high >>> 3);
}

export function putExactVarint(bytes: Uint8Array, start: number, value: bigint): number {
  const bits = BigInt.asUintN(64, value);
  const high = Number(bits >> 32n);
  let low = Number(bits & 0xffff_ffffn);
  if (high === 0) return putVarint(bytes, start, low);
  // Write the low 28 bits as four bytes. The fifth byte combines the remaining 4 bits of the lower half with 3 bits of the upper
  // half.
  for (let offset = 0; offset < 4; offset += 1) {
    bytes[start + offset] = (low & 0x7f) | 0x80;
    low >>>= 7;
  }
  const middle = low | ((high & 7) << 4);
  if (high < 8) {
    bytes[start + 4] = middle;
    return start + 5;
  }
  bytes[start + 4] = middle | 0x80;
  return putVarint(bytes, start + 5, high >>> 3);
}

/** V8 stores typed arrays of up to this size on its heap. */
const MAX_HEAP_BYTES = 64;

/**
 * Returns a view, or a copy if the array is small. To create a view of a small array, V8 must first move it off the heap, which
 * is ten times slower than copying.
 */
export function partOf(bytes: Uint8Array, start: number, end: number): Uint8Array {
  return bytes.length <= MAX_HEAP_BYTES ? bytes.slice(start, end) : bytes.subarray(start, end);
}

/** The message exceeds the writer's limit. */
export class WriterFullError extends Error {
  override readonly name = "WriterFullError";
}

const MAX_BYTEWISE_COPY = 64;
const MAX_WORDWISE_COPY = 256;
/** Spare capacity for a tag, a length and padding. */
const WORDS_SLACK = 20;
/** The byte order of a Uint32Array on this machine. */
const LITTLE_ENDIAN = new Uint8Array(Uint32Array.of(1).buffer)[0] === 1;

/** Writes a message in one pass into a growing buffer. Zero values are omitted as in proto3, except by the `always…` methods. */
export class WireWriter {
  private bytes: Uint8Array;
  /** A view of `bytes`. It is created lazily, because creating it costs more than writing a small message. */
  private view: DataView | null = null;
  private at = 0;
  private limit: number;

  constructor(capacity = 64, limit = Number.POSITIVE_INFINITY) {
    this.bytes = new Uint8Array(Math.min(capacity, limit));
    this.limit = limit;
  }

  get length(): number {
    return this.at;
  }

  /** The written bytes: a part of the writer's buffer, or the whole buffer if it fits exactly. */
  finish(): Uint8Array {
    return this.at === this.bytes.length ? this.bytes : partOf(this.bytes, 0, this.at);
  }

  /**
   * Returns the bytes written since the last cut, and continues in a new buffer. A single buffer for a large response would be
   * copied every time it grows. Must not be called inside a nested message.
   */
  cut(): Uint8Array {
    const chunk = this.finish();
    this.limit -= this.at;
    this.bytes = new Uint8Array(Math.min(this.at, this.limit));
    this.view = null;
    this.at = 0;
    return chunk;
  }

  byte(value: number): void {
    this.reserve(1);
    this.bytes[this.at++] = value;
  }

  /** Writes `bytes[start, end)` unchanged. */
  raw(bytes: Uint8Array, start = 0, end = bytes.length): void {
    const length = end - start;
    this.reserve(length);
    const { bytes: target, at } = this;
    // A view of a few bytes costs more than copying them, and a million views keep the garbage collector busy.
    if (length > MAX_BYTEWISE_COPY) target.set(start === 0 && end === bytes.length ? bytes : bytes.subarray(start, end), at);
    else for (let offset = 0; offset < length; offset += 1) target[at + offset] = bytes[start + offset] as number;
    this.at = at + length;
  }

  /**
   * Like `alwaysBytesField`, for bytes that are aligned and padded to a multiple of eight in their buffer. Copying whole words is
   * three times faster. The padding is copied too, and the next write overwrites it.
   */
  alwaysWordsField(field: number, bytes: Uint8Array, words: Uint32Array, start: number, length: number): void {
    const target = this.bytes;
    if (length > MAX_WORDWISE_COPY || this.at + length + WORDS_SLACK > target.length) {
      this.alwaysBytesField(field, bytes, start, start + length);
      return;
    }
    this.view ??= new DataView(target.buffer);
    const { view } = this;
    const at = putVarint(target, putVarint(target, this.at, field * 8 + LENGTH_DELIMITED), length);
    const end = at + length;
    for (let to = at, from = start >>> 2; to < end; to += 8, from += 2) {
      view.setInt32(to, (words[from] as number) | 0, LITTLE_ENDIAN);
      view.setInt32(to + 4, (words[from + 1] as number) | 0, LITTLE_ENDIAN);
    }
    this.at = end;
  }

  /** Eight bytes, most significant first. For our own formats, not for protobuf. */
  uint64(value: number): void {
    this.uint32(Math.floor(value / TWO_TO_32));
    this.uint32(value % TWO_TO_32);
  }

  uint32(value: number): void {
    this.reserve(4);
    this.bytes[this.at++] = value >>> 24;
    this.bytes[this.at++] = value >>> 16;
    this.bytes[this.at++] = value >>> 8;
    this.bytes[this.at++] = value;
  }

  varint(value: number): void {
    this.reserve(10);
    this.at = value < 0 ? putExactVarint(this.bytes, this.at, BigInt(value)) : putVarint(this.bytes, this.at, value);
  }

  exactVarint(value: bigint): void {
    this.reserve(10);
    this.at = putExactVarint(this.bytes, this.at, value);
  }

  int64Field(field: number, value: number): void {
    if (value === 0) return;
    this.varint(field * 8 + VARINT);
    this.varint(value);
  }

  int64ExactField(field: number, value: bigint): void {
    if (value === 0n) return;
    this.varint(field * 8 + VARINT);
    this.exactVarint(value);
  }

  boolField(field: number, value: boolean): void {
    if (value) this.int64Field(field, 1);
  }

  bytesField(field: number, value: Uint8Array): void {
    if (value.length > 0) this.alwaysBytesField(field, value, 0, value.length);
  }

  /** Writes the field even if it is empty: an alternative of a oneof, an element of a repeated field, a message. */
  alwaysBytesField(field: number, value: Uint8Array, start: number, end: number): void {
    this.varint(field * 8 + LENGTH_DELIMITED);
    this.varint(end - start);
    this.raw(value, start, end);
  }

  /**
   * Opens a nested message. Pass the result to `endMessage`, with the same `expected`, to fill in the length. If `expected` is
   * close to the actual length, the right number of bytes is reserved and the message does not have to be moved.
   */
  beginMessage(field: number, expected = 0): number {
    this.varint(field * 8 + LENGTH_DELIMITED);
    const width = varintSize(expected);
    this.reserve(width);
    this.at += width;
    return this.at;
  }

  endMessage(start: number, expected = 0): void {
    const length = this.at - start;
    const width = varintSize(expected);
    const more = varintSize(length) - width;
    if (more !== 0) {
      this.reserve(Math.max(0, more));
      this.bytes.copyWithin(start + more, start, this.at);
      this.at += more;
    }
    putVarint(this.bytes, start - width, length);
  }

  private reserve(length: number): void {
    const needed = this.at + length;
    if (needed <= this.bytes.length) return;
    if (needed > this.limit) throw new WriterFullError(`the message is larger than ${this.limit} bytes`);
    const larger = new Uint8Array(Math.min(Math.max(needed, this.bytes.length * 2, 64), this.limit));
    larger.set(this.bytes.subarray(0, this.at));
    this.bytes = larger;
    this.view = null;
  }
}
