/**
 * Announces the jobs that this process has scheduled. Runs do not depend on it: it serves those who list, request or remove jobs.
 * All announcements share one lease, so that an idle job causes no traffic.
 */

import { once } from "node:events";
import { detached } from "@quorate/raft/internal";
import { deleteOp, JobKey, type JobProcess, putOp, type TxnRequest, wasCreatedAt } from "../../protocol/index.js";
import { hasCode, isRefusal } from "../basics/errors.js";
import { link, untilAborted } from "../basics/signals.js";
import type { Calls, RequestOptions } from "../calls/calls.js";
import { txn } from "../data/kv.js";
import type { Lease, Leases } from "../data/lease.js";
import { emptyTotals } from "./history.js";
import { type Job, runnerName } from "./job.js";
import { jobKey, jsonBytes } from "./records.js";

/** How long a process that has died is still listed. */
export const PRESENCE_TTL_MS = 30_000;
const RETRY_MS = 1000;
const REFUSED_RETRY_MS = 10_000;

export class Presence {
  readonly #calls: Calls;
  readonly #leases: Leases;
  #lease: Lease | null = null;
  #grant: Promise<Lease> | null = null;
  #activeCount = 0;
  /** Numbers the keys, so that a job and its replacement have one each. */
  #totalCount = 0;
  /** The jobs' first attempts that have not ended. */
  readonly #firstAttempts = new Set<Promise<unknown>>();

  constructor(calls: Calls, leases: Leases) {
    this.#calls = calls;
    this.#leases = leases;
  }

  /** Runs until the signal is aborted, and then withdraws the announcement. Never rejects. */
  async announce(job: Job, signal: AbortSignal): Promise<void> {
    const calls = this.#calls;
    const number = ++this.#totalCount;
    const since = calls.clock.wallMs();
    const keyUnder = ({ id }: Lease): Uint8Array => jobKey(job.name, `${JobKey.process}${id.toString(16)}-${number}`);
    let unanswered = 0;
    const register = async (): Promise<Lease> => {
      const lease = await untilAborted(this.#currentLease(), signal, () => calls.check(signal));
      const request = registration(job, keyUnder(lease), lease, since);
      await txn(calls, request, "repeatable", {
        signal,
        onSend: () => {
          unanswered += 1;
        },
      }).catch((error: unknown) => {
        if (hasCode(error, "lost")) void lease.release();
        throw error;
      });
      unanswered -= 1;
      return lease;
    };
    this.#activeCount += 1;
    for (let isFirst = true; !signal.aborted; isFirst = false) {
      const registered = register();
      if (isFirst) this.#noteFirstAttempt(registered);
      try {
        using either = link(signal, (await registered).ended);
        if (!either.signal.aborted) await once(either.signal, "abort");
      } catch (error) {
        // The job's loop needs the same cluster and permission, and reports their absence.
        await calls.pause(isRefusal(error) ? REFUSED_RETRY_MS : RETRY_MS, signal);
      }
    }
    this.#activeCount -= 1;
    const lease = this.#lease;
    if (lease === null) return;
    // A request in flight could write the key again, unless its lease is gone. The other jobs then move to a new lease.
    const mayKeepLease = this.#activeCount > 0 && unanswered === 0 && !calls.drain.signal.aborted;
    const withdrawn = mayKeepLease
      ? txn(calls, { success: [deleteOp({ key: keyUnder(lease) })] }, "repeatable").catch(() => lease.release())
      : lease.release();
    // `removeJob` may follow `stop` at once, so this waits for the withdrawal, but not through an outage. `close` waits by itself.
    if (!calls.drain.signal.aborted) await calls.waitFor(withdrawn, RETRY_MS);
  }

  /** `schedule` does not wait for the cluster, but a call that follows it on the same store must find the job. */
  async untilAnnounced({ signal, timeoutMs = RETRY_MS }: RequestOptions): Promise<void> {
    if (this.#firstAttempts.size > 0)
      await this.#calls.waitFor(Promise.all(this.#firstAttempts), Math.min(timeoutMs, RETRY_MS), signal);
  }

  #noteFirstAttempt(registered: Promise<unknown>): void {
    const ended: Promise<unknown> = Promise.allSettled([registered]).then(() => this.#firstAttempts.delete(ended));
    this.#firstAttempts.add(ended);
  }

  async #currentLease(): Promise<Lease> {
    if (this.#lease?.isOver === false) return this.#lease;
    this.#grant ??= detached(() => this.#grantLease()).finally(() => {
      this.#grant = null;
    });
    return await this.#grant;
  }

  async #grantLease(): Promise<Lease> {
    // The old lease may be lost only by this process's clock, and would then list each job twice.
    void this.#lease?.release();
    const lease = await this.#leases.grant({ ttlMs: PRESENCE_TTL_MS, signal: this.#calls.drain.signal });
    this.#lease = lease;
    if (this.#activeCount === 0) void lease.release();
    return lease;
  }
}

function registration({ name, ticks }: Job, key: Uint8Array, lease: Lease, since: number): TxnRequest {
  const process: JobProcess = {
    runner: runnerName(),
    cron: ticks.cron,
    timeZone: ticks.timeZone,
    since: new Date(since).toISOString(),
  };
  const own = putOp({ key, value: jsonBytes(process), lease: lease.id });
  // The totals say when the first tick is due, so that a job that never runs is noticed too.
  const first = ticks.after(since);
  const totals = jsonBytes(emptyTotals(ticks, first === null ? null : new Date(first).toISOString()));
  const totalsKey = jobKey(name, JobKey.totals);
  return { compare: [wasCreatedAt(totalsKey, 0)], success: [own, putOp({ key: totalsKey, value: totals })], failure: [own] };
}
