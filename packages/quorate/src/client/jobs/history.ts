/**
 * Adds an attempt to a job's history and totals. The writes join the transaction that records the attempt's end or, if its process
 * could not do that, the claim of the next attempt. Both compare the record's revision, so no attempt is added twice.
 */
import { backfilledWith, progressWith } from "../../cron/index.js";
import {
  JobKey,
  type JobPattern,
  type JobRecord,
  type JobTotals,
  type PastRun,
  putOp,
  type RequestOp,
  RUN_RESULTS,
  runIdOf,
} from "../../protocol/index.js";
import type { Ticks } from "./cron.js";
import type { Job } from "./job.js";
import { jobKey, jsonBytes } from "./records.js";

/**
 * The history keeps this many successful attempts, and as many others. With a single limit, a frequent job's successes would soon
 * displace the failure that someone is looking for. Each attempt overwrites one slot, so its cost does not depend on this number.
 */
const HISTORY_SLOTS = 50;

export function emptyTotals({ cron, timeZone }: JobPattern, dueAt: string | null): JobTotals {
  const counts = { succeeded: 0, failed: 0, timedOut: 0, interrupted: 0 };
  return { cron, timeZone, counts, timedCount: 0, durationMs: 0, lastSuccessAt: null, dueAt, lastRunId: null };
}

/** Returns undefined if the run has not recorded its end. The clock may have been set back during the run. */
export function durationMsOf({ startedAt, finishedAt }: JobRecord): number | undefined {
  const ms = Date.parse(finishedAt ?? "") - Date.parse(startedAt);
  return Number.isNaN(ms) ? undefined : Math.max(0, ms);
}

export function attemptCountOf(totals: JobTotals | null | undefined): number {
  return RUN_RESULTS.reduce((sum, result) => sum + (totals?.counts[result] ?? 0), 0);
}

function totalsWith(before: JobTotals | null, ended: JobRecord, ticks: Ticks): JobTotals {
  const totals = before ?? emptyTotals(ended, null);
  const result = RUN_RESULTS.find((each) => each === ended.state) ?? "interrupted";
  const durationMs = durationMsOf(ended);
  return {
    ...totals,
    ...progressWith(totals, ended),
    backfilled: backfilledWith(totals, ended, (_, time) => ticks.after(time)),
    counts: { ...totals.counts, [result]: totals.counts[result] + 1 },
    timedCount: totals.timedCount + (durationMs === undefined ? 0 : 1),
    durationMs: totals.durationMs + (durationMs ?? 0),
    lastRunId: runIdOf(ended),
  };
}

export function archive(
  { name, ticks }: Job,
  before: JobTotals | null,
  ended: JobRecord,
): { totals: JobTotals; writes: RequestOp[] } {
  const totals = totalsWith(before, ended, ticks);
  const { succeeded } = totals.counts;
  const number = attemptCountOf(totals);
  const slot =
    ended.state === "succeeded" ? `success-${succeeded % HISTORY_SLOTS}` : `other-${(number - succeeded) % HISTORY_SLOTS}`;
  const { tick, runner, state, startedAt, finishedAt, error, attempt, manualTick, requestId, skippedFrom } = ended;
  const run: PastRun = { number, tick, runner, state, startedAt, finishedAt, error, attempt, manualTick, requestId, skippedFrom };
  const writes = [
    putOp({ key: jobKey(name, JobKey.history + slot), value: jsonBytes(run) }),
    putOp({ key: jobKey(name, JobKey.totals), value: jsonBytes(totals) }),
  ];
  return { totals, writes };
}
