/** `store.schedule`: validates the arguments, and starts the job's loop. */
import { detached } from "@quorate/raft/internal";
import { JOB_KEY_SUFFIX } from "../../protocol/index.js";
import { StoreError } from "../basics/errors.js";
import { link } from "../basics/signals.js";
import { currentNames, withNames } from "../calls/tracing.js";
import { DEFAULT_TTL_MS } from "../data/lease.js";
import type { RetryPolicy } from "./attempts.js";
import type { JobContext } from "./context.js";
import { isSamePattern, parseTicks } from "./cron.js";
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
  calls.check(signal);
  // Even inside a `once` function, the job would be stopped before its first run.
  calls.drain.check();
  const stopped = new AbortController();
  const any = link(stopped.signal, signal, calls.drain.signal);
  const reports = new JobReports(calls.log, name);
  reports.doubtSchedule(ticks, start);
  if (JOB_KEY_SUFFIX.test(name))
    calls.log.warnOnce(`job "${name}" shares its key with the job "${name.replace(JOB_KEY_SUFFIX, "")}": give it another name`);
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

async function runLoop({ calls, jobLoops, replacesByName }: JobContext, loop: JobLoop): Promise<void> {
  const { name, ticks, reports, signal } = loop.job;
  using _running = calls.drain.enter(`job "${name}"`);
  const loops = jobLoops.get(name) ?? [];
  const others = loops.filter(({ job }) => !job.signal.aborted);
  if (replacesByName) for (const other of others) other.retireFor(loop);
  else if (others.length > 0) reports.scheduledTwice(others.every(({ job }) => isSamePattern(job.ticks, ticks)));
  // What each loop is responsible for depends on the others.
  const wakeAll = (): void => {
    for (const each of loops) each.wake();
  };
  jobLoops.set(name, loops);
  loops.push(loop);
  signal.addEventListener("abort", wakeAll);
  wakeAll();
  await loop.run();
  loops.splice(loops.indexOf(loop), 1);
  wakeAll();
  if (loops.length === 0) jobLoops.delete(name);
}
