/** Checks that a decoded change leaves the state a tree of ordinary containers, as every change from a leader does. */
import { DecodeError } from "../../core/bytes.js";
import { headOf, shiftOf } from "./arrays.js";
import { type Change, NONE } from "./change.js";
import { isObject, type Kind } from "./values.js";

/** Throws a DecodeError. The members of an array must have numbers as keys. */
export function checkFit(kind: Kind, container: object, change: Change): void {
  const { deleted, members, length, moves = NONE } = change;
  let fits = kind === "array" ? deleted.length === 0 && fitsArray(container as unknown[], change) : length + moves.length === 0;
  if (kind === "object") {
    for (let index = 0; index < deleted.length; index += 1) fits &&= typeof deleted[index] === "string";
    for (const member of members) fits &&= typeof member[0] === "string";
  }
  if (!fits) throw new DecodeError(`has a change that does not fit the ${kind} at its path`);
}

function fitsArray(array: readonly unknown[], change: Change): boolean {
  const { members, length, moves = NONE } = change;
  const before = array.length - headOf(array);
  let previous = -1;
  let appended = 0;
  for (const member of members) {
    const index = member[0];
    if (typeof index !== "number" || !(index > previous && index < length)) return false;
    if (index >= before) appended += 1;
    previous = index;
  }
  if (moves.length === 0) return before + appended >= length;
  if (moves.some(([to, from, count]) => count === 0 || from + count > before || to + count > length)) return false;
  if (shiftOf(change) > 0) return true;
  const sources = sourcesOf(change, before);
  return sources !== null && !repeatsObject(array, sources);
}

type Range = readonly [start: number, end: number];

/** The ranges of the elements that stay in an array, moved or not. Returns null if an index gets no element, or two. */
function sourcesOf({ members, length, moves = NONE }: Change, before: number): Range[] | null {
  const sources: Range[] = [];
  for (let index = 0, member = 0, move = 0; index < length || member < members.length || move < moves.length; ) {
    const setAt = (members[member]?.[0] ?? length) as number;
    const [to = length, from = 0, count = 0] = moves[move] ?? NONE;
    const next = Math.min(setAt, to);
    if (next < index || (next > index && next > before)) return null;
    if (next > index) sources.push([index, next]);
    if (next === length) break;
    if (next === setAt) {
      member += 1;
      index = next + 1;
    } else {
      sources.push([from, from + count]);
      move += 1;
      index = next + count;
    }
  }
  return sources;
}

function repeatsObject(array: readonly unknown[], sources: Range[]): boolean {
  const head = headOf(array);
  let covered = 0;
  for (const [start, end] of sources.sort((one, other) => one[0] - other[0])) {
    for (let index = start; index < Math.min(end, covered); index += 1) if (isObject(array[head + index])) return true;
    covered = Math.max(covered, end);
  }
  return false;
}
