/**
 * Writes the default codec's format straight into bytes, without the intermediate tree and text of `defaultCodec.encode`. It gives
 * the same bytes, but only for values that have been checked, which contain no drafts, getters or holes.
 */
import { type Change, NONE } from "./change.js";
import { toJson } from "./codec.js";
import { isOwnInLoop } from "./values.js";

/** The runtime escapes and encodes a longer string faster than a loop does. */
const MAX_SHORT_STRING = 64;
const QUOTE = 0x22;
const COMMA = 0x2c;
const ZERO = 0x30;
const COLON = 0x3a;
const BACKSLASH = 0x5c;
const OPEN_ARRAY = 0x5b;
const CLOSE_ARRAY = 0x5d;
const OPEN_OBJECT = 0x7b;
const CLOSE_OBJECT = 0x7d;

/** Holds a typical slice of a state. */
const scratch = Buffer.alloc(256 * 1024);
const SCRATCH_BUFFER = scratch.buffer;
let output = scratch;
let end = 0;

/** The bytes are valid only until the next call. */
export function writeJson(checked: unknown): Uint8Array {
  end = 0;
  write(checked);
  return written();
}

/** Like `writeJson` for the list that `encodeChanges` passes to a custom codec, without building that list. */
export function writeChanges(changes: readonly Change[]): Uint8Array {
  end = 0;
  writeByte(OPEN_ARRAY);
  for (const { path, deleted, members, length, moves = NONE } of changes) {
    writeAscii(end === 1 ? "[" : ",[");
    writeArray(path);
    writeByte(COMMA);
    writeArray(deleted);
    writeAscii(",[");
    const start = end;
    for (const member of members) {
      if (end > start) writeByte(COMMA);
      writeArray(member[1] === undefined ? [member[0]] : member);
    }
    writeAscii('],"');
    write(length);
    if (moves.length > 0) writeAscii(`","${moves.join(" ")}`);
    writeAscii('"]');
  }
  writeByte(CLOSE_ARRAY);
  return written();
}

function written(): Uint8Array {
  // The `buffer` of a view is a call into the runtime.
  const buffer = output === scratch ? SCRATCH_BUFFER : output.buffer;
  output = scratch;
  return new Uint8Array(buffer, 0, end);
}

function write(value: unknown): void {
  if (typeof value === "string") writeString(value);
  else if (typeof value === "number" && value > 0 && Number.isSafeInteger(value)) writeInteger(value);
  else if (Array.isArray(value) && Object.getPrototypeOf(value) === Array.prototype) writeArray(value);
  else if (typeof value === "boolean" || value === null || (Number.isFinite(value) && !Object.is(value, -0)))
    writeAscii(String(value));
  else if (isUntaggedObject(value)) writeObject(value);
  else if (value instanceof Date) {
    writeAscii('{"$":"Date","v":');
    write(value.getTime());
    writeByte(CLOSE_OBJECT);
  } else writeOther(value);
}

function isUntaggedObject(value: unknown): value is Record<string, unknown> {
  return value instanceof Object && !("$" in value) && Object.getPrototypeOf(value) === Object.prototype;
}

function writeArray(array: readonly unknown[]): void {
  writeByte(OPEN_ARRAY);
  for (let index = 0; index < array.length; index += 1) {
    if (index > 0) writeByte(COMMA);
    write(array[index]);
  }
  writeByte(CLOSE_ARRAY);
}

function writeObject(object: Record<string, unknown>): void {
  writeByte(OPEN_OBJECT);
  const start = end;
  for (const key in object) {
    if (!isOwnInLoop(object, key)) continue;
    if (end > start) writeByte(COMMA);
    writeString(key);
    writeByte(COLON);
    write(object[key]);
  }
  writeByte(CLOSE_OBJECT);
}

function writeString(text: string): void {
  const { length } = text;
  if (length > MAX_SHORT_STRING) return writeOther(text);
  const bytes = reserve(length + 2);
  let at = end;
  bytes[at++] = QUOTE;
  for (let index = 0; index < length; index += 1) {
    const code = text.charCodeAt(index);
    if (code < 0x20 || code > 0x7e || code === QUOTE || code === BACKSLASH) return writeOther(text);
    bytes[at++] = code;
  }
  bytes[at++] = QUOTE;
  end = at;
}

/** Converting a timestamp to a string first would take several times as long. */
function writeInteger(positive: number): void {
  let length = 1;
  for (let power = 10; power <= positive; power *= 10) length += 1;
  const bytes = reserve(length);
  end += length;
  for (let rest = positive, at = end; rest > 0; ) {
    const tens = Math.floor(rest / 10);
    bytes[--at] = ZERO + (rest - 10 * tens);
    rest = tens;
  }
}

function writeAscii(text: string): void {
  const { length } = text;
  const bytes = reserve(length);
  const at = end;
  for (let index = 0; index < length; index += 1) bytes[at + index] = text.charCodeAt(index);
  end = at + length;
}

function writeByte(byte: number): void {
  reserve(1)[end++] = byte;
}

function writeOther(value: unknown): void {
  const text = JSON.stringify(toJson(value));
  end += reserve(Buffer.byteLength(text)).write(text, end);
}

function reserve(length: number): Buffer {
  if (end + length > output.length) {
    const larger = Buffer.alloc(2 * output.length + length);
    larger.set(output);
    output = larger;
  }
  return output;
}
