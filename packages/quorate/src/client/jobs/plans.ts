/** Decides which attempt may follow a job's record: that of a new tick, a retry, or a run that was requested by hand. */
import { asksForRetry, type JobRecord, runIdOf } from "../../protocol/index.js";
import type { Calls } from "../calls/calls.js";
import { claimedWith, statusOf } from "./claimed-ticks.js";
import type { Job } from "./job.js";
import { type JobState, readFate } from "./records.js";

export interface Plan {
  readonly is: "planned";
  readonly run: Pick<JobRecord, "tick" | "nextTick" | "claimed" | "attempt" | "shutdowns" | "manualTick" | "requestId">;
  /** The claim consumes the job's request. */
  readonly takesRequest: boolean;
}

export type Refused =
  /** This attempt or a later one was already claimed. */
  | { readonly is: "taken"; readonly record: JobRecord | null }
  /** `blocked`: an earlier attempt is still in progress. `waiting`: an earlier run is waiting for its next attempt. */
  | { readonly is: "blocked" | "waiting"; readonly record: JobRecord };

/** Called again whenever the claim finds that the job's state has changed. */
export type Planner = (state: JobState) => Plan | Refused | Promise<Plan | Refused>;

export function isUnstarted(job: Job, last: JobRecord): boolean {
  return job.unstarted.includes(runIdOf(last));
}

/** `dueTick` is called after the record has been read, because an outage may delay that read past further ticks. */
export function planTick(calls: Calls, job: Job, dueTick: () => number): Planner {
  return async ({ last }) => {
    const tick = dueTick();
    if (last !== null && !(isUnstarted(job, last) && Date.parse(last.tick) === tick)) {
      const status = statusOf(tick, last, job.clock.wallMs());
      if (status === "ahead") job.reports.ahead(last);
      if (status === "ranEarly") job.reports.ranEarly(tick);
      if (status !== "free") return { is: "taken", record: last };
      if (last.retryAt !== undefined && !isUnstarted(job, last)) return await refuseUntilRetried(calls, job, last);
    }
    const run = { tick: new Date(tick).toISOString(), nextTick: tickAfter(job, tick), claimed: claimedWith(tick, last) };
    return { is: "planned", run, takesRequest: false };
  };
}

/** Plans the attempt after `failed`, which has ended or is dead. */
export function planRetry(job: Job, failed: JobRecord): Planner {
  return ({ last }) => {
    if (last !== null && isUnstarted(job, last)) return { is: "planned", run: last, takesRequest: false };
    // A run that had lost its lease may have recorded its end since.
    if (last?.retryAt === undefined || runIdOf(last) !== runIdOf(failed)) return { is: "taken", record: last };
    return { is: "planned", run: nextAttempt(last), takesRequest: false };
  };
}

/** All ticks up to `handled` have been dealt with. A job's first record says so, because every record must name a tick. */
export function planRequest(job: Job, handled: number): Planner {
  return ({ last, request }) => {
    if (last !== null && isUnstarted(job, last)) return { is: "planned", run: last, takesRequest: false };
    if (request === null) return { is: "taken", record: last };
    if (last?.retryAt !== undefined) {
      if (!asksForRetry(request.tick, last)) return { is: "waiting", record: last };
      return { is: "planned", run: { ...nextAttempt(last), requestId: request.id }, takesRequest: true };
    }
    // The run leaves the schedule where it is, so it neither skips a tick nor lets one run again, in any release.
    const { tick, claimed } = last ?? { tick: new Date(handled).toISOString(), claimed: claimedWith(handled, null) };
    const now = job.clock.wallMs();
    const manualTick = request.tick ?? new Date(now).toISOString();
    const run = { tick, claimed, nextTick: tickAfter(job, now), manualTick, requestId: request.id };
    return { is: "planned", run, takesRequest: true };
  };
}

/** A run with attempts left precedes every later tick, even if its process has died. */
async function refuseUntilRetried(calls: Calls, { name, signal }: Job, last: JobRecord): Promise<Refused> {
  const isRunning = last.state === "running" && (await readFate(calls, name, last, { signal })).fate === "running";
  return { is: isRunning ? "blocked" : "waiting", record: last };
}

function nextAttempt(last: JobRecord): Plan["run"] {
  return { ...last, attempt: (last.attempt ?? 1) + 1 };
}

function tickAfter({ ticks }: Job, time: number): string | null {
  const next = ticks.after(time);
  return next === null ? null : new Date(next).toISOString();
}
