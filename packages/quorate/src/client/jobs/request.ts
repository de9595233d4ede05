/**
 * `store.runJob`. The request is a key that the job's loops watch, and the claim of the run deletes it. The key is attached to
 * this process's lease, so a request that nobody is waiting for cannot start a run later.
 */
import { randomUUID } from "node:crypto";
import {
  deleteOp,
  isInForce,
  isOlderThan,
  JobKey,
  type JobRequest,
  putOp,
  type RunFields,
  type StoredJob,
  wasCreatedAt,
  whyJobDidNotStart,
  whyJobIsBusy,
} from "../../protocol/index.js";
import { StoreError } from "../basics/errors.js";
import { DEFAULT_TIMEOUT_MS, type RequestOptions } from "../calls/calls.js";
import { withOutcome } from "../calls/outcomes.js";
import { txn } from "../data/kv.js";
import { untilChanged } from "../data/watch/until-changed.js";
import type { JobContext } from "./context.js";
import { jobKey, jsonBytes, readJob } from "./records.js";
import { attemptOf, type JobAttempt } from "./status.js";

/** Options of `store.runJob`. `timeoutMs` limits the wait for the run to start. */
export interface RunJobOptions extends RequestOptions {
  /** The `tick` that the function gets, such as that of a run that you want to repeat. Default: the current time. */
  readonly tick?: Date | undefined;
  /** Waits for the run and its retries, and resolves with the last attempt, whether or not it succeeded. Default: false. */
  readonly wait?: boolean | undefined;
}

/** How long a request waits if no process is known, because one may be just starting or reconnecting. */
const GRACE_MS = 1000;
/** The death of a run does not change its record, so it is detected by polling. */
const POLL_MS = 1000;

/** With `asOf`, the request is refused, and can be retried, if the job's record has changed since that revision. */
export async function runJob(context: JobContext, name: string, given: RunJobOptions, asOf?: number): Promise<JobAttempt> {
  const { calls, watches } = context;
  const { tick, wait = false, signal, timeoutMs = DEFAULT_TIMEOUT_MS } = given;
  const options = { signal, timeoutMs };
  const request = { id: randomUUID(), tick: tick?.toISOString() };
  const admission = context.callers.admission();
  using ended = admission.link(signal);
  admission.check();
  await context.presence.untilAnnounced(options);
  if ((await offer(context, name, request, { ...options, asOf }, ended.signal)) === "withdrawn") {
    admission.check();
    throw notStarted(name, (await readJob(calls, name, false, options)).job, request);
  }
  let hasStarted = false;
  try {
    for (;;) {
      const { header, job } = await readJob(calls, name, true, options);
      const runs = job?.runs ?? [];
      const run = latestAttemptOf(request, runs);
      if (run === undefined)
        throw new StoreError("lost", `the run of job "${name}" is not in its history: check its latest runs`);
      hasStarted = true;
      const isOpen = run === runs[0] && job !== null && isActive(job);
      if (!wait || !isOpen) return attemptOf(run);
      await untilChanged(watches, jobKey(name), header, ended.signal, POLL_MS);
      admission.check();
    }
  } catch (error) {
    throw withOutcome(error, hasStarted ? "executed" : "unknown");
  }
}

/** Stores the request, and waits for a process to take it. If none does, withdraws it. */
async function offer(
  { calls, leases, watches, jobLoops }: JobContext,
  name: string,
  request: JobRequest,
  { asOf, ...options }: RequestOptions & { readonly timeoutMs: number; readonly asOf: number | undefined },
  ended: AbortSignal,
): Promise<"gone" | "withdrawn"> {
  const { timeoutMs } = options;
  const { job } = await readJob(calls, name, false, options);
  const busy = busyError(job, request);
  if (busy !== null) throw busy;
  // On a busy machine, this store's own announcement may not have arrived yet.
  const isScheduled = (job?.processes.length ?? 0) > 0 || jobLoops.has(name);
  const deadline = calls.clock.monotonicMs() + (isScheduled ? timeoutMs : Math.min(timeoutMs, GRACE_MS));
  const key = jobKey(name, JobKey.request);
  const lease = await leases.grant(options);
  // During an outage, waiting for the release would outlast the caller's timeout and signal.
  using _release = { [Symbol.dispose]: () => void lease.release() };
  const isCurrent = asOf === undefined ? [] : [isOlderThan(jobKey(name), new Uint8Array(0), asOf)];
  // A repetition could recreate a request that has already been taken, so this is not repeatable.
  const creation = {
    compare: [wasCreatedAt(key, 0), ...isCurrent],
    success: [putOp({ key, value: jsonBytes(request), lease: lease.id })],
  };
  const { header, response } = await txn(calls, creation, "write", options);
  if (!response.succeeded)
    throw new StoreError("refused", `a run of job "${name}" has already been requested: wait for that run`, { retry: "now" });
  try {
    if ((await untilChanged(watches, key, header, ended, deadline - calls.clock.monotonicMs())) === "deleted") return "gone";
    const withdrawal = { compare: [wasCreatedAt(key, header.revision)], success: [deleteOp({ key })] };
    return (await txn(calls, withdrawal, "write")).response.succeeded ? "withdrawn" : "gone";
  } catch (error) {
    throw withOutcome(error, "unknown");
  }
}

/** `runs` are newest first. A later request may have started a retry of this run, which then carries the ID of that request. */
function latestAttemptOf({ id }: JobRequest, runs: readonly RunFields[]): RunFields | undefined {
  let index = runs.findIndex(({ requestId }) => requestId === id);
  while ((runs[index - 1]?.attempt ?? 1) > 1) index -= 1;
  return runs[index];
}

/** Whether the last run is in progress, or will continue by itself. */
function isActive({ record, retryAt, pause }: StoredJob): boolean {
  return record?.state === "running" || (retryAt !== null && !isInForce(pause));
}

function busyError(job: StoredJob | null, { tick }: JobRequest): StoreError | null {
  const busy = job && whyJobIsBusy(job, tick);
  return job === null || busy === null ? null : new StoreError("refused", busy, { retry: isActive(job) ? "now" : "never" });
}

function notStarted(name: string, job: StoredJob | null, request: JobRequest): StoreError {
  const code = (job?.processes.length ?? 0) > 0 ? "timeout" : "refused";
  return busyError(job, request) ?? new StoreError(code, whyJobDidNotStart(name, job));
}
