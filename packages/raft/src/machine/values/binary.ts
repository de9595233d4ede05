/**
 * The binary form of the default codec's values, for batch entries. Logs store it, so it must not change
 * (docs/internals/versioned-machines.md).
 *
 * A document is the length of its body as a u32, the body, and a table of its strings as a JSON array. The body refers to a string by
 * its position in the table, so a key that many commands use is stored once. JSON also preserves lone surrogates, and no string that it
 * decodes keeps the whole entry alive.
 */

import { DecodeError } from "../../core/bytes.js";
import { isTemporalType, temporalFrom, temporalText, temporalTypeOf } from "./temporal.js";
import { decodeText } from "./text.js";
import { isObject, isOwnInLoop, MAX_DEPTH, setOwn } from "./values.js";

const UNDEFINED = 0;
const NULL = 1;
const FALSE = 2;
const TRUE = 3;
const UINT = 4;
const FLOAT = 5;
const STRING = 6;
const BIGINT = 7;
const OBJECT = 8;
const DICTIONARY = 9;
const ARRAY = 10;
const MAP = 11;
const SET = 12;
const DATE = 13;
const BYTES = 14;
const BUFFER = 15;
/** Needs entry format 4. */
const TEMPORAL = 16;

const LENGTH_BYTES = 4;
const FIRST_CAPACITY = 128 * 1024;
/** A tag and the longest number. */
const MAX_SCALAR_BYTES = 9;
/** The quotes and the comma of a string in the table. */
const STRING_OVERHEAD = 3;
/** JSON writes a control character or a lone surrogate as `\u0000`. */
const MAX_BYTES_PER_CHARACTER = 6;

/** V8 makes a hash table of an object that is assigned more fields, but not of its copy, which is smaller and faster to scan. */
const MAX_ASSIGNED_FIELDS = 16;
const MAX_RECORD_FIELDS = 127;

/** The buffer of the latest finished document. A host has thousands of leaders, which must not keep one each. */
let spare: Buffer | null = null;

export class BinaryWriter {
  #bytes: Buffer;
  #view: DataView;
  #at = LENGTH_BYTES;
  readonly #strings: string[] = [];
  readonly #ids = new Map<string, number>();
  #characters = 0;
  #markedAt = LENGTH_BYTES;
  #markedStrings = 0;

  constructor() {
    this.#bytes = spare ?? Buffer.allocUnsafeSlow(FIRST_CAPACITY);
    this.#view = new DataView(this.#bytes.buffer);
    spare = null;
  }

  /** The size of the document if all its strings are printable ASCII. */
  get minSize(): number {
    return this.#at + this.#characters + STRING_OVERHEAD * this.#strings.length + 1;
  }

  get maxSize(): number {
    return this.minSize + (MAX_BYTES_PER_CHARACTER - 1) * this.#characters + 1;
  }

  mark(): void {
    this.#markedAt = this.#at;
    this.#markedStrings = this.#strings.length;
  }

  /** Drops everything since `mark`. */
  rewind(): void {
    this.#at = this.#markedAt;
    for (const text of this.#strings.splice(this.#markedStrings)) {
      this.#ids.delete(text);
      this.#characters -= text.length;
    }
  }

  byte(byte: number): void {
    this.#reserve(1);
    this.#bytes[this.#at++] = byte;
  }

  /** An integer below 2^32, in seven bits per byte. */
  uint(value: number): void {
    this.#reserve(MAX_SCALAR_BYTES);
    const bytes = this.#bytes;
    let at = this.#at;
    let rest = value;
    for (; rest > 127; rest >>>= 7) bytes[at++] = rest | 128;
    bytes[at++] = rest;
    this.#at = at;
  }

  string(text: string): void {
    this.uint(this.#idOf(text));
  }

  blob(bytes: Uint8Array): void {
    this.uint(bytes.length);
    if (bytes.length === 0) return;
    this.#reserve(bytes.length);
    this.#bytes.set(bytes, this.#at);
    this.#at += bytes.length;
  }

  /** The value must be a checked copy, which has no drafts, getters, holes or instances of other classes. */
  value(value: unknown): void {
    if (typeof value === "string") this.#tagged(STRING, this.#idOf(value));
    else if (typeof value === "number")
      if (value >>> 0 === value && (value !== 0 || 1 / value > 0)) this.#tagged(UINT, value);
      else this.#float(FLOAT, value);
    else if (isObject(value)) this.#object(value);
    else if (typeof value === "bigint") this.#tagged(BIGINT, this.#idOf(String(value)));
    else if (typeof value === "boolean") this.byte(value ? TRUE : FALSE);
    else this.byte(value === null ? NULL : UNDEFINED);
  }

  #object(value: object): void {
    const prototype = Reflect.getPrototypeOf(value);
    if (prototype === Object.prototype || prototype === null) {
      this.byte(prototype === null ? DICTIONARY : OBJECT);
      for (const key in value) {
        if (!isOwnInLoop(value, key)) continue;
        this.uint(this.#idOf(key) + 1);
        this.value((value as Record<string, unknown>)[key]);
      }
      this.byte(0);
    } else if (Array.isArray(value)) {
      this.#tagged(ARRAY, value.length);
      for (let index = 0; index < value.length; index += 1) this.value(value[index]);
    } else if (value instanceof Map) {
      this.#tagged(MAP, value.size);
      for (const [key, member] of value) {
        this.value(key);
        this.value(member);
      }
    } else if (value instanceof Set) {
      this.#tagged(SET, value.size);
      for (const member of value) this.value(member);
    } else if (value instanceof Date) {
      this.#float(DATE, value.getTime());
    } else if (value instanceof Uint8Array) {
      this.byte(Buffer.isBuffer(value) ? BUFFER : BYTES);
      this.blob(value);
    } else {
      this.#tagged(TEMPORAL, this.#idOf(temporalTypeOf(value) as string));
      this.string(temporalText(value));
    }
  }

  /** Returns the document, which is valid only until another writer is created. This writer must not be used afterwards. */
  finish(): Uint8Array {
    const table = JSON.stringify(this.#strings);
    this.#view.setUint32(0, this.#at - LENGTH_BYTES, true);
    this.#reserve(Buffer.byteLength(table));
    const length = this.#at + this.#bytes.write(table, this.#at);
    if (this.#bytes.length === FIRST_CAPACITY) spare = this.#bytes;
    return new Uint8Array(this.#view.buffer, 0, length);
  }

  #tagged(tag: number, number: number): void {
    this.byte(tag);
    this.uint(number);
  }

  #float(tag: number, number: number): void {
    this.#reserve(MAX_SCALAR_BYTES);
    this.#bytes[this.#at] = tag;
    this.#view.setFloat64(this.#at + 1, number, true);
    this.#at += MAX_SCALAR_BYTES;
  }

  #idOf(text: string): number {
    let id = this.#ids.get(text);
    if (id === undefined) {
      id = this.#strings.push(text) - 1;
      this.#ids.set(text, id);
      this.#characters += text.length;
    }
    return id;
  }

  #reserve(count: number): void {
    if (this.#at + count <= this.#bytes.length) return;
    const larger = Buffer.allocUnsafeSlow(2 * this.#bytes.length + count);
    this.#bytes.copy(larger, 0, 0, this.#at);
    this.#bytes = larger;
    this.#view = new DataView(larger.buffer);
  }
}

/** Throws a DecodeError for anything that a writer cannot have written. */
export class BinaryReader {
  readonly #bytes: Uint8Array;
  readonly #view: DataView;
  readonly #strings: readonly string[];
  readonly #end: number;
  #at = LENGTH_BYTES;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    this.#end = LENGTH_BYTES + (bytes.length < LENGTH_BYTES ? 0 : this.#view.getUint32(0, true));
    if (this.#end > bytes.length) throw new DecodeError("is truncated");
    this.#strings = parseTable(decodeText(bytes, this.#end));
  }

  get isDone(): boolean {
    return this.#at === this.#end;
  }

  byte(): number {
    if (this.#at >= this.#end) throw new DecodeError("is truncated");
    return this.#bytes[this.#at++] as number;
  }

  uint(): number {
    let byte = this.byte();
    if (byte < 128) return byte;
    let value = byte & 127;
    for (let shift = 7; byte > 127; shift += 7) {
      byte = this.byte();
      if (shift === 28 && byte > 15) throw new DecodeError("has an integer above 2^32");
      value |= (byte & 127) << shift;
    }
    return value >>> 0;
  }

  string(): string {
    return this.#stringAt(this.uint());
  }

  /** A view of the bytes, not a copy. */
  blob(): Uint8Array {
    const length = this.count();
    this.#at += length;
    return new Uint8Array(this.#view.buffer, this.#view.byteOffset + this.#at - length, length);
  }

  /** The number of items that follow, each of which takes at least a byte. */
  count(): number {
    const count = this.uint();
    if (count > this.#end - this.#at) throw new DecodeError(`declares ${count} items, more than its length allows`);
    return count;
  }

  value(depth = 0): unknown {
    const tag = this.byte();
    if (tag === STRING) return this.string();
    if (tag === UINT) return this.uint();
    if (tag === FLOAT) return this.#float();
    if (tag <= TRUE) return tag >= FALSE ? tag === TRUE : tag === NULL ? null : undefined;
    if (depth >= MAX_DEPTH && tag >= OBJECT && tag <= SET)
      throw new DecodeError(`has a value that is nested more than ${MAX_DEPTH} levels deep`);
    if (tag !== OBJECT && tag !== DICTIONARY) return this.#other(tag, depth + 1);
    const object = tag === OBJECT ? {} : (Object.create(null) as object);
    let count = 0;
    for (let id = this.uint(); id !== 0; id = this.uint(), count += 1)
      setOwn(object, this.#stringAt(id - 1), this.value(depth + 1));
    return count > MAX_ASSIGNED_FIELDS && count <= MAX_RECORD_FIELDS && tag === OBJECT ? { ...object } : object;
  }

  /** The key of a map, or the member of a set. */
  key(): unknown {
    const key = this.value(MAX_DEPTH);
    if (isObject(key)) throw new DecodeError("has an object as a key");
    return key;
  }

  #other(tag: number, depth: number): unknown {
    switch (tag) {
      case ARRAY: {
        const array: unknown[] = [];
        for (let left = this.count(); left > 0; left -= 1) array.push(this.value(depth));
        // A growing array has spare capacity, which the state would keep.
        return array.slice();
      }
      case MAP: {
        const map = new Map<unknown, unknown>();
        for (let left = this.count(); left > 0; left -= 1) map.set(this.key(), this.value(depth));
        return map;
      }
      case SET:
        return new Set(Array.from({ length: this.count() }, () => this.key()));
      case DATE:
        return new Date(this.#float());
      case BYTES:
        return this.blob().slice();
      case BUFFER:
        return Buffer.from(this.blob().slice().buffer);
      case BIGINT: {
        const digits = this.string();
        if (!/^-?\d+$/.test(digits)) throw new DecodeError("has a bigint that is not a number");
        return BigInt(digits);
      }
      case TEMPORAL:
        return this.#temporal();
      default:
        throw new DecodeError(`has a value of the unknown type ${tag}`);
    }
  }

  #temporal(): object {
    const [type, text] = [this.string(), this.string()];
    if (!isTemporalType(type)) throw new DecodeError("has a Temporal value of an unknown type");
    try {
      return temporalFrom(type, text);
    } catch (error) {
      throw error instanceof RangeError ? new DecodeError(`has a value that is unreadable, because ${error.message}`) : error;
    }
  }

  #float(): number {
    if (this.#at + 8 > this.#end) throw new DecodeError("is truncated");
    this.#at += 8;
    return this.#view.getFloat64(this.#at - 8, true);
  }

  #stringAt(id: number): string {
    if (id >= this.#strings.length) throw new DecodeError(`refers to string ${id} of ${this.#strings.length}`);
    return this.#strings[id] as string;
  }
}

function parseTable(text: string): readonly string[] {
  let table: unknown;
  try {
    table = JSON.parse(text);
  } catch {
    table = null;
  }
  if (!Array.isArray(table) || !table.every((each) => typeof each === "string"))
    throw new DecodeError("has an invalid table of strings");
  return table;
}
