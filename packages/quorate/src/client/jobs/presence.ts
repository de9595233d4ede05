/** Announces that this process has scheduled a job. Runs do not depend on it: it serves those who list, request or remove jobs. */
import { once } from "node:events";
import { JobKey, type JobProcess, putOp, wasCreatedAt } from "../../protocol/index.js";
import { isRefusal } from "../basics/errors.js";
import { link } from "../basics/signals.js";
import type { Calls, RequestOptions } from "../calls/calls.js";
import type { LockContext } from "../coordination/context.js";
import { txn } from "../data/kv.js";
import type { Lease } from "../data/lease.js";
import { emptyTotals } from "./history.js";
import { type Job, runnerName } from "./job.js";
import { jobKey, jsonBytes } from "./records.js";

/** How long a process that has died is still listed. */
export const PRESENCE_TTL_MS = 30_000;
const RETRY_MS = 1000;
const REFUSED_RETRY_MS = 10_000;

/** Runs until the signal is aborted, and then withdraws the announcement. Never rejects. `onTried` follows each attempt. */
export async function announce(context: LockContext, job: Job, signal: AbortSignal, onTried: () => void): Promise<void> {
  const { calls, leases } = context;
  while (!signal.aborted) {
    let lease: Lease | undefined;
    try {
      lease = await leases.grant({ signal, ttlMs: PRESENCE_TTL_MS });
      await register(calls, job, lease, signal);
      onTried();
      using either = link(signal, lease.ended);
      if (!either.signal.aborted) await once(either.signal, "abort");
    } catch (error) {
      // The timer needs the same cluster and permission, and reports their absence.
      onTried();
      await calls.pause(isRefusal(error) ? REFUSED_RETRY_MS : RETRY_MS, signal);
    }
    // `removeJob` may follow `stop` at once, so this waits for the release, but not through an outage. `close` waits by itself.
    const released = new AbortController();
    void Promise.resolve(lease?.release()).then(() => released.abort());
    if (signal.aborted && !calls.drain.signal.aborted) await calls.pause(RETRY_MS, released.signal);
  }
}

async function register(calls: Calls, { name, ticks }: Job, lease: Lease, signal: AbortSignal): Promise<void> {
  const process: JobProcess = { runner: runnerName(), cron: ticks.cron, timeZone: ticks.timeZone };
  const own = putOp({ key: jobKey(name, JobKey.process + lease.id.toString(16)), value: jsonBytes(process), lease: lease.id });
  // The totals say when the first tick is due, so that a job that never runs is noticed too.
  const first = ticks.after(calls.clock.wallMs());
  const totals = emptyTotals(ticks, first === null ? null : new Date(first).toISOString());
  const key = jobKey(name, JobKey.totals);
  const request = { compare: [wasCreatedAt(key, 0)], success: [own, putOp({ key, value: jsonBytes(totals) })], failure: [own] };
  await txn(calls, request, "repeatable", { signal });
}

/** `schedule` does not wait for the cluster, but a call that follows it on the same store must find the job. */
export async function untilAnnounced({ calls, jobTimers }: LockContext, { signal, timeoutMs }: RequestOptions): Promise<void> {
  const waitMs = Math.min(timeoutMs ?? RETRY_MS, RETRY_MS);
  const pending = [...jobTimers.values()].flat().filter(({ announced }) => !announced.aborted);
  await Promise.all(
    pending.map(async ({ announced }) => {
      using either = link(announced, signal);
      await calls.pause(waitMs, either.signal);
    }),
  );
}
