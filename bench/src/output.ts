/** Publishes results in the manual. */
import { readFileSync, writeFileSync } from "node:fs";
import { BenchFailure } from "./failure.js";

const DOCUMENT = new URL("../../docs/reference/benchmarks.md", import.meta.url);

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
