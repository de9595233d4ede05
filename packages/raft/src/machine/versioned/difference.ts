/** Finds the changes that turn one state into another, as long as they are few. */
import { isDeepStrictEqual } from "node:util";
import type { Change } from "../values/change.js";
import type { MachineCodec } from "../values/codec.js";
import { copyDateOrBytes, isSameLeaf } from "../values/leaves.js";
import { unguarded } from "../values/read-only.js";
import type { Member } from "../values/round-trip.js";
import { haveOneType, isObject, type Kind, keysIn, kindOf, memberOf, pathTo } from "../values/values.js";

/** Comparing this many members takes a few milliseconds. */
const MEMBERS_PER_STEP = 8192;
const MAX_EDITS = 4096;

/** A change whose values have not been checked yet. */
export interface Difference extends Change {
  readonly kind: Kind;
  /** Names the container in error messages. */
  readonly name: () => string;
}

interface Progress {
  readonly codec: MachineCodec;
  readonly found: Difference[];
  edits: number;
  compared: number;
}

/** Returns null if there are too many, or if the roots are of different types. Yields between slices of the work. */
export function* differences(codec: MachineCodec, before: object, after: object): Generator<null, Difference[] | null> {
  if (!haveOneType(before, after)) return null;
  const progress: Progress = { codec, found: [], edits: 0, compared: 0 };
  yield* compare(progress, before, after, [], () => "state");
  return progress.edits > MAX_EDITS ? null : progress.found;
}

function* compare(
  progress: Progress,
  container: object,
  next: object,
  path: readonly unknown[],
  name: () => string,
): Generator<null, void> {
  const [oldKeys, keys] = [keysIn(unguarded(container)), keysIn(next)];
  const deleted: unknown[] = [];
  const members: Member[] = [];
  // Changes keep keys in place and append new ones, so a key that has moved is deleted, and then set again.
  let inPlace = 0;
  for (const key of oldKeys) {
    if (progress.edits + deleted.length + members.length > MAX_EDITS) break;
    progress.compared += 1;
    if (progress.compared % MEMBERS_PER_STEP === 0) yield null;
    if (inPlace === keys.length || !Object.is(key, keys[inPlace])) {
      deleted.push(key);
      continue;
    }
    inPlace += 1;
    const [old, value] = [memberOf(container, key), memberOf(next, key)];
    if (isSameRecord(old, value)) continue;
    if (kindOf(old) !== null && haveOneType(old, value))
      yield* compare(progress, old as object, value as object, [...path, key], () => pathTo(name(), kindOf(container), key));
    else if (!isSame(progress.codec, old, value)) members.push([key, value]);
  }
  progress.edits += deleted.length + members.length + keys.length - inPlace;
  if (progress.edits > MAX_EDITS) return;
  for (const key of keys.slice(inPlace)) members.push([key, memberOf(next, key)]);
  const length = Array.isArray(next) ? next.length : 0;
  if (deleted.length + members.length > 0)
    progress.found.push({ kind: kindOf(container) as Kind, path, deleted, members, length, name });
}

/** A shortcut for most of a large state: a small object that holds the same primitives and dates as before. */
function isSameRecord(old: unknown, value: unknown): boolean {
  if (kindOf(old) !== "object" || !haveOneType(old, value) || unguarded(old as object) !== old) return false;
  const [one, other] = [old, value] as [Record<string, unknown>, Record<string, unknown>];
  const keys = Object.keys(other);
  let index = 0;
  for (const key in one)
    if (key !== keys[index++] || !(Object.is(one[key], other[key]) || isSameLeaf(other[key], one[key]))) return false;
  return index === keys.length;
}

/** Only the codec can see the private fields of a class instance, but it may overlook a property that was added. */
function isSame(codec: MachineCodec, old: unknown, value: unknown): boolean {
  if (!isObject(old) || !isObject(value)) return Object.is(old, value);
  if (isSameLeaf(value, old)) return true;
  const isCustom = haveOneType(old, value) && copyDateOrBytes(old) === old;
  // A codec may reuse its buffer, so the first encoding is copied.
  return isCustom && isDeepStrictEqual(old, value) && Buffer.from(codec.encode([old])).equals(codec.encode([value]));
}
