/** `store.schedule`: validates the arguments, and starts the job's loop. */
import { detached } from "@quorate/raft/internal";
import { misreadingOf } from "../../cron/index.js";
import { JOB_KEY_SUFFIX } from "../../protocol/index.js";
import { invalid, StoreError } from "../basics/errors.js";
import { link } from "../basics/signals.js";
import { currentNames, withNames } from "../calls/tracing.js";
import { DEFAULT_TTL_MS } from "../data/lease.js";
import type { RetryPolicy } from "./attempts.js";
import type { JobContext } from "./context.js";
import { parseTicks } from "./cron.js";
import type { Job } from "./job.js";
import { JobLoop } from "./loop.js";
import { JobReports } from "./reports.js";

/** Options of `store.schedule`. */
export interface ScheduleOptions {
  /** The IANA time zone in which the pattern is read. The default is "UTC" on every machine, so that all processes agree. */
  readonly timeZone?: string | undefined;
  /** Runs the latest tick that was missed because no process was running the job. Default: false. */
  readonly catchUp?: boolean | undefined;
  /** How long a run whose process died keeps other runs from starting. Default 10,000. */
  readonly ttlMs?: number | undefined;
  /** How many times a run is retried, in any process, after it throws, times out or crashes. Default 0, at most 1,000. */
  readonly retries?: number | undefined;
  /** The delay before the first retry. It doubles for each further retry. Default 10,000. */
  readonly retryDelayMs?: number | undefined;
  /** The longest delay before a retry. Default: an hour, or `retryDelayMs` if that is longer. */
  readonly maxRetryDelayMs?: number | undefined;
  /** Aborts the `signal` of an attempt after this long. By default, there is no limit. */
  readonly runTimeoutMs?: number | undefined;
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

const DEFAULT_RETRY_DELAY_MS = 10_000;
const DEFAULT_MAX_RETRY_DELAY_MS = 3_600_000;

export async function schedule(
  context: JobContext,
  { name, cron, work }: Pick<Job, "name" | "work"> & { readonly cron: string },
  { timeZone = "UTC", catchUp = false, ttlMs = DEFAULT_TTL_MS, signal, ...limits }: ScheduleOptions,
): Promise<ScheduledJob> {
  const { calls } = context;
  const start = calls.clock.wallMs();
  const ticks = await parseTicks(cron, timeZone, start);
  const misreading = misreadingOf(ticks);
  if (misreading !== null) throw invalid(`job "${name}" would run at the wrong time, because ${misreading}`);
  if (JOB_KEY_SUFFIX.test(name))
    throw invalid(`job "${name}" would share its key with the job "${name.replace(JOB_KEY_SUFFIX, "")}": give it another name`);
  calls.check(signal);
  // Even inside a `once` function, the job would be stopped before its first run.
  calls.drain.check();
  // Nothing awaits between this check and the start of the loop, so only one of two concurrent calls passes it.
  if (!context.replacesByName && context.jobLoops.get(name)?.job.signal.aborted === false)
    throw invalid(`job "${name}" is already scheduled on this store: stop that job first, or use another name`);
  const stopped = new AbortController();
  const any = link(stopped.signal, signal, calls.drain.signal);
  const reports = new JobReports(calls.log, name);
  const owner = signal !== undefined && context.callers.signals.has(signal) ? signal : undefined;
  const job = { ...limitsOf(limits), name, ticks, catchUp, ttlMs, work, signal: any.signal, owner, reports };
  const names = currentNames();
  // The runs outlive the request that has scheduled the job, and others can request them.
  const ended = detached(() =>
    withNames(names, () => runLoop(context, new JobLoop(context, job, start)).finally(any[Symbol.dispose])),
  );
  const stop = (): Promise<void> => {
    stopped.abort(new StoreError("aborted", `job "${name}" was stopped`, { outcome: "unknown" }));
    return ended;
  };
  return { stop, [Symbol.asyncDispose]: stop };
}

function limitsOf({
  retries = 0,
  retryDelayMs = DEFAULT_RETRY_DELAY_MS,
  maxRetryDelayMs = Math.max(retryDelayMs, DEFAULT_MAX_RETRY_DELAY_MS),
  runTimeoutMs,
}: ScheduleOptions): RetryPolicy & Pick<Job, "runTimeoutMs"> {
  return { retries, retryDelayMs, maxRetryDelayMs, runTimeoutMs };
}

async function runLoop({ calls, jobLoops }: JobContext, loop: JobLoop): Promise<void> {
  const { name } = loop.job;
  using _running = calls.drain.enter(`job "${name}"`);
  jobLoops.get(name)?.retireFor(loop);
  jobLoops.set(name, loop);
  await loop.run();
  if (jobLoops.get(name) === loop) jobLoops.delete(name);
}
