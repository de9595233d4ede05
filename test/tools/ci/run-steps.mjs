// Runs the steps of CI or of the release check, and adds up their results. .ci/run calls it once the tools are installed.
import { execFileSync, spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { CI_STAGES, RELEASE, RELEASE_STAGES } from "./levels.mjs";
import { countsOf, onRuntime, summarize } from "./results.mjs";

/** @typedef {import("./results.mjs").StepResult} StepResult */

const USAGE = "Usage: bash .ci/run [--release] [--only <text in the commands to run>]...";
const ROOT = fileURLToPath(new URL("../../..", import.meta.url));
/** These limits only catch hangs. */
const STEP_SECONDS = { ci: 3600, release: 7200 };

/** @param {string} message @returns {never} */
function refuse(message) {
  console.error(`checks: ${message}\n${USAGE}`);
  process.exit(2);
}

function readOptions() {
  try {
    return parseArgs({
      options: { release: { type: "boolean", default: false }, only: { type: "string", multiple: true, default: [""] } },
    }).values;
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
  const folder = join(ROOT, "quorate-findings/release-check", git("rev-parse", "HEAD^{tree}"), process.version);
  mkdirSync(folder, { recursive: true });
  return folder;
}

/** @param {string} command @param {(text: string) => void} print @returns {Promise<StepResult>} */
async function run(command, print) {
  const limit = release ? STEP_SECONDS.release : STEP_SECONDS.ci;
  const record = pathOf(command, temporary);
  writeFileSync(record, "");
  const began = performance.now();
  const child = spawn("timeout", ["--kill-after=20", String(limit), "bash", "-c", `exec 2>&1; ${command}`], {
    cwd: ROOT,
    env: { ...process.env, PASSED_TESTS: record, TEST_SAMPLE: release ? "0" : "1" },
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
  const { skipped, ...counts } = countsOf(output, status === 0);
  const passedTests = readFileSync(record, "utf8").split("\n");
  return {
    command,
    seconds,
    output,
    ...counts,
    skipped: onRuntime(command, skipped),
    passedTests: onRuntime(command, passedTests),
  };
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
  const passedTests = new Set(RELEASE.flatMap((each) => recorded(each, folder)?.passedTests ?? []));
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

const { release, only } = readOptions();
const stages = release ? RELEASE_STAGES : CI_STAGES;
const level = stages.flat(2);
for (const text of only)
  if (!level.some((command) => command.includes(text)))
    refuse(`--only is "${text}", but no command in test/tools/ci/levels.mjs contains it`);
const commands = level.filter((command) => only.some((text) => command.includes(text)));
if (release && process.env["TEST_SHARD"] !== "1/1") refuse("the release check must run all tests: unset TEST_SHARD");
const progress = release ? progressFolder() : null;
const temporary = mkdtempSync(join(tmpdir(), "quorate-checks-"));
process.on("exit", () => rmSync(temporary, { recursive: true, force: true }));
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => process.exit(130));

const results = [];
for (const stage of stages) {
  const lists = stage.map((steps) => steps.filter((step) => commands.includes(step))).filter((steps) => steps.length > 0);
  results.push(...(await Promise.all(lists.map((steps) => runList(steps, lists.length === 1)))).flat());
}
if (progress !== null) forgetIncomplete(results, progress);
const { report, succeeded } = summarize(results, { skipsFail: release });
console.log(`\n=== ${commands.length} of ${level.length} steps, after ${Math.round(process.uptime())} s ===\n${report}`);
process.exitCode = succeeded ? 0 : 1;
