/**
 * The record of an attempt, at its start and at its end. The process that starts an attempt decides whether another one may
 * follow. Every other process obeys the record rather than its own options, so a deployment that edits them strands no run.
 */
import type { JobPattern, JobRecord, RunResult } from "../../protocol/index.js";
import { describeError } from "../basics/errors.js";

export interface RetryPolicy {
  readonly retries: number;
  readonly retryDelayMs: number;
  readonly maxRetryDelayMs: number;
}

/** A run that itself makes its process shut down must not block the later ticks forever. */
const MAX_SHUTDOWNS = 10;

type Attempt = Pick<JobRecord, "attempt" | "shutdowns">;

export type PlannedRun = Attempt & Pick<JobRecord, "tick" | "nextTick" | "claimed" | "manualTick" | "requestId" | "skippedFrom">;

export function startedRecord(
  policy: RetryPolicy & { readonly ticks: JobPattern },
  run: PlannedRun,
  owner: Pick<JobRecord, "runner" | "lease">,
  now: number,
): JobRecord {
  const { cron, timeZone } = policy.ticks;
  // `run` may be the whole record of an earlier attempt, whose other fields must not carry over.
  const { tick, nextTick, claimed, attempt = 1, shutdowns, manualTick, requestId, skippedFrom } = run;
  const planned = { cron, timeZone, tick, nextTick, claimed, attempt, shutdowns, manualTick, requestId, skippedFrom };
  const startedAt = new Date(now).toISOString();
  return { ...planned, ...owner, state: "running", startedAt, retryAt: retryAtAfter(policy, run, now) };
}

export function endedRecord(
  policy: RetryPolicy,
  record: JobRecord,
  { state, reason, isStopping }: { readonly state: RunResult; readonly reason: unknown; readonly isStopping: boolean },
  now: number,
): JobRecord {
  const ended = { ...record, state, finishedAt: new Date(now).toISOString(), retryAt: undefined };
  if (state === "succeeded") return ended;
  // A shutdown can also make the function fail, for example by closing its database pool.
  const isShutdown = isStopping && state !== "timedOut";
  const retry = isShutdown ? retryAfterShutdown(policy, record, now) : { retryAt: retryAtAfter(policy, record, now) };
  return { ...ended, ...retry, error: describeError(reason) };
}

/** When the attempt after this one is due. Returns undefined if this one is the last. */
function retryAtAfter(
  { retries, retryDelayMs, maxRetryDelayMs }: RetryPolicy,
  { attempt = 1, shutdowns = 0 }: Attempt,
  now: number,
): string | undefined {
  const failures = attempt - shutdowns;
  if (failures > retries) return undefined;
  return new Date(now + Math.min(retryDelayMs * 2 ** (failures - 1), maxRetryDelayMs)).toISOString();
}

/** An attempt that a shutdown has cut short uses up no retry, so that a deployment during the last one does not drop the tick. */
function retryAfterShutdown(policy: RetryPolicy, run: Attempt, now: number): Pick<JobRecord, "retryAt" | "shutdowns"> {
  const { shutdowns = 0 } = run;
  if (policy.retries === 0 || shutdowns >= MAX_SHUTDOWNS) return { retryAt: retryAtAfter(policy, run, now) };
  return { retryAt: retryAtAfter(policy, { attempt: 1 }, now), shutdowns: shutdowns + 1 };
}

/** Never exceeds the delay itself, so a record from a clock that was ahead cannot postpone the attempt. */
export function msUntilRetry({ retryAt, finishedAt, startedAt }: JobRecord, now: number): number {
  const due = Date.parse(retryAt ?? "");
  return Math.max(0, Math.min(due - now, due - Date.parse(finishedAt ?? startedAt))) || 0;
}
