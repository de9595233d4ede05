/**
 * Decides what one process does about one job. `decide` is a pure function of the scheduler's state, the job's keys and the time,
 * and loop.ts carries out its decisions. These are the rules, in order of precedence:
 *
 * 1. Of several overdue ticks, only the latest counts. A tick that has been claimed never runs again.
 * 2. Runs never overlap. A tick that finds a run in progress is skipped.
 * 3. While the job is paused, only a request starts an attempt. The ticks until it is resumed are skipped, and retries wait.
 * 4. An attempt that this process has claimed, but not started, is claimed again.
 * 5. A retry precedes every later tick. The latest such tick waits for it.
 * 6. A request starts the pending retry, or a run of its own if no tick is waiting.
 *
 * A tick is skipped only if keys that were read after it say so. Clocks only decide when a process tries. A claim is a
 * compare-and-swap, so no skew can make an attempt run twice.
 */

import assert from "node:assert";
import { skippedSince } from "../../cron/index.js";
import {
  asksForRetry,
  isInForce,
  type JobPause,
  type JobRecord,
  type JobRequest,
  type JobSchedule,
  runIdOf,
} from "../../protocol/index.js";
import type { Moment } from "../basics/clock.js";
import { msUntilRetry, type PlannedRun } from "./attempts.js";
import { findMissedTick, isRegistered } from "./catch-up.js";
import { claimedWith, statusOf } from "./claimed-ticks.js";
import { latestTick } from "./cron.js";
import type { Policy } from "./job.js";

/** After the wall clock was set back, ticks that are up to this old still run, because that is how long it can go unnoticed. */
const SET_BACK_MS = 1000;
/** How often another process's run is checked, per TTL. Its death cannot show before its lease has expired. */
const CHECKS_PER_TTL = 4;

/**
 * The job's latest attempt. It is `own` while this scheduler runs its function, `alive` while another holds its lease, and `dead`
 * if that lease is gone but no end is recorded. It is `unstarted` if this scheduler has claimed it without hearing so in time.
 */
export interface LastRun {
  readonly is: "own" | "alive" | "dead" | "unstarted" | "ended";
  readonly record: JobRecord;
}

export interface Observation {
  /** When the read of the keys began, by the wall clock. */
  readonly readAt: number;
  readonly last: LastRun | null;
  readonly request: JobRequest | null;
  readonly schedule: JobSchedule | null;
  readonly pause: JobPause | null;
  /** When a newer scheduler replaced this one for good, or null. */
  readonly retiredAt: number | null;
}

/** A tick that is due. It may have to wait for the end of a run's retries, or count only if the run that blocks it dies. */
type Pending = { readonly tick: number } & (
  | { readonly waitsFor: "nothing" | "retries" }
  | { readonly waitsFor: "death"; readonly runId: string }
);

export interface SchedulerState {
  /** The ticks after this time are this scheduler's. Earlier ones can only be caught up. */
  readonly start: number;
  /** All ticks up to this time have been considered, and `next` is the following one. */
  readonly handled: number;
  readonly next: number | null;
  readonly pending: Pending | null;
  /** The last run as it was last seen, and the time of the monotonic clock at which its retry is due at the latest. */
  readonly seen: (LastRun & { readonly retryBy: number }) | null;
  readonly catchUp: "unchecked" | "unregistered" | "done";
}

export type Action =
  | { readonly type: "claim"; readonly run: PlannedRun; readonly takesRequest: boolean }
  | { readonly type: "register"; readonly schedule: JobSchedule }
  /** Ends early if a key changes, if the scheduler is retired, or if the wall clock is set. */
  | { readonly type: "sleep"; readonly ms: number }
  | { readonly type: "observe" }
  | { readonly type: "exit" };

export type Report =
  | { readonly type: "blocked" | "waiting" | "ahead" | "ranEarly"; readonly tick: number; readonly record: JobRecord }
  | { readonly type: "dead"; readonly record: JobRecord };

export interface Decision {
  readonly state: SchedulerState;
  readonly action: Action;
  readonly reports: readonly Report[];
}

/** One call of `decide`, which works on a copy of the state. */
interface Step extends Observation {
  readonly job: Policy;
  readonly now: Moment;
  readonly state: { -readonly [Field in keyof SchedulerState]: SchedulerState[Field] };
  readonly reports: Report[];
}

export function initialState({ ticks, catchUp }: Policy, start: number): SchedulerState {
  return { start, handled: start, next: ticks.after(start), pending: null, seen: null, catchUp: catchUp ? "unchecked" : "done" };
}

/** An action may fail at any point. The state does not assume its success, so the next observation shows what is left to do. */
export function decide(job: Policy, before: SchedulerState, observation: Observation, now: Moment): Decision {
  const step: Step = { ...observation, job, now, state: { ...before }, reports: [] };
  // Only a new tick waits for another read. A request would wait forever if reads take longer than the job's period.
  const isCurrent = !isOutdated(step);
  followLastRun(step);
  catchUp(step);
  const isNew = isCurrent && admitTick(step);
  step.state.pending = judgeTick(step, isNew);
  const action = claimOf(step) ?? (isCurrent ? idleActionOf(step) : { type: "observe" });
  checkInvariants(step, action);
  return { state: step.state, action, reports: step.reports };
}

/** A run or a pause may have ended between the read and a later tick, for example while this process was paused. */
function isOutdated({ job, state: { next }, last, pause, readAt, now: { wallMs } }: Step): boolean {
  const couldSkip = next !== null && next <= wallMs && (last?.is === "alive" || isInForce(pause));
  return couldSkip && latestTick(job.ticks, next, wallMs) > readAt;
}

function followLastRun({ state, last, now, reports }: Step): void {
  const { seen } = state;
  if (seen !== null && seen.is === last?.is && runIdOf(seen.record) === runIdOf(last.record)) return;
  if (last?.is === "dead") reports.push({ type: "dead", record: last.record });
  state.seen = last && { ...last, retryBy: now.monotonicMs + msUntilRetry(last.record, now.wallMs) };
}

function catchUp({ job, state, last, schedule }: Step): void {
  if (state.catchUp === "unchecked") {
    const tick = findMissedTick(job, schedule, last?.record ?? null, state.start);
    if (tick !== null) state.pending = { tick, waitsFor: "nothing" };
    state.catchUp = "unregistered";
  }
  if (isRegistered(job, schedule, state.start)) state.catchUp = "done";
}

/** Makes the latest overdue tick the pending one, and returns whether there is one. */
function admitTick({ job: { ticks }, state, now: { wallMs }, retiredAt }: Step): boolean {
  if (wallMs < state.handled) {
    // The clock was set back. The record keeps ticks from running again.
    state.handled = wallMs - SET_BACK_MS;
    state.start = Math.min(state.start, state.handled);
    state.next = ticks.after(state.handled);
  }
  if (state.next === null || state.next > Math.min(wallMs, retiredAt ?? wallMs)) return false;
  const tick = latestTick(ticks, state.next, wallMs);
  state.pending = { tick, waitsFor: state.pending?.waitsFor === "retries" ? "retries" : "nothing" };
  state.handled = tick;
  state.next = ticks.after(tick);
  return true;
}

/** Returns what becomes of the pending tick, or null if it is skipped or has been claimed. */
function judgeTick({ job, state: { pending }, last, pause, retiredAt, now, reports }: Step, isNew: boolean): Pending | null {
  if (pending === null) return null;
  const { tick } = pending;
  if (isSkippedBy(pause, tick, now)) return null;
  // The latest overdue tick belongs to the newer scheduler.
  if (retiredAt !== null && tick > retiredAt) return null;
  if (last === null) return { tick, waitsFor: "nothing" };
  const { record } = last;
  const status = statusOf(tick, record, now.wallMs);
  if (status === "ahead" || status === "ranEarly") reports.push({ type: status, tick, record });
  if (status !== "free") return null;
  if (pending.waitsFor === "death" && (last.is === "ended" || runIdOf(record) !== pending.runId)) return null;
  const isUnreported = isNew || pending.waitsFor === "nothing";
  if (isInProgress(last)) {
    if (isUnreported) reports.push({ type: "blocked", tick, record });
    if (pending.waitsFor === "retries") return pending;
    // If the run has in fact died, no process was running the job at this tick, so it was missed.
    return job.catchUp && last.is === "alive" ? { tick, waitsFor: "death", runId: runIdOf(record) } : null;
  }
  // An unstarted tick is merely an earlier overdue one. An unstarted retry or request is still owed.
  const isOwed = last.is === "unstarted" ? record.attempt !== 1 || record.requestId !== undefined : record.retryAt !== undefined;
  if (isOwed && isUnreported) reports.push({ type: "waiting", tick, record });
  return { tick, waitsFor: isOwed ? "retries" : "nothing" };
}

/** A resume in the future was timed by a clock that is ahead, and must not prolong the pause. */
function isSkippedBy(pause: JobPause | null, tick: number, { wallMs }: Moment): boolean {
  const resumedAt = Date.parse(pause?.resumedAt ?? "");
  return isInForce(pause) || (tick <= resumedAt && resumedAt <= wallMs);
}

function claimOf(step: Step): Action | null {
  const { job, state, last, request, pause, now, retiredAt } = step;
  if (isInProgress(last)) return null;
  const record = last?.record ?? null;
  if (state.pending?.waitsFor === "nothing") {
    const { tick } = state.pending;
    const run = { tick: timeOf(tick), nextTick: tickAfter(job, tick), claimed: claimedWith(tick, record) };
    return claim({ ...run, skippedFrom: skippedBefore(job, tick, last) });
  }
  if (last?.is === "unstarted" && (!isInForce(pause) || isRequested(last.record))) return claim(last.record);
  if (retiredAt !== null) return null;
  if (record?.retryAt !== undefined) {
    const run = { ...record, attempt: (record.attempt ?? 1) + 1, skippedFrom: undefined };
    if (request !== null && asksForRetry(request.tick, record)) return claim({ ...run, requestId: request.id }, true);
    return !isInForce(pause) && msToRetry(step) <= 0 ? claim(run) : null;
  }
  if (request === null) return null;
  // The run leaves the schedule where it is, so it neither skips a tick nor lets one run again, in any release. Every record must
  // name a tick, so a job's first one names the time up to which the ticks have been handled.
  const { tick, claimed } = record ?? { tick: timeOf(state.handled), claimed: claimedWith(state.handled, null) };
  const manualTick = request.tick ?? timeOf(now.wallMs);
  return claim({ tick, claimed, nextTick: tickAfter(job, now.wallMs), manualTick, requestId: request.id }, true);
}

function skippedBefore({ ticks }: Policy, tick: number, last: LastRun | null): string | undefined {
  // The history will not have an attempt that never started.
  if (last?.is === "unstarted" && last.record.attempt === 1 && last.record.manualTick === undefined)
    return last.record.skippedFrom ?? last.record.tick;
  const first = skippedSince(ticks, last?.record ?? null, tick, (_, time) => ticks.after(time));
  return first === null ? undefined : timeOf(first);
}

function idleActionOf(step: Step): Action {
  const { job, state, last, pause, now, retiredAt } = step;
  const toTick = (state.next ?? Number.POSITIVE_INFINITY) - now.wallMs;
  if (last?.is === "own") return { type: "sleep", ms: retiredAt === null ? toTick : Number.POSITIVE_INFINITY };
  if (retiredAt !== null) return { type: "exit" };
  // Registering erases the evidence of a missed tick, so that tick must be settled first.
  if (state.catchUp === "unregistered" && state.pending === null)
    return { type: "register", schedule: { cron: job.ticks.cron, timeZone: job.ticks.timeZone, since: timeOf(state.start) } };
  if (last?.is === "alive") return { type: "sleep", ms: Math.min(toTick, job.ttlMs / CHECKS_PER_TTL) };
  if (last?.record.retryAt === undefined) return state.next === null ? { type: "exit" } : { type: "sleep", ms: toTick };
  return { type: "sleep", ms: !isInForce(pause) ? Math.min(toTick, msToRetry(step)) : toTick };
}

/** Either clock can make a retry due. The monotonic clock stops during a suspend, and the wall clock can be set back. */
function msToRetry({ state: { seen }, now }: Step): number {
  assert(seen?.record.retryAt !== undefined, "a retry needs a run that has attempts left");
  return Math.min(Date.parse(seen.record.retryAt) - now.wallMs, seen.retryBy - now.monotonicMs);
}

function checkInvariants({ state, last, pause, now }: Step, action: Action): void {
  assert(state.start <= state.handled && state.handled <= now.wallMs, "no tick is handled ahead of its time");
  assert(state.next === null || state.next > state.handled, "the next tick has not been handled");
  assert(state.pending?.waitsFor !== "nothing" || action.type === "claim", "a tick that can run is claimed");
  assert(action.type !== "sleep" || action.ms > 0, "the scheduler does not spin");
  assert(
    action.type !== "claim" || action.takesRequest || isRequested(action.run) || !isInForce(pause),
    "a paused job runs only on request",
  );
  if (action.type !== "claim" || last === null) return;
  assert(!isInProgress(last), "runs do not overlap");
  const { attempt = 1, manualTick, tick } = action.run;
  if (last.is === "unstarted") return;
  if (attempt > 1) assert(tick === last.record.tick && last.record.retryAt !== undefined, "only an open run is retried");
  else assert(last.record.retryAt === undefined, "no run displaces a retry");
  if (attempt === 1 && manualTick === undefined)
    assert(statusOf(Date.parse(tick), last.record, now.wallMs) === "free", "no tick runs twice");
}

function isRequested({ manualTick, attempt }: PlannedRun): boolean {
  return manualTick !== undefined && attempt === 1;
}

function isInProgress(last: LastRun | null): boolean {
  return last?.is === "own" || last?.is === "alive";
}

function claim(run: PlannedRun, takesRequest = false): Action {
  return { type: "claim", run, takesRequest };
}

function timeOf(ms: number): string {
  return new Date(ms).toISOString();
}

function tickAfter({ ticks }: Policy, time: number): string | null {
  const next = ticks.after(time);
  return next === null ? null : timeOf(next);
}
