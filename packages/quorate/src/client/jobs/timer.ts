/** The timer of a scheduled job. Every process runs one, and claim-run.ts decides which of them runs each attempt. */
import {
  asksForRetry,
  JobKey,
  type JobRecord,
  type JobRequest,
  parseJobRecord,
  parseJobRequest,
  runIdOf,
} from "../../protocol/index.js";
import type { Clock } from "../basics/clock.js";
import { hasCode, StoreError } from "../basics/errors.js";
import { createController, link } from "../basics/signals.js";
import type { LockContext } from "../coordination/context.js";
import { findMissedTick, registerSchedule } from "./catch-up.js";
import { type Claimed, claimRun } from "./claim-run.js";
import { isSamePattern, latestTick } from "./cron.js";
import type { Job } from "./job.js";
import { type Planner, planRequest, planRetry, planTick, type Refused } from "./plans.js";
import { announce } from "./presence.js";
import { jobKey, readFate, readRecord, watchKey } from "./records.js";
import { msUntilRetry } from "./retries.js";
import { runClaimed } from "./run.js";

/** After the wall clock was set back, ticks that are up to this old still run, because that is how long it can go unnoticed. */
const SET_BACK_MS = 1000;
const RETRY_MS = 250;
/** How often another process's run is checked, per TTL. Its death cannot show before its lease has expired. */
const CHECKS_PER_TTL = 4;

/** A run in another process, which is followed in order to notice its death, or a run that is waiting for its next attempt. */
interface OpenRun {
  readonly record: JobRecord;
  readonly awaitsRetry: boolean;
  /** The latest tick that this run has blocked, if the job catches up. If the run turns out to be dead, that tick was missed. */
  blockedTick: number | null;
  /** When to check on the run or retry it, as a time of the monotonic clock. */
  actAt: number;
}

export class JobTimer {
  readonly job: Job;
  readonly #context: LockContext;
  readonly #announced = createController();
  /** The ticks after this time are this timer's. Earlier ones can only be caught up. */
  #start: number;
  /** All ticks up to this time have been handled, and `#due` is the next one. */
  #handled = 0;
  #due: number | null = null;
  #missedTick: number | null = null;
  /** The latest tick that came while an earlier run was waiting for a retry. It runs when that run has ended. */
  #waitingTick: number | null = null;
  #isLoaded = false;
  #mustRegister = false;
  #ownRun: { readonly record: JobRecord; readonly ended: Promise<void> } | null = null;
  #openRun: OpenRun | null = null;
  #request: JobRequest | null = null;
  /** A retry or a request whose claim failed. It is repeated before all else, because the claim may have been executed. */
  #unsettled: Planner | null = null;
  /** How many records the watch has delivered. If it delivers one during a read, the read's result may be the older one. */
  #deliveries = 0;
  /** The time after which the ticks belong to a timer that has replaced this one. */
  #retiredAt: number | null = null;
  /** Ends the current sleep. */
  #wake = createController();

  constructor(context: LockContext, job: Job, start: number) {
    this.#context = context;
    this.job = job;
    this.#start = start;
    this.#continueAfter(start);
  }

  /** Aborted when the first attempt to announce this process has ended. */
  get announced(): AbortSignal {
    return this.#announced.signal;
  }

  /** Resolves when the job was stopped or has no more ticks, and its run has ended. Never rejects. */
  async run(): Promise<void> {
    const { signal, reports } = this.job;
    const ended = new AbortController();
    using active = link(signal, ended.signal);
    active.signal.addEventListener("abort", () => this.#wake.abort());
    const announcement = announce(this.#context, this.job, active.signal, () => this.#announced.abort());
    this.#watch(active.signal);
    while (!signal.aborted && this.#hasWork()) {
      try {
        await (this.#isLoaded ? this.#step() : this.#load());
      } catch (error) {
        // Calls warns about a long outage.
        const isExpected = signal.aborted || hasCode(error, "lost") || (error instanceof StoreError && error.retry === "now");
        if (!isExpected) reports.cannotStart(error);
        await this.#context.calls.pause(RETRY_MS, signal);
      }
    }
    ended.abort();
    await Promise.all([this.#ownRun?.ended, announcement]);
  }

  /** Leaves all further work to the newer timer. Unlike stopping the job, this lets a run in progress finish. */
  retireFor(newer: JobTimer): void {
    this.#retiredAt ??= newer.#start;
    this.#wake.abort();
  }

  #hasWork(): boolean {
    if (this.#retiredAt === null) return (this.#due ?? this.#ownRun ?? this.#openRun ?? this.#waitingTick) !== null;
    // The newer timer does not know about a tick from before its start, or about a claim that may have been executed.
    return (this.#due !== null && this.#due <= this.#retiredAt) || this.#unsettled !== null;
  }

  /** The watches only say when to act. They may lag, so every claim reads the keys again. */
  #watch(signal: AbortSignal): void {
    const { name } = this.job;
    watchKey(this.#context, jobKey(name), parseJobRecord, signal, (record) => {
      this.#deliveries += 1;
      this.#follow(record);
      this.#wake.abort();
    });
    watchKey(this.#context, jobKey(name, JobKey.request), parseJobRequest, signal, (request) => {
      this.#request = request;
      // The sender has found no run in progress, so one that is still followed here has probably died.
      if (request !== null && this.#openRun?.awaitsRetry === false) this.#openRun.actAt = 0;
      this.#wake.abort();
    });
  }

  /** Finds out what has happened to the job before this process scheduled it. */
  async #load(): Promise<void> {
    const { calls } = this.#context;
    const { name, signal, catchUp } = this.job;
    const deliveries = this.#deliveries;
    const { record } = await readRecord(calls, name, { signal });
    if (this.#deliveries === deliveries) this.#follow(record);
    if (this.#openRun?.awaitsRetry === false) this.#openRun.actAt = 0;
    if (catchUp) {
      const { missedTick, isRegistered } = await findMissedTick(calls, this.job, record, this.#start);
      this.#missedTick = missedTick;
      this.#mustRegister = !isRegistered;
    }
    this.#isLoaded = true;
  }

  /** Does the most urgent thing, or sleeps. */
  async #step(): Promise<void> {
    const { calls } = this.#context;
    const now = this.job.clock.wallMs();
    // The clock was set back, at some point during the last sleep. The record keeps ticks from running again.
    if (now < this.#handled) this.#continueAfter(now - SET_BACK_MS);
    if (this.#wake.signal.aborted) this.#wake = createController();
    const due = this.#due ?? Number.POSITIVE_INFINITY;
    // A function that has lost its lease may still be running here.
    const isBusy = this.#ownRun !== null;
    const open = isBusy ? null : this.#openRun;
    const openMs = (open?.actAt ?? Number.POSITIVE_INFINITY) - this.job.clock.monotonicMs();
    const request = isBusy ? null : this.#request;
    if (this.#unsettled !== null) await this.#claimOutOfTurn(this.#unsettled);
    else if (due <= now) await this.#handleTick(due);
    else if (this.#missedTick !== null) await this.#handleTick(this.#missedTick);
    else if (open !== null && openMs <= 0) await (open.awaitsRetry ? this.#retry(open) : this.#checkOn(open));
    else if (this.#waitingTick !== null && open === null && !isBusy) await this.#handleTick(this.#waitingTick);
    else if (request !== null && (open === null || (open.awaitsRetry && asksForRetry(request.tick, open.record))))
      await this.#handleRequest(request);
    else if (this.#mustRegister && (this.#openRun?.blockedTick ?? this.#waitingTick) === null) {
      await registerSchedule(calls, this.job, this.#start);
      this.#mustRegister = false;
    } else await calls.pause(Math.min(due - now, Math.ceil(openMs), calls.clock.maxSleepMs), this.#wake.signal);
  }

  /** Handles this tick, or the latest one if further ticks are overdue. */
  async #handleTick(earliest: number): Promise<void> {
    const { job } = this;
    let tick = earliest;
    const dueTick = (): number => {
      const now = this.job.clock.wallMs();
      if (this.#due !== null && this.#due <= now) tick = latestTick(job.ticks, this.#due, now);
      return tick;
    };
    let result: Claimed | Refused | null = null;
    if (this.#isReplacedAt(dueTick())) this.#openRun = null;
    else if (this.#ownRun !== null) result = { is: "blocked", record: this.#ownRun.record };
    else result = await this.#claim(planTick(this.#context.calls, job, dueTick));
    if (result?.is === "blocked") job.reports.blocked(tick, result.record);
    if (result?.is === "waiting") job.reports.waiting(tick, result.record);
    if (result?.is === "blocked" && job.catchUp && this.#openRun !== null) this.#openRun.blockedTick = tick;
    const waits = result?.is === "waiting" || (result?.is === "blocked" && this.#waitingTick !== null);
    this.#waitingTick = waits ? tick : null;
    this.#missedTick = null;
    if (tick > this.#handled) this.#continueAfter(tick);
  }

  async #retry(run: OpenRun): Promise<void> {
    if (this.#isResponsibleFor(run.record)) await this.#claimOutOfTurn(planRetry(this.job, run.record));
    else run.actAt = this.#nextCheck();
  }

  async #handleRequest(request: JobRequest): Promise<void> {
    const isResponsible = this.#isResponsibleFor(this.#openRun?.record);
    const result = isResponsible ? await this.#claimOutOfTurn(planRequest(this.job, this.#handled)) : null;
    if (result?.is !== "blocked" && result?.is !== "waiting" && this.#request === request) this.#request = null;
  }

  async #claimOutOfTurn(planner: Planner): Promise<Claimed | Refused> {
    this.#unsettled = planner;
    const result = await this.#claim(planner);
    this.#unsettled = null;
    return result;
  }

  async #claim(planner: Planner): Promise<Claimed | Refused> {
    const deliveries = this.#deliveries;
    const result = await claimRun(this.#context, this.job, planner);
    if (result.is === "claimed") {
      const ended = runClaimed(this.#context.calls, this.job, result).then((record) => {
        this.#ownRun = null;
        if (this.#openRun === null) this.#follow(record);
        this.#wake.abort();
      });
      this.#ownRun = { record: result.record, ended };
      this.job.clock.noteRun?.(ended);
      this.#openRun = null;
    } else if (this.#deliveries === deliveries) this.#follow(result.record);
    return result;
  }

  async #checkOn(run: OpenRun): Promise<void> {
    const { name, signal, reports } = this.job;
    const { fate, record } = await readFate(this.#context.calls, name, run.record, { signal });
    run.actAt = this.#nextCheck();
    if (fate === "dead") reports.dead(run.record);
    // The watch has delivered another record in the meantime.
    if (this.#openRun !== run) return;
    if (fate === "ended") this.#follow(record);
    if (fate !== "dead") return;
    this.#openRun = awaitingRetry(run.record, this.job.clock);
    this.#missedTick = run.blockedTick;
  }

  /** Notes the job's latest known record. */
  #follow(record: JobRecord | null): void {
    const known = this.#openRun;
    if (record !== null && known !== null) {
      if (runIdOf(known.record) === runIdOf(record) && known.record.state === record.state) return;
      // Release 0.3.0 does not know about retries, and writes no attempt.
      if (known.record.retryAt !== undefined && record.attempt === undefined && record.tick > known.record.tick)
        this.job.reports.superseded(known.record, record);
    }
    if (record?.state !== "running") this.#openRun = awaitingRetry(record, this.job.clock);
    else if (this.#ownRun !== null && runIdOf(this.#ownRun.record) === runIdOf(record)) this.#openRun = null;
    else this.#openRun = { record, awaitsRetry: false, blockedTick: null, actAt: this.#nextCheck() };
  }

  /** Whether the same job was scheduled again on this store, in time for the newer timer to handle this tick. */
  #isReplacedAt(tick: number): boolean {
    const timers = this.#context.jobTimers.get(this.job.name) ?? [];
    return timers
      .slice(timers.indexOf(this) + 1)
      .filter(({ job }) => !job.signal.aborted)
      .some((newer) => isSamePattern(newer.job.ticks, this.job.ticks) && (newer.job.catchUp || newer.#start < tick));
  }

  /** If a name is scheduled twice on this store, the newest timer acts. For a retry, one with the run's pattern comes first. */
  #isResponsibleFor(retried: JobRecord | undefined): boolean {
    const timers = (this.#context.jobTimers.get(this.job.name) ?? []).filter(({ job }) => !job.signal.aborted);
    return (timers.findLast(({ job }) => retried !== undefined && isSamePattern(job.ticks, retried)) ?? timers.at(-1)) === this;
  }

  #continueAfter(time: number): void {
    this.#start = Math.min(this.#start, time);
    this.#handled = time;
    this.#due = this.job.ticks.after(time);
  }

  #nextCheck(): number {
    return this.job.clock.monotonicMs() + this.job.ttlMs / CHECKS_PER_TTL;
  }
}

/** `record` has ended or is dead. Returns null if no attempt follows it. */
function awaitingRetry(record: JobRecord | null, clock: Clock): OpenRun | null {
  if (record?.retryAt === undefined) return null;
  return { record, awaitsRetry: true, blockedTick: null, actAt: clock.monotonicMs() + msUntilRetry(record, clock.wallMs()) };
}
