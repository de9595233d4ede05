/**
 * The keys of a scheduled job, and their values, which are JSON. docs/reference/key-layout.md lists the keys. They are stored data,
 * so later versions must keep reading them. Times are in ISO 8601 format, by the clock of the process that wrote them.
 *
 * Release 0.3.0 reads only the `JobRecord`, and replaces it whole. Whatever must outlast one run therefore has a key of its own.
 */

/** What follows `_quorate/jobs/<name>` in each key. All keys share that prefix, so that one permission covers them. */
export const JobKey = {
  /** The `JobRecord`. */
  record: "",
  /** The `JobSchedule` of a job that catches up. */
  schedule: "/@schedule",
  /** The `JobTotals`. */
  totals: "/@totals",
  /** A `JobRequest`, attached to the lease of its sender. */
  request: "/@request",
  /** The `JobPause`, once the job has been paused. */
  pause: "/@pause",
  /** Followed by a lease ID and a number: a `JobProcess`, attached to that lease. */
  process: "/@process-",
  /** Followed by a slot: a `PastRun`. */
  history: "/@history-",
} as const;

/** Matches the end of any key but the record and the key of a run. */
export const JOB_KEY_SUFFIX = /\/@(schedule|totals|request|pause|(process|history)-[^/]*)$/;

export const RUN_RESULTS = ["succeeded", "failed", "timedOut", "interrupted"] as const;
export type RunResult = (typeof RUN_RESULTS)[number];

export interface JobPattern {
  readonly cron: string;
  readonly timeZone: string;
}

/** What the record and the history both say about one attempt. */
export interface RunFields {
  /** The time for which the run was scheduled. */
  readonly tick: string;
  /** The host name and process ID. */
  readonly runner: string;
  readonly state: "running" | RunResult;
  readonly startedAt: string;
  readonly finishedAt?: string | undefined;
  /** Why the run did not succeed. */
  readonly error?: string | undefined;
  /** Starts at 1. Release 0.3.0 omits it. */
  readonly attempt?: number | undefined;
  /** Set if the run was started by hand. `tick` then only marks how far the schedule has advanced, and the function gets this. */
  readonly manualTick?: string | undefined;
  /** The ID of the request that started this attempt or an earlier one of the same run. */
  readonly requestId?: string | undefined;
  /** Set on a first attempt if the ticks from this one up to its own did not run. */
  readonly skippedFrom?: string | undefined;
}

/** The last run of a scheduled job. */
export interface JobRecord extends JobPattern, RunFields {
  /** The tick after it, or null if the pattern has no more. */
  readonly nextTick: string | null;
  /** The run's lease ID in hexadecimal. If the state is `running` but the key with this ID is gone, the run was interrupted. */
  readonly lease: string;
  /** Intervals that contain every tick that has been claimed. Release 0.3.0 omits them. */
  readonly claimed?: readonly (readonly [first: string, last: string])[] | undefined;
  /** When the next attempt is due. While the state is `running`, it applies if the run turns out to be dead. */
  readonly retryAt?: string | undefined;
  /** How many attempts of this run were cut short by a shutdown, and so have used up no retry. */
  readonly shutdowns?: number | undefined;
  /** The job was removed. The record remains for a while, only to keep its tick from running again. */
  readonly removed?: true;
}

/** An attempt that has ended. */
export interface PastRun extends RunFields {
  /** Counts the job's attempts, and so orders them even if clocks differ. */
  readonly number: number;
}

/** The schedule that has been in force since a point in time. */
export interface JobSchedule extends JobPattern {
  readonly since: string;
}

/** The times from the first up to, but not including, the second. */
export type Period = readonly [from: string, until: string];

/** The sum of all attempts that have entered the history. */
export interface JobTotals extends JobPattern {
  readonly counts: Readonly<Record<RunResult, number>>;
  /** The number and total duration of the attempts that recorded their end. */
  readonly timedCount: number;
  readonly durationMs: number;
  readonly lastSuccessAt: string | null;
  /** The first tick that no successful scheduled run has followed, or null if the pattern has no more. */
  readonly dueAt: string | null;
  /** The ticks up to this time need no further run. If it is missing or outdated, `lastSuccessAt` applies. */
  readonly coveredUntil?: string | undefined;
  /** The value of `lastSuccessAt` when `coveredUntil` was written. */
  readonly coveredAsOf?: string | null | undefined;
  /** Periods in which every tick has succeeded in a manual run, oldest first. Earlier releases copy the field without adding to it. */
  readonly backfilled?: readonly Period[] | undefined;
  /** The `runIdOf` the last attempt that is included. */
  readonly lastRunId: string | null;
}

/** Asks any process that has scheduled the job to run it now. */
export interface JobRequest {
  readonly id: string;
  readonly tick?: string | undefined;
}

/** A process that has scheduled the job. */
export interface JobProcess extends JobPattern {
  readonly runner: string;
  /** When it scheduled the job. Release 0.4.0 omits it, and ignores pauses. */
  readonly since?: string | undefined;
}

/** The latest pause. It is kept after the job was resumed, so that no process catches up on its ticks. */
export interface JobPause {
  readonly pausedAt: string;
  readonly resumedAt?: string | undefined;
}

export function isInForce(pause: JobPause | null): pause is JobPause {
  return pause !== null && pause.resumedAt === undefined;
}

/** Identifies an attempt. The lease alone does not, because a process reuses its leases. */
export function runIdOf({ tick, lease, startedAt, attempt, requestId }: JobRecord): string {
  return [tick, lease, startedAt, attempt, requestId].join(" ");
}

const TIME = /^\d{4}-(0[1-9]|1[0-2])-(0[1-9]|[12]\d|3[01])T([01]\d|2[0-3]):[0-5]\d:[0-5]\d\.\d{3}Z$/;

type Check = (value: unknown) => boolean;
type Checks = Readonly<Record<string, Check>>;

const isText = (value: unknown): value is string => typeof value === "string";
const isCount: Check = (value) => Number.isSafeInteger(value) && (value as number) >= 0;
const isTimeOrNull: Check = (value) => value === null || isJobTime(value);
const isPeriod: Check = (value) => Array.isArray(value) && value.length === 2 && value.every(isJobTime);

export function isJobTime(value: unknown): boolean {
  return isText(value) && TIME.test(value);
}

/**
 * Any client can write these keys. The parser returns null if a required field is invalid, and drops an invalid optional field,
 * because discarding a record would let its tick run again.
 */
function parser<Value>(required: Checks, optional: Checks = {}): (text: string) => Value | null {
  return (text) => {
    try {
      const value = JSON.parse(text) as Record<string, unknown>;
      if (!Object.entries(required).every(([field, isValid]) => isValid(value[field]))) return null;
      for (const [field, isValid] of Object.entries(optional)) if (!isValid(value[field])) delete value[field];
      return value as Value;
    } catch {
      return null;
    }
  };
}

const PATTERN = { cron: isText, timeZone: isText };
const RUN = { tick: isJobTime, runner: isText, state: isText, startedAt: isText };
const RUN_DETAILS = {
  finishedAt: isJobTime,
  error: isText,
  attempt: isCount,
  manualTick: isJobTime,
  requestId: isText,
  skippedFrom: isJobTime,
};

export const parseJobRecord = parser<JobRecord>(
  { ...PATTERN, ...RUN, lease: isText },
  { ...RUN_DETAILS, retryAt: isJobTime, shutdowns: isCount },
);
export const parsePastRun = parser<PastRun>({ ...RUN, number: isCount }, RUN_DETAILS);
export const parseJobSchedule = parser<JobSchedule>({ ...PATTERN, since: isJobTime });
export const parseJobRequest = parser<JobRequest>({ id: isText }, { tick: isJobTime });
export const parseJobProcess = parser<JobProcess>({ ...PATTERN, runner: isText }, { since: isJobTime });
export const parseJobPause = parser<JobPause>({ pausedAt: isJobTime }, { resumedAt: isJobTime });
export const parseJobTotals = parser<JobTotals>(
  {
    ...PATTERN,
    counts: (counts) => RUN_RESULTS.every((result) => isCount((counts as JobTotals["counts"])[result])),
    timedCount: isCount,
    durationMs: isCount,
    lastSuccessAt: isTimeOrNull,
    dueAt: isTimeOrNull,
  },
  { coveredUntil: isJobTime, backfilled: (periods) => Array.isArray(periods) && periods.every(isPeriod) },
);
