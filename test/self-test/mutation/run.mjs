// Mutation testing: makes thousands of small, mechanical edits to the source, and lists those that no test notices.
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join, relative } from "node:path";
import { parseArgs } from "node:util";
import { defaultServerConditions } from "vite";
import { createVitest } from "vitest/node";
import { ROOT } from "../../tools/user-project.mjs";
import { instrument } from "./instrument.mjs";
import { Journal, readTrial } from "./journal.mjs";
import { CORE, TARGETS } from "./targets.mjs";

/** @typedef {import("./instrument.mjs").Mutant} Mutant */

/** Each pass runs the tests that take at most this long, so that the slow tests only see what the fast ones have missed. */
const PASSES_MS = [20, 200, Number.MAX_SAFE_INTEGER];

/** @param {string} text */
const hashOf = (text) => createHash("sha256").update(text).digest("hex");

/** @param {string} path a file or a folder @param {string} suffix */
function filesAt(path, suffix) {
  if (!existsSync(path)) throw new Error(`"${path}" does not exist: give a path relative to the repository's root`);
  const names = statSync(path).isDirectory() ? readdirSync(path, { recursive: true, encoding: "utf8" }).sort() : [""];
  const files = names.map((name) => relative(ROOT, join(path, name))).filter((file) => file.endsWith(suffix));
  if (files.length === 0) throw new Error(`"${path}" has no ${suffix} file: name such a file, or its folder`);
  return files;
}

/** @param {string} flag @param {string | undefined} value */
function positiveInteger(flag, value) {
  if (value !== undefined && !/^[1-9]\d*$/.test(value)) throw new Error(`${flag} must be a positive integer, not "${value}"`);
  return value === undefined ? undefined : Number(value);
}

function readOptions() {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      tests: { type: "string", multiple: true },
      sample: { type: "string" },
      "min-score": { type: "string" },
      resume: { type: "boolean", default: false },
    },
  });
  if (positionals.length > 1) throw new Error(`give one file or folder, not "${positionals.join(" ")}"`);
  const path = relative(ROOT, positionals[0] ?? CORE);
  const files = filesAt(path, ".ts");
  const tests = values.tests ?? Object.entries(TARGETS).find(([target]) => `${path}/`.startsWith(`${target}/`))?.[1];
  if (tests === undefined)
    throw new Error(`"${path}" is not in test/self-test/mutation/targets.mjs: name its tests with --tests`);
  return {
    path,
    files,
    tests: tests.flatMap((each) => filesAt(each, ".test.ts")),
    sample: positiveInteger("--sample", values.sample),
    minScore: positiveInteger("--min-score", values["min-score"]) ?? 0,
    resume: values.resume,
  };
}

/** The same source always gives the same sample. @param {Mutant[]} mutants @param {number | undefined} size */
function sampleOf(mutants, size) {
  const ranks = mutants.map(({ id }) => hashOf(`${id}`));
  const chosen = new Set(ranks.toSorted().slice(0, size));
  return mutants.filter((_, position) => chosen.has(ranks[position] ?? ""));
}

/** Returns the folder for the journal. @param {string} path @param {string} plan identifies the mutants @param {boolean} resume */
function prepareFolder(path, plan, resume) {
  const folder = join(ROOT, "quorate-findings/mutation", path.replaceAll("/", "-"));
  const planFile = join(folder, "plan");
  if (!resume) rmSync(folder, { recursive: true, force: true });
  else if (existsSync(planFile) && readFileSync(planFile, "utf8") !== plan)
    throw new Error(`${path} or --sample has changed since the last run: start over without --resume`);
  mkdirSync(folder, { recursive: true });
  writeFileSync(planFile, plan);
  writeFileSync(join(folder, "trial"), "");
  return folder;
}

/** @param {string[]} tests @param {Record<string, string>} sources */
function openVitest(tests, sources) {
  const conditions = ["quorate-source", ...defaultServerConditions];
  return createVitest(
    "test",
    {
      config: false,
      root: ROOT,
      watch: false,
      update: "none",
      include: tests,
      runner: join(ROOT, "test/self-test/mutation/runner.ts"),
      server: { deps: { inline: [/^@quorate\//, /^quorate(\/|$)/] } },
      pool: "forks",
      execArgv: ["--max-old-space-size=1024"],
      isolate: false,
      maxWorkers: 1,
      maxConcurrency: 1,
      cache: false,
      // The cache is keyed by the files on disk, so it would serve modules with the mutants of an earlier run.
      fsModuleCache: false,
      // A hang must reach the watchdog first, because a timeout of Vitest would look like a catch.
      testTimeout: 600_000,
      hookTimeout: 600_000,
      expect: { poll: { timeout: 600_000 } },
      reporters: [{}],
      silent: true,
    },
    {
      plugins: [{ name: "quorate:mutants", enforce: "pre", load: (id) => sources[relative(ROOT, id)] }],
      resolve: { conditions },
      ssr: { resolve: { conditions } },
    },
  );
}

/** Kills a worker that is past its deadline. Its successor records the mutant as inconclusive. @param {string} folder */
function killIfHung(folder) {
  const trial = readTrial(folder);
  try {
    if (trial !== null && Date.now() > trial.deadline) process.kill(trial.pid, "SIGKILL");
  } catch (error) {
    if (/** @type {NodeJS.ErrnoException} */ (error).code !== "ESRCH") throw error;
  }
}

/** Runs every test file to its end, however often a worker dies. @param {import("vitest/node").Vitest} vitest @param {string} folder */
async function runPass(vitest, folder) {
  const inconclusive = () => [...new Journal(folder).verdicts.values()].filter((each) => each === "inconclusive").length;
  for (let left = await vitest.globTestSpecifications(); left.length > 0;) {
    const before = inconclusive();
    const { testModules, unhandledErrors } = await vitest.runTestSpecifications(left);
    for (const file of testModules) {
      for (const suite of [file, ...file.children.allSuites()])
        for (const error of suite.errors()) throw new Error(`${file.relativeModuleId} fails outside its tests: ${error.message}`);
      for (const test of file.children.allTests()) {
        const { failure } = /** @type {{ failure?: string }} */ (test.meta());
        if (failure !== undefined) throw new Error(`"${test.fullName}" must pass twice in a row without a mutant: ${failure}`);
      }
    }
    const finished = testModules.filter((file) => ["passed", "skipped"].includes(file.state())).map((file) => file.moduleId);
    left = left.filter(({ moduleId }) => !finished.includes(moduleId));
    if (left.length > 0 && readTrial(folder) === null && inconclusive() === before)
      throw new Error(`${left[0]?.moduleId} does not finish without a mutant: ${unhandledErrors.map(String).join("; ")}`);
  }
}

/** Lists the mutants that were not caught, and returns the score in percent. @param {Mutant[]} mutants @param {Journal} journal */
function report(mutants, { verdicts }) {
  const counts = { caught: 0, endless: 0, survived: 0, unreached: 0, inconclusive: 0 };
  const short = (/** @type {string} */ text) => (text.length > 100 ? `${text.slice(0, 99)}…` : text);
  for (const { id, file, line, column, original, replacement } of mutants) {
    const verdict = verdicts.get(id) ?? "unreached";
    counts[verdict] += 1;
    if (verdict !== "caught" && verdict !== "endless")
      console.log(`${file}:${line}:${column} ${verdict}: ${short(original)} → ${short(replacement)}`);
  }
  const score = (100 * (counts.caught + counts.endless)) / mutants.length;
  const totals = Object.entries(counts).map(([verdict, count]) => `${count} ${verdict}`);
  console.log(`Score: ${score.toFixed(1)}% of ${mutants.length} mutants (${totals.join(", ")})`);
  return score;
}

async function main() {
  const { path, files, tests, sample, minScore, resume } = readOptions();
  const { mutants: all, sources } = await instrument(files);
  const mutants = sampleOf(all, sample);
  if (mutants.length === 0) throw new Error(`${path} has no mutants: choose a file that contains functions`);
  const folder = prepareFolder(path, hashOf(JSON.stringify([sources, mutants])), resume);
  const vitest = await openVitest(tests, sources);
  const watchdog = setInterval(killIfHung, 500, folder);
  try {
    await vitest.standalone();
    for (const [pass, maxTestMs] of PASSES_MS.entries()) {
      console.log(`Testing ${mutants.length} of ${all.length} mutants, pass ${pass + 1} of ${PASSES_MS.length}`);
      vitest.provide("mutation", { folder, mutants: mutants.map(({ id }) => id), maxTestMs });
      await runPass(vitest, folder);
    }
  } finally {
    clearInterval(watchdog);
    await vitest.close();
  }
  if (report(mutants, new Journal(folder)) >= minScore) return 0;
  console.error(`suite mutation: the score is below ${minScore}%: add tests for the mutants above`);
  return 1;
}

process.exitCode = await main().catch((/** @type {unknown} */ error) => {
  console.error(`suite mutation: ${error instanceof Error ? error.message : String(error)}`);
  return 2;
});
