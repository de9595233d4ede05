// Runs one test of etcd's tests/common, and repeats its failed cases.
import { spawnSync } from "node:child_process";
import { appendFileSync, writeFileSync } from "node:fs";
import { TESTS_DIRECTORY, TESTS_PROGRAM } from "./build.mjs";

/** The tests allow 10 s for starting a cluster and using it, which a busy machine can exceed with either server. */
export const RETRIES = 2;
const TEST_LIMIT = "20m";

/** The tests use fixed ports. Namespaces keep those private, and end the servers that a failed test leaves behind. */
const ISOLATED = [
  ...["unshare", "--user", "--map-root-user", "--net", "--pid", "--fork", "--kill-child"],
  ...["sh", "-c", 'ip link set lo up && "$@"', "sh"],
];
const prefix = spawnSync(ISOLATED[0] ?? "", [...ISOLATED.slice(1), "true"]).status === 0 ? ISOLATED : [];

/** @typedef {"pass" | "fail" | "skip"} Verdict */
/** The results of a test's cases, by their full names. A test without subtests is its own only case. */
/** @typedef {{ cases: Record<string, Verdict>, retries: number }} TestResult */

/** @param {string[]} args */
function runProgram(args) {
  const [program = "", ...rest] = [...prefix, TESTS_PROGRAM, ...args];
  const { stdout, stderr } = spawnSync(program, rest, { cwd: TESTS_DIRECTORY, encoding: "utf8", maxBuffer: 2 ** 29 });
  return stdout + stderr;
}

export function listTests() {
  return runProgram(["-test.list", "."])
    .split("\n")
    .filter((line) => /^Test\w+$/.test(line));
}

/** @param {string} name a test or one of its cases @param {string} programs @param {string} log */
function attempt(name, programs, log) {
  const pattern = name.split("/").map((part) => `^${part.replaceAll(/[\\^$.*+?()[\]{}|]/g, "\\$&")}$`);
  const output = runProgram(["-test.v", "-test.timeout", TEST_LIMIT, "-test.run", pattern.join("/"), "-bin-dir", programs]);
  appendFileSync(log, output);
  const all = [...output.matchAll(/^\s*--- (PASS|FAIL|SKIP): (Test\S+) \(/gm)].map(([, verdict = "", path = ""]) => ({
    path,
    verdict: /** @type {Verdict} */ (verdict.toLowerCase()),
  }));
  // A parent counts as a case only if it failed for a reason of its own.
  const cases = all.filter(({ path, verdict }) => {
    const children = all.filter((other) => other.path.startsWith(`${path}/`));
    return children.length === 0 || (verdict === "fail" && children.every((child) => child.verdict !== "fail"));
  });
  // A panic ends the program before the remaining cases have run.
  if (cases.length === 0 || /^panic: /m.test(output)) return { [name]: /** @type {Verdict} */ ("fail") };
  return Object.fromEntries(cases.map(({ path, verdict }) => [path, verdict]));
}

/**
 * `programs` is the directory with `etcd`. Cases for which `isExpectedToFail` returns true are not repeated.
 * @param {string} test @param {string} programs @param {string} log @param {(name: string) => boolean} isExpectedToFail
 * @returns {TestResult}
 */
export function runTest(test, programs, log, isExpectedToFail) {
  writeFileSync(log, "");
  const cases = attempt(test, programs, log);
  let retries = 0;
  for (let round = 0; round < RETRIES; round += 1) {
    for (const name of Object.keys(cases).filter((each) => cases[each] === "fail" && !isExpectedToFail(each))) {
      retries += 1;
      delete cases[name];
      Object.assign(cases, attempt(name, programs, log));
    }
  }
  return { cases, retries };
}
