/**
 * Finds the tick that a job has missed while no process ran it. Only the schedule that was in force at the time can tell, and the
 * last run's record does not have it if the job has never run, or was edited since. A job that catches up therefore registers its
 * schedule under a key of its own. Writing it into the record would keep a run in progress from recording its end.
 */
import type { JobPattern, JobRecord, JobSchedule } from "../../protocol/index.js";
import { isSamePattern, latestTick } from "./cron.js";
import type { Policy } from "./job.js";

/** Whether the stored schedule is this job's. One that starts in the future was registered by a wrong clock. */
export function isRegistered({ ticks }: Policy, stored: JobSchedule | null, start: number): boolean {
  return stored !== null && isSamePattern(stored, ticks) && Date.parse(stored.since) <= start;
}

/** `start` is when this process scheduled the job. */
export function findMissedTick(job: Policy, stored: JobSchedule | null, last: JobRecord | null, start: number): number | null {
  const pattern = isRegistered(job, stored, start) ? stored : newerPattern(stored, last);
  // The ticks during the last run were skipped because of the overlap, not missed. Those before a retry are still waiting.
  const finishedAt = last?.retryAt === undefined ? last?.finishedAt : undefined;
  const covered = Math.max(...[stored?.since, last?.tick, finishedAt].map((time) => Date.parse(time ?? "") || 0));
  const ticks = pattern && job.ticks.withPattern(pattern);
  const first = ticks?.after(covered) ?? Number.POSITIVE_INFINITY;
  return ticks !== null && first <= start ? latestTick(ticks, first, start) : null;
}

/** A process without `catchUp`, or of release 0.3.0, runs ticks without registering its schedule. */
function newerPattern(registered: JobSchedule | null, last: JobRecord | null): JobPattern | null {
  if (registered === null || last === null) return registered ?? last;
  return Date.parse(last.startedAt) > Date.parse(registered.since) ? last : registered;
}
