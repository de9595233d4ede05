/** Runs a job's function for a claimed attempt, and records how it ended. */
import { hasValue, isAtRevision, type JobRecord, putOp, type RunResult } from "../../protocol/index.js";
import type { Clock } from "../basics/clock.js";
import { hasCode, StoreError } from "../basics/errors.js";
import type { Linked } from "../basics/signals.js";
import type { LockContext } from "../coordination/context.js";
import { recordResult } from "../coordination/record-result.js";
import { type End, Work } from "../coordination/work.js";
import { endedRecord } from "./attempts.js";
import type { Claimed } from "./claims.js";
import { archive } from "./history.js";
import type { Job } from "./job.js";
import { jobKey, jsonBytes } from "./records.js";

/** Neither promise rejects. */
export interface Run {
  /** Resolves when the function has ended. */
  readonly ended: Promise<unknown>;
  /** Resolves when its result is stored or cannot be stored, and its claim is released. */
  readonly recorded: Promise<void>;
}

export function startRun(context: LockContext, job: Job, claimed: Claimed): Run {
  const running = context.calls.drain.enter(`job "${job.name}"`);
  const ended = execute(context, job, claimed);
  const recorded = ended.then((end) => recordEnd(context, job, claimed, end)).finally(() => running[Symbol.dispose]());
  return { ended, recorded };
}

async function execute(context: LockContext, job: Job, { claim, record }: Claimed): Promise<End<unknown>> {
  const { clock } = context.calls;
  using timeout = startTimeout(clock, job, record);
  const work = new Work(context, claim, {
    label: `job "${job.name}"`,
    timeout: timeout?.signal,
    request: job.signal,
    owner: job.owner,
  });
  const run = work.argument({
    tick: new Date(record.manualTick ?? record.tick),
    attempt: record.attempt ?? 1,
    isManual: record.manualTick !== undefined,
  });
  const body = (): unknown => job.work(run);
  return await work.run(() => (clock.runJob === undefined ? body() : clock.runJob(job.name, body)));
}

/** A timeout only asks the function to stop. The run keeps its lease until then, because the next attempt must not overlap it. */
function startTimeout(clock: Clock, { runTimeoutMs, reports }: Job, record: JobRecord): Linked | null {
  if (runTimeoutMs === undefined) return null;
  const controller = new AbortController();
  const cancel = clock.setTimer(runTimeoutMs, () => {
    reports.timedOut(record, runTimeoutMs);
    controller.abort(new StoreError("timeout", `it took longer than ${runTimeoutMs} ms`, { outcome: "unknown" }));
  });
  return { signal: controller.signal, [Symbol.dispose]: cancel };
}

function resultOf(end: End<unknown>): { readonly state: RunResult; readonly reason?: unknown } {
  if (end.is === "finished") return { state: "succeeded" };
  if (end.is === "failed") return { state: "failed", reason: end.error };
  return { state: hasCode(end.reason, "timeout") ? "timedOut" : "interrupted", reason: end.reason };
}

/** Until this succeeds, the record stays `running`. Once the lease is gone too, other processes take the run for dead. */
async function recordEnd({ calls }: LockContext, job: Job, { claim, record, totals }: Claimed, end: End<unknown>): Promise<void> {
  await using _claim = { [Symbol.asyncDispose]: () => claim.release() };
  const { state, reason } = resultOf(end);
  const ended = endedRecord(job, record, { state, reason, isStopping: job.signal.aborted }, calls.clock.wallMs());
  if (state === "interrupted") job.reports.interrupted(ended, reason, "result" in end);
  else if (state !== "succeeded") job.reports.failed(ended, reason);
  const key = jobKey(job.name);
  const request = {
    // A cluster that was restored from a backup uses the same revisions again.
    compare: [isAtRevision(key, claim.token), hasValue(key, jsonBytes(record))],
    success: [putOp({ key, value: jsonBytes(ended) }), ...archive(job, totals, ended).writes],
  };
  await recordResult(calls, request, state === "succeeded").catch((error: unknown) => job.reports.unrecorded(ended, error));
}
