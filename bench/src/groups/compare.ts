/** Compares two ways of calling groups. */
import { count } from "../markdown.js";
import { median } from "../statistics.js";

const ROUNDS = 5;

/** Alternates between two kinds of calls, after a round for warming up. Returns the cells for their medians and ratio. */
export async function compare<const Calls>(
  one: Calls,
  other: Calls,
  unit: string,
  measure: (calls: Calls) => Promise<number>,
): Promise<string> {
  const rounds: (readonly [number, number])[] = [];
  for (let round = 0; round <= ROUNDS; round += 1) rounds.push([await measure(one), await measure(other)]);
  const warm = rounds.slice(1);
  const cells = [0, 1].map((side) => `${count(median(warm.map((round) => round[side] ?? 0)))} ${unit}`);
  return `${cells.join(" | ")} | ${median(warm.map(([first, second]) => first / second)).toFixed(2)}`;
}
