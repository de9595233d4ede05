/** Where the results go: two files that are kept, and docs/reference/benchmarks.md when asked. */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { BenchFailure } from "./failure.js";
import type { Results } from "./report.js";

const DOCUMENT = new URL("../../docs/reference/benchmarks.md", import.meta.url);

/** Writes the tables and every single measurement; returns the names of the files. */
export function writeResults(directory: string, results: Results, text: string): string[] {
  mkdirSync(directory, { recursive: true });
  const name = results.facts.startedAt.replaceAll(/[:.]/g, "-");
  const files = [join(directory, `${name}.md`), join(directory, `${name}.json`)] as const;
  writeFileSync(files[0], text);
  writeFileSync(files[1], `${JSON.stringify(results, null, 2)}\n`);
  return [...files];
}

/** Puts text between two marks of docs/reference/benchmarks.md. */
export function updateDocument(text: string, part: string): void {
  const [first, last] = [`<!-- ${part}: begin -->`, `<!-- ${part}: end -->`];
  const old = readFileSync(DOCUMENT, "utf8");
  const begin = old.indexOf(first);
  const end = old.indexOf(last);
  if (begin < 0 || end < begin)
    throw new BenchFailure(`docs/reference/benchmarks.md has lost its marks: put "${first}" and "${last}" back`);
  writeFileSync(DOCUMENT, `${old.slice(0, begin + first.length)}\n\n${text}\n${old.slice(end)}`);
}
