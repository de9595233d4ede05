/** Publishes results. The manual has the headline tables, and bench/README.md the others. */
import { readFileSync, writeFileSync } from "node:fs";
import { BenchFailure } from "./failure.js";

const DOCUMENTS = ["docs/reference/benchmarks.md", "bench/README.md"];

/** Replaces the text between the two marks of `part`, in whichever document has them. */
export function updateDocument(text: string, part: string): void {
  const [first, last] = [`<!-- ${part}: begin -->`, `<!-- ${part}: end -->`];
  for (const path of DOCUMENTS) {
    const document = new URL(`../../${path}`, import.meta.url);
    const old = readFileSync(document, "utf8");
    const begin = old.indexOf(first);
    const end = old.indexOf(last);
    if (begin < 0 || end < begin) continue;
    writeFileSync(document, `${old.slice(0, begin + first.length)}\n\n${text}\n${old.slice(end)}`);
    return;
  }
  throw new BenchFailure(`the marks "${first}" and "${last}" are missing: put them back into ${DOCUMENTS.join(" or ")}`);
}
