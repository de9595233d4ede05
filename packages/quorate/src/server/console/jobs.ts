/** Lists scheduled jobs and their runs from this member's own copy, and asks for a run in the same way as `store.runJob`. */

import { randomUUID } from "node:crypto";
import { setImmediate, setTimeout as sleep } from "node:timers/promises";
import type { InnerCall } from "../../api/pipeline/inner-call.js";
import { grantLease } from "../../api/pipeline/store-calls.js";
import { type Gap, loadTickAfter, type Standing, standingOf, type TickAfter } from "../../cron/index.js";
import {
  type Compare,
  deleteOp,
  isAtRevision,
  isInForce,
  isJobTime,
  isNamedAfterItsLease,
  JOBS_PREFIX,
  JobKey,
  type JobRequest,
  jobNamesIn,
  jobRanges,
  MAX_TXN_OPS,
  pauseAfter,
  putOp,
  type RunFields,
  rangeOp,
  type StoredJob,
  storedJobIn,
  wasCreatedAt,
  whyJobDidNotStart,
  whyJobIsBusy,
  whyPauseCannotChange,
} from "../../protocol/index.js";
import { GrpcCode, GrpcError, statusFor } from "../../transport/grpc/status.js";
import type { Readable } from "./readable.js";
import { prefixRange, range, readableRange, txn } from "./store-calls.js";
import { shortened, text } from "./text.js";
import type { Actions, GapRow, JobDetails, JobProblems, JobRow, Listing, RunRow } from "./wire.js";

const MAX_ROWS = 100;
/** A job with a full history has about 110 keys. */
const MAX_JOB_KEYS = 50_000;
const JOBS_PER_TURN = 16;
const MAX_PROBLEM_NAMES = 5;
const MAX_ERROR_LENGTH = 1000;
const START_TIMEOUT_MS = 5000;
const POLL_MS = 50;
/** Removes the request if this member stops before it can withdraw it. */
const REQUEST_TTL_SECONDS = 10;

/** Lists the jobs whose name contains `filter`. Those that the caller may not read affect neither the rows nor the total. */
export async function listJobs(
  call: InnerCall,
  readable: Readable,
  filter: string,
  maxRows = MAX_ROWS,
  loadAfter = loadTickAfter,
): Promise<Listing<JobRow>> {
  const request = { ...prefixRange(Buffer.from(JOBS_PREFIX)), limit: MAX_JOB_KEYS, keysOnly: true };
  const { kvs } = await readableRange(call, readable, request);
  const keys = kvs.filter((each) => !isNamedAfterItsLease(each)).map(({ key }) => text(key));
  const names = jobNamesIn(keys).filter((name) => name.includes(filter));
  if (names.length === 0) return { rows: [], total: 0 };
  const after = await loadAfter();
  const rows: JobRow[] = [];
  for (const [index, name] of names.slice(0, maxRows).entries()) {
    // A local read resolves without I/O, so many jobs would otherwise block the event loop.
    if (index % JOBS_PER_TURN === JOBS_PER_TURN - 1) await setImmediate();
    const job = await readJob(call, readable, name, false);
    if (job !== null) rows.push(jobRowOf(job, standingOf(job, Date.now(), after), after));
  }
  return { rows, total: names.length > maxRows ? names.length : rows.length };
}

/** Evaluating a pattern is slow, and a future tick cannot make a job late, so any future time can stand in for it. */
async function loadPastTickAfter(): Promise<TickAfter> {
  const after = await loadTickAfter();
  const now = Date.now();
  return (pattern, time) => (time >= now ? time + 1 : after(pattern, time));
}

/** A job that has failed is not also listed as late. A pause hides neither. */
export async function findJobProblems(call: InnerCall, readable: Readable): Promise<JobProblems> {
  const { rows } = await listJobs(call, readable, "", Number.POSITIVE_INFINITY, loadPastTickAfter);
  const listing = (hasProblem: (row: JobRow) => boolean): Listing<string> => {
    const names = rows.filter(hasProblem).map(({ name }) => name);
    return { rows: names.slice(0, MAX_PROBLEM_NAMES), total: names.length };
  };
  return {
    failed: listing(({ hasFailed }) => hasFailed),
    late: listing(({ hasFailed, isLate }) => isLate && !hasFailed),
    paused: listing(({ pausedAt }) => pausedAt !== null),
  };
}

export async function describeJob(call: InnerCall, readable: Readable, name: string): Promise<JobDetails | null> {
  const job = await readJob(call, readable, name, true);
  if (job === null) return null;
  const after = await loadTickAfter();
  const standing = standingOf(job, Date.now(), after);
  const runs = standing.runs.map(({ run, gaps }) => ({ ...runRowOf(run), gaps: gaps.map(gapRowOf) }));
  return { ...jobRowOf(job, standing, after), gaps: standing.gaps.map(gapRowOf), runs };
}

export async function setPaused(call: InnerCall, readable: Readable, name: string, isPaused: boolean): Promise<void> {
  const key = Buffer.from(JOBS_PREFIX + name + JobKey.pause);
  const revision = (await range(call, { key })).kvs[0]?.modRevision ?? 0;
  const job = await readJob(call, readable, name, false);
  const refusal = whyPauseCannotChange(name, job, isPaused);
  if (refusal !== null) throw new GrpcError(GrpcCode.FAILED_PRECONDITION, refusal);
  const pause = pauseAfter(job?.pause ?? null, isPaused, new Date().toISOString());
  // This member's copy may lag, so the leader must also confirm that nothing is left to do.
  const success = pause === null ? [] : [putOp({ key, value: Buffer.from(JSON.stringify(pause)) })];
  if (!(await txn(call, { compare: [isAtRevision(key, revision)], success })).succeeded)
    throw new GrpcError(GrpcCode.ABORTED, `job "${name}" has just been paused or resumed: check its state, and try again`);
}

/** Resolves when a process has started the job. Otherwise it withdraws the request, and rejects with the reason. */
export async function runJob(call: InnerCall, readable: Readable, request: Actions["run-job"]): Promise<void> {
  const { name, seen = null } = request;
  const tick = request.tick ?? undefined;
  if (tick !== undefined && !isJobTime(tick))
    throw new GrpcError(GrpcCode.INVALID_ARGUMENT, `the tick is "${shortened(tick)}": write it like 2030-01-31T03:00:00.000Z`);
  const refusalOf = (job: StoredJob | null): GrpcError =>
    new GrpcError(GrpcCode.FAILED_PRECONDITION, (job && whyJobIsBusy(job, tick)) ?? whyJobDidNotStart(name, job));
  const unchanged = seen === null ? [] : [await checkLatestAttempt(call, readable, request)];
  const job = await readJob(call, readable, name, false);
  if (job === null || job.processes.length === 0 || whyJobIsBusy(job, tick) !== null) throw refusalOf(job);
  const lease = await grantLease(call, REQUEST_TTL_SECONDS);
  const key = Buffer.from(JOBS_PREFIX + name + JobKey.request);
  const value = Buffer.from(JSON.stringify({ id: randomUUID(), tick } satisfies JobRequest));
  const success = [putOp({ key, value, lease }), rangeOp({ key })];
  const [, written] = (await txn(call, { compare: [wasCreatedAt(key, 0), ...unchanged], success })).responses;
  const revision = written?.kind === "range" ? written.response.kvs[0]?.createRevision : undefined;
  if (revision === undefined)
    throw new GrpcError(GrpcCode.ABORTED, `a run of job "${name}" has already been requested or started: wait for that run`);
  if (!(await isTakenInTime(call, key, revision))) throw refusalOf(await readJob(call, readable, name, false));
}

/**
 * Throws if the tick has made progress since the user saw it: a retry may have succeeded, and must not be repeated unknowingly.
 * This member's copy may lag, so it returns the comparison with which the leader confirms the check.
 */
async function checkLatestAttempt(
  call: InnerCall,
  readable: Readable,
  { name, tick, seen }: Actions["run-job"],
): Promise<Compare> {
  const key = Buffer.from(JOBS_PREFIX + name);
  const revision = (await range(call, { key })).kvs[0]?.modRevision ?? 0;
  const latest = (await readJob(call, readable, name, true))?.runs.map(runRowOf).find((run) => run.tick === tick);
  if (latest?.startedAt === seen?.startedAt && latest?.state === seen?.state) return isAtRevision(key, revision);
  const news = latest === undefined ? "it is no longer in the history" : `attempt ${latest.attempt} is now "${latest.state}"`;
  throw new GrpcError(
    GrpcCode.ABORTED,
    `the run for ${tick} has changed since you opened this dialog (${news}), so nothing was started: cancel, and check the job's history`,
  );
}

/** Waits for a process to take the request at `key`, and otherwise withdraws it. */
async function isTakenInTime(call: InnerCall, key: Uint8Array, revision: number): Promise<boolean> {
  const isPending = async (): Promise<boolean> => (await range(call, { key })).kvs[0]?.createRevision === revision;
  try {
    for (const deadline = performance.now() + START_TIMEOUT_MS; performance.now() < deadline && (await isPending());)
      await sleep(POLL_MS);
    return !(await txn(call, { compare: [wasCreatedAt(key, revision)], success: [deleteOp({ key })] })).succeeded;
  } catch (error) {
    // The request is stored, so the job may run even if this call was refused.
    throw new GrpcError(GrpcCode.UNAVAILABLE, `the run was requested, but could not be confirmed (${statusFor(error).message})`);
  }
}

async function readJob(call: InnerCall, readable: Readable, name: string, withHistory: boolean): Promise<StoredJob | null> {
  const ranges = jobRanges(name, withHistory, (key) => Buffer.from(key)).flatMap((each) => readable.within(each));
  const success = ranges.slice(0, MAX_TXN_OPS).map((each) => rangeOp({ ...each, serializable: true }));
  const { responses } = await txn(call, { success });
  const found = responses.flatMap((each) => (each.kind === "range" ? each.response.kvs : []));
  return storedJobIn(name, found, text);
}

function jobRowOf(job: StoredJob, { dueAt, isLate, hasFailed }: Standing, after: TickAfter): JobRow {
  const { name, cron, timeZone, record, processes, pause, lastSuccessAt, retryAt } = job;
  const nextTick = after(job, Date.now()) ?? null;
  return {
    name,
    cron: shortened(cron),
    timeZone: shortened(timeZone),
    processes: processes.length,
    lastRun: record === null ? null : runRowOf(record),
    lastSuccessAt,
    retryAt,
    nextTick: nextTick === null ? null : new Date(nextTick).toISOString(),
    dueAt: dueAt === null ? null : new Date(dueAt).toISOString(),
    isLate,
    hasFailed,
    pausedAt: isInForce(pause) ? pause.pausedAt : null,
  };
}

function gapRowOf({ from, until }: Gap): GapRow {
  return { from: new Date(from).toISOString(), until: until === null ? null : new Date(until).toISOString() };
}

function runRowOf({ tick, manualTick, attempt = 1, state, runner, startedAt, finishedAt, error }: RunFields): RunRow {
  return {
    tick: manualTick ?? tick,
    isManual: manualTick !== undefined,
    attempt,
    state: shortened(state),
    runner: shortened(runner),
    startedAt,
    finishedAt: finishedAt ?? null,
    error: error === undefined ? null : shortened(error, MAX_ERROR_LENGTH),
  };
}
