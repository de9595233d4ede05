/** Keeps a call that describes thousands of groups from blocking their host. */
import { setImmediate as nextTurn } from "node:timers/promises";
import type { Clock } from "../../runtime/ports.js";
import { SLICE_MICROS } from "../../runtime/timers.js";

export async function inSlices<Item, Result>(
  clock: Clock,
  items: Iterable<Item>,
  map: (item: Item) => Result,
): Promise<Result[]> {
  const results: Result[] = [];
  let sliceEnd = 0;
  for (const item of items) {
    if (clock.now() >= sliceEnd) {
      await nextTurn();
      sliceEnd = clock.now() + SLICE_MICROS;
    }
    results.push(map(item));
  }
  return results;
}
