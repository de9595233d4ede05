/**
 * Encodes headers. A server sends nearly the same headers in every response, so they are prepared once, and common ones are added
 * to the connection's dynamic table, after which each takes one byte.
 */
import { FIELD_OVERHEAD_BYTES } from "./field.js";
import { DEFAULT_TABLE_BYTES, STATIC_TABLE } from "./tables.js";

const INDEXED = 0x80;
const WITH_INDEXING = 0x40;
/** Sets the table size to zero. */
const EMPTY_TABLE = 0x20;

export interface HeaderToSend {
  readonly name: string;
  readonly value: string;
  /** The header is in many responses, so it is worth a dynamic table entry. Not for values that depend on the request. */
  readonly isCommon?: boolean;
}

interface PreparedField {
  readonly isCommon: boolean;
  /** The field as a literal. */
  readonly literal: Buffer;
  /** The same, to be added to the table. */
  readonly kept: Buffer;
  /** Its size in a table. */
  readonly tableBytes: number;
}

/** One object for each name and value, so that the table has one entry for them whichever headers use them. */
const commonFields = new Map<string, PreparedField>();

export class PreparedHeaders {
  readonly fields: readonly PreparedField[];
  /** An upper bound of the encoded size. */
  readonly maxBytes: number;

  constructor(headers: readonly HeaderToSend[]) {
    this.fields = headers.map((header) => (header.isCommon === true ? prepareCommon(header) : prepare(header)));
    this.maxBytes = this.fields.reduce((sum, { literal }) => sum + literal.length, 1);
  }
}

/** The encoder of a connection. */
export class HeaderEncoder {
  /** Mirrors the peer's dynamic table, newest last. Nothing is ever evicted, because a field is only added if it fits. */
  readonly #kept: PreparedField[] = [];
  #keptBytes = 0;
  #usesTable = true;
  #mustEmptyTable = false;

  /** The peer allows this table size from now on. */
  setTableBytes(bytes: number): void {
    if (bytes >= DEFAULT_TABLE_BYTES || !this.#usesTable) return;
    // Few clients ask for less than the default. They get literals.
    this.#usesTable = false;
    this.#mustEmptyTable = true;
  }

  /** Writes at most `headers.maxBytes`. Returns where they end. */
  write(headers: PreparedHeaders, into: Buffer, start: number): number {
    let at = start;
    if (this.#mustEmptyTable) {
      into[at++] = EMPTY_TABLE;
      this.#mustEmptyTable = false;
    }
    for (const field of headers.fields) {
      const position = field.isCommon && this.#usesTable ? this.#kept.indexOf(field) : -1;
      if (position !== -1) {
        at = writeInteger(STATIC_TABLE.length + this.#kept.length - position, 0x7f, INDEXED, into, at);
      } else {
        const bytes = this.#keep(field) ? field.kept : field.literal;
        into.set(bytes, at);
        at += bytes.length;
      }
    }
    return at;
  }

  #keep(field: PreparedField): boolean {
    if (!field.isCommon || !this.#usesTable || this.#keptBytes + field.tableBytes > DEFAULT_TABLE_BYTES) return false;
    this.#keptBytes += field.tableBytes;
    this.#kept.push(field);
    return true;
  }
}

function prepareCommon(header: HeaderToSend): PreparedField {
  return commonFields.getOrInsertComputed(`${header.name}: ${header.value}`, () => prepare(header));
}

function prepare({ name, value, isCommon = false }: HeaderToSend): PreparedField {
  const whole = STATIC_TABLE.findIndex((field) => field.name === name && field.value === value) + 1;
  const tableBytes = name.length + value.length + FIELD_OVERHEAD_BYTES;
  if (whole > 0) {
    const indexed = Buffer.from([INDEXED | whole]);
    return { isCommon: false, literal: indexed, kept: indexed, tableBytes };
  }
  const index = STATIC_TABLE.findIndex((field) => field.name === name) + 1;
  const texts = [...(index === 0 ? [text(name)] : []), text(value)];
  return {
    isCommon,
    literal: Buffer.concat([encodeInteger(index, 0x0f, 0), ...texts]),
    kept: Buffer.concat([encodeInteger(index, 0x3f, WITH_INDEXING), ...texts]),
    tableBytes,
  };
}

function text(value: string): Buffer {
  const bytes = Buffer.from(value, "latin1");
  return Buffer.concat([encodeInteger(bytes.length, 0x7f, 0), bytes]);
}

/** `flags`: the bits of the first byte outside of `mask`. */
export function encodeInteger(value: number, mask: number, flags: number): Buffer {
  const bytes = Buffer.alloc(MAX_INTEGER_BYTES);
  return bytes.subarray(0, writeInteger(value, mask, flags, bytes, 0));
}

/** For a safe integer. */
const MAX_INTEGER_BYTES = 9;

/** Like `encodeInteger`, but writes to a buffer and returns the end offset. Source: RFC 7541, section 5.1. */
function writeInteger(value: number, mask: number, flags: number, into: Buffer, start: number): number {
  if (value < mask) {
    into[start] = flags | value;
    return start + 1;
  }
  let at = start;
  into[at++] = flags | mask;
  let rest = value - mask;
  for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) into[at++] = (rest & 0x7f) | 0x80;
  into[at++] = rest;
  return at;
}
