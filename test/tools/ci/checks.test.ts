/** A green run of CI or of the release check must mean that its steps ran. */
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { sampled } from "@quorate/test-support";
import { expect, onTestFinished, test, vi } from "vitest";
import { SUITES } from "../runner/suite-table.mjs";
import { CI, RELEASE } from "./levels.mjs";
import { countsOf, onRuntime, summarize } from "./results.mjs";

test("the release check runs every suite, and every step of CI or a larger run of it", () => {
  const withoutOptions = (command: string) =>
    command.replace(/^nice -n \d+ /, "").replace(/(suite --silent -- \S+|simulate).*/, "$1");
  expect(RELEASE.map(withoutOptions)).toEqual(expect.arrayContaining(CI.map(withoutOptions)));
  const named = new Set(RELEASE.flatMap((command) => /npm run suite --silent -- (\S+)/.exec(command)?.[1] ?? []));
  expect([...named, "architecture"].sort()).toEqual(Object.keys(SUITES).sort());
});

test("the programs and test files of every suite exist", () => {
  const paths = Object.values(SUITES).flatMap((suite) => ("program" in suite ? suite.program : suite.files));
  const sources = paths.map((path) => path.replace(/\/dist(\/.*)\.js$/, "$1.ts"));
  // A suite may name a slow test by its stem.
  expect(sources.filter((path) => !existsSync(path) && !existsSync(`${path}.slow.test.ts`))).toEqual([]);
});

test("GitHub's jobs run every step of CI once, and every shard of the tests", () => {
  const workflow = readFileSync(".github/workflows/checks.yml", "utf8");
  const jobs = [...workflow.matchAll(/steps: (--only .*?)(?:, shard: (\S+))? }/g)];
  const selections = (steps = "") => [...steps.matchAll(/--only ('?)(.+?)\1(?= |$)/g)].map(([, , text = ""]) => text);
  // .ci/run refuses a selection that matches no step.
  expect(jobs.flatMap(([, steps]) => selections(steps)).filter((text) => !CI.some((step) => step.includes(text)))).toEqual([]);
  const shardsOf = (command: string) =>
    jobs.filter(([, steps]) => selections(steps).some((text) => command.includes(text))).map(([, , shard]) => shard ?? "whole");
  for (const command of CI)
    expect(shardsOf(command), command).toEqual(command.includes("TEST_SHARD") ? ["1/4", "2/4", "3/4", "4/4"] : ["whole"]);
});

test("a sample is never empty, and successive turns cover every case", () => {
  onTestFinished(() => void vi.unstubAllEnvs());
  const cases = ["a", "b", "c", "d"];
  vi.stubEnv("TEST_SAMPLE", "1");
  expect([0, 1, 2].map((turn) => sampled(cases, turn))).toEqual([["a", "d"], ["b"], ["c"]]);
  expect([0, 1, 2].map((turn) => sampled(["a", "b"], turn))).toEqual([["a"], ["b"], ["a"]]);
  vi.stubEnv("TEST_SAMPLE", "0");
  expect(sampled(cases, 1)).toEqual(cases);
});

test("a release waits only for jobs on Linux", () => {
  const workflows = ["checks", "publish"].map((name) => readFileSync(`.github/workflows/${name}.yml`, "utf8")).join("");
  expect(new Set(workflows.match(/(?<=runs-on: ).*/g))).toEqual(new Set(["ubuntu-latest"]));
});

test("the npm scripts use no syntax that cmd.exe lacks", () => {
  const { scripts } = JSON.parse(readFileSync("package.json", "utf8")) as { scripts: Record<string, string> };
  expect(Object.values(scripts).filter((line) => /(^|&& )(exec |\w+=)|[$';`]/.test(line))).toEqual([]);
});

test("a suite names every test file that only a suite runs", () => {
  const scripts = readdirSync("test", { recursive: true, encoding: "utf8" })
    .filter((name) => name.endsWith(".mjs"))
    .map((name) => readFileSync(`test/${name}`, "utf8"));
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
  { command: "first", seconds: 1, output: "all is well", passed: 2, failed: 0, skipped: ["a", "b"], passedTests: [] },
  { command: "second", seconds: 2, output: "", passed: 1, failed: 0, skipped: ["b"], passedTests: ["a"] },
];

test("CI counts and names each test that passed in no step", () => {
  const { report, succeeded } = summarize(RESULTS, { skipsFail: false });
  expect(report).toMatch(/in total\nskipped: b\n3 passed, 0 failed, 1 skipped$/);
  expect(succeeded).toBe(true);
});

test("the report repeats the end of a failed step's output, and still ends with the totals", () => {
  const output = `the start\n${"progress\n".repeat(1000)}the reason\n0 passed, 4 failed\n`;
  const failure = { command: "early", seconds: 1, output, passed: 0, failed: 4, skipped: [], passedTests: [] };
  const { report } = summarize([failure, ...RESULTS], { skipsFail: false });
  expect(report).toMatch(/^FAILED: early\n.*\| the reason\n.*\n3 passed, 4 failed, 1 skipped$/s);
  expect(report).not.toMatch(/the start|all is well/);
});

test("a skip fails the release check", () => {
  const { report, succeeded } = summarize(RESULTS, { skipsFail: true });
  expect(report).toMatch(/in total\nFAILED, because it was skipped: b\n3 passed, 1 failed$/);
  expect(succeeded).toBe(false);
});

test("a pass on one version of Node.js does not make up for a skip on another", () => {
  const command = "bash test/tools/with-node.sh 24 npm test";
  const other = { command, seconds: 1, output: "", passed: 1, failed: 0, skipped: onRuntime(command, ["a"]), passedTests: [] };
  expect(summarize([...RESULTS, other], { skipsFail: true }).report).toContain("because it was skipped: a (Node.js 24)");
});
