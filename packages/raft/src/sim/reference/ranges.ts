/** A set of indexes, as sorted ranges that do not touch. There are few, because leaders send consecutive entries. */
import type { Index } from "../../core/index.js";

export type Ranges = { first: Index; last: Index }[];

export const createRanges = (): Ranges => [];

export function addRange(ranges: Ranges, first: Index, last: Index): void {
  if (last < first) return;
  let position = ranges.length;
  while (position > 0 && (ranges[position - 1]?.last ?? 0) >= first - 1) position -= 1;
  const joined = { first, last };
  let count = 0;
  for (let next = ranges[position]; next !== undefined && next.first <= last + 1; next = ranges[position + count]) {
    joined.first = Math.min(joined.first, next.first);
    joined.last = Math.max(joined.last, next.last);
    count += 1;
  }
  ranges.splice(position, count, joined);
}

export function covers(ranges: Ranges, first: Index, last: Index): boolean {
  return ranges.some((range) => range.first <= first && last <= range.last);
}
