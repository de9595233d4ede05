/** Parses a benchmark's command line. */
import { parseArgs } from "node:util";
import { BenchFailure } from "./failure.js";

export type Given = Readonly<Record<string, string | boolean | undefined>>;

/** `valued`: the options that take a word. Every benchmark has `--update-docs` and `--help`. */
export function parse(words: readonly string[], valued: readonly string[], flags: readonly string[] = []): Given {
  try {
    return parseArgs({
      args: [...words],
      strict: true,
      options: {
        ...Object.fromEntries(valued.map((name) => [name, { type: "string" as const }])),
        ...Object.fromEntries(flags.map((name) => [name, { type: "boolean" as const }])),
        "update-docs": { type: "boolean" },
        help: { type: "boolean" },
      },
    }).values;
  } catch (error) {
    throw new BenchFailure(`${error instanceof Error ? error.message : String(error)} (see --help)`);
  }
}

export function text(given: Given, name: string): string | null {
  const value = given[name];
  if (value === "") throw new BenchFailure(`--${name} is empty: name a directory`);
  return typeof value === "string" ? value : null;
}

function number(given: Given, name: string, standard: number, low: number, high: number): number {
  const words = given[name];
  const value = words === undefined ? standard : words === "" ? Number.NaN : Number(words);
  if (!(value >= low && value <= high))
    throw new BenchFailure(`--${name} is "${words}": it must be a number from ${low} to ${high}`);
  return value;
}

export function whole(given: Given, name: string, standard: number, low: number, high: number): number {
  const value = number(given, name, standard, low, high);
  if (!Number.isInteger(value)) throw new BenchFailure(`--${name} is "${given[name]}": it must be a whole number`);
  return value;
}
