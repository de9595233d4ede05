/** Generates the functions that users pass to `schedule`, `once`, `lock`, `semaphore` and `lead`. */
import { setTimeout as sleep } from "node:timers/promises";
import { codeOf, describe, type Settled, settle } from "./app.js";
import type { Execution } from "./execution.js";

/** Makes a call with a generated function of its own. */
export type NestedCall = (caller: Execution, kind: "lock" | "semaphore" | "once" | "lead") => Promise<Settled<unknown>>;

/** Resolves with true to return early. */
type Step = (run: Execution) => Promise<unknown>;

/** The store warns after five seconds. */
const SELF_WAIT_MS = 5500;

const IGNORING_STEPS: readonly Step[] = [
  ({ app }) => app.sleep(1, 300),
  ({ app }) => app.sleep(200, 1400),
  ({ app }) => app.sleep(200, 2500),
];

const LISTENING_STEPS: readonly Step[] = [
  async (run) => void run.take(run.app.world.pick(["signal", "lost"] as const)),
  async (run) => run.isAborted(run.app.world.pick(["signal", "lost"] as const)),
  (run) => sleep(run.app.world.random.between(200, 1400), undefined, { signal: run.take("signal") }),
  async (run) => {
    await run.app.sleep(200, 1400);
    if (run.isAborted("signal")) throw run.take("signal").reason;
  },
];

const CHECKING_STEPS: readonly Step[] = [
  async (run) => {
    await run.app.sleep(1, 1400);
    run.check();
  },
];

const NESTING_STEPS: readonly Step[] = [watch, observeLeader, holdWithoutFunction, requestRun];

async function watch(run: Execution): Promise<void> {
  const { app } = run;
  const consume = async (): Promise<void> => {
    for await (const _ of app.store.watch("idle", { signal: app.abortAfter(200, 1400) }));
  };
  // A watch whose initial listing is incomplete throws instead of ending.
  unwrap(run, await settle(consume()));
  run.tell("the end of its watch", { code: "closed" });
}

async function observeLeader(run: Execution): Promise<void> {
  const { app } = run;
  for await (const _ of app.store.observeLeader("idle", { signal: app.abortAfter(200, 1400) }));
  run.tell("the end of observeLeader", { code: "closed" });
}

async function holdWithoutFunction(run: Execution): Promise<void> {
  const { app } = run;
  const acquired = await settle(app.store.tryLock(`handle-${app.process.pid}`, { ttlMs: 2000 }));
  await using lock = unwrap(run, acquired);
  if (lock === null) return;
  const { signal } = lock;
  const tell = (): void => run.tell("its nested lock's signal", signal.reason);
  if (signal.aborted) tell();
  signal.addEventListener("abort", tell);
  await app.sleep(200, 1400);
  // The release aborts the signal too, which is no request to stop.
  if (!signal.aborted) signal.removeEventListener("abort", tell);
}

/** No process schedules this job, so the call is refused in any case. */
async function requestRun(run: Execution): Promise<void> {
  unwrap(run, await settle(run.app.store.runJob("unknown", { timeoutMs: 1000 })));
}

function unwrap<Result>(run: Execution, settled: Settled<Result>): Result {
  if ("result" in settled) return settled.result;
  if (codeOf(settled.error) === "closed") run.tell("the refusal of its call", settled.error);
  throw settled.error;
}

function nestedSteps(nest: NestedCall): Step[] {
  return (["lock", "semaphore", "once", "lead"] as const).map((kind) => async (run) => {
    const result = unwrap(run, await nest(run, kind));
    if (kind === "lead" && result === undefined) run.tell("the end of its campaign", { code: "closed" });
  });
}

async function block(run: Execution): Promise<void> {
  const { app } = run;
  if (app.world.random.chance(500)) run.take(app.world.pick(["signal", "lost"] as const));
  const ms = app.world.random.between(2000, 5000);
  app.world.reach("blocked event loop", `for ${ms} ms`);
  await app.process.blockFor(ms);
}

/** Ends just after the drain, while the store could still send a result. */
async function outlastDrain({ app }: Execution): Promise<void> {
  await app.drainOver;
  await app.sleep(1, 1);
}

async function waitForOwnLock(run: Execution): Promise<void> {
  const { app, tenure } = run;
  const known = app.warnings.length;
  const settled = await settle(app.store.lock(tenure.name, { ttlMs: 2000, timeoutMs: SELF_WAIT_MS }, () => undefined));
  if (describe(settled) === "rejects timeout not-executed" && !run.mayBeLost()) {
    const isReported = app.warnings.slice(known).some((warning) => warning.includes(`"${tenure.name}"`));
    app.world.reach("waited for its own lock");
    app.world.require(isReported, `${run.label} waited for its own lock, and no warning names that lock`);
  }
  unwrap(run, settled);
}

/** A function has one style, because mixing all steps would leave few functions that are not told to stop. */
function drawSteps({ app: { world, habits }, tenure }: Execution, nest: NestedCall | null): Step[] {
  const nesting = [...NESTING_STEPS, ...(nest === null ? [] : nestedSteps(nest))];
  const usual = world.pick([[], LISTENING_STEPS, CHECKING_STEPS, [...LISTENING_STEPS, ...CHECKING_STEPS, ...nesting]]);
  const style = world.random.chance(habits.nestsPerMille) ? nesting : usual;
  const steps = Array.from({ length: world.random.between(0, 3) }, () =>
    world.pick(style.length > 0 && world.random.chance(650) ? style : IGNORING_STEPS),
  );
  if (world.random.chance(habits.blocksPerMille)) steps.splice(world.pick([0, steps.length]), 0, block);
  const waitsForItself = tenure.kind === "lock" && nest !== null && habits.blocksPerMille === 0 && world.random.chance(500);
  return waitsForItself ? [waitForOwnLock] : steps;
}

async function perform(run: Execution, nest: NestedCall | null): Promise<string> {
  const { world, habits } = run.app;
  const onError = world.pick(["rethrow", "wrap", "replace", "return", "return", "continue"] as const);
  for (const step of drawSteps(run, nest)) {
    if (!IGNORING_STEPS.includes(step) && step !== waitForOwnLock) habits.ambushes.shift()?.(run.app);
    try {
      if ((await step(run)) === true) return `${run.label} returned early`;
    } catch (error) {
      if (onError === "rethrow") throw error;
      if (onError === "wrap") throw new Error("a step failed", { cause: error });
      if (onError === "replace") throw new Error("something went wrong");
      if (onError === "return") return `${run.label} gave up`;
    }
  }
  if (world.random.chance(300)) habits.ambushes.shift()?.(run.app);
  if (run.app.isClosing && world.random.chance(200)) await outlastDrain(run);
  if (world.random.chance(250)) run.markFinished();
  if (world.random.chance(200)) throw Object.assign(new Error("a bug"), { name: world.pick(["Error", "AbortError"]) });
  return `${run.label} is done`;
}

/** Runs a generated function, and reports its end to the model. */
export async function runFunction(run: Execution, nest: NestedCall | null): Promise<string> {
  const { settled } = run.finish(await settle(perform(run, nest)));
  if ("error" in settled) throw settled.error;
  return settled.result;
}
