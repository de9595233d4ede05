/**
 * When a job is due: at its first tick that no success has covered.
 *
 * A success covers the ticks up to its own, so a job stays late until its latest tick has succeeded. A scheduled attempt that
 * starts before the next tick also covers the ticks until it finishes, because those are skipped by design.
 */
import { isInTotals, isJobTime, type JobRecord, type JobTotals, type StoredJob } from "../protocol/index.js";
import type { TickAfter } from "./patterns.js";

type Progress = Pick<JobTotals, "cron" | "timeZone" | "dueAt" | "lastSuccessAt" | "coveredUntil" | "coveredAsOf">;

const EPOCH = "1970-01-01T00:00:00.000Z";

/** Release 0.4.0 copies `coveredUntil` without updating it, so the field is valid only until that release records a success. */
function coveredUntilOf({ lastSuccessAt, coveredUntil, coveredAsOf = null }: Partial<Progress>): number {
  return Date.parse((coveredAsOf === lastSuccessAt ? coveredUntil : undefined) ?? lastSuccessAt ?? EPOCH);
}

/** An attempt that has not ended counts as one that did not succeed. */
export function progressWith(before: Progress | null, record: JobRecord): Progress {
  const { cron, timeZone, tick, manualTick, nextTick, finishedAt = tick } = record;
  const { dueAt = null, lastSuccessAt = null } = before ?? {};
  const covered = coveredUntilOf(before ?? {});
  const progress = (due: string | null, success: string | null, until: number): Progress => {
    const coveredUntil = new Date(until).toISOString();
    return { cron, timeZone, dueAt: due, lastSuccessAt: success, coveredUntil, coveredAsOf: success };
  };
  const next = isJobTime(nextTick) ? nextTick : null;
  // A retry can start days after its tick, for example after a pause. It has not done the work of the ticks in between.
  const isOvertaken = next !== null && next <= record.startedAt;
  if (record.state === "succeeded" && manualTick === undefined)
    return progress(next, finishedAt, Date.parse(isOvertaken ? tick : finishedAt));
  if (record.state === "succeeded" && manualTick !== undefined)
    return progress(dueAt ?? next, finishedAt, Math.max(covered, Math.min(Date.parse(manualTick), Date.parse(finishedAt))));
  if (manualTick !== undefined) return progress(dueAt, lastSuccessAt, covered);
  // The tick precedes the expected one if the pattern was edited, and precedes the last success if it has waited for a retry.
  return progress(dueAt === null || tick < dueAt ? tick : dueAt, lastSuccessAt, Math.min(covered, Date.parse(tick) - 1));
}

/** Returns null if the job has no more ticks. */
export function dueAtOf(job: StoredJob, after: TickAfter): number | null {
  const { record, totals, processes } = job;
  const progress = record === null || isInTotals(record, totals) ? totals : progressWith(totals, record);
  if (progress === null) return null;
  const coveredUntil = coveredUntilOf(progress);
  // An edit can add ticks, from the time when it was deployed.
  const added = processes
    .filter(({ cron, timeZone }) => cron !== progress.cron || timeZone !== progress.timeZone)
    .map((each) => (each.since === undefined ? null : after(each, Math.max(Date.parse(each.since), coveredUntil))));
  if (progress.dueAt === null) return earliest(added);
  const stored = Date.parse(progress.dueAt);
  const covered = Math.max(stored - 1, coveredUntil);
  const parsed = after(progress, covered);
  const first = parsed === undefined ? stored : parsed;
  // A tick that has been attempted stays due, whatever the pattern is now. If a job's first run is manual, its record has no real tick.
  const tick = Date.parse(record?.tick ?? EPOCH);
  const isStillDue = record !== null && covered < tick && (record.manualTick === undefined || after(record, tick - 1) === tick);
  if (isStillDue) return earliest([first, tick]);
  // Any other tick is due only if the pattern still has it.
  const current = first === null ? null : after(job, first - 1);
  return earliest([current === undefined ? first : current, ...added]);
}

function earliest(times: readonly (number | null | undefined)[]): number | null {
  const known = times.filter((time) => typeof time === "number");
  return known.length === 0 ? null : Math.min(...known);
}
