/** `npm run suite -- mutants`: plants one seeded bug after another, and runs the test that must catch it. */
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { groupBy, type Mutant, testPathOf, testStemOf } from "./mutant.js";
import { type Options, readOptions, USAGE } from "./options.js";
import { Sandbox } from "./sandbox.js";
import { MUTANTS } from "./table/index.js";
import { type TestRun, TestRunner } from "./test-runner.js";

/** This file runs from test/self-test/mutants/program/dist. */
const ROOT = fileURLToPath(new URL("../../../../../", import.meta.url));

/** Only an endless loop reaches this deadline. */
const DEADLINE_MS = 300_000;
const DEADLINE_MS_PER_SEED = 10_000;

/**
 * These simulations run more seeds than usual, because any change to the code changes what each seed does, and the rarest bugs of
 * the client show in about one seed of a hundred. Each test runs its seeds in order, and stops at the first that fails.
 */
const SIMULATIONS: Readonly<Record<string, { readonly variable: string; readonly seeds: number }>> = {
  "packages/quorate/test/sim/client": { variable: "CLIENT_SEEDS", seeds: 500 },
  "packages/quorate/test/sim/leases": { variable: "LEASE_SEEDS", seeds: 40 },
  "packages/raft/test/sim/groups/random-deploys": { variable: "GROUP_SEEDS", seeds: 16 },
  "packages/raft/test/sim/groups/random-hosts": { variable: "GROUP_SEEDS", seeds: 40 },
  "packages/raft/test/sim/groups/random-messages": { variable: "GROUP_SEEDS", seeds: 48 },
  "packages/raft/test/sim/groups/random-objects": { variable: "GROUP_SEEDS", seeds: 12 },
  "packages/raft/test/sim/groups/routed-hosts": { variable: "GROUP_SEEDS", seeds: 24 },
  "packages/raft/test/sim/versioned/seeds": { variable: "VERSIONED_SEEDS", seeds: 12 },
};

/** Runs the test that the bug names, with or without the bug. `seeds` shortens a simulation. */
function runTest(mutant: Mutant, source: "edited" | "unmodified", seeds?: number): Promise<TestRun> {
  const simulation = SIMULATIONS[testStemOf(mutant)];
  const count = simulation === undefined ? 0 : Math.min(seeds ?? simulation.seeds, simulation.seeds);
  const env = simulation === undefined ? {} : { [simulation.variable]: String(count), GROUP_SHRINK: "no" };
  const request = { path: testPathOf(mutant, sandbox.folder), title: mutant.caughtBy.test ?? "", env };
  const deadlineMs = DEADLINE_MS + count * DEADLINE_MS_PER_SEED;
  if (source === "unmodified") return runner.run(request, deadlineMs);
  return sandbox.withBug(mutant, () => runner.run({ ...request, edited: join(sandbox.folder, mutant.file) }, deadlineMs));
}

/** Judges bugs that all name the same test, and returns how many are caught. */
async function judge(name: string, mutants: readonly Mutant[]): Promise<number> {
  const caught: Mutant[] = [];
  let lastSeed = 0;
  for (const mutant of mutants) {
    const { result, detail } = await runTest(mutant, "edited");
    if (result === "passed") console.log(`${mutant.id} SURVIVES ${name}: ${mutant.title}`);
    else if (result === "inconclusive") console.log(`${mutant.id} IS INCONCLUSIVE in ${name}: ${detail}`);
    else {
      console.log(`${mutant.id} is caught by ${detail}`);
      caught.push(mutant);
      lastSeed = Math.max(lastSeed, Number(/Error: seed (\d+):/.exec(detail)?.[1] ?? Number.POSITIVE_INFINITY));
    }
  }
  if (caught[0] === undefined) return 0;
  // The unmodified source comes last, so that a simulation only needs to repeat the seeds that the bugs have reached.
  const { result, detail } = await runTest(caught[0], "unmodified", lastSeed);
  if (result === "passed") return caught.length;
  console.log(`${caught.map(({ id }) => id).join(",")} DO NOT COUNT: the unmodified source fails ${name}: ${detail}`);
  return 0;
}

function nameOfTest(mutant: Mutant): string {
  const { test } = mutant.caughtBy;
  return test === undefined ? testStemOf(mutant) : `${testStemOf(mutant)} ("${test}")`;
}

async function compiles(mutant: Mutant): Promise<boolean> {
  const errors = await sandbox.withBug(mutant, () => sandbox.compile(mutant.file));
  if (errors !== null) console.log(`${mutant.id} DOES NOT COMPILE: ${errors.trim()}`);
  return errors === null;
}

function optionsOrExit(args: readonly string[]): Options {
  if (args.includes("--help")) {
    console.log(USAGE);
    process.exit(0);
  }
  try {
    return readOptions(args, MUTANTS, ROOT);
  } catch (error) {
    console.error(`${error instanceof Error ? error.message : String(error)}\n\n${USAGE}`);
    process.exit(2);
  }
}

const { mutants, compile } = optionsOrExit(process.argv.slice(2));
const sandbox = new Sandbox();
const runner = new TestRunner(sandbox.folder);
process.on("exit", () => {
  runner.stop();
  sandbox.remove();
});
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => process.exit(130));
sandbox.copyFrom(ROOT);

let passed = 0;
if (compile) for (const mutant of mutants) passed += Number(await compiles(mutant));
else for (const [name, group] of groupBy(mutants, nameOfTest)) passed += await judge(name, group);
runner.stop();
console.log(`${passed} passed, ${mutants.length - passed} failed`);
process.exitCode = passed === mutants.length ? 0 : 1;
