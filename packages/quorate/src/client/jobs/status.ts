/** `store.jobs` and `store.jobRuns`. */

import { type Gap, loadTickAfter, standingOf } from "../../cron/index.js";
import { isInForce, type RunFields, type StoredJob } from "../../protocol/index.js";
import type { Calls, RequestOptions } from "../calls/calls.js";
import type { ReadOptions } from "../data/entries.js";
import type { JobContext } from "./context.js";
import { readJob, readJobs } from "./records.js";

/** Options of `store.jobs`. */
export interface JobsOptions extends ReadOptions {
  /** Selects the jobs whose name starts with this text. A user who may read only some jobs needs it. */
  readonly prefix?: string | undefined;
}

/** Consecutive ticks that the schedule has skipped, and that no manual run has made up for. */
export interface JobGap {
  /** The first of these ticks. */
  readonly from: Date;
  /** The first tick after them, or null if they include the latest tick. */
  readonly until: Date | null;
}

/** One attempt to run a job. Times are by the clock of the process that ran it. */
export interface JobAttempt {
  /** The time for which the run was scheduled or requested. */
  readonly tick: Date;
  /** 1 for the first attempt, 2 for the first retry, and so on. */
  readonly attempt: number;
  /** Whether `runJob`, the command line or the console started the run. */
  readonly isManual: boolean;
  /** `interrupted` means that its process was shutting down, died or lost its lease. */
  readonly state: "running" | "succeeded" | "failed" | "timedOut" | "interrupted";
  /** The host name and process ID. */
  readonly runner: string;
  readonly startedAt: Date;
  /** Null while the attempt is running, and if its process died. */
  readonly finishedAt: Date | null;
  /** Why the attempt did not succeed: the messages of the error and of its causes, in at most 1,000 characters. */
  readonly error: string | null;
  /** The ticks since the previous scheduled run that are still missing, oldest first. Only a first attempt has any. */
  readonly gaps: readonly JobGap[];
  /** The first tick in `gaps`, or null. */
  readonly skippedFrom: Date | null;
}

/** A job, as the whole cluster sees it. */
export interface JobStatus {
  readonly name: string;
  readonly cron: string;
  readonly timeZone: string;
  /** The host name and process ID of each process that has scheduled the job. One that has died is listed for up to 30 seconds. */
  readonly processes: readonly string[];
  /** The latest attempt, or null if the job has never run. */
  readonly lastRun: JobAttempt | null;
  /** When the latest successful attempt finished. */
  readonly lastSuccessAt: Date | null;
  /** When the next attempt is due, if the last run is waiting for one. */
  readonly retryAt: Date | null;
  /** The next time that matches the pattern. */
  readonly nextTick: Date | null;
  /** The first tick that no successful run has covered. */
  readonly dueAt: Date | null;
  /** Whether `dueAt` is more than a minute ago, or more than an hour while an attempt is running. A paused job can be late too. */
  readonly isLate: boolean;
  /** The ticks since the last scheduled run that are still missing, oldest first. Ticks before the first run are not listed. */
  readonly gaps: readonly JobGap[];
  /** The first tick in `gaps`, or null. */
  readonly skippedFrom: Date | null;
  /** When the job was paused, or null if it is not paused. */
  readonly pausedAt: Date | null;
}

export async function listJobs(context: JobContext, options: JobsOptions): Promise<JobStatus[]> {
  await context.presence.untilAnnounced(options);
  const { calls } = context;
  return await Promise.all((await selectJobs(calls, options)).map((job) => statusOf(job, calls.clock.wallMs())));
}

export async function listRuns(calls: Calls, name: string, options: RequestOptions): Promise<JobAttempt[]> {
  const { job } = await readJob(calls, name, true, options);
  if (job === null) return [];
  return standingOf(job, calls.clock.wallMs(), await loadTickAfter()).runs.map(({ run, gaps }) => attemptOf(run, gaps));
}

export function selectJobs(calls: Calls, { prefix = "", stale, signal, timeoutMs }: JobsOptions): Promise<StoredJob[]> {
  return readJobs(calls, prefix, { stale, signal, timeoutMs });
}

export async function statusOf(job: StoredJob, now: number): Promise<JobStatus> {
  const { name, cron, timeZone, record, lastSuccessAt, pause } = job;
  const after = await loadTickAfter();
  const { dueAt, isLate, gaps, runs } = standingOf(job, now, after);
  return {
    name,
    cron,
    timeZone,
    processes: job.processes.map(({ runner }) => runner).sort(),
    lastRun: record === null ? null : attemptOf(record, runs[0]?.gaps),
    lastSuccessAt: dateOf(lastSuccessAt),
    retryAt: dateOf(job.retryAt),
    nextTick: dateOf(after(job, now)),
    dueAt: dateOf(dueAt),
    isLate,
    ...gapFieldsOf(gaps),
    pausedAt: isInForce(pause) ? dateOf(pause.pausedAt) : null,
  };
}

export function attemptOf(run: RunFields, gaps: readonly Gap[] = []): JobAttempt {
  const tick = dateOf(run.manualTick ?? run.tick) ?? new Date(0);
  return {
    tick,
    attempt: run.attempt ?? 1,
    isManual: run.manualTick !== undefined,
    state: run.state,
    runner: run.runner,
    startedAt: dateOf(run.startedAt) ?? tick,
    finishedAt: dateOf(run.finishedAt),
    error: run.error ?? null,
    ...gapFieldsOf(gaps),
  };
}

function gapFieldsOf(gaps: readonly Gap[]): Pick<JobStatus, "gaps" | "skippedFrom"> {
  return {
    gaps: gaps.map(({ from, until }) => ({ from: new Date(from), until: dateOf(until) })),
    skippedFrom: dateOf(gaps[0]?.from),
  };
}

function dateOf(time: string | number | null | undefined): Date | null {
  const date = new Date(time ?? Number.NaN);
  return Number.isNaN(date.getTime()) ? null : date;
}
