/**
 * Gives one attempt of a scheduled job to at most one process. A process claims the attempt by replacing the job's record with a
 * compare-and-swap. Clocks only decide when a process tries, so no skew can make an attempt run twice.
 */
import {
  asDead,
  deleteOp,
  isAtRevision,
  isInTotals,
  JOBS_PREFIX,
  JobKey,
  type JobRecord,
  type JobTotals,
  putOp,
  rangeOp,
  runIdOf,
  wasCreatedAt,
} from "../../protocol/index.js";
import { Claim } from "../coordination/claim.js";
import type { LockContext } from "../coordination/context.js";
import { keyBytes } from "../data/keys.js";
import { txn } from "../data/kv.js";
import { archive } from "./history.js";
import { type Job, runnerName } from "./job.js";
import { isUnstarted, type Plan, type Planner, type Refused } from "./plans.js";
import { jobKey, jsonBytes, readState, runKey } from "./records.js";
import { retryAtAfter } from "./retries.js";

export interface Claimed {
  readonly is: "claimed";
  readonly claim: Claim;
  readonly record: JobRecord;
  /** They include every earlier attempt. */
  readonly totals: JobTotals | null;
}

/** Forgetting a claim can drop its tick, but never repeat it. */
const MAX_UNSTARTED = 100;

/** The caller must run an attempt that it has claimed. */
export async function claimRun(context: LockContext, job: Job, planner: Planner): Promise<Claimed | Refused> {
  let result = await tryToClaim(context, job, planner);
  // An outage or a pause of this process may have outlasted the lease.
  while (result.is === "claimed" && result.claim.isOver) {
    void result.claim.release();
    result = await tryToClaim(context, job, planner);
  }
  job.unstarted.length = 0;
  return result;
}

async function tryToClaim(context: LockContext, job: Job, planner: Planner): Promise<Claimed | Refused> {
  const { calls, pool } = context;
  const { name, signal, ttlMs, reports } = job;
  const [key, requestKey] = [jobKey(name), jobKey(name, JobKey.request)];
  for (;;) {
    const state = await readState(calls, name, { signal });
    const { revision, last, totals } = state;
    const plan = await planner(state);
    if (plan.is !== "planned") return plan;
    const lease = pool.takeIdle(ttlMs) ?? (await pool.grant({ signal, ttlMs }));
    const claim = new Claim(context, JOBS_PREFIX + name, key, lease);
    const record = startedRecord(job, plan, lease.id);
    const value = jsonBytes(record);
    const previous = last === null || last.removed === true || isUnstarted(job, last) ? null : last;
    const unfinished = previous?.state === "running" ? previous : null;
    const noOverlap = unfinished === null ? [] : [wasCreatedAt(runKey(name, unfinished), 0)];
    // The previous run is not in the history yet if its process died, or is of release 0.3.0.
    const archived =
      previous === null || isInTotals(previous, totals)
        ? { totals, writes: [] }
        : archive(name, totals, unfinished === null ? previous : asDead(unfinished));
    const request = {
      compare: [isAtRevision(key, revision), ...noOverlap],
      success: [
        putOp({ key, value }),
        putOp({ key: claim.key, value: keyBytes(record.runner), lease: lease.id }),
        ...archived.writes,
      ],
      failure: [rangeOp({ key }), rangeOp({ key: requestKey, keysOnly: true })],
    };
    // A request is either taken here or withdrawn by its sender, so the sender knows which.
    if (plan.takesRequest) {
      request.compare.push(isAtRevision(requestKey, state.requestRevision));
      request.success.push(deleteOp({ key: requestKey }));
    }
    try {
      calls.check(signal);
      let sends = 0;
      claim.sending();
      if (job.unstarted.push(runIdOf(record)) > MAX_UNSTARTED) job.unstarted.shift();
      // Stopping the job does not abort this request, because no other process would run a tick that it has claimed.
      const { header, response } = await txn(calls, request, "repeatable", { onSend: () => void ++sends });
      const [current, asked] = response.responses.map((each) => (each.kind === "range" ? each.response.kvs[0] : undefined));
      // If a response was lost, the repetition finds the record that the first copy wrote.
      const isOwn = current !== undefined && Buffer.compare(current.value, value) === 0;
      claim.answered(response.succeeded ? header.revision : isOwn ? current.modRevision : 0, sends > 1);
      if (claim.token !== 0) {
        // The response to a repetition does not prove that the run's key still exists, so the watch starts at its creation.
        claim.hold({ ...header, revision: claim.token });
        if (unfinished !== null) reports.dead(unfinished);
        return { is: "claimed", claim, record, totals: archived.totals };
      }
      void claim.release();
      const hasRequestChanged = plan.takesRequest && asked?.modRevision !== state.requestRevision;
      if (unfinished !== null && current?.modRevision === revision && !hasRequestChanged)
        return { is: "blocked", record: unfinished };
    } catch (error) {
      void claim.release();
      throw error;
    }
  }
}

function startedRecord(job: Job, { run }: Plan, lease: bigint): JobRecord {
  const { tick, nextTick, claimed, attempt = 1, shutdowns, manualTick, requestId } = run;
  const now = job.clock.wallMs();
  return {
    cron: job.ticks.cron,
    timeZone: job.ticks.timeZone,
    tick,
    nextTick,
    runner: runnerName(),
    lease: lease.toString(16),
    state: "running",
    startedAt: new Date(now).toISOString(),
    claimed,
    attempt,
    shutdowns,
    retryAt: retryAtAfter(job, run, now),
    manualTick,
    requestId,
  };
}
