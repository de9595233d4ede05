/**
 * A *packed* object is one record, which has no events. Snapshots and logs store it, so the layout must not change
 * (docs/internals/versioned-machines.md). A fixed header has what a scan needs, so that it never decodes a state:
 *
 * length u16, ID u48 (0 if the object is destroyed), version u16, earliest deadline u48, time of the oldest key u48, number of timers u16,
 * offset of the keys u16, length of the name u8. Then the name, the next timer and event IDs u32, the timers, the state and the keys.
 */
import { ByteReader, ByteWriter, DecodeError } from "../../core/bytes.js";
import { TOO_LARGE } from "../values/capture.js";
import type { MachineCodec } from "../values/codec.js";
import { decode } from "../values/round-trip.js";
import { StateTree } from "../values/state-tree.js";
import { Cell, type CellContents } from "../versioned/cell.js";
import { readKey, type StoredKey, writeKey } from "../versioned/key-table.js";

export const MAX_RECORD_BYTES = 0xffff;
const [ID, VERSION, DEADLINE, OLDEST_KEY, TIMERS, KEYS, NAME_LENGTH, NAME] = [2, 8, 10, 16, 22, 24, 26, 27];
/** Stands for no deadline, and for no key. */
const NO_TIME = 2 ** 48 - 1;
const MAX_COUNTER = 2 ** 32 - 1;
const MAX_NAME_LENGTH = 0xff;
/** The smallest timer or key. */
const MIN_ITEM_BYTES = 12;

/** A record is copied before anything else is packed. */
const scratch = new Uint8Array(MAX_RECORD_BYTES);

function u16(bytes: Uint8Array, at: number): number {
  return (bytes[at] as number) | ((bytes[at + 1] as number) << 8);
}

function u48(bytes: Uint8Array, at: number): number {
  return u16(bytes, at) + u16(bytes, at + 2) * 2 ** 16 + u16(bytes, at + 4) * 2 ** 32;
}

function timeAt(bytes: Uint8Array, at: number): number {
  const time = u48(bytes, at);
  return time === NO_TIME ? Number.POSITIVE_INFINITY : time;
}

function setU16(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value;
  bytes[at + 1] = value >>> 8;
}

function setU48(bytes: Uint8Array, at: number, value: number): void {
  setU16(bytes, at, value % 2 ** 16);
  setU16(bytes, at + 2, value >>> 16);
  setU16(bytes, at + 4, Math.floor(value / 2 ** 32));
}

// These read the record that starts at `at`.

export const lengthAt: (bytes: Uint8Array, at: number) => number = u16;
export const isDestroyedAt = (bytes: Uint8Array, at: number): boolean => u48(bytes, at + ID) === 0;
export const versionAt = (bytes: Uint8Array, at: number): number => u16(bytes, at + VERSION);
export const deadlineAt = (bytes: Uint8Array, at: number): number => timeAt(bytes, at + DEADLINE);
export const oldestKeyAt = (bytes: Uint8Array, at: number): number => timeAt(bytes, at + OLDEST_KEY);
export const timersAt = (bytes: Uint8Array, at: number): number => u16(bytes, at + TIMERS);

/** Throws a DecodeError unless a whole record starts here. */
export function checkedLengthAt(bytes: Uint8Array, at: number): number {
  const length = at + NAME < bytes.length ? lengthAt(bytes, at) : 0;
  if (length <= NAME || at + length > bytes.length) throw new DecodeError("has a truncated object");
  return length;
}

// A name is stored in UTF-16 code units, so that records sort like strings. A unit takes one byte if it is ASCII, and otherwise three.

const unitAt = (bytes: Uint8Array, at: number) => ((bytes[at] as number) < 0x80 ? (bytes[at] as number) : u16(bytes, at + 1));
const unitSize = (unit: number) => (unit < 0x80 ? 1 : 3);

export function nameAt(bytes: Uint8Array, at: number): string {
  const units: number[] = [];
  for (let [left, next] = [bytes[at + NAME_LENGTH] as number, at + NAME]; left > 0; left -= 1) {
    const unit = unitAt(bytes, next);
    units.push(unit);
    next += unitSize(unit);
  }
  return String.fromCharCode(...units);
}

/** Negative if the record sorts before `name`, and 0 if it has that name. */
export function compareAt(bytes: Uint8Array, at: number, name: string): number {
  const length = bytes[at + NAME_LENGTH] as number;
  for (let index = 0, next = at + NAME; index < length && index < name.length; index += 1) {
    const unit = unitAt(bytes, next);
    if (unit !== name.charCodeAt(index)) return unit - name.charCodeAt(index);
    next += unitSize(unit);
  }
  return length - name.length;
}

function writeName(writer: ByteWriter, name: string): void {
  writer.u8(name.length);
  for (let index = 0; index < name.length; index += 1) {
    const unit = name.charCodeAt(index);
    writer.u8(Math.min(unit, 0x80));
    if (unit >= 0x80) writer.u16(unit);
  }
}

function endOfName(bytes: Uint8Array): number {
  let next = NAME;
  for (let left = bytes[NAME_LENGTH] as number; left > 0; left -= 1) next += unitSize(bytes[next] as number);
  return next;
}

/**
 * Returns null if the object has events or is too large, which depends only on its contents. Throws what `encode` throws. The result is
 * valid until the next call.
 */
export function pack(cell: CellContents, encode: (state: unknown) => Uint8Array): Uint8Array | null {
  const { name = "", id, isDestroyed, version, nextTimerId, nextEventId, timers, events, keys, state } = cell;
  if (events.length > 0 || Math.max(nextTimerId, nextEventId) > MAX_COUNTER || name.length > MAX_NAME_LENGTH) return null;
  if ((timers.length + keys.length) * MIN_ITEM_BYTES > MAX_RECORD_BYTES) return null;
  const copy = isDestroyed ? null : state?.copy(state.root);
  if (copy === TOO_LARGE) return null;
  // A custom codec runs before the scratch buffer is in use.
  const encoded = isDestroyed ? null : encode(copy);
  const writer = new ByteWriter(scratch);
  for (let at = 0; at < NAME_LENGTH; at += 2) writer.u16(0);
  writeName(writer, name);
  writer.u32(nextTimerId);
  writer.u32(nextEventId);
  let deadline = NO_TIME;
  for (const { id: timerId, at, message } of timers) {
    if (at >= NO_TIME || writer.length + message.length > MAX_RECORD_BYTES) return null;
    deadline = Math.min(deadline, at);
    writer.u32(timerId);
    writer.u32(at);
    writer.u16(Math.floor(at / 2 ** 32));
    writer.u16(message.length);
    writer.raw(message);
  }
  if (encoded !== null) writer.raw(encoded);
  const keysAt = writer.length;
  for (const key of keys) if (writer.length <= MAX_RECORD_BYTES) writeKey(writer, key);
  if (writer.length > MAX_RECORD_BYTES) return null;
  setU16(scratch, 0, writer.length);
  setU48(scratch, ID, isDestroyed ? 0 : id);
  setU16(scratch, VERSION, isDestroyed ? 0 : version);
  setU48(scratch, DEADLINE, deadline);
  setU48(scratch, OLDEST_KEY, keys[0]?.at ?? NO_TIME);
  setU16(scratch, TIMERS, timers.length);
  setU16(scratch, KEYS, keysAt);
  return scratch.subarray(0, writer.length);
}

/** The cell shares nothing with the record. */
export function unpack(codec: MachineCodec, name: string, record: Uint8Array): Cell {
  const reader = new ByteReader(record, endOfName(record), u16(record, KEYS));
  const cell = isDestroyedAt(record, 0) ? Cell.missing(name) : new Cell(name);
  cell.id = u48(record, ID);
  cell.version = versionAt(record, 0);
  cell.timers.nextId = reader.u32();
  cell.events.nextId = reader.u32();
  for (let left = timersAt(record, 0); left > 0; left -= 1) {
    const [id, at] = [reader.u32(), reader.u32() + reader.u16() * 2 ** 32];
    cell.timers.add({ id, at, stamp: 0, message: reader.raw(reader.u16()).slice(), key: undefined });
  }
  if (!cell.isDestroyed) cell.tree = new StateTree(decode(codec, reader.raw(reader.remaining)) as object, true);
  for (const key of keysAt(record, 0)) cell.keys.add(key);
  return cell;
}

/** The keys from before `cutoff`, oldest first. */
export function keysAt(bytes: Uint8Array, at: number, cutoff = Number.POSITIVE_INFINITY): StoredKey[] {
  const reader = new ByteReader(bytes, at + u16(bytes, at + KEYS), at + lengthAt(bytes, at));
  const keys: StoredKey[] = [];
  while (reader.remaining > 0) {
    const key = readKey(reader);
    if (key.at >= cutoff) break;
    keys.push(key);
  }
  return keys;
}

/** Writes the record at `at` to `target`, without its keys from before `cutoff`. Returns its length, which is 0 if nothing is left. */
export function copySwept(bytes: Uint8Array, at: number, cutoff: number, target: Uint8Array, to: number): number {
  const [keysStart, end] = [at + u16(bytes, at + KEYS), at + lengthAt(bytes, at)];
  const reader = new ByteReader(bytes, keysStart, end);
  let [from, oldest] = [keysStart, NO_TIME];
  while (reader.remaining > 0 && oldest === NO_TIME) {
    const time = reader.u64();
    reader.skip(8);
    reader.skip(reader.u32());
    reader.skip(reader.u32());
    if (time >= cutoff) oldest = time;
    else from = end - reader.remaining;
  }
  if (from === end && isDestroyedAt(bytes, at)) return 0;
  const length = keysStart - at + end - from;
  target.set(bytes.subarray(at, keysStart), to);
  target.set(bytes.subarray(from, end), to + keysStart - at);
  setU16(target, to, length);
  setU48(target, to + OLDEST_KEY, oldest);
  return length;
}
