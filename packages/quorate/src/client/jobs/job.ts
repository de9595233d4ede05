/** A job as one process has scheduled it. */
import { hostname } from "node:os";
import type { Clock } from "../basics/clock.js";
import type { Ticks } from "./cron.js";
import type { JobReports } from "./reports.js";
import type { RetryPolicy } from "./retries.js";

/** The argument of the function passed to `store.schedule`. */
export interface JobRun {
  /**
   * The time for which this run was scheduled or requested. It is the same in every process and for every attempt, so it can serve
   * as an idempotency key.
   */
  readonly tick: Date;
  /** 1 for the first attempt, 2 for the first retry, and so on. */
  readonly attempt: number;
  /** Whether `runJob`, the command line or the console started this run. */
  readonly isManual: boolean;
  /**
   * Aborted when the run should stop. The `code` of its reason is `closed` if the store is closing, `aborted` after `stop()`, or
   * `timeout` after `runTimeoutMs`. In these cases, no other run starts until the function returns. The code is `lost` if `lost`
   * was aborted first.
   */
  readonly signal: AbortSignal;
  /** Aborted before another process can start a run, as measured by this process's clock. */
  readonly lost: AbortSignal;
  /** A fencing token, greater than the token of every earlier run. */
  readonly token: number;
  /** Throws if another process may have started a run, if the run has timed out, or if the store is closing. */
  check(): void;
}

export interface Job extends RetryPolicy {
  readonly name: string;
  readonly ticks: Ticks;
  readonly clock: Clock;
  readonly catchUp: boolean;
  readonly ttlMs: number;
  readonly runTimeoutMs: number | undefined;
  readonly work: (run: JobRun) => unknown;
  /** Aborted when the job is stopped or the store starts to close. */
  readonly signal: AbortSignal;
  readonly reports: JobReports;
  /**
   * The claims that this process has sent, but under which it has not started the function. Only this process knows that such a
   * tick has not run, so it claims the tick again. Otherwise, an outage that begins during a claim would drop the tick.
   */
  readonly unstarted: string[];
}

/** Names this process in a job's keys. */
export function runnerName(): string {
  return `${hostname()} ${process.pid}`;
}
