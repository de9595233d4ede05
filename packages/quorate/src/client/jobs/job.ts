/** A job as one process has scheduled it. */
import { hostname } from "node:os";
import type { Held } from "../coordination/work.js";
import type { RetryPolicy } from "./attempts.js";
import type { Ticks } from "./cron.js";
import type { JobReports } from "./reports.js";

/** The argument of the function passed to `store.schedule`. */
export interface JobRun extends Held {
  /**
   * The time for which this run was scheduled or requested. It is the same in every process and for every attempt. A manual run
   * gets the current time by default, so derive idempotency keys from its day or month, not from the whole timestamp.
   */
  readonly tick: Date;
  /** 1 for the first attempt, 2 for the first retry, and so on. */
  readonly attempt: number;
  /** Whether `runJob`, the command line or the console started this run. */
  readonly isManual: boolean;
}

/** The options that the scheduler's decisions depend on. */
export interface Policy extends RetryPolicy {
  readonly ticks: Ticks;
  readonly catchUp: boolean;
  readonly ttlMs: number;
}

export interface Job extends Policy {
  readonly name: string;
  readonly runTimeoutMs: number | undefined;
  readonly work: (run: JobRun) => unknown;
  /** Aborted when the job is stopped or the store starts to close. */
  readonly signal: AbortSignal;
  /** The `signal` option, if it is the signal of a leader or of other work. */
  readonly owner?: AbortSignal | undefined;
  readonly reports: JobReports;
}

/** Names this process in a job's keys. */
export function runnerName(): string {
  return `${hostname()} ${process.pid}`;
}
