/**
 * A Vitest runner that repeats each test once for every surviving mutant that the test reaches. The repetitions are retries, so
 * hooks run as usual, but nothing is loaded again. Stryker's own runner starts a test run for each mutant, which is far slower.
 */
import { setMaxListeners } from "node:events";
import { configureGlobal } from "fast-check";
import { inject, type RunnerTask, TestRunner } from "vitest";
import { Journal, readTrial, type Verdict, writeTrial } from "./journal.mjs";

declare module "vitest" {
  interface ProvidedContext {
    /** Tests that take longer than `maxTestMs` are left to a later pass. */
    mutation: { folder: string; mutants: number[]; maxTestMs: number };
  }
}

/** Yields once for each run of a test, and is told whether that run passed. */
type Runs<Result> = Generator<void, Result, boolean>;

const { folder, mutants, maxTestMs } = inject("mutation");
// Tests may replace the global clock.
const { now } = Date;

const NONE = -1;
const reached = new Uint8Array((mutants.at(-1) ?? 0) + 1);
let active = NONE;
let steps = 0;
let maxSteps = Number.POSITIVE_INFINITY;

/** Counting the calls detects an endless loop regardless of how busy the machine is. */
function isMutantActive(id: number): boolean {
  reached[id] = 1;
  if (++steps > maxSteps) throw new Error("the test does not end");
  return id === active;
}
Object.assign(globalThis, { isMutantActive });
// Every run of a property gets the same inputs, and a counterexample need not be shrunk.
configureGlobal({ seed: 1, endOnFailure: true });

const journal = new Journal(folder);
const fatal = readTrial(folder);
if (fatal !== null) journal.add({ mutant: fatal.mutant, verdict: "inconclusive" });
writeTrial(folder, null);

function* runWith(mutant: number, limit = Number.POSITIVE_INFINITY): Runs<{ passed: boolean; steps: number; ms: number }> {
  const began = now();
  [active, steps, maxSteps] = [mutant, 0, limit];
  const passed = yield;
  [active, maxSteps] = [NONE, Number.POSITIVE_INFINITY];
  return { passed, steps, ms: now() - began };
}

/** A mutant is caught only if the test fails with it, passes without it, and fails with it again. */
function* judge(mutant: number, limit: number): Runs<Verdict> {
  if ((yield* runWith(mutant, limit)).passed) return "survived";
  // Otherwise, a mutant has damaged shared state, and only a new worker can continue.
  if (!(yield* runWith(NONE, limit)).passed) process.kill(process.pid, "SIGKILL");
  const again = yield* runWith(mutant, limit);
  if (again.passed) return "inconclusive";
  return again.steps > limit ? "endless" : "caught";
}

/** Ends right after a run without a mutant if that run fails, and returns false. */
function* tryMutants(test: string, first: number): Runs<boolean> {
  reached.fill(0);
  if (!(yield* runWith(NONE)).passed) return false;
  const pending = mutants.filter(
    (id) => id >= first && reached[id] === 1 && (journal.verdicts.get(id) ?? "survived") === "survived",
  );
  if (pending.length > 0) {
    // The second run shows that the test can be repeated, and how long it takes once its code is compiled.
    const usual = yield* runWith(NONE);
    if (!usual.passed || usual.ms > maxTestMs) return usual.passed;
    let savedAt = now();
    for (const mutant of pending) {
      writeTrial(folder, { mutant, pid: process.pid, deadline: now() + 4000 + 15 * usual.ms });
      const verdict = yield* judge(mutant, 1_000_000 + 10 * usual.steps);
      if (verdict !== journal.verdicts.get(mutant)) journal.add({ mutant, verdict, test });
      if (now() - savedAt < 1000) continue;
      journal.add({ test, next: mutant + 1 });
      savedAt = now();
    }
    writeTrial(folder, null);
  }
  journal.add({ test, next: "done" });
  return true;
}

export default class MutationRunner extends TestRunner {
  #runs: Runs<boolean> | null = null;

  override async onBeforeRunTask(test: RunnerTask): Promise<void> {
    // The cases of `test.each` may share a title.
    const namesakes = (test.suite ?? test.file).tasks.filter(({ name }) => name === test.name);
    const key = `${test.fullName} #${namesakes.indexOf(test)}`;
    const next = journal.progress.get(key) ?? 0;
    if (next === "done") test.mode = "skip";
    else {
      test.retry = Number.MAX_SAFE_INTEGER;
      // Vitest adds a listener for each retry.
      if (test.type === "test") setMaxListeners(0, test.context.signal);
      this.#runs = tryMutants(key, next);
      this.#runs.next();
    }
    await super.onBeforeRunTask(test);
  }

  override async onAfterRetryTask(...call: Parameters<TestRunner["onAfterRetryTask"]>): Promise<void> {
    await super.onAfterRetryTask(...call);
    const [{ result, meta }] = call;
    if (result === undefined || result.state === "skip") return;
    const next = this.#runs?.next(result.state === "pass");
    if (next?.value === false) Object.assign(meta, { failure: result.errors?.[0]?.message ?? "" });
    // Vitest retries a test until it passes.
    result.state = next?.done === false ? "fail" : "pass";
    result.errors = next?.done === false ? [{ message: "another run is due" }] : [];
  }
}
