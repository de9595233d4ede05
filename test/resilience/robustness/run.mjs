// Runs etcd's robustness checker against three `quorate etcd` members, or against etcd as a control. The Go test in checker/
// imports the checker as a module. Its forgeries run every time, and show that the checks can fail.
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { createWriteStream, mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { createInterface } from "node:readline";
import { parseArgs } from "node:util";
import { freePorts } from "@quorate/test-support";
import { z } from "zod";
import { QUORATE_ETCD, writeWrapper } from "../../tools/etcd-programs.mjs";

const SOURCE = resolve("test/resilience/robustness/checker");
const RESULTS = resolve("quorate-findings/robustness");
/** etcd's framework uses five consecutive ports for each member. */
const PORTS = 15;

const roundCounts = z.object({ operations: z.number(), events: z.number(), snapshots: z.number() });

function readOptions() {
  try {
    const text = /** @type {const} */ ({ type: "string" });
    const { rounds = "", count = "1", etcd } = parseArgs({ options: { rounds: text, count: text, etcd: text } }).values;
    if (!/^[1-9]\d{0,3}$/.test(count)) throw new Error(`--count must be an integer from 1 to 9999, not "${count}"`);
    if (etcd !== undefined && spawnSync(etcd, ["--version"]).status !== 0)
      throw new Error(`--etcd is "${etcd}", which could not be run: give the name or path of an executable`);
    return { rounds, count, etcd };
  } catch (error) {
    console.error(`suite robustness: ${error instanceof Error ? error.message : String(error)}`);
    return process.exit(2);
  }
}

/**
 * Disables cgo as go-program.mjs does, because packages that were compiled with other settings are not reused.
 * @param {string[]} args
 */
function go(...args) {
  return spawnSync("go", args, { cwd: SOURCE, env: { ...process.env, CGO_ENABLED: "0" }, encoding: "utf8" });
}

/**
 * Builds the test in `folder`, and returns its path. A missing tool or module skips the suite, but a compile error fails it.
 * @param {string} folder
 */
function buildTest(folder) {
  const download = go("mod", "download");
  if (download.status !== 0) {
    const reason = download.error === undefined ? download.stderr.trim() : "Go is not installed (https://go.dev/dl)";
    console.log(`skipped: ${reason}\n0 passed, 0 failed`);
    process.exit(0);
  }
  const program = join(folder, "robustness.test");
  const { status, stderr } = go("test", "-vet=off", "-c", "-o", program);
  if (status !== 0) throw new Error(`${SOURCE} does not compile:\n${stderr}`);
  return program;
}

/**
 * Prints each verdict, and writes the complete output to `logPath`.
 * @param {string} program @param {string[]} args @param {string} logPath
 */
async function runTest(program, args, logPath) {
  // etcd's framework logs the environment of every process that it starts.
  const child = spawn(program, args, { env: { PATH: process.env["PATH"], TMPDIR: tmpdir() }, stdio: ["ignore", "pipe", "pipe"] });
  const closed = once(child, "close");
  const log = createWriteStream(logPath);
  child.stderr.pipe(log, { end: false });
  const totals = { passed: 0, failed: 0, rounds: 0, operations: 0, events: 0, snapshots: 0 };
  for await (const line of createInterface(child.stdout)) {
    log.write(`${line}\n`);
    if (line.startsWith("COUNTS ")) {
      const { operations, events, snapshots } = roundCounts.parse(JSON.parse(line.slice("COUNTS ".length)));
      totals.rounds += 1;
      totals.operations += operations;
      totals.events += events;
      totals.snapshots += snapshots;
      console.log(`round ${totals.rounds}: ${operations} operations, ${events} watch events, ${snapshots} snapshots received`);
    }
    const [, verdict, name] = /^ +--- (PASS|FAIL): Test(\w+\/.*)$/.exec(line) ?? [];
    if (verdict !== undefined) {
      totals[verdict === "PASS" ? "passed" : "failed"] += 1;
      console.log(`${verdict} ${name}`);
    }
    // The first lines of a failed assertion.
    if (/^\s+(Error|Messages):/.test(line)) console.log(line.trim().slice(0, 300));
  }
  await closed;
  log.end();
  // The test can also fail outside a subtest, or crash.
  return child.exitCode === 0 ? totals : { ...totals, failed: Math.max(1, totals.failed) };
}

const { rounds, count, etcd } = readOptions();
const folder = mkdtempSync(join(tmpdir(), "quorate-robustness-"));
process.on("exit", () => rmSync(folder, { recursive: true, force: true }));
const program = buildTest(folder);

writeWrapper(join(folder, "etcd"), etcd === undefined ? QUORATE_ETCD : [etcd.includes("/") ? resolve(etcd) : etcd]);
const logReader = join(folder, "read-logs");
writeWrapper(logReader, [process.execPath, join(SOURCE, "read-logs.mjs")]);
const etcdTests = go("list", "-m", "-f", "{{.Dir}}", "go.etcd.io/etcd/tests/v3").stdout.trim();
const [basePort] = await freePorts(PORTS);
mkdirSync(RESULTS, { recursive: true });
const logPath = join(RESULTS, "output.log");

const totals = await runTest(
  program,
  [
    "-test.v",
    "-test.timeout=0",
    `-test.run=TestForgeries|TestRounds/${rounds}`,
    `-test.count=${count}`,
    `-bin-dir=${folder}`,
    `-cert-dir=${join(etcdTests, "fixtures")}`,
    `-base-port=${basePort}`,
    `-results=${RESULTS}`,
    `-log-reader=${etcd === undefined ? logReader : ""}`,
  ],
  logPath,
);
if (totals.rounds === 0 && totals.failed === 0) {
  console.error(`suite robustness: --rounds is "${rounds}", which matches no round: give FAULT/WORKLOAD, as in Mixed/Put`);
  process.exit(2);
}
console.log(
  `${totals.rounds} rounds: ${totals.operations} operations, ${totals.events} watch events, ${totals.snapshots} snapshots received`,
);
if (totals.failed > 0) console.log(`The complete output, and the history and data of each failed round, are in ${RESULTS}`);
console.log(`${totals.passed} passed, ${totals.failed} failed`);
process.exitCode = totals.failed === 0 ? 0 : 1;
