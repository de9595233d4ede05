/** A green run of any level must mean that its steps ran. */
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { sampled } from "@quorate/test-support";
import { expect, onTestFinished, test, vi } from "vitest";
import { SUITES } from "../runner/suite-table.mjs";
import { LEVELS } from "./levels.mjs";
import { RELEASE_ONLY } from "./release-only.mjs";
import { countsOf, summarize } from "./results.mjs";

const [CI = [], RELEASE = [], LONG = []] = [LEVELS.ci, LEVELS.release, LEVELS.long].map(({ stages }) => stages.flat(2));
const suiteOf = (command: string) => /npm run suite --silent -- (\S+)/.exec(command)?.[1];

test("the release check runs every step of CI, or a larger run of it", () => {
  const withoutOptions = (command: string) =>
    command.replace("WITHOUT_CONTRACT=1 ", "").replace(/(suite --silent -- \S+|simulate).*/, "$1");
  expect(RELEASE.map(withoutOptions)).toEqual(expect.arrayContaining(CI.map(withoutOptions)));
});

test("every suite runs in the release check or in the long checks", () => {
  const named = new Set([...RELEASE, ...LONG].flatMap((command) => suiteOf(command) ?? []));
  expect([...named, "architecture"].sort()).toEqual(Object.keys(SUITES).sort());
});

test("the long checks give new seeds to every suite that takes them", () => {
  const seeded = Object.entries(SUITES).filter(([, suite]) => "files" in suite && "first-seed" in (suite.numbers ?? {}));
  const steps = seeded.map(([name]) => [name, LONG.find((command) => suiteOf(command) === name)]);
  expect(steps.filter(([, command]) => !command?.includes('--first-seed "$FIRST_SEED"'))).toEqual([]);
});

test("the tests that are left to the release check exist", () => {
  expect(RELEASE_ONLY.filter((path) => !existsSync(path))).toEqual([]);
});

test("the programs and test files of every suite exist", () => {
  const paths = Object.values(SUITES).flatMap((suite) => ("program" in suite ? suite.program : suite.files));
  const sources = paths.map((path) => path.replace(/\/dist(\/.*)\.js$/, "$1.ts"));
  // A suite may name a slow test by its stem.
  expect(sources.filter((path) => !existsSync(path) && !existsSync(`${path}.slow.test.ts`))).toEqual([]);
});

/** For each command, the shards of the workflow's jobs that run it. */
function shardsIn(workflow: string, commands: readonly string[]): (readonly [command: string, shards: string[]])[] {
  const jobs = [
    ...readFileSync(`.github/workflows/${workflow}.yml`, "utf8").matchAll(/steps: "?(--only .*?)"?(?:, shard: (\S+))?,?\s+}/g),
  ];
  const selections = (steps = "") => [...steps.matchAll(/--only ('?)(.+?)\1(?= |$)/g)].map(([, , text = ""]) => text);
  // .ci/run refuses a selection that matches no step.
  expect(jobs.flatMap(([, steps]) => selections(steps)).filter((text) => !commands.some((step) => step.includes(text)))).toEqual(
    [],
  );
  const jobsOf = (command: string) => jobs.filter(([, steps]) => selections(steps).some((text) => command.includes(text)));
  return commands.map((command) => [command, jobsOf(command).map(([, , shard]) => shard ?? "whole")]);
}

test("GitHub's jobs run every step of CI once, and every shard of the tests", () => {
  for (const [command, shards] of shardsIn("checks", CI))
    expect(shards, command).toEqual(command.includes("TEST_SHARD") ? ["1/4", "2/4", "3/4", "4/4"] : ["whole"]);
});

test("the scheduled workflow runs every long check that GitHub's kernel supports", () => {
  for (const [command, shards] of shardsIn("long", LONG))
    expect(shards, command).toEqual(suiteOf(command) === "containers" ? [] : ["whole"]);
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
