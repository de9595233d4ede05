// Runs the steps of one level of checks, and adds up their results. .ci/run calls it once the tools are installed.
import { execFileSync, spawn } from "node:child_process";
import { createHash, randomInt } from "node:crypto";
import { once } from "node:events";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { LEVELS } from "./levels.mjs";
import { countsOf, summarize } from "./results.mjs";

/** @typedef {import("./results.mjs").StepResult} StepResult */

const USAGE = "Usage: bash .ci/run [--release | --long] [--only <text in the commands to run>]...";
const ROOT = fileURLToPath(new URL("../../..", import.meta.url));

/** @param {string} message @returns {never} */
function refuse(message) {
  console.error(`checks: ${message}\n${USAGE}`);
  process.exit(2);
}

function readOptions() {
  try {
    const flag = /** @type {const} */ ({ type: "boolean", default: false });
    return parseArgs({ options: { release: flag, long: flag, only: { type: "string", multiple: true, default: [""] } } }).values;
  } catch (error) {
    return refuse(error instanceof Error ? error.message : String(error));
  }
}

/** Returns the folder that records the passed steps. Any change to the files, or another Node.js, starts the check anew. */
function progressFolder() {
  /** @param {string[]} words */
  const git = (...words) => execFileSync("git", words, { cwd: ROOT, encoding: "utf8" }).trimEnd();
  const changes = git("status", "--porcelain");
  if (changes !== "") refuse(`the working tree has uncommitted changes: commit or stash them first\n${changes}`);
  const folder = join(ROOT, `quorate-findings/${name}-check`, git("rev-parse", "HEAD^{tree}"), process.version);
  mkdirSync(folder, { recursive: true });
  return folder;
}

/** @param {string} command @param {(text: string) => void} print @returns {Promise<StepResult>} */
async function run(command, print) {
  const limit = level.stepSeconds;
  const record = pathOf(command, temporary);
  writeFileSync(record, "");
  const began = performance.now();
  const child = spawn("timeout", ["--kill-after=20", String(limit), "bash", "-c", `exec 2>&1; ${command}`], {
    cwd: ROOT,
    env: { ...process.env, PASSED_TESTS: record, TEST_SAMPLE: name === "ci" ? "1" : "0" },
    stdio: ["ignore", "pipe", "inherit"],
  });
  // `timeout` gives the step a process group of its own, and forwards the signal to all of it.
  const stop = () => child.kill();
  process.once("exit", stop);
  let output = "";
  const append = (/** @type {string} */ text) => {
    output += text;
    print(text);
  };
  child.stdout.setEncoding("utf8").on("data", append);
  await once(child, "close");
  const status = child.exitCode;
  process.off("exit", stop);
  if (status !== 0) append(status === 124 ? `FAILED: no result after ${limit} s\n` : `FAILED: exit code ${status}\n`);
  const seconds = Math.round((performance.now() - began) / 1000);
  return { command, seconds, output, ...countsOf(output, status === 0), passedTests: readFileSync(record, "utf8").split("\n") };
}

/** A run draws its seeds once, and keeps them when it resumes. @param {string} folder */
function firstSeedIn(folder) {
  const path = join(folder, "first-seed");
  if (!existsSync(path)) writeFileSync(path, process.env["FIRST_SEED"] ?? String(randomInt(10_000, 100_000_000)));
  return readFileSync(path, "utf8");
}

/**
 * Returns the recorded result of a step, or runs it, and records the result unless it is a failure.
 * @param {string} command @param {string} folder @param {(text: string) => void} print
 */
async function resume(command, folder, print) {
  const earlier = recorded(command, folder);
  if (earlier !== null) {
    print("Passed in an earlier run.\n");
    return earlier;
  }
  const result = await run(command, print);
  if (progressFolder() !== folder) refuse("the files have changed during the check: start it again");
  const path = pathOf(command, folder);
  if (result.failed === 0) {
    writeFileSync(`${path}.new`, JSON.stringify(result));
    renameSync(`${path}.new`, path);
  }
  return result;
}

/**
 * Makes the next run repeat each step that skipped something which has passed nowhere, so that installing a missing tool is enough
 * to continue. This must wait until all steps have run, because a later suite may provide the tool.
 * @param {readonly StepResult[]} results @param {string} folder
 */
function forgetIncomplete(results, folder) {
  const passedTests = new Set(allCommands.flatMap((each) => recorded(each, folder)?.passedTests ?? []));
  for (const { command, skipped } of results)
    if (skipped.some((name) => !passedTests.has(name))) rmSync(pathOf(command, folder), { force: true });
}

/** @param {string} command @param {string} folder */
function pathOf(command, folder) {
  return join(folder, `${createHash("sha256").update(command).digest("hex")}.json`);
}

/** @param {string} command @param {string} folder @returns {StepResult | null} */
function recorded(command, folder) {
  const path = pathOf(command, folder);
  if (!existsSync(path)) return null;
  /** @type {unknown} */
  const result = JSON.parse(readFileSync(path, "utf8"));
  return /** @type {StepResult} */ (result);
}

/** @param {string} text */
function printNow(text) {
  process.stdout.write(text);
}

/**
 * Runs the steps in order. Beside another list, it prints each step's output when that step ends, so that the two do not mix.
 * @param {readonly string[]} steps @param {boolean} isAlone
 */
async function runList(steps, isAlone) {
  const results = [];
  for (const command of steps) {
    let held = "";
    const flush = () => printNow(held);
    process.once("exit", flush);
    const print = isAlone ? printNow : (/** @type {string} */ text) => (held += text);
    print(`\n=== ${commands.indexOf(command) + 1}/${commands.length}: ${command} ===\n`);
    results.push(await (progress === null ? run(command, print) : resume(command, progress, print)));
    process.off("exit", flush);
    flush();
  }
  return results;
}

const { release, long, only } = readOptions();
if (release && long) refuse("--release and --long are separate levels: pass one of them");
const name = release ? "release" : long ? "long" : "ci";
const level = LEVELS[name];
const allCommands = level.stages.flat(2);
for (const text of only)
  if (!allCommands.some((command) => command.includes(text)))
    refuse(`--only is "${text}", but no command of this level in test/tools/ci/levels.mjs contains it`);
const commands = allCommands.filter((command) => only.some((text) => command.includes(text)));
if (release && process.env["TEST_SHARD"] !== "1/1") refuse("the release check must run all tests: unset TEST_SHARD");
const progress = name === "ci" ? null : progressFolder();
if (long && progress !== null) {
  process.env["FIRST_SEED"] = firstSeedIn(progress);
  console.log(`FIRST_SEED=${process.env["FIRST_SEED"]}`);
}
const temporary = mkdtempSync(join(tmpdir(), "quorate-checks-"));
process.on("exit", () => rmSync(temporary, { recursive: true, force: true }));
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => process.exit(130));

const results = [];
for (const stage of level.stages) {
  const lists = stage.map((steps) => steps.filter((step) => commands.includes(step))).filter((steps) => steps.length > 0);
  results.push(...(await Promise.all(lists.map((steps) => runList(steps, lists.length === 1)))).flat());
}
if (progress !== null) forgetIncomplete(results, progress);
const { report, succeeded } = summarize(results, { skipsFail: name !== "ci" });
// The next run starts anew, on other seeds.
if (long && progress !== null && succeeded && commands.length === allCommands.length) rmSync(progress, { recursive: true });
console.log(`\n=== ${commands.length} of ${allCommands.length} steps, after ${Math.round(process.uptime())} s ===\n${report}`);
process.exitCode = succeeded ? 0 : 1;
