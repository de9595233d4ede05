/**
 * When a job is due: at its first tick that no success has covered. The late-job alert, the command line and the console all use this.
 *
 * A scheduled run covers every tick until it finishes, because those during the run are skipped by design. A manual run covers
 * only the ticks up to the one that it was given, so a job stays late until its latest tick has succeeded.
 */
import { isInTotals, isJobTime, type JobPattern, type JobRecord, type JobTotals, type StoredJob } from "../protocol/index.js";
import type { TickAfter } from "./patterns.js";

type Progress = Pick<JobTotals, "cron" | "timeZone" | "dueAt" | "lastSuccessAt" | "coveredUntil">;

const EPOCH = "1970-01-01T00:00:00.000Z";

/** An attempt that has not ended counts as one that did not succeed. */
export function progressWith(before: Progress | null, record: JobRecord): Progress {
  const { cron, timeZone, tick, manualTick, nextTick, finishedAt = tick } = record;
  const { dueAt = null, lastSuccessAt = null, coveredUntil = lastSuccessAt ?? EPOCH } = before ?? {};
  const unchanged = { cron, timeZone, dueAt, lastSuccessAt, coveredUntil };
  if (record.state !== "succeeded")
    // The tick precedes the expected one if the pattern was edited.
    return manualTick === undefined && (dueAt === null || tick < dueAt) ? { ...unchanged, dueAt: tick } : unchanged;
  const succeeded = { ...unchanged, lastSuccessAt: finishedAt };
  const next = isJobTime(nextTick) ? nextTick : null;
  if (manualTick === undefined) return { ...succeeded, dueAt: next, coveredUntil: finishedAt };
  const covered = Math.max(Date.parse(coveredUntil), Math.min(Date.parse(manualTick), Date.parse(finishedAt)));
  return { ...succeeded, dueAt: dueAt ?? next, coveredUntil: new Date(covered).toISOString() };
}

/** Returns null if the job has no more ticks. */
export function dueAtOf(job: StoredJob, after: TickAfter): number | null {
  const { record, totals, processes } = job;
  const progress = record === null || isInTotals(record, totals) ? totals : progressWith(totals, record);
  if (progress === null || progress.dueAt === null) return null;
  const stored = Date.parse(progress.dueAt);
  const coveredUntil = Date.parse(progress.coveredUntil ?? progress.lastSuccessAt ?? EPOCH);
  const covered = Math.max(stored - 1, coveredUntil);
  const parsed = after(progress, covered);
  const first = parsed === undefined ? stored : (parsed ?? Number.POSITIVE_INFINITY);
  // A tick that has been attempted stays due, whatever the pattern is now.
  const attempted = Date.parse(record?.tick ?? EPOCH);
  if (covered < attempted) return Math.min(first, attempted);
  // Any other tick is due only if the pattern still has it. An edit can also add ticks, from the time when it was deployed.
  const current = first === Number.POSITIVE_INFINITY ? null : after(job, first - 1);
  const added = processes
    .filter(({ cron, timeZone }) => cron !== progress.cron || timeZone !== progress.timeZone)
    .map((each) => (each.since === undefined ? null : after(each, Math.max(Date.parse(each.since), coveredUntil))));
  const due = [current === undefined ? first : current, ...added].filter((time) => typeof time === "number");
  return due.length === 0 ? null : Math.min(...due);
}

/** The first tick of the current pattern that has passed since the last scheduled run without being claimed, or null. */
export function skippedSince(pattern: JobPattern, last: JobRecord | null, until: number, after: TickAfter): number | null {
  // The time at which a pattern was edited is not stored, so the ticks around an edit are unknown.
  if (last === null || last.removed === true || last.cron !== pattern.cron || last.timeZone !== pattern.timeZone) return null;
  const first = after(pattern, Date.parse(last.tick)) ?? until;
  return first < until ? first : null;
}
