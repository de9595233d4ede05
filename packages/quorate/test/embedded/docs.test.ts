/** Compiles and runs the examples of docs/guides/embedding.md, exactly as printed. */
import { expect, test } from "vitest";
import { examplesIn, promised, runProgram } from "../client/page-program.js";

test("every example compiles, runs, and prints what it says", async () => {
  // The first example leaves its store open for the other guides, so client/docs.slow.test.ts runs it.
  const examples = examplesIn("docs/guides/embedding.md").slice(1);
  const blocks = examples.map((example) => `{\n${example.replace(/^import .*$/gm, "")}\n}`);
  const program = ['import { openStore } from "quorate";', ...blocks];
  expect(examples.length).toBeGreaterThan(0);
  expect(await runProgram(program.join("\n"))).toEqual(examples.flatMap(promised));
});
