/** Gives one attempt of a job to at most one process. A process claims it by replacing the job's record with a compare-and-swap. */
import {
  asDead,
  deleteOp,
  isAtRevision,
  isInTotals,
  JOBS_PREFIX,
  JobKey,
  type JobRecord,
  type JobTotals,
  keyValuesOf,
  parseJobPause,
  parseJobRecord,
  parseJobRequest,
  parseJobSchedule,
  parseJobTotals,
  putOp,
  type RequestOp,
  rangeOp,
  runIdOf,
} from "../../protocol/index.js";
import { Claim } from "../coordination/claim.js";
import type { LockContext } from "../coordination/context.js";
import { keyBytes } from "../data/keys.js";
import { txn } from "../data/kv.js";
import { type PlannedRun, startedRecord } from "./attempts.js";
import { archive } from "./history.js";
import { type Job, runnerName } from "./job.js";
import { jobKey, jsonBytes, parseStored } from "./records.js";
import type { LastRun, Observation } from "./scheduler.js";

/** A job's keys at one revision. */
export interface JobKeys extends Pick<Observation, "last" | "request" | "schedule" | "pause"> {
  readonly revision: number;
  readonly recordRevision: number;
  readonly requestRevision: number;
  readonly pauseRevision: number;
  /** Once they exist, they change only together with the record. */
  readonly totals: JobTotals | null;
}

export interface Claimed {
  readonly claim: Claim;
  readonly record: JobRecord;
  /** They include every earlier attempt. */
  readonly totals: JobTotals | null;
}

/** Forgetting a claim can drop its tick, but never repeat it. */
const MAX_UNSTARTED = 100;

export class Claims {
  readonly #context: LockContext;
  readonly #job: Job;
  /**
   * The claims that have been sent, but under which the function has not started. Only this process knows that such an attempt has
   * not run. Otherwise, an outage that begins during a claim would drop the tick.
   */
  #unstarted: string[] = [];

  constructor(context: LockContext, job: Job) {
    this.#context = context;
    this.#job = job;
  }

  async read(): Promise<JobKeys> {
    const { name, signal } = this.#job;
    const suffixes = [JobKey.record, JobKey.totals, JobKey.request, JobKey.schedule, JobKey.pause];
    // Only the record names the key of its run, and both must be read together, or a run that ends in between would look dead.
    for (let lease: string | undefined; ;) {
      const success = [...suffixes, ...(lease === undefined ? [] : [`/${lease}`])].map((each) =>
        rangeOp({ key: jobKey(name, each) }),
      );
      const { header, response } = await txn(this.#context.calls, { success }, "read", { signal });
      const [stored, totals, request, schedule, pause, held] = response.responses.map((each) => keyValuesOf(each)[0]);
      const record = parseStored(stored, parseJobRecord);
      if (record?.state === "running" && record.lease !== lease) {
        lease = record.lease;
        continue;
      }
      return {
        revision: header.revision,
        recordRevision: stored?.modRevision ?? 0,
        requestRevision: request?.modRevision ?? 0,
        pauseRevision: pause?.modRevision ?? 0,
        last: record && { is: this.#fateOf(record, held !== undefined), record },
        totals: parseStored(totals, parseJobTotals),
        request: parseStored(request, parseJobRequest),
        schedule: parseStored(schedule, parseJobSchedule),
        pause: parseStored(pause, parseJobPause),
      };
    }
  }

  /** Resolves with null if the keys have changed, or the new lease is already lost. Otherwise, the caller must run the attempt. */
  async claim(keys: JobKeys, run: PlannedRun, takesRequest: boolean): Promise<Claimed | null> {
    const { calls, pool } = this.#context;
    const { name, signal, ttlMs } = this.#job;
    const [key, requestKey] = [jobKey(name), jobKey(name, JobKey.request)];
    const lease = pool.takeIdle(ttlMs) ?? (await pool.grant({ signal, ttlMs }));
    const claim = new Claim(this.#context, JOBS_PREFIX + name, key, lease);
    const record = startedRecord(this.#job, run, { runner: runnerName(), lease: lease.id.toString(16) }, calls.clock.wallMs());
    const value = jsonBytes(record);
    const { totals, writes } = archivePrevious(this.#job, keys);
    const request = {
      compare: [isAtRevision(key, keys.recordRevision), isAtRevision(jobKey(name, JobKey.pause), keys.pauseRevision)],
      success: [putOp({ key, value }), putOp({ key: claim.key, value: keyBytes(record.runner), lease: lease.id }), ...writes],
      failure: [rangeOp({ key })],
    };
    // A request is either taken here or withdrawn by its sender, so the sender knows which. A retry must not overtake a request
    // for it that has just arrived, because that request would then run the tick once more.
    if (takesRequest || record.attempt !== 1) request.compare.push(isAtRevision(requestKey, keys.requestRevision));
    if (takesRequest) request.success.push(deleteOp({ key: requestKey }));
    try {
      calls.check(signal);
      let sends = 0;
      claim.sending();
      this.#unstarted = [...this.#unstarted, runIdOf(record)].slice(-MAX_UNSTARTED);
      // Stopping the job does not abort this request, because no other process would run a tick that it has claimed.
      const { header, response } = await txn(calls, request, "repeatable", {
        onSend: () => {
          sends += 1;
        },
      });
      const [current] = keyValuesOf(response.responses[0]);
      // If a response was lost, the repetition finds the record that the first copy wrote.
      const isOwn = current !== undefined && Buffer.compare(current.value, value) === 0;
      claim.answered(response.succeeded ? header.revision : isOwn ? current.modRevision : 0, sends > 1);
      // An outage or a pause of this process may have outlasted the lease.
      if (claim.token !== 0 && !claim.isOver) {
        // The response to a repetition does not prove that the run's key still exists, so the watch starts at its creation.
        claim.hold({ ...header, revision: claim.token });
        this.#unstarted = [];
        return { claim, record, totals };
      }
    } catch (error) {
      void claim.release();
      throw error;
    }
    void claim.release();
    return null;
  }

  #fateOf(record: JobRecord, isHeld: boolean): LastRun["is"] {
    if (record.state !== "running") return "ended";
    if (this.#unstarted.includes(runIdOf(record))) return "unstarted";
    return isHeld ? "alive" : "dead";
  }
}

/** The previous run is not in the history yet if its process died, or is of release 0.3.0. */
function archivePrevious(job: Job, { last, totals }: JobKeys): { totals: JobTotals | null; writes: RequestOp[] } {
  if (last === null || last.is === "unstarted" || last.record.removed === true || isInTotals(last.record, totals))
    return { totals, writes: [] };
  return archive(job, totals, last.is === "dead" ? asDead(last.record) : last.record);
}
