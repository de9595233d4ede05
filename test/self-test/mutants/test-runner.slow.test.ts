/** Only a failed assertion counts as a catch, and no test can stop the runner. Needs `npm run build`. */
import { mkdtempSync, realpathSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import type { TestRun } from "./program/test-runner.js";

// The runner forks a script that Node.js must be able to load.
const built = new URL("./program/dist/test-runner.js", import.meta.url).href;
const { TestRunner } = (await import(built)) as typeof import("./program/test-runner.js");

const folder = realpathSync(mkdtempSync(join(tmpdir(), "quorate-test-runner-")));
writeFileSync(join(folder, "vitest.config.mjs"), "export default { test: { globals: true } };");
const runner = new TestRunner(folder);
let runs = 0;

afterAll(() => {
  runner.stop();
  rmSync(folder, { recursive: true, force: true });
});

function run(source: string, deadlineMs = 60_000): Promise<TestRun> {
  runs += 1;
  // Vitest lists the test files only once, so every run edits the same file.
  const path = join(folder, "only.test.js");
  writeFileSync(path, source);
  return runner.run({ path, title: "named", edited: path, env: { SEEDS: String(runs) } }, deadlineMs);
}

test.each([
  ["a passing test", "passed", 'test("named", () => expect(process.env.SEEDS).toBe("1"))'],
  ["a test that needs a changed variable", "passed", 'test("named", () => expect(process.env.SEEDS).toBe("2"))'],
  ["a failed assertion", "failed", 'test("named", () => expect(1).toBe(2))'],
  ["a failure under another title", "inconclusive", 'test("other", () => expect(1).toBe(2))'],
  ["a ReferenceError", "inconclusive", 'test("named", () => renamed())'],
  ["a timeout", "inconclusive", 'test("named", () => new Promise(() => {}), 10)'],
  ["a file that does not load", "inconclusive", 'throw new Error("broken")'],
])("%s counts as %s", async (_name, result, source) => {
  expect(await run(source)).toMatchObject({ result });
});

test("an endless loop is inconclusive, and the next run works", async () => {
  expect(await run('test("named", () => { for (;;); })', 3000)).toEqual({
    result: "inconclusive",
    detail: "the test did not finish within 3 s",
  });
  expect(await run('test("named", () => {})')).toMatchObject({ result: "passed" });
});
