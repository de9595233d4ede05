/** The timer of a scheduled job. Every process runs one, and job-run.ts decides which of them runs each tick. */

import { JOBS_PREFIX } from "../../protocol/index.js";
import { describeValue, hasCode, invalid, messageOf, StoreError, withNeededPrefix } from "../errors.js";
import { checkTtl, DEFAULT_TTL_MS } from "../lease.js";
import { link } from "../signals.js";
import type { LockContext } from "./context.js";
import { latestTick, parseTicks } from "./cron.js";
import { type Job, type JobRun, readRecord, runTick } from "./job-run.js";

/** Options of `store.schedule`. */
export interface ScheduleOptions {
  /** The IANA time zone in which the pattern is read. The default is "UTC" on every machine, so that all processes agree. */
  readonly timeZone?: string | undefined;
  /** If ticks have passed since the job's last run, runs the latest of them at once. Default: false. */
  readonly catchUp?: boolean | undefined;
  /** How long a run whose process died keeps other runs from starting. Default 10,000. */
  readonly ttlMs?: number | undefined;
  /** Stops the job in this process. */
  readonly signal?: AbortSignal | undefined;
}

/** A job that is scheduled in this process. It keeps the process alive until it is stopped or the store is closed. */
export interface ScheduledJob extends AsyncDisposable {
  /**
   * Stops the job in this process. Aborts the signal of a run in progress, and resolves when that run has ended, so the job's own
   * function must not await it.
   */
  stop(): Promise<void>;
}

/** Timers follow the monotonic clock, so the wall clock is read at least this often in case it was set. */
const MAX_SLEEP_MS = 1000;
const RETRY_MS = 250;

/** Validates the arguments and starts the timer. `track` receives the promise of the timer's end. */
export async function schedule(
  context: LockContext,
  { name, cron, work }: { readonly name: string; readonly cron: string; readonly work: (run: JobRun) => unknown },
  { timeZone = "UTC", catchUp = false, ttlMs = DEFAULT_TTL_MS, signal }: ScheduleOptions,
  track: (ended: Promise<void>) => unknown,
): Promise<ScheduledJob> {
  checkTtl(ttlMs);
  if (typeof catchUp !== "boolean") throw invalid(`catchUp is ${describeValue(catchUp)}: pass true or false`);
  const start = Date.now();
  const ticks = await parseTicks(cron, timeZone);
  context.calls.check(signal);
  const stopped = new AbortController();
  const any = link(stopped.signal, signal, context.calls.closing);
  const job = { name, ticks, ttlMs, work, signal: any.signal, unstarted: [] };
  const ended = runTimer(context, job, start, catchUp).finally(() => any[Symbol.dispose]());
  track(ended);
  const stop = (): Promise<void> => {
    stopped.abort(new StoreError("aborted", `job "${name}" was stopped`, { outcome: "unknown" }));
    return ended;
  };
  return { stop, [Symbol.asyncDispose]: stop };
}

async function runTimer(context: LockContext, job: Job, start: number, catchUp: boolean): Promise<void> {
  const { calls } = context;
  const { name, ticks, signal } = job;
  /** All ticks up to this time have been handled. It is null until a job that catches up has read its record. */
  let handled = catchUp ? null : start;
  let due = ticks.after(start);
  while (!signal.aborted) {
    try {
      if (handled === null) {
        const { record } = await readRecord(calls, name, { signal });
        handled = Math.min(start, record === null ? start : Date.parse(record.tick));
        due = ticks.after(handled);
      }
      if (due === null) return;
      const now = Date.now();
      if (now < due) {
        await calls.pause(Math.min(due - now, MAX_SLEEP_MS), signal);
        continue;
      }
      let tick: number = due;
      const hasRun = await runTick(context, job, () => {
        tick = latestTick(ticks, tick, Date.now());
        return tick;
      });
      // The ticks that passed during this process's own run overlapped with it.
      handled = hasRun ? Math.max(tick, Date.now()) : tick;
      due = ticks.after(handled);
    } catch (error) {
      // Calls warns about a long outage.
      const isExpected = signal.aborted || hasCode(error, "lost") || (error instanceof StoreError && error.retry === "now");
      const reason = withNeededPrefix(error, "it", JOBS_PREFIX + name);
      if (!isExpected) calls.log.warnOnce(`job "${name}" cannot start, still retrying: ${messageOf(reason)}`);
      await calls.pause(RETRY_MS, signal);
    }
  }
}
