/** Checks that a decoded change with moves leaves an array without holes and without an object in two places, as a leader's does. */
import { headOf, shiftOf } from "./arrays.js";
import { type Change, NONE } from "./change.js";
import { isObject } from "./values.js";

/** The members must have numbers as keys, in ascending order and below the new length. */
export function movesFit(array: readonly unknown[], change: Change): boolean {
  const { length, moves = NONE } = change;
  const before = array.length - headOf(array);
  if (moves.some(([to, from, count]) => count === 0 || from + count > before || to + count > length)) return false;
  if (shiftOf(change) > 0) return true;
  const sources = sourcesOf(change, before);
  return sources !== null && !repeatsObject(array, sources);
}

type Range = readonly [start: number, end: number];

/** The ranges of the elements that stay in an array, moved or not. Returns null if an index gets no element, or two. */
function sourcesOf({ members, length, moves = NONE }: Change, before: number): Range[] | null {
  const sources: Range[] = [];
  for (let index = 0, member = 0, move = 0; index < length || member < members.length || move < moves.length;) {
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
