/** A green run of CI or of the release check must mean that its steps ran. */
import { readdirSync, readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { SUITES } from "../suites.mjs";
import { CI, RELEASE } from "./levels.mjs";
import { countsOf, summarize } from "./results.mjs";

test("the release check runs every step of CI, and every suite", () => {
  expect(RELEASE).toEqual(expect.arrayContaining(CI));
  const named = new Set(RELEASE.flatMap((command) => /npm run suite --silent -- (\S+)/.exec(command)?.[1] ?? []));
  expect([...named].sort()).toEqual(Object.keys(SUITES).sort());
});

test("a suite names every test file that only a suite runs", () => {
  const scripts = readdirSync("scripts")
    .filter((name) => name.endsWith(".mjs"))
    .map((name) => readFileSync(`scripts/${name}`, "utf8"));
  const files = readdirSync("packages")
    .filter((name) => name !== "test-support")
    .flatMap((name) => readdirSync(`packages/${name}/test`, { recursive: true, encoding: "utf8" }))
    .filter((path) => path.endsWith(".suite.test.ts"));
  expect(files.length).toBeGreaterThan(0);
  const isNamed = (path: string) => scripts.some((text) => text.includes(/\w+\.suite/.exec(path)?.[0] ?? path));
  expect(files.filter((path) => !isNamed(path))).toEqual([]);
});

test.each([
  ["the last count", "1 passed, 5 failed\n7 passed, 0 failed\n", true, { passed: 7, failed: 0, skipped: [] }],
  ["a failure after a good count", "7 passed, 0 failed\n", false, { passed: 7, failed: 1, skipped: [] }],
  ["success without a count", "done\n", true, { passed: 1, failed: 0, skipped: [] }],
  ["failure without a count", "", false, { passed: 0, failed: 1, skipped: [] }],
  ["a named skip", "skipped: Go is missing\n", true, { passed: 0, failed: 0, skipped: ["Go is missing"] }],
  ["no tests and no reason", "0 passed, 0 failed\n", true, { passed: 0, failed: 1, skipped: [] }],
])("a step's result: %s", (_, output, succeeded, counts) => {
  expect(countsOf(output, succeeded)).toEqual(counts);
});

const RESULTS = [
  { command: "first", seconds: 1, passed: 2, failed: 0, skipped: ["a", "b"], passedTests: [] },
  { command: "second", seconds: 2, passed: 1, failed: 0, skipped: ["b"], passedTests: ["a"] },
];

test("CI counts and names each test that passed in no step", () => {
  const { report, succeeded } = summarize(RESULTS, { skipsFail: false });
  expect(report).toMatch(/in total\nskipped: b\n3 passed, 0 failed, 1 skipped$/);
  expect(succeeded).toBe(true);
});

test("a skip fails the release check", () => {
  const { report, succeeded } = summarize(RESULTS, { skipsFail: true });
  expect(report).toMatch(/in total\nFAILED, because it was skipped: b\n3 passed, 1 failed$/);
  expect(succeeded).toBe(false);
});
