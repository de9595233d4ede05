/** What test/resilience/partitions/run.mjs measured, as tables. */
import { cpus } from "node:os";
import { RELEASE } from "./machine-facts.js";

interface Cut {
  readonly kind: "quorate" | "etcd";
  /** Who was cut off from whom. */
  readonly title: string;
  readonly seconds: number;
  readonly levelMs: number;
  readonly pauseMs: number;
}

const KINDS = [
  { kind: "quorate", name: "Quorate" },
  { kind: "etcd", name: "etcd" },
] as const;

/** Takes one line of JSON for each partition. */
export function reportCuts(lines: readonly string[]): string {
  const cuts = lines.map((line) => JSON.parse(line) as Cut);
  const machine = `${cpus().length} × ${cpus()[0]?.model.trim()}, Node.js ${process.version}`;
  return [
    ...table(cuts, "Seconds from the end of the partition until all servers have caught up", ({ levelMs }) => levelMs),
    "",
    ...table(cuts, "Longest interval without an acknowledged write, in seconds", ({ pauseMs }) => pauseMs),
    "",
    `${RELEASE}, ${new Date().toISOString().slice(0, 10)}; ${machine}`,
    "",
  ].join("\n");
}

function table(cuts: readonly Cut[], what: string, pick: (cut: Cut) => number): string[] {
  const kinds = KINDS.filter(({ kind }) => cuts.some((cut) => cut.kind === kind));
  const lengths = [...new Set(cuts.map(({ seconds }) => seconds))].sort((a, b) => a - b);
  const cell = (title: string, seconds: number): string =>
    kinds
      .map(({ kind }) => cuts.find((cut) => cut.kind === kind && cut.title === title && cut.seconds === seconds))
      .map((cut) => (cut === undefined ? "–" : (pick(cut) / 1000).toFixed(1)))
      .join(" / ");
  const rows = [...new Set(cuts.map(({ title }) => title))].map((title) => [
    title,
    ...lengths.map((seconds) => cell(title, seconds)),
  ]);
  const heads = ["partition", ...lengths.map((seconds) => `for ${seconds} s`)];
  const lines = [heads, heads.map(() => "---"), ...rows].map((cells) => `| ${cells.join(" | ")} |`);
  return [`${what}, ${kinds.map(({ name }) => name).join(" / ")}:`, "", ...lines];
}
