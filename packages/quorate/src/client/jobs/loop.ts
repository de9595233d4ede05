/** The I/O around the scheduler of one job: observe, decide, act. Watches and timers only wake it, and never change its state. */

import { isInForce, JobKey, putOp } from "../../protocol/index.js";
import { now } from "../basics/clock.js";
import { hasCode, StoreError } from "../basics/errors.js";
import { link } from "../basics/signals.js";
import { withNames } from "../calls/tracing.js";
import { FINISH_MS } from "../coordination/record-result.js";
import { txn } from "../data/kv.js";
import { type Replica, replicate } from "../data/watch/replica.js";
import { type Claimed, Claims } from "./claims.js";
import type { JobContext } from "./context.js";
import type { Job } from "./job.js";
import { jobKey, jsonBytes } from "./records.js";
import { startRun } from "./run.js";
import { type Action, decide, initialState, type Observation, type SchedulerState } from "./scheduler.js";

const RETRY_MS = 250;

export class JobLoop {
  readonly job: Job;
  readonly #context: JobContext;
  readonly #claims: Claims;
  #state: SchedulerState;
  #retiredAt: number | null = null;
  /** The latest revision at which something has changed since the last observation began. */
  #changedAt = 0;
  readonly #watched = new Set<string>();
  #wake = (): void => undefined;

  constructor(context: JobContext, job: Job, start: number) {
    this.#context = context;
    this.job = job;
    this.#claims = new Claims(context, job);
    this.#state = initialState(job, start);
  }

  /** Resolves when the job was stopped or has no more ticks, and its function has ended. Never rejects. */
  async run(): Promise<void> {
    const { calls, presence } = this.#context;
    const { signal, reports } = this.job;
    const exited = new AbortController();
    using active = link(signal, exited.signal);
    active.signal.addEventListener("abort", () => this.wake());
    const announcement = presence.announce(this.job, active.signal);
    for (const suffix of [JobKey.record, JobKey.request]) this.#watch(suffix, active.signal);
    while (!active.signal.aborted) {
      try {
        // The name is set for each step, because tracing may have been switched on since the job was scheduled.
        if ((await withNames({ job: this.job.name }, () => this.#step(active.signal))) === "exit") exited.abort();
      } catch (error) {
        // Calls warns about a long outage.
        const isExpected = signal.aborted || hasCode(error, "lost") || (error instanceof StoreError && error.retry === "now");
        if (!isExpected) reports.cannotStart(error);
        await calls.pause(RETRY_MS, signal);
      }
    }
    await announcement;
  }

  /** Makes the loop observe again, unless its last observation already included this revision. */
  wake(revision = Number.POSITIVE_INFINITY): void {
    this.#changedAt = Math.max(this.#changedAt, revision);
    this.#wake();
  }

  /** Leaves all further work to the newer loop. Unlike stopping the job, this lets a run in progress finish. */
  retireFor(newer: JobLoop): void {
    this.#retiredAt ??= newer.#state.start;
    this.wake();
  }

  async #step(active: AbortSignal): Promise<Action["type"]> {
    const { name, signal } = this.job;
    this.#changedAt = 0;
    const readAt = this.#context.calls.clock.wallMs();
    const keys = await this.#claims.read();
    // Only a resume must wake the loop, so most jobs never need this watch.
    if (isInForce(keys.pause)) this.#watch(JobKey.pause, active);
    const action = this.#decide({ ...keys, readAt });
    if (action.type === "sleep") await this.#sleep(action.ms, () => this.#changedAt > keys.revision);
    else if (action.type === "register") {
      const success = [putOp({ key: jobKey(name, JobKey.schedule), value: jsonBytes(action.schedule) })];
      await txn(this.#context.calls, { success }, "repeatable", { signal });
    } else if (action.type === "claim") {
      const claimed = await this.#claims.claim(keys, action.run, action.takesRequest);
      if (claimed !== null) await this.#execute(claimed);
    }
    return action.type;
  }

  /** The scheduler keeps deciding while the function runs, because it must skip and report the ticks that come meanwhile. */
  async #execute(claimed: Claimed): Promise<void> {
    const { calls } = this.#context;
    const { signal } = this.job;
    const last = { is: "own", record: claimed.record } as const;
    const own = { last, request: null, schedule: null, pause: null, readAt: Number.POSITIVE_INFINITY };
    const { ended, recorded } = startRun(this.#context, this.job, claimed);
    let hasEnded = false;
    void ended.then(() => {
      hasEnded = true;
      this.#wake();
    });
    while (!signal.aborted) {
      const action = this.#decide(own);
      if (hasEnded || action.type !== "sleep") break;
      await this.#sleep(action.ms, () => hasEnded || signal.aborted);
    }
    await ended;
    // An outage may delay the recording indefinitely. It continues after the job was stopped.
    await calls.waitFor(recorded, Number.POSITIVE_INFINITY, signal);
    if (signal.aborted) await calls.waitFor(recorded, FINISH_MS);
  }

  #decide(keys: Omit<Observation, "retiredAt">): Action {
    const { job } = this;
    const observation = { ...keys, retiredAt: this.#retiredAt };
    const { state, action, reports } = decide(job, this.#state, observation, now(this.#context.calls.clock));
    this.#state = state;
    for (const report of reports) job.reports.publish(report);
    return action;
  }

  #sleep(ms: number, isOver: () => boolean): Promise<void> {
    return new Promise((resolve) => {
      const end = (): void => {
        cancel();
        resolve();
      };
      const cancel = this.#context.alarms.set(ms, end);
      this.#wake = () => {
        if (isOver()) end();
      };
      this.#wake();
    });
  }

  #watch(suffix: string, signal: AbortSignal): void {
    if (this.#watched.has(suffix)) return;
    this.#watched.add(suffix);
    const { calls, backgroundWatches: watches } = this.#context;
    const range = { key: jobKey(this.job.name, suffix), rangeEnd: new Uint8Array(0) };
    // After a restore from a backup, the revision of a snapshot is lower than the last one that was observed.
    const replica: Replica = { reset: () => this.wake(), apply: (events) => this.wake(events.at(-1)?.keyValue.modRevision) };
    void replicate({ calls, watches }, range, replica, signal);
  }
}
