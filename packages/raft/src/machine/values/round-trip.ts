/**
 * Proves that a codec preserves a value, by decoding the bytes again and comparing. Nothing enters the log or the state without
 * this check, so a member that restores a snapshot has the same state as the member that wrote it, whatever the codec. Only values
 * that the default codec is known to preserve (copier.ts) skip it.
 */

import { shown } from "../../runtime/api/given-options.js";
import { defaultCodec, type MachineCodec } from "./codec.js";
import { Copier, type Inspector, isPrimitive } from "./copier.js";
import { writeJson } from "./json-writer.js";
import { temporalRefusal, temporalTypeOf } from "./temporal.js";
import {
  arrayIndex,
  checkDepth,
  copyTree,
  entriesOf,
  hasGaps,
  InvalidValue,
  isObject,
  type Kind,
  kindOf,
  type Meter,
  pathTo,
} from "./values.js";

const STACK_OVERFLOW = ["Maximum call stack size exceeded", "Maximum call stack size exceeded."];

export interface RoundTrip {
  readonly bytes: Uint8Array;
  /** An equal value that shares nothing with the original. */
  readonly copy: unknown;
}

/**
 * Throws InvalidValue if the codec would change the value. `path` names the value, or is empty for the wrapper of a result.
 * `depth` is the value's depth in the state.
 */
export function roundTrip(codec: MachineCodec, value: unknown, path: string, depth = 0, meter?: Meter): RoundTrip {
  const tree = copyTree(value, path, depth, undefined, meter);
  meter?.beforeRoundTrip?.();
  const result = encodeAndDecode(codec, tree, path);
  const found = difference(codec, tree, result.copy, depth);
  if (found !== null) throw new InvalidValue(found(path));
  return result;
}

/** A key and its value in a container. In a set, the value is unused. */
export type Member = readonly [key: unknown, value: unknown];

export function isPrimitiveMember(member: Member): boolean {
  return isPrimitive(member[0]) && isPrimitive(member[1]);
}

/** Returns copies of the members of a container. Throws InvalidValue if the codec would change them. */
export function checkedMembers(
  codec: MachineCodec,
  kind: Kind,
  members: readonly Member[],
  path: () => string,
  depth: number,
  meter?: Meter,
  inspector?: Inspector,
): readonly Member[] {
  const hasUsualKeys = codec === defaultCodec && members.every((member) => isPrimitive(member[0]));
  if (hasUsualKeys && members.every((member) => isPrimitive(member[1]))) return members;
  if (!hasUsualKeys || kind === "set") {
    inspector?.miss?.();
    return roundTripMembers(codec, kind, members, path, depth, meter);
  }
  const copier = new Copier(path, meter, inspector);
  const ordered = kind === "map" ? members : inKeyOrder(members);
  const copies = ordered.map((member): Member => [member[0], copier.copy(member[1], depth + 1)]);
  if (copier.isPreserved) return copies;
  inspector?.miss?.();
  meter?.beforeRoundTrip?.();
  return roundTripMembers(codec, kind, copies, path, depth);
}

/** Like `checkedMembers`, for a slice of a capture, whose members are copies already. */
export function checkSlice(codec: MachineCodec, kind: Kind, members: readonly Member[], path: () => string, depth: number): void {
  if (codec === defaultCodec && members.every((member) => isPrimitive(member[0]))) {
    const copier = new Copier(path);
    for (const member of members) copier.check(member[1], depth + 1);
    if (copier.isPreserved) return;
  }
  checkedMembers(codec, kind, members, path, depth);
}

/** Encodes a copy of a whole state. Throws InvalidValue if the codec would change it. */
export function encodeState(codec: MachineCodec, state: unknown): Uint8Array {
  const copier = codec === defaultCodec ? new Copier(() => "state") : null;
  copier?.check(state, 0);
  return copier?.isPreserved === true ? codec.encode(state) : roundTrip(codec, state, "state").bytes;
}

/** An object lists its integer keys first, in ascending order. */
function inKeyOrder(members: readonly Member[]): readonly Member[] {
  let previous = -1;
  for (const member of members) {
    const index = arrayIndex(member[0]);
    if (index >= 0 && index < previous) return Object.entries(Object.fromEntries(members as [string, unknown][]));
    previous = index < 0 ? Number.POSITIVE_INFINITY : index;
  }
  return members;
}

/** Passes members through the codec inside a container of this kind, so that their keys are checked too. */
export function roundTripMembers(
  codec: MachineCodec,
  kind: Kind,
  members: readonly Member[],
  path: () => string,
  depth: number,
  meter?: Meter,
): readonly Member[] {
  const through = <Value>(value: Value): Value => roundTrip(codec, value, path(), depth, meter).copy as Value;
  if (kind === "map") return [...through(new Map(members))];
  if (kind === "set") return Array.from(through(new Set(members.map(([key]) => key))), (key) => [key, undefined]);
  return Object.entries(through(Object.fromEntries(members as [string, unknown][])));
}

/**
 * Encodes the array of a command's arguments, or the wrapper of its result. Throws InvalidValue if the codec would change it. The bytes
 * are valid only until something else is encoded.
 */
export function encodeChecked(
  codec: MachineCodec,
  wrapper: object,
  path: string,
  meter?: Meter,
  inspector?: Inspector,
): Uint8Array {
  if (codec !== defaultCodec) return roundTrip(codec, wrapper, path, 0, meter).bytes;
  const values = Object.values(wrapper);
  if (values.every(isPrimitive)) {
    for (const value of values) meter?.add(value);
    return writeJson(wrapper);
  }
  const copier = new Copier(() => path, meter, inspector);
  const copy = Array.isArray(wrapper) ? wrapper.map((each) => copier.copy(each, 1)) : copier.copy(wrapper, 0);
  if (copier.isPreserved) return writeJson(copy);
  meter?.beforeRoundTrip?.();
  return roundTrip(codec, copy, path).bytes;
}

function encodeAndDecode(codec: MachineCodec, value: unknown, path: string): RoundTrip {
  try {
    const bytes: unknown = codec.encode(value);
    if (!(bytes instanceof Uint8Array)) throw new Error(`encode returned ${shown(bytes)} instead of a Uint8Array`);
    return { bytes, copy: decode(codec, bytes) };
  } catch (error) {
    if (isStackOverflow(error)) throw error;
    throw new InvalidValue(
      `the codec cannot store ${path || "the result"}: ${error instanceof Error ? error.message : shown(error)}`,
    );
  }
}

/** Decodes a copy of the bytes, because some codecs return views of their input. */
export function decode(codec: MachineCodec, bytes: Uint8Array): unknown {
  return codec.decode(codec === defaultCodec ? bytes : new Uint8Array(bytes));
}

/**
 * Whether a stack overflows depends on the member, so this error must never decide the result of a command. The whole message is
 * compared, because other RangeErrors quote arguments. Bun adds the period.
 */
export function isStackOverflow(error: unknown): boolean {
  return error instanceof RangeError && STACK_OVERFLOW.includes(error.message);
}

/** Takes the path of the compared value and returns the error message. Paths are built only if there is a difference. */
type Difference = (path: string) => string;

export const REMEDY = "use plain data, or pass a codec that supports it";

function difference(codec: MachineCodec, before: unknown, after: unknown, depth: number): Difference | null {
  const changed: Difference = (path) => `${path} is ${shown(before)}, which the codec would turn into ${shown(after)}: ${REMEDY}`;
  if (!isObject(before) || !isObject(after)) return Object.is(before, after) ? null : changed;
  if (Object.getPrototypeOf(before) !== Object.getPrototypeOf(after)) return changed;
  checkDepth(depth, "a value");
  if (before instanceof Date) return Object.is(before.getTime(), (after as Date).getTime()) ? null : changed;
  if (ArrayBuffer.isView(before)) return bytesOf(before).equals(bytesOf(after as ArrayBufferView)) ? null : changed;
  if (Array.isArray(before) && before.length !== (after as unknown[]).length) return changed;
  if (Array.isArray(before) && Object.keys(before).length < before.length) return hasGaps;
  const kind = kindOf(before);
  if (kind === null && codec === defaultCodec && temporalTypeOf(before) !== null) return refusedTemporal(before);
  const [members, restored] = [entriesOf(before), entriesOf(after)];
  for (const [index, [key, member]] of members.entries()) {
    if (isObject(key))
      return (path) => `${path} has an object as a Map key or Set member, which could not be looked up after decoding: use an ID`;
    const [restoredKey, restoredMember] = restored[index] ?? [];
    const found =
      index < restored.length && Object.is(key, restoredKey)
        ? difference(codec, member, restoredMember, depth + 1)
        : (path: string) => `${path} is ${shown(member)}, which the codec would drop or reorder: ${REMEDY}`;
    if (found !== null) return (path) => found(pathTo(path, kind, key));
  }
  return members.length === restored.length ? null : changed;
}

/** The default codec preserves every Temporal value, unless the gate is closed. Classic logs depend on the wording. */
function refusedTemporal(value: object): Difference | null {
  const remedy = temporalRefusal();
  if (remedy === null) return null;
  const text = (value as Temporal.Instant).toJSON();
  return (path) => `${path} is ${shown(value)}, which the codec would turn into ${shown(text)}: ${remedy}`;
}

function bytesOf({ buffer, byteOffset, byteLength }: ArrayBufferView): Buffer {
  return Buffer.from(buffer, byteOffset, byteLength);
}
