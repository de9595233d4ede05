// Runs etcd's own tests/common against `quorate etcd` and against etcd, with the real etcdctl and etcdutl.
// Fails if Quorate fails a case that etcd passes, unless differences.mjs lists it.
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { z } from "zod";
import { buildTests, ETCD_VERSION, HOME, installPrograms, TESTS_VERSION } from "./build.mjs";
import { DIFFERENCES } from "./differences.mjs";
import { listTests, RETRIES, runTest } from "./go-test.mjs";

/** @typedef {import("./go-test.mjs").TestResult} TestResult */
/** @typedef {"quorate" | "etcd"} Server */

const savedResult = z.object({ cases: z.record(z.string(), z.enum(["pass", "fail", "skip"])), retries: z.number() });

function readOptions() {
  try {
    const { run = "", only } = parseArgs({ options: { run: { type: "string" }, only: { type: "string" } } }).values;
    if (only !== undefined && only !== "quorate" && only !== "etcd")
      throw new Error(`--only must be quorate or etcd, not "${only}"`);
    return { wanted: new RegExp(run), only };
  } catch (error) {
    console.error(error instanceof Error ? error.message : String(error));
    return process.exit(2);
  }
}

const { wanted, only } = readOptions();
const programs = mkdtempSync(join(tmpdir(), "quorate-etcd-common-"));
process.on("exit", () => rmSync(programs, { recursive: true, force: true }));
for (const server of /** @type {const} */ (["quorate", "etcd"])) {
  installPrograms(join(programs, server), server);
  mkdirSync(join(HOME, server), { recursive: true });
}
buildTests();
const tests = listTests().filter((test) => wanted.test(test));
if (tests.length === 0) {
  console.error(`--run is ${wanted.source}, which matches no test`);
  process.exit(2);
}

/** @param {string} name */
const differenceOf = (name) => DIFFERENCES.find(({ cases }) => cases.test(name));

/** etcd's results are saved and reused, unless `--only etcd` asks for new ones. @param {string} test @returns {TestResult | null} */
function etcdResult(test) {
  const saved = join(HOME, "etcd", `${test}.json`);
  if (only !== "etcd" && existsSync(saved)) return savedResult.parse(JSON.parse(readFileSync(saved, "utf8")));
  if (only === "quorate") return null;
  const result = runTest(test, join(programs, "etcd"), join(HOME, "etcd", `${test}.log`), () => false);
  writeFileSync(saved, JSON.stringify(result));
  return result;
}

/** @param {string} test */
function quorateResult(test) {
  if (only === "etcd") return null;
  const log = join(HOME, "quorate", `${test}.log`);
  return runTest(test, join(programs, "quorate"), log, (name) => differenceOf(name) !== undefined);
}

/** @param {readonly (TestResult | null)[]} results */
function summary(...results) {
  if (results.every((result) => result === null)) return "not run";
  const verdicts = results.flatMap((result) => Object.values(result?.cases ?? {})).filter((verdict) => verdict !== "skip");
  const retries = results.reduce((sum, result) => sum + (result?.retries ?? 0), 0);
  const passed = verdicts.filter((verdict) => verdict === "pass").length;
  return `${verdicts.length === 0 ? "skipped" : `${passed}/${verdicts.length}`}${retries === 0 ? "" : ` (${retries} retried)`}`;
}

/** @param {string} test @param {string} quorate @param {string} etcd */
const printRow = (test, quorate, etcd) => console.log(`${test.padEnd(52)}${quorate.padEnd(24)}${etcd}`);

console.log(`tests/common ${TESTS_VERSION}: cases passed. A failed case is retried alone, up to ${RETRIES} times.`);
printRow("Test", "Quorate", `etcd ${ETCD_VERSION}`);
const rows = [];
let passed = 0;
let failed = 0;
for (const test of tests) {
  const etcd = etcdResult(test);
  const quorate = quorateResult(test);
  rows.push({ quorate, etcd });
  printRow(test, summary(quorate), summary(etcd));
  const cases = Object.entries((quorate ?? etcd)?.cases ?? {});
  passed += cases.filter(([, verdict]) => verdict === "pass").length;
  const notes = new Set();
  for (const [name] of cases.filter(([, verdict]) => verdict === "fail")) {
    const difference = differenceOf(name);
    if (etcd?.cases[name] === "fail") notes.add(`fails on etcd: ${name}`);
    else if (difference !== undefined) notes.add(`known difference: ${difference.reason}`);
    else {
      notes.add(`FAILED: ${name}`);
      failed += 1;
    }
  }
  for (const note of notes) console.log(`  ${note}`);
}
printRow("Total", summary(...rows.map(({ quorate }) => quorate)), summary(...rows.map(({ etcd }) => etcd)));
console.log(`The output of each test is in ${HOME}.\n${passed} passed, ${failed} failed`);
process.exitCode = failed === 0 ? 0 : 1;
