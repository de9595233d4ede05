/** Runs seeds concurrently on a new cluster. They use separate keys, clients and proxies, but share member restarts. */
import { AsyncLocalStorage } from "node:async_hooks";
import { performance } from "node:perf_hooks";
import { Processes, pause } from "@quorate/test-support";
import { Cluster } from "./cluster.js";
import { describeStep, drawPlan } from "./plan.js";
import { runSeed, type SeedReport } from "./run-seed.js";
import { describeError } from "./workload.js";

const MAX_VIOLATIONS_SHOWN = 10;
/** Seeds mostly wait, so many run at once. Between these bounds, the event loop's utilization decides how many. */
const MIN_CONCURRENT_SEEDS = 8;
const MAX_CONCURRENT_SEEDS = 40;
const MAX_UTILIZATION = 0.75;
const ADMISSION_INTERVAL_MS = 200;

export interface Batch {
  readonly firstSeed: number;
  readonly seeds: number;
  /** The etcd program to test against. Undefined: Quorate. */
  readonly etcd: string | undefined;
}

export interface BatchReport {
  readonly reports: readonly SeedReport[];
  /** A description of each failure, with what is needed to repeat it. */
  readonly failures: readonly string[];
}

export async function runBatch(batch: Batch): Promise<BatchReport> {
  const seeds = Array.from({ length: batch.seeds }, (_, index) => batch.firstSeed + index);
  const currentSeed = new AsyncLocalStorage<number>();
  const errors: { readonly seed: number | undefined; readonly text: string }[] = [];
  const onError = (what: string) => (error: unknown) =>
    void errors.push({ seed: currentSeed.getStore(), text: `${what}: ${describeError(error)}` });
  const [onException, onRejection] = [onError("uncaught exception"), onError("unhandled rejection")];
  process.on("uncaughtException", onException).on("unhandledRejection", onRejection);
  const processes = new Processes();
  const reports: SeedReport[] = [];
  try {
    const cluster = await Cluster.start(processes, batch.etcd);
    const run = (seed: number): Promise<unknown> =>
      runSeed(seed, cluster).then((report) => reports.push(report), onError("the run failed"));
    await runConcurrently(seeds, (seed) => currentSeed.run(seed, run, seed));
    for (const endpoint of cluster.down) errors.push({ seed: undefined, text: `the member at ${endpoint} exited by itself` });
  } finally {
    await processes.endAll();
    process.off("uncaughtException", onException).off("unhandledRejection", onRejection);
    currentSeed.disable();
  }
  const failures = [...seeds, undefined].flatMap((seed) => {
    const report = reports.find((each) => each.seed === seed);
    const violations = [...errors.filter((error) => error.seed === seed).map(({ text }) => text), ...(report?.violations ?? [])];
    return violations.length === 0 ? [] : [describeFailure(batch, seed, report, violations)];
  });
  return { reports, failures };
}

/** A saturated event loop would delay lease renewals and calls so much that few faults find a frame to fire on. */
async function runConcurrently(seeds: readonly number[], run: (seed: number) => Promise<unknown>): Promise<void> {
  const running = new Set<Promise<unknown>>();
  for (const seed of seeds) {
    while (running.size >= MIN_CONCURRENT_SEEDS) {
      const before = performance.eventLoopUtilization();
      await pause(ADMISSION_INTERVAL_MS);
      if (running.size < MAX_CONCURRENT_SEEDS && performance.eventLoopUtilization(before).utilization < MAX_UTILIZATION) break;
    }
    const finished: Promise<unknown> = run(seed).finally(() => running.delete(finished));
    running.add(finished);
  }
  await Promise.all(running);
}

/** `seed` is undefined for a failure that cannot be attributed to one seed. */
function describeFailure(batch: Batch, seed: number | undefined, report: SeedReport | undefined, violations: string[]): string {
  const lines = [
    `${seed === undefined ? "The batch" : `Seed ${seed}`} failed with ${violations.length} violation(s):`,
    ...violations.slice(0, MAX_VIOLATIONS_SHOWN).map((violation) => `  - ${violation}`),
  ];
  if (seed !== undefined) {
    const steps = report?.plan ?? drawPlan(seed);
    lines.push(
      "Plan (* marks the faults that fired):",
      ...steps.map((step) => `  ${report?.injected.has(step) === true ? "*" : " "} ${describeStep(step)}`),
      `Repeat the seed:  ${commandFor({ ...batch, firstSeed: seed, seeds: 1 })}`,
    );
  }
  return [...lines, `Repeat its batch: ${commandFor(batch)}`].join("\n");
}

function commandFor({ firstSeed, seeds, etcd }: Batch): string {
  return `npm run suite -- faults --first-seed ${firstSeed} --seeds ${seeds}${etcd === undefined ? "" : ` --etcd ${etcd}`}`;
}
