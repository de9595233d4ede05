/** Runs a job's function for a claimed attempt, and records how it ended. */
import { getEventListeners } from "node:events";
import { isAtRevision, type JobRecord, putOp } from "../../protocol/index.js";
import { messageOf, StoreError } from "../basics/errors.js";
import { checkClockOnRead, exposeSignal } from "../basics/expiry.js";
import { createController, linkUntilAborted } from "../basics/signals.js";
import type { Calls } from "../calls/calls.js";
import { type Drain, isInterruption } from "../calls/drain.js";
import { txn } from "../data/kv.js";
import type { Claimed } from "./claim-run.js";
import { archive } from "./history.js";
import type { Job } from "./job.js";
import { jobKey, jsonBytes } from "./records.js";
import { retryAfterShutdown, retryAtAfter } from "./retries.js";

const MAX_ERROR_LENGTH = 1000;
/** How long a run that was stopped tries to record its end. */
const FINISH_MS = 2000;

type End = { readonly state: "succeeded" } | { readonly state: "failed" | "timedOut" | "interrupted"; readonly reason: unknown };

/** Resolves with the record as far as it is known to be stored. */
export async function runClaimed(calls: Calls, job: Job, claimed: Claimed): Promise<JobRecord> {
  const { claim, record } = claimed;
  try {
    const end = await execute(calls.drain, job, claimed);
    const ended = endedRecord(job, record, end);
    if (end.state === "interrupted") job.reports.interrupted(ended, end.reason);
    else if (end.state !== "succeeded") job.reports.failed(ended, end.reason);
    return (await recordEnd(calls, job, claimed, ended)) ? ended : record;
  } finally {
    await claim.release();
  }
}

async function execute(drain: Drain, job: Job, { claim, record }: Claimed): Promise<End> {
  using timeout = startTimeout(job, record);
  const stop = checkClockOnRead(linkUntilAborted(claim.ended, job.signal, timeout?.signal));
  const { watchCount } = drain;
  let hasHeard = false;
  const signal = observed(stop, () => {
    hasHeard = true;
  });
  try {
    await job.work({
      tick: new Date(record.manualTick ?? record.tick),
      attempt: record.attempt ?? 1,
      isManual: record.manualTick !== undefined,
      get signal() {
        exposeSignal(stop);
        return signal;
      },
      get lost() {
        return exposeSignal(claim.ended);
      },
      token: claim.token,
      check() {
        claim.check();
        if (drain.signal.aborted || timeout?.signal.aborted === true) signal.throwIfAborted();
      },
    });
    // A function that never heard the request to stop has done all of its work.
    const hasLostWatch = drain.signal.aborted && drain.watchCount !== watchCount;
    if (!claim.isOver && !hasHeard && !hasLostWatch) return { state: "succeeded" };
  } catch (error) {
    if (!isInterruption(error, stop)) return { state: "failed", reason: error };
  }
  if (timeout?.signal.aborted === true && stop.reason === timeout.signal.reason)
    return { state: "timedOut", reason: stop.reason };
  return { state: "interrupted", reason: claim.isOver ? claim.ended.reason : stop.reason };
}

function endedRecord(job: Job, record: JobRecord, end: End): JobRecord {
  const now = job.clock.wallMs();
  const ended = { ...record, state: end.state, finishedAt: new Date(now).toISOString(), retryAt: undefined };
  if (end.state === "succeeded") return ended;
  // A shutdown can also make the function fail, for example by closing its database pool.
  const isShutdown = job.signal.aborted && end.state !== "timedOut";
  const retry = isShutdown ? retryAfterShutdown(job, record, now) : { retryAt: retryAtAfter(job, record, now) };
  // An error's `message` can be set to anything.
  return { ...ended, ...retry, error: messageOf(messageOf(end.reason)).slice(0, MAX_ERROR_LENGTH) };
}

/** A timeout only asks the function to stop. The run keeps its lease until then, because the next attempt must not overlap it. */
function startTimeout({ runTimeoutMs, reports, clock }: Job, record: JobRecord): (Disposable & { signal: AbortSignal }) | null {
  if (runTimeoutMs === undefined) return null;
  const controller = createController();
  const cancel = clock.setTimer(runTimeoutMs, () => {
    reports.timedOut(record, runTimeoutMs);
    controller.abort(new StoreError("timeout", `it took longer than ${runTimeoutMs} ms`, { outcome: "unknown" }));
  });
  return { signal: controller.signal, [Symbol.dispose]: cancel };
}

/** Returns a copy of the signal. Calls `onHeard` if its abort reaches anyone, or if its user finds it aborted. */
function observed(source: AbortSignal, onHeard: () => void): AbortSignal {
  const controller = createController();
  const abort = (): void => {
    if (hasObservers(controller.signal)) onHeard();
    controller.abort(source.reason);
  };
  const isAborted = (): boolean => {
    if (source.aborted) onHeard();
    return source.aborted;
  };
  if (source.aborted) abort();
  else source.addEventListener("abort", abort, { once: true });
  return Object.defineProperties(controller.signal, {
    aborted: { get: isAborted },
    throwIfAborted: {
      value(): void {
        if (isAborted()) throw source.reason;
      },
    },
  });
}

/** `AbortSignal.any` adds no listener. Node.js keeps the signals that it derives in a private property of their source. */
function hasObservers(signal: AbortSignal): boolean {
  const hasDerived = Object.getOwnPropertySymbols(signal).some(({ description }) => description === "kDependantSignals");
  return hasDerived || getEventListeners(signal, "abort").length > 0;
}

/**
 * Keeps trying for as long as the run holds its lease. If it fails, the record stays `running` without the run's key. Readers
 * report that as interrupted, so even a successful attempt is then retried.
 */
async function recordEnd(calls: Calls, job: Job, { claim, totals }: Claimed, record: JobRecord): Promise<boolean> {
  const key = jobKey(job.name);
  const request = {
    compare: [isAtRevision(key, claim.token)],
    success: [putOp({ key, value: jsonBytes(record) }), ...archive(job.name, totals, record).writes],
  };
  const isStopped = (): boolean => job.signal.aborted || claim.isOver;
  for (;;) {
    const options = isStopped() ? { timeoutMs: FINISH_MS, whileClosing: true } : {};
    try {
      return (await txn(calls, request, "repeatable", options)).response.succeeded;
    } catch (error) {
      if (isStopped() || !(error instanceof StoreError && error.retry === "now")) return false;
    }
  }
}
