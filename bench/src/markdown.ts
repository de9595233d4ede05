/** Tables in Markdown, and numbers as a person reads them. */
import { median } from "./statistics.js";

/** The runs of all rounds by their load. */
export function byLoad<Run>(rounds: readonly (readonly Run[])[], loadOf: (run: Run) => number): [number, Run[]][] {
  const byNumber = new Map<number, Run[]>();
  for (const run of rounds.flat()) byNumber.set(loadOf(run), [...(byNumber.get(loadOf(run)) ?? []), run]);
  return [...byNumber];
}

export function middle<Run>(runs: readonly Run[], pick: (run: Run) => number): number {
  return median(runs.map(pick));
}

export function cpu(runs: readonly (readonly number[])[]): string {
  const medians = runs[0]?.map((_, index) => median(runs.map((run) => run[index] ?? Number.NaN))) ?? [];
  const shown = medians.map((micros) => (micros < 10 ? micros.toFixed(1) : micros.toFixed(0)));
  return Number.isFinite(medians[0]) ? `${shown.join(", ")} µs` : "not known here";
}

export function count(value: number): string {
  return (value < 10 ? Number(value.toFixed(1)) : Math.round(value)).toLocaleString("en-GB");
}

export function time(micros: number): string {
  if (!Number.isFinite(micros)) return "–";
  if (micros < 100) return `${micros.toFixed(0)} µs`;
  return micros < 100_000 ? `${(micros / 1000).toFixed(2)} ms` : `${(micros / 1000).toFixed(0)} ms`;
}

export function table(title: string, heads: readonly string[], rows: readonly (readonly string[])[]): string {
  const lines = [heads, heads.map(() => "---"), ...rows].map((cells) => `| ${cells.join(" | ")} |`);
  return `### ${title}\n\n${lines.join("\n")}`;
}
