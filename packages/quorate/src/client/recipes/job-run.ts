/**
 * Runs one tick of a scheduled job in at most one process. A process claims the tick by advancing the job's record to it with a
 * compare-and-swap. Clocks only decide when a process tries, so no skew can make a tick run twice.
 */
import { hostname } from "node:os";
import {
  isAtRevision,
  JOBS_PREFIX,
  type JobRecord,
  type KeyValue,
  parseJobRecord,
  putOp,
  rangeOp,
  wasCreatedAt,
} from "../../protocol/index.js";
import type { Calls, RequestOptions } from "../calls.js";
import { messageOf } from "../errors.js";
import { checkClockOnRead, exposeSignal } from "../expiry.js";
import { keyBytes, keyText } from "../keys.js";
import { range, txn } from "../kv.js";
import { PROCESS_LOG } from "../log.js";
import { link } from "../signals.js";
import { Claim } from "./claim.js";
import type { LockContext } from "./context.js";
import type { Ticks } from "./cron.js";

/** The argument of the function passed to `store.schedule`. */
export interface JobRun {
  /** The time for which this run was scheduled. It is the same in every process, so it can serve as an idempotency key. */
  readonly tick: Date;
  /** Aborted before another process can start a run, as measured by this process's clock, and when the job is stopped. */
  readonly signal: AbortSignal;
  /** A fencing token, greater than the token of every earlier run. */
  readonly token: number;
  /** Throws if another process may have started a run. */
  check(): void;
}

export interface Job {
  readonly name: string;
  readonly ticks: Ticks;
  readonly ttlMs: number | undefined;
  readonly work: (run: JobRun) => unknown;
  /** Aborted when the job is stopped or the store is closed. */
  readonly signal: AbortSignal;
  /**
   * The claims that this process has sent, but under which it has not started the function. Only this process knows that such a
   * tick has not run, so it claims the tick again. Otherwise, an outage that begins during a claim would drop the tick.
   */
  readonly unstarted: string[];
}

interface Claimed {
  readonly claim: Claim;
  readonly record: JobRecord;
}

/** Forgetting a claim can drop its tick, but never repeat it. */
const MAX_UNSTARTED = 100;
const MAX_ERROR_LENGTH = 1000;
/** A record that is further ahead than this cannot be explained by ordinary clock skew. */
const SUSPICIOUS_SKEW_MS = 60_000;
/** How long a run that was stopped tries to record its end. */
const FINISH_MS = 2000;

export async function readRecord(
  calls: Calls,
  name: string,
  options: RequestOptions,
): Promise<{ readonly revision: number; readonly record: JobRecord | null }> {
  const [stored] = (await range(calls, { key: keyBytes(JOBS_PREFIX + name) }, options)).response.kvs;
  return { revision: stored?.modRevision ?? 0, record: recordIn(stored) };
}

function recordIn(stored: KeyValue | undefined): JobRecord | null {
  return stored === undefined ? null : parseJobRecord(keyText(stored.value));
}

/**
 * Resolves with whether this process ran the tick. `dueTick` is called after the record has been read, because an outage may
 * delay that read past further ticks.
 */
export async function runTick(context: LockContext, job: Job, dueTick: () => number): Promise<boolean> {
  let claimed = await claimTick(context, job, dueTick, { signal: job.signal });
  // An outage or a pause of this process may have outlasted the lease.
  while (claimed?.claim.isOver === true) {
    void claimed.claim.release();
    claimed = await claimTick(context, job, dueTick, { signal: job.signal });
  }
  job.unstarted.length = 0;
  if (claimed === null) return false;
  const { claim, record } = claimed;
  using either = link(claim.ended, job.signal);
  try {
    const end = await execute(job, claim, Date.parse(record.tick), checkClockOnRead(either.signal));
    await recordEnd(context.calls, job, claim, { ...record, ...end, finishedAt: new Date().toISOString() });
  } finally {
    await claim.release();
  }
  return true;
}

/** Resolves with null if this tick or a later one was already claimed, or if an earlier run is still in progress. */
async function claimTick(
  context: LockContext,
  job: Job,
  dueTick: () => number,
  options: RequestOptions,
): Promise<Claimed | null> {
  const { calls, pool } = context;
  const name = JOBS_PREFIX + job.name;
  const key = keyBytes(name);
  for (;;) {
    const { revision, record: last } = await readRecord(calls, job.name, options);
    const tick = dueTick();
    if (last !== null) warnAboutSkew(job, last);
    const isUnstarted = last !== null && Date.parse(last.tick) <= tick && job.unstarted.includes(idOf(last));
    if (last !== null && !isUnstarted && Date.parse(last.tick) >= tick) return null;
    const lease = pool.takeIdle(job.ttlMs) ?? (await pool.grant({ ...options, ttlMs: job.ttlMs }));
    const claim = new Claim(context, name, key, lease);
    const record = startedRecord(job, tick, lease.id);
    const value = keyBytes(JSON.stringify(record));
    const noOverlap = last?.state === "running" && !isUnstarted ? [wasCreatedAt(keyBytes(`${name}/${last.lease}`), 0)] : [];
    const request = {
      compare: [isAtRevision(key, revision), ...noOverlap],
      success: [putOp({ key, value }), putOp({ key: claim.key, value: keyBytes(record.runner), lease: lease.id })],
      failure: [rangeOp({ key })],
    };
    try {
      let sends = 0;
      claim.sending();
      if (job.unstarted.push(idOf(record)) > MAX_UNSTARTED) job.unstarted.shift();
      const { header, response } = await txn(calls, request, "repeatable", { ...options, onSend: () => void ++sends });
      const [read] = response.responses;
      const current = read?.kind === "range" ? read.response.kvs[0] : undefined;
      // If a response was lost, the repetition finds the record that the first copy wrote.
      const isOwn = current !== undefined && Buffer.compare(current.value, value) === 0;
      claim.answered(response.succeeded ? header.revision : isOwn ? current.modRevision : 0, sends > 1);
      if (claim.token !== 0) {
        // The response to a repetition does not prove that the run's key still exists, so the watch starts at its creation.
        claim.hold({ ...header, revision: claim.token });
        return { claim, record };
      }
      void claim.release();
      if ((current?.modRevision ?? 0) === revision) return null;
    } catch (error) {
      void claim.release();
      throw error;
    }
  }
}

function idOf({ tick, lease }: JobRecord): string {
  return `${tick} ${lease}`;
}

function startedRecord({ ticks }: Job, tick: number, lease: bigint): JobRecord {
  const next = ticks.after(tick);
  return {
    cron: ticks.cron,
    timeZone: ticks.timeZone,
    tick: new Date(tick).toISOString(),
    nextTick: next === null ? null : new Date(next).toISOString(),
    runner: `${hostname()} ${process.pid}`,
    lease: lease.toString(16),
    state: "running",
    startedAt: new Date().toISOString(),
  };
}

async function execute(job: Job, claim: Claim, tick: number, signal: AbortSignal): Promise<Pick<JobRecord, "state" | "error">> {
  try {
    await job.work({
      tick: new Date(tick),
      get signal() {
        return exposeSignal(signal);
      },
      token: claim.token,
      check: () => claim.check(),
    });
    return { state: signal.aborted ? "interrupted" : "succeeded" };
  } catch (error) {
    if (signal.aborted) return { state: "interrupted" };
    const detail = (error instanceof Error && error.stack) || messageOf(error);
    PROCESS_LOG.warn(`the run of job "${job.name}" for ${new Date(tick).toISOString()} failed: ${detail}`);
    return { state: "failed", error: messageOf(error).slice(0, MAX_ERROR_LENGTH) };
  }
}

/** If this fails, the record stays `running` without the run's key, which readers report as interrupted. */
async function recordEnd(calls: Calls, job: Job, claim: Claim, record: JobRecord): Promise<void> {
  const key = keyBytes(JOBS_PREFIX + job.name);
  const request = {
    compare: [isAtRevision(key, claim.token)],
    success: [putOp({ key, value: keyBytes(JSON.stringify(record)) })],
  };
  const options = job.signal.aborted || claim.isOver ? { timeoutMs: FINISH_MS, whileClosing: true } : {};
  await txn(calls, request, "repeatable", options).catch(() => undefined);
}

function warnAboutSkew({ name }: Job, last: JobRecord): void {
  if (Date.parse(last.tick) > Date.now() + SUSPICIOUS_SKEW_MS)
    PROCESS_LOG.warnOnce(
      `job "${name}" does not run in this process until after ${last.tick}, because ${last.runner} has already run that tick. ` +
        `Check the clocks of both machines, and if that one was wrong, delete the key "${JOBS_PREFIX}${name}"`,
      `skew of job ${name}`,
    );
}
