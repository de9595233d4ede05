/**
 * When a run is attempted again. The process that starts an attempt decides whether another one may follow, and writes that to the
 * record. Every other process obeys the record rather than its own options, so a deployment that edits them strands no run.
 */
import type { JobRecord } from "../../protocol/index.js";

export interface RetryPolicy {
  readonly retries: number;
  readonly retryDelayMs: number;
  readonly maxRetryDelayMs: number;
}

/** A run that itself makes its process shut down must not block the later ticks forever. */
const MAX_SHUTDOWNS = 10;

type Attempt = Pick<JobRecord, "attempt" | "shutdowns">;

/** When the attempt after this one is due. Returns undefined if this one is the last. */
export function retryAtAfter(
  { retries, retryDelayMs, maxRetryDelayMs }: RetryPolicy,
  { attempt = 1, shutdowns = 0 }: Attempt,
  now: number,
): string | undefined {
  const failures = attempt - shutdowns;
  if (failures > retries) return undefined;
  return new Date(now + Math.min(retryDelayMs * 2 ** (failures - 1), maxRetryDelayMs)).toISOString();
}

/** An attempt that a shutdown has cut short uses up no retry, so that a deployment during the last one does not drop the tick. */
export function retryAfterShutdown(policy: RetryPolicy, run: Attempt, now: number): Pick<JobRecord, "retryAt" | "shutdowns"> {
  const { shutdowns = 0 } = run;
  if (policy.retries === 0 || shutdowns >= MAX_SHUTDOWNS) return { retryAt: retryAtAfter(policy, run, now) };
  return { retryAt: retryAtAfter(policy, { attempt: 1 }, now), shutdowns: shutdowns + 1 };
}

/** Never exceeds the delay itself, so a record from a clock that was ahead cannot postpone the attempt. */
export function msUntilRetry({ retryAt, finishedAt, startedAt }: JobRecord, now: number): number {
  const due = Date.parse(retryAt ?? "");
  return Math.max(0, Math.min(due - now, due - Date.parse(finishedAt ?? startedAt))) || 0;
}
