/**
 * Writes the default codec's format straight into bytes, without the intermediate tree and text of `defaultCodec.encode`. It gives
 * the same bytes, but only for values that the codec preserves.
 */
import { types } from "node:util";
import { headOf } from "./arrays.js";
import { type Change, NONE } from "./change.js";
import { toJson } from "./codec.js";
import { isPrimitive, isUsualLeaf } from "./copier.js";
import { unguarded } from "./read-only.js";
import type { Member } from "./round-trip.js";
import { TooLarge } from "./size-meter.js";
import { hasOnlyElements, isObject, isOwnInLoop, kindOf, MAX_DEPTH } from "./values.js";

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
let maxBytes = Number.POSITIVE_INFINITY;
/** Null unless `writeIfUsual` is running. A getter that encodes something resets it, because it overwrites the output. */
let storedBehind: ((value: object) => object | undefined) | null = null;
/** Takes the place of the depth of a value that has been checked. */
const CHECKED = -1;

class Unusual extends Error {}

function start(): void {
  end = 0;
  output = scratch;
  maxBytes = Number.POSITIVE_INFINITY;
  storedBehind = null;
}

/** The bytes are valid only until the next call. */
export function writeJson(checked: unknown): Uint8Array {
  start();
  write(checked);
  return written();
}

/**
 * Like `writeJson` for a value that has not been checked. It copies nothing, because the copy of many small objects takes twenty times
 * the memory of their bytes. `stored` returns the part of the state that a draft stands for. Returns null if the value needs a round
 * trip, and throws TooLarge soon after `limit` bytes.
 */
export function writeIfUsual(value: unknown, limit: number, stored: (value: object) => object | undefined): Uint8Array | null {
  start();
  [maxBytes, storedBehind] = [limit, stored];
  try {
    write(value, 0);
    return storedBehind === null || "toJSON" in Array.prototype ? null : written();
  } catch (error) {
    if (error instanceof Unusual) return null;
    throw error;
  } finally {
    start();
  }
}

/** Like `writeJson` for the list that `encodeChanges` passes to a custom codec, without building that list. */
export function writeChanges(changes: readonly Change[]): Uint8Array {
  start();
  writeByte(OPEN_ARRAY);
  for (const { path, deleted, members, length, moves = NONE } of changes) {
    writeAscii(end === 1 ? "[" : ",[");
    writeArray(path);
    writeByte(COMMA);
    writeArray(deleted);
    writeAscii(",[");
    const first = end;
    for (const member of members) {
      if (end > first) writeByte(COMMA);
      writeArray(memberInJson(member, length));
    }
    writeAscii('],"');
    write(length);
    if (moves.length > 0) writeAscii(`","${moves.join(" ")}`);
    writeAscii('"]');
  }
  writeByte(CLOSE_ARRAY);
  return written();
}

/** Like `writeChanges` for a slice of a state whose members contain nothing that JSON lacks, which the runtime encodes faster. */
export function writeJsonSlice(change: Change): Uint8Array {
  if ("toJSON" in Array.prototype) return writeChanges([change]);
  return Buffer.from(JSON.stringify([[toJson(change.path), NONE, change.members, String(change.length)]]));
}

/** `length` is that of the change, which is above 0 for an array. Indexes are strings, and `undefined` is omitted. */
export function memberInJson(member: Member, length: number): readonly unknown[] {
  const key = length > 0 ? String(member[0]) : member[0];
  return member[1] === undefined ? [key] : [key, member[1]];
}

function written(): Uint8Array {
  // The `buffer` of a view is a call into the runtime.
  const buffer = output === scratch ? SCRATCH_BUFFER : output.buffer;
  output = scratch;
  return new Uint8Array(buffer, 0, end);
}

function write(value: unknown, depth = CHECKED): void {
  if (typeof value === "string") writeString(value);
  else if (typeof value === "number" && value > 0 && Number.isSafeInteger(value)) writeInteger(value);
  else if (isObject(value) && depth === CHECKED) writeObject(value, CHECKED);
  else if (isObject(value)) writeUnchecked(value, depth);
  else if (typeof value === "boolean" || value === null || (Number.isFinite(value) && !Object.is(value, -0)))
    writeAscii(String(value));
  else if (depth === CHECKED || isPrimitive(value)) writeOther(value);
  else throw new Unusual();
}

function writeUnchecked(value: object, depth: number): void {
  if (storedBehind === null || depth >= MAX_DEPTH) throw new Unusual();
  const stored = storedBehind(value);
  if (stored !== undefined) return writeObject(stored, CHECKED);
  if (!isUsual(value)) throw new Unusual();
  writeObject(value, depth + 1);
}

/** Whether the codec preserves an object, provided that it preserves the members. */
function isUsual(value: object): boolean {
  const kind = kindOf(value);
  if (kind === null) return isUsualLeaf(value);
  if (Array.isArray(value)) return kind === "array" && hasOnlyElements(value);
  if (kind === "object" || kind === "array") return kind === "object" && Object.getOwnPropertySymbols(value).length === 0;
  if (kind === "map" ? !types.isMap(value) : !types.isSet(value)) return false;
  for (const key of (value as Set<unknown>).keys()) if (!isPrimitive(key)) return false;
  return true;
}

/** `depth` is that of the members. */
function writeObject(value: object, depth: number): void {
  const prototype = Reflect.getPrototypeOf(value);
  if (prototype === Object.prototype && !Object.hasOwn(value, "$")) writeFields(unguarded(value), depth);
  else if (prototype === Array.prototype) writeArray(value as unknown[], depth, headOf(value));
  else if (prototype === Object.prototype || prototype === null)
    writeTagged(prototype === null ? "dictionary" : "object", Object.entries(unguarded(value)), true, depth);
  else if (prototype === Map.prototype) writeTagged("Map", value as Map<unknown, unknown>, true, depth);
  else if (prototype === Set.prototype) writeTagged("Set", value as Set<unknown>, false, depth);
  else if (value instanceof Date) {
    writeAscii('{"$":"Date","v":');
    write(value.getTime());
    writeByte(CLOSE_OBJECT);
  } else writeOther(value);
}

function writeArray(array: readonly unknown[], depth = CHECKED, head = 0): void {
  writeByte(OPEN_ARRAY);
  for (let index = head; index < array.length; index += 1) {
    if (index > head) writeByte(COMMA);
    write(array[index], depth);
  }
  writeByte(CLOSE_ARRAY);
}

function writeFields(object: object, depth: number): void {
  writeByte(OPEN_OBJECT);
  const first = end;
  for (const key in object) {
    if (!isOwnInLoop(object, key)) continue;
    if (end > first) writeByte(COMMA);
    writeString(key);
    writeByte(COLON);
    write(object[key as keyof object], depth);
  }
  writeByte(CLOSE_OBJECT);
}

function writeTagged(type: string, items: Iterable<unknown>, arePairs: boolean, depth: number): void {
  writeAscii(`{"$":"${type}","v":[`);
  const first = end;
  for (const item of items) {
    if (end > first) writeByte(COMMA);
    if (arePairs) writeArray(item as unknown[], depth);
    else write(item, depth);
  }
  writeAscii("]}");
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
  for (let rest = positive, at = end; rest > 0;) {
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
  if (typeof value === "string" || value instanceof Uint8Array) checkSpace(value.length);
  const text = JSON.stringify(toJson(value));
  end += reserve(Buffer.byteLength(text)).write(text, end);
}

function checkSpace(length: number): void {
  if (end + length > maxBytes) throw new TooLarge("the value is too large");
}

function reserve(length: number): Buffer {
  if (end + length > output.length) {
    checkSpace(length);
    const larger = Buffer.alloc(2 * output.length + length);
    larger.set(output);
    output = larger;
  }
  return output;
}
