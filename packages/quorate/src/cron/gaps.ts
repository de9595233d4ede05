/**
 * The ticks that a job has skipped. A gap lies between two scheduled runs, or after the last one, and successful manual runs fill it.
 *
 * A period includes its start, which is a tick, and excludes its end, which is the next tick outside it. Periods can therefore be
 * joined and subtracted without the pattern, which may have been edited since.
 */
import type { JobPattern, JobRecord, JobTotals, Period, RunFields } from "../protocol/index.js";
import type { TickAfter } from "./patterns.js";

/** Skipped ticks that have not succeeded since. `until` is null if they include the latest tick. */
export interface Gap {
  readonly from: number;
  readonly until: number | null;
}

/** The totals are rewritten by every attempt, so they keep only the latest periods. */
const MAX_BACKFILLED_PERIODS = 20;
const END_OF_TIME = "9999-12-31T23:59:59.999Z";

/** The first tick of the current pattern that has passed since the last scheduled run without being claimed, or null. */
export function skippedSince(pattern: JobPattern, last: JobRecord | null, until: number, after: TickAfter): number | null {
  // The time at which a pattern was edited is not stored, so the ticks around an edit are unknown.
  if (last === null || last.removed === true || last.cron !== pattern.cron || last.timeZone !== pattern.timeZone) return null;
  const first = after(pattern, Date.parse(last.tick)) ?? until;
  return first < until ? first : null;
}

/** The period of a run's tick, if the run is a successful manual one. A run for a time that is not a tick fills no gap. */
export function backfilledBy(run: RunFields, pattern: JobPattern, after: TickAfter): Period[] {
  if (run.state !== "succeeded" || run.manualTick === undefined) return [];
  const tick = Date.parse(run.manualTick);
  if (after(pattern, tick - 1) !== tick) return [];
  const next = after(pattern, tick);
  return [[run.manualTick, typeof next === "number" ? new Date(next).toISOString() : END_OF_TIME]];
}

/** The field `backfilled` of the totals that include this attempt. */
export function backfilledWith({ backfilled }: JobTotals, ended: JobRecord, after: TickAfter): JobTotals["backfilled"] {
  const added = backfilledBy(ended, ended, after);
  return added.length === 0 ? backfilled : joined([...(backfilled ?? []), ...added]).slice(-MAX_BACKFILLED_PERIODS);
}

/** Sorts the periods, and merges those that touch. */
export function joined(periods: readonly Period[]): Period[] {
  const result: [string, string][] = [];
  for (const [from, until] of periods.toSorted(([a], [b]) => Date.parse(a) - Date.parse(b))) {
    const last = result.at(-1);
    if (last === undefined || last[1] < from) result.push([from, until]);
    else if (last[1] < until) last[1] = until;
  }
  return result;
}

/** What remains of a gap without the `backfilled` periods, which must be sorted. The oldest part comes first. */
export function remainderOf(gap: Gap, backfilled: readonly Period[]): Gap[] {
  const end = gap.until ?? Number.POSITIVE_INFINITY;
  const parts: Gap[] = [];
  let { from } = gap;
  for (const period of backfilled) {
    const start = Date.parse(period[0]);
    if (start >= end) break;
    if (from < start) parts.push({ from, until: start });
    from = Math.max(from, Date.parse(period[1]));
  }
  return from < end ? [...parts, { from, until: gap.until }] : parts;
}
