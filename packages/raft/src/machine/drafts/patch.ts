/**
 * Expresses a new container as changes to the one that it replaces, so that `state.board = { ...state.board, title }` logs only the
 * title. This happens after the command has returned, and leaves the drafts as they are, because the command may have stored the
 * replaced container elsewhere.
 *
 * A patch is correct for any two containers of one type. Sizes only decide whether it is used, so they may be estimates.
 */
import { type Change, NONE } from "../values/change.js";
import { writeChanges } from "../values/json-writer.js";
import { ABSENT, arrayIndex, isObject, isOwnInLoop, type Kind, kindOf, MAX_DEPTH } from "../values/values.js";
import type { Draft } from "./draft.js";

export interface Patch {
  /** The replaced container. */
  readonly draft: Draft;
  /** The new container. */
  readonly copy: object;
  /** Its members have not been checked yet. */
  readonly change: Required<Change>;
  /** Like the change's length, it is 0 unless the container is an array. */
  readonly lengthBefore: number;
  /** The patches of members that are copies themselves. */
  readonly nested: readonly Patch[];
  /** The keys and values that need not be logged. */
  readonly same: () => readonly unknown[];
  /** Whether a child of the draft stays where the change expects it, so that the child's own changes apply. */
  keeps(child: Draft): boolean;
}

/** Comparing a container below this size takes longer than logging it. */
export const SMALL_BYTES = 96;
/** A container of the state is assumed to exceed this size, because measuring a large object means listing all its keys. */
const ASSUMED_BYTES = 256;
/** A typical change without its members. */
const CHANGE_BYTES = 32;
/** The brackets around a member of a change. An element of an array also needs its index, with quotes and a comma. */
const MEMBER_BYTES = 2;
const INDEX_BYTES = 3;

/** A quick test that spares most new values the comparison: a few short fields in common, such as an ID, cannot pay for a change. */
export function isUnrelated(contents: object, draft: Draft): boolean {
  let common = 0;
  let hasDifference = false;
  const isEvidence = (key: unknown, value: unknown, old: unknown): boolean => {
    if (isObject(value) && isObject(old)) return true;
    if (Object.is(value, old)) common += primitiveBytes(key) + primitiveBytes(value);
    else hasDifference = true;
    return common > CHANGE_BYTES;
  };
  // Each kind has its own loop, which is several times faster than one over `keysIn` and `memberOf`.
  if (contents instanceof Set) {
    for (const key of contents) if (isEvidence(key, true, draft.original(key) !== ABSENT)) return false;
  } else if (contents instanceof Map) {
    for (const [key, value] of contents) if (isEvidence(key, value, draft.original(key))) return false;
  } else for (const key in contents) if (isEvidence(key, contents[key as keyof object], draft.original(key))) return false;
  return hasDifference;
}

/** Whether a patch takes less space in the log than its copy. It does not if it deletes or sets most of the keys. */
export function savesSpace(patch: Patch): boolean {
  return spend(patch, overheadOf(patch)) <= 0;
}

export function isEmpty({ change, lengthBefore }: Patch): boolean {
  return change.members.length + change.deleted.length + change.moves.length === 0 && change.length === lengthBefore;
}

/** The bytes that a patch takes in the default codec, apart from the keys and values that its copy has too. */
function overheadOf(patch: Patch): number {
  const { draft, change, nested } = patch;
  let bytes = isEmpty(patch) ? 0 : writeChanges([{ ...change, members: NONE }]).length;
  bytes += change.members.length * (MEMBER_BYTES + (draft.kind === "array" ? INDEX_BYTES + String(change.length).length : 0));
  for (const each of nested) bytes += overheadOf(each);
  return bytes;
}

/** Subtracts the size of what a patch leaves out, until nothing remains. */
function spend({ draft, same, nested }: Patch, bytes: number): number {
  let left = bytes;
  const values = bytes > 0 ? same() : NONE;
  for (let index = 0; index < values.length && left > 0; index += 1) left = remainder(draft, values[index], left, 0);
  for (let index = 0; index < nested.length && left > 0; index += 1) left = spend(nested[index] as Patch, left);
  return left;
}

/** Whether a value that replaces a part of `draft` takes at least this many bytes. The time depends on `bytes`. */
export function takesAtLeast(draft: Draft, value: unknown, bytes: number): boolean {
  return remainder(draft, value, bytes, 0) <= 0;
}

/** Subtracts a low estimate of a value's size, and stops early if nothing remains. */
function remainder(draft: Draft, value: unknown, bytes: number, depth: number): number {
  if (!isObject(value)) return bytes - primitiveBytes(value);
  const kind = kindOf(value);
  if (kind === null) return bytes - 16 - (value instanceof Uint8Array ? value.length : 0);
  if (depth >= MAX_DEPTH || (bytes <= ASSUMED_BYTES && draft.scope.draftOf(value) !== undefined)) return 0;
  let left = bytes - 2;
  if (kind === "object") {
    for (const key in value) {
      if (isOwnInLoop(value, key)) left = remainder(draft, value[key as keyof object], left - key.length - 3, depth + 1);
      if (left <= 0) break;
    }
  } else
    for (const member of value as Iterable<unknown>) {
      left = remainder(draft, member, left, depth + 1);
      if (left <= 0) break;
    }
  return left;
}

/** A low estimate, which includes the separator. */
function primitiveBytes(value: unknown): number {
  if (typeof value === "string") return value.length + 3;
  return typeof value === "number" ? String(value).length + 1 : 2;
}

/**
 * The keys that must be deleted to turn one list of keys into another. A change keeps keys in place and appends new ones, so this
 * includes the keys that have moved, which are then set again.
 */
export function displacedKeys(kind: Kind, before: Iterable<unknown>, after: readonly unknown[]): unknown[] {
  // An object sorts its integer keys, wherever they were added. They come first in `after`, but a draft lists new ones last.
  const isSorted = (key: unknown): boolean => kind === "object" && arrayIndex(key) >= 0;
  let inPlace = 0;
  while (inPlace < after.length && isSorted(after[inPlace])) inPlace += 1;
  const sorted = inPlace === 0 ? null : new Set(after.slice(0, inPlace));
  const displaced: unknown[] = [];
  for (const key of before) {
    if (inPlace < after.length && Object.is(key, after[inPlace])) inPlace += 1;
    else if (sorted?.has(key) !== true) displaced.push(key);
  }
  return displaced;
}
