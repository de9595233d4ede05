/**
 * The log entries of a versioned machine. Logs store them, so the formats must not change (docs/internals/versioned-machines.md).
 *
 * Every entry has a `base` and a `stamp`. The stamp identifies the state after the entry, and the base is the stamp of the state from
 * which the entry was computed. Stamps start at a random number in each pipeline, so two different states do not share one.
 */
import { ByteReader, ByteWriter, DecodeError, decoding } from "../../core/bytes.js";
import { errorMessage } from "../../core/error-message.js";
import { PART_PREFIX } from "../../runtime/api/versioned-data.js";
import type { PayloadArena } from "../../runtime/log/record.js";
import { type Change, type Move, NONE } from "../values/change.js";
import { defaultCodec, type MachineCodec } from "../values/codec.js";
import { memberInJson, writeChanges } from "../values/json-writer.js";
import { decode, type Member, roundTrip } from "../values/round-trip.js";
import type { StateTree } from "../values/state-tree.js";
import { BATCH, bytesOfSteps, decodeSteps, type Step, writeSteps } from "./steps.js";

export interface Link {
  readonly base: number;
  readonly stamp: number;
}

/** The outcome of a command, a timer, an acknowledgement or a small migration. */
export interface Effects {
  /** The command's name in UTF-8, for tools. Empty if the entry is not a command's. */
  readonly name: Uint8Array;
  readonly result: Uint8Array;
  /** The result of `encodeChanges`. */
  readonly changes: Uint8Array;
  readonly steps: readonly Step[];
}

/** Part of a whole new state. The state is replaced when the last part is applied. */
export interface Part {
  readonly purpose: (typeof PURPOSES)[number];
  readonly version: number;
  readonly isFirst: boolean;
  readonly isLast: boolean;
  readonly bytes: Uint8Array;
}

export const EFFECTS = 0xc2;
const ACKNOWLEDGEMENT = 0xc3;
const PURPOSES = ["initial state", "conversion", "migration"] as const;
const EMPTY = new Uint8Array(0);

export const PART_HEADER_BYTES = PART_PREFIX.length + 23;

export function encodeEffects(
  { base, stamp }: Link,
  { name, result, changes, steps }: Effects,
  arena?: PayloadArena,
): Uint8Array {
  const length = 26 + name.length + result.length + changes.length + bytesOfSteps(steps);
  const writer = new ByteWriter(arena?.allocate(length) ?? length);
  writer.u8(EFFECTS);
  writer.u64(base);
  writer.u64(stamp);
  writer.u8(name.length);
  writer.raw(name);
  writer.blob(result);
  writer.blob(changes);
  return writeSteps(writer, steps).finish();
}

export interface DecodedEffects extends Effects, Link {
  /** Null unless it is a batch entry. */
  readonly records: Uint8Array | null;
}

/** Returns null for an entry of another kind. The bytes in the result are views into `data`. */
export function decodeEffects(data: Uint8Array): DecodedEffects | null {
  if (data[0] !== EFFECTS) return null;
  const reader = new ByteReader(data, 1);
  const base = reader.u64();
  const stamp = reader.u64();
  const name = reader.raw(reader.u8());
  const result = reader.blob();
  const changes = reader.blob();
  const rest = reader.raw(reader.remaining);
  if (rest[0] === BATCH) return { base, stamp, name, result, changes, steps: NONE, records: rest.subarray(1) };
  return { base, stamp, name, result, changes, steps: decodeSteps(rest), records: null };
}

export function encodePart({ base, stamp }: Link, { purpose, version, isFirst, isLast, bytes }: Part): Uint8Array {
  const writer = new ByteWriter(PART_HEADER_BYTES + bytes.length);
  writer.raw(PART_PREFIX);
  writer.u64(base);
  writer.u64(stamp);
  writer.u8(PURPOSES.indexOf(purpose));
  writer.u32(version);
  writer.u8(isFirst ? 1 : 0);
  writer.u8(isLast ? 1 : 0);
  writer.raw(bytes);
  return writer.finish();
}

export function decodePart(data: Uint8Array): Part & Link {
  const reader = new ByteReader(data, PART_PREFIX.length);
  return {
    base: reader.u64(),
    stamp: reader.u64(),
    purpose: PURPOSES[reader.u8()] ?? "migration",
    version: reader.u32(),
    isFirst: reader.flag(),
    isLast: reader.flag(),
    bytes: reader.raw(reader.remaining),
  };
}

/** A request to remove events that have been handled. The leader turns it into effects. */
export function encodeAcknowledgement(ids: readonly number[]): Uint8Array {
  const writer = new ByteWriter(1 + 8 * ids.length);
  writer.u8(ACKNOWLEDGEMENT);
  for (const id of ids) writer.u64(id);
  return writer.finish();
}

/** Returns null for any other bytes. */
export function decodeAcknowledgement(data: Uint8Array): number[] | null {
  if (data[0] !== ACKNOWLEDGEMENT || data.length % 8 !== 1) return null;
  const reader = new ByteReader(data, 1);
  const ids = decoding(() => Array.from({ length: (data.length - 1) / 8 }, () => reader.u64()));
  return ids.ok ? ids.value : null;
}

type EncodedChange = readonly [path: unknown[], deleted: unknown[], members: Member[], length: string, moves?: string];

/**
 * Uses only arrays and strings besides the user's values, because every codec supports those. The bytes are valid only until something
 * else is encoded.
 */
export function encodeChanges(codec: MachineCodec, changes: readonly Change[], isChecked = true): Uint8Array {
  if (changes.length === 0) return EMPTY;
  if (codec === defaultCodec) return writeChanges(changes);
  const list = changes.map(({ path, deleted, members, length, moves = [] }) => {
    const fields = [path, deleted, members.map((member) => memberInJson(member, length)), String(length)];
    return moves.length === 0 ? fields : [...fields, moves.join(" ")];
  });
  // A custom codec may treat a value differently here than in the container in which it was checked.
  return isChecked ? roundTrip(codec, list, "the changes").bytes : codec.encode(list);
}

export function decodeChanges(codec: MachineCodec, bytes: Uint8Array): Change[] {
  if (bytes.length === 0) return [];
  const list = decode(codec, bytes) as EncodedChange[];
  return list.map(({ 0: path, 1: deleted, 2: members, 3: length, 4: moves }) => ({
    path,
    deleted,
    members,
    length: Number(length),
    moves: moves?.split(" ").map((move) => move.split(",").map(Number) as unknown as Move) ?? NONE,
  }));
}

/** Throws a DecodeError, after which the tree must not be used. */
export function applyChanges(codec: MachineCodec, bytes: Uint8Array, tree: StateTree): void {
  try {
    for (const change of decodeChanges(codec, bytes)) tree.apply(change);
  } catch (error) {
    throw new DecodeError(
      `has changes that the codec cannot read, which must be the same on every member: ${errorMessage(error)}`,
    );
  }
}
