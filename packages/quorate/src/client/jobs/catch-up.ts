/**
 * Finds the tick that a job has missed while no process ran it. Only the schedule that was in force at the time can tell, and the
 * last run's record does not have it if the job has never run, or was edited since. A job that catches up therefore registers its
 * schedule under a key of its own. Writing it into the record would keep a run in progress from recording its end.
 */
import { JobKey, type JobRecord, type JobSchedule, parseJobSchedule, putOp } from "../../protocol/index.js";
import type { Calls } from "../calls/calls.js";
import { range, txn } from "../data/kv.js";
import { isSamePattern, latestTick, type Pattern, parseTicks } from "./cron.js";
import type { Job } from "./job.js";
import { jobKey, jsonBytes, parseStored } from "./records.js";

export interface CatchUp {
  readonly missedTick: number | null;
  /** Whether the stored schedule is this job's. */
  readonly isRegistered: boolean;
}

/** `start` is when this process scheduled the job, and `last` is the job's record. */
export async function findMissedTick(calls: Calls, job: Job, last: JobRecord | null, start: number): Promise<CatchUp> {
  const [stored] = (await range(calls, { key: jobKey(job.name, JobKey.schedule) }, { signal: job.signal })).response.kvs;
  const registered = parseStored(stored, parseJobSchedule);
  // A schedule that starts in the future was registered by a wrong clock.
  const isRegistered = registered !== null && isSamePattern(registered, job.ticks) && Date.parse(registered.since) <= start;
  const pattern = isRegistered ? registered : newerPattern(registered, last);
  if (pattern === null) return { missedTick: null, isRegistered };
  // The ticks during the last run were skipped because of the overlap, not missed. Those before a retry are still waiting.
  const finishedAt = last?.retryAt === undefined ? last?.finishedAt : undefined;
  const covered = Math.max(...[registered?.since, last?.tick, finishedAt].map((time) => Date.parse(time ?? "") || 0));
  // The stored pattern may have run out of dates, or come from a release that accepts more.
  const ticks = await parseTicks(pattern.cron, pattern.timeZone).catch(() => null);
  const first = ticks?.after(covered) ?? Number.POSITIVE_INFINITY;
  return { missedTick: ticks !== null && first <= start ? latestTick(ticks, first, start) : null, isRegistered };
}

/** Call it only after a missed tick has been handled, because it erases the evidence of that tick. */
export async function registerSchedule(calls: Calls, job: Job, start: number): Promise<void> {
  const { cron, timeZone } = job.ticks;
  const schedule: JobSchedule = { cron, timeZone, since: new Date(start).toISOString() };
  const success = [putOp({ key: jobKey(job.name, JobKey.schedule), value: jsonBytes(schedule) })];
  await txn(calls, { success }, "repeatable", { signal: job.signal });
}

/** A process without `catchUp`, or of release 0.3.0, runs ticks without registering its schedule. */
function newerPattern(registered: JobSchedule | null, last: JobRecord | null): Pattern | null {
  if (registered === null || last === null) return registered ?? last;
  return Date.parse(last.startedAt) > Date.parse(registered.since) ? last : registered;
}
