/**
 * Applies changes to the arrays of a state.
 *
 * Removing the first element of a real array moves all the others. A long array of a versioned machine therefore keeps the slots
 * of removed elements, and its *head* says how many there are. Such an array is never frozen, and user code never sees it.
 */
import { type Change, NONE } from "./change.js";

/** From this length on, copying or moving all elements costs more than the rest of a command. */
export const LONG_ARRAY = 256;

const heads = new WeakMap<object, number>();

export function headOf(container: object): number {
  return heads.get(container) ?? 0;
}

/** Makes an array an ordinary one again. */
export function removeHead(array: object): void {
  const head = headOf(array);
  if (heads.delete(array)) (array as unknown[]).splice(0, head);
}

/** The number of leading elements that a change removes, if that is all that its moves do. Otherwise 0. */
export function shiftOf({ moves = NONE, members, length }: Change): number {
  const move = moves[0];
  if (move === undefined || moves.length > 1 || move[0] !== 0) return 0;
  const [, from, count] = move;
  // An element that is neither moved nor set keeps its index, so it would not be shifted with the others.
  return members.filter(([key]) => Number(key) >= count).length === length - count ? from : 0;
}

/** Moves the elements of an array, and truncates it. A shift takes amortized constant time if `mayHaveHead` is set. */
export function rearrange(array: unknown[], change: Change, mayHaveHead = false): void {
  const { moves = NONE, length } = change;
  const shift = mayHaveHead && array.length >= LONG_ARRAY ? shiftOf(change) : 0;
  if (moves.length > 0 && shift === 0) {
    removeHead(array);
    const before = array.slice();
    array.length = length;
    for (const [to, from, count] of moves)
      for (let index = 0; index < count; index += 1) array[to + index] = before[from + index];
    return;
  }
  const head = headOf(array) + shift;
  // This releases the removed elements. Unlike undefined, 0 does not make V8 convert an array of numbers.
  if (shift > 0) heads.set(array.fill(0, head - shift, head), head);
  if (head + length < array.length) array.length = head + length;
  if (head > length) removeHead(array);
}
