/**
 * How a job stands: when it is due, whether it needs attention, and which ticks it has skipped. `store.jobs`, the metrics, the
 * command line and the console all show the result of this one function.
 */
import type { Period, RunFields, StoredJob } from "../protocol/index.js";
import { dueAtOf } from "./due.js";
import { backfilledBy, type Gap, joined, remainderOf, skippedSince } from "./gaps.js";
import type { TickAfter } from "./patterns.js";

export interface Standing {
  /** The first tick that no success has covered, or null if the job has no more ticks. */
  readonly dueAt: number | null;
  /** `dueAt` is long past. A pause does not change this, so that a forgotten one is noticed. */
  readonly isLate: boolean;
  /** The last attempt has ended without success. */
  readonly hasFailed: boolean;
  /** The gaps since the last scheduled run, oldest first. */
  readonly gaps: readonly Gap[];
  /** The job's attempts, newest first, each with the gaps between it and the previous scheduled run. */
  readonly runs: readonly { readonly run: RunFields; readonly gaps: readonly Gap[] }[];
}

const LATE_MS = 60_000;
/** As in examples/deploy/job-alerts.yaml. */
const LATE_WHILE_RUNNING_MS = 3_600_000;
/** A tick that is younger than this may be about to start. */
const CLAIM_MS = 5000;

export function standingOf(job: StoredJob, now: number, after: TickAfter): Standing {
  const state = job.record?.state;
  const dueAt = dueAtOf(job, after);
  // Patterns are slow to evaluate, and most jobs have no gap.
  let backfilled: Period[] | undefined;
  const unfilled = (from: number, until: number | null): Gap[] => {
    // Release 0.5.0 records its backfills only in the history.
    backfilled ??= joined([...(job.totals?.backfilled ?? []), ...job.runs.flatMap((run) => backfilledBy(run, job, after))]);
    return remainderOf({ from, until }, backfilled);
  };
  const settled = now - CLAIM_MS;
  const skipped = isBeforeNextTick(job, settled) ? null : skippedSince(job, job.record, settled, after);
  return {
    dueAt,
    isLate: dueAt !== null && now - dueAt > (state === "running" ? LATE_WHILE_RUNNING_MS : LATE_MS),
    hasFailed: state !== undefined && state !== "running" && state !== "succeeded",
    gaps: skipped === null ? [] : unfilled(skipped, null).filter(({ from }) => from < settled),
    runs: job.runs.map((run) => ({
      run,
      gaps: run.skippedFrom === undefined ? [] : unfilled(Date.parse(run.skippedFrom), Date.parse(run.tick)),
    })),
  };
}

/** The `nextTick` of a manual run follows the time of that run, so it says nothing about earlier ticks. */
function isBeforeNextTick({ record }: StoredJob, time: number): boolean {
  return record !== null && record.manualTick === undefined && time <= Date.parse(record.nextTick ?? "");
}
