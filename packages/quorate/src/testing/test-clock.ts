/**
 * The clock of an in-memory store. It follows `Date`, whether that is real or fake, and `advance` skips ahead of it.
 *
 * Nothing here depends on a global timer firing, because a test may fake them at any moment. Turns are promise continuations,
 * which no library fakes. Real waits use `scheduler`, which Jest and Vitest leave alone.
 */
import { scheduler } from "node:timers/promises";
import { waitInRealTime } from "@quorate/raft/internal";
import { type Clock, MAX_TIMER_MS, type TimerOptions } from "../client/index.js";
import type { JobRuns } from "./job-runs.js";

/** Promise continuations starve I/O and real timers, so the event loop gets a turn after this many. */
const MAX_TURNS_IN_A_ROW = 1000;
/** An application that calls the store in an endless loop never becomes idle. Time moves on after this many real turns. */
const MAX_TURNS_TO_SETTLE = 20;
/** Bounds the real time between two consecutive readings of the clock, even on a busy machine. */
const MAX_SKEW_MS = 1000;

interface Timer extends TimerOptions {
  /** A time of the monotonic clock. */
  readonly at: number;
  readonly fire: () => void;
  readonly cancel: () => void;
}

/** The part of @sinonjs/fake-timers that is used. Jest and Vitest are built on it, and it attaches itself to `setTimeout`. */
interface FakeTimers {
  countTimers(): number;
  tick(ms: number): unknown;
  tickAsync(ms: number): Promise<unknown>;
}

function installedFakeTimers(): FakeTimers | undefined {
  return (setTimeout as { clock?: FakeTimers }).clock;
}

export class TestClock implements Clock {
  readonly isVirtual = true;
  readonly maxSleepMs = MAX_TIMER_MS;
  readonly runs: JobRuns;
  /** How far this clock is ahead of `Date`. */
  #offsetMs: number;
  #lastDateMs = Date.now();
  #monotonicMs = 0;
  #wasSetBack = false;
  /** Sorted by time, and then by creation. */
  readonly #timers: Timer[] = [];
  #foregroundCount = 0;
  /** The global timer that stands for the first of `#timers`, and the functions that belong to it. */
  #alarm: { readonly at: number; readonly timer: NodeJS.Timeout; readonly clear: typeof clearTimeout } | null = null;
  #turnsInARow = 0;
  #pendingRealTurns = 0;
  /** Real time does not count during `advance`. Otherwise, a slow machine would skip ticks and time out runs. */
  #isHeld = false;

  constructor(wallMs: number, runs: JobRuns) {
    this.runs = runs;
    this.#offsetMs = wallMs - this.#lastDateMs;
  }

  monotonicMs(): number {
    const dateMs = Date.now();
    if (dateMs < this.#lastDateMs) this.#wasSetBack = true;
    else if (this.#isHeld) this.#offsetMs -= dateMs - this.#lastDateMs;
    else this.#monotonicMs += dateMs - this.#lastDateMs;
    this.#lastDateMs = dateMs;
    return this.#monotonicMs;
  }

  wallMs(): number {
    this.monotonicMs();
    return this.#lastDateMs + this.#offsetMs;
  }

  setTimer(ms: number, callback: () => void, options: TimerOptions = {}): () => void {
    const realTimer = options.mayBeEarly === true ? new AbortController() : null;
    const cancel = (): boolean => {
      const index = this.#timers.indexOf(timer);
      if (index < 0) return false;
      this.#timers.splice(index, 1);
      if (timer.isBackground !== true) this.#foregroundCount -= 1;
      // Without a reason, each abort would build an error with a stack trace.
      realTimer?.abort(null);
      this.#setAlarm();
      return true;
    };
    const fire = (): void => {
      if (cancel()) callback();
    };
    const timer: Timer = { ...options, at: this.monotonicMs() + Math.max(1, Math.ceil(ms)), fire, cancel };
    this.#timers.splice(this.#timers.findLastIndex(({ at }) => at <= timer.at) + 1, 0, timer);
    if (timer.isBackground !== true) this.#foregroundCount += 1;
    if (realTimer !== null) this.runs.untracked(() => waitInRealTime(ms, realTimer.signal)).then(fire, () => undefined);
    this.#setAlarm();
    return cancel;
  }

  pause(ms: number, signal: AbortSignal, isBackground: boolean): Promise<void> {
    return new Promise((resolve) => {
      if (signal.aborted) return resolve();
      const end = (): void => {
        cancel();
        signal.removeEventListener("abort", end);
        resolve();
      };
      const cancel = this.setTimer(ms, end, { isBackground, mayBeEarly: true });
      signal.addEventListener("abort", end);
    });
  }

  setImmediate(callback: () => void): void {
    this.#turnsInARow += 1;
    if (this.#turnsInARow < MAX_TURNS_IN_A_ROW) {
      void Promise.resolve().then(callback);
      return;
    }
    this.#pendingRealTurns += 1;
    void scheduler.yield().then(() => {
      this.#pendingRealTurns -= 1;
      this.#turnsInARow = 0;
      callback();
    });
  }

  runJob(name: string, work: () => unknown): unknown {
    return this.runs.track(name, work);
  }

  /** Fires the timers that are due. The alarm does not ring if the test has set the date, or has installed or removed fake timers. */
  catchUp(): void {
    const now = this.monotonicMs();
    if (this.#wasSetBack) {
      this.#wasSetBack = false;
      for (const timer of this.#timers.filter(({ mayBeEarly }) => mayBeEarly)) timer.fire();
    }
    for (let first = this.#timers[0]; first !== undefined && first.at <= now; first = this.#timers[0]) first.fire();
    this.#setAlarm();
  }

  /** Moves from timer to timer, and lets the store finish what each has started. */
  async advance(ms: number): Promise<void> {
    this.#hold(true);
    using _held = { [Symbol.dispose]: () => this.#hold(false) };
    const end = this.monotonicMs() + ms;
    await this.#runUntil(end);
    // Real time passes between a job's reading of the date and the start of its pause, so the pause can end just after the tick.
    const nearlyDue = this.#timers.filter(({ at, mayBeEarly }) => mayBeEarly === true && at <= end + MAX_SKEW_MS);
    for (const timer of nearlyDue) timer.fire();
    if (nearlyDue.length > 0) await this.#runUntil(end);
  }

  async #runUntil(end: number): Promise<void> {
    for (;;) {
      do {
        await this.#settle();
        // A run that sleeps on a real timer expects that time to pass, for example to reach its `runTimeoutMs`.
        this.#hold(!this.runs.hasRealTimer);
      } while (await this.runs.waitIfBusy(this.#pendingRealTurns > 0));
      const first = this.#timers[0]?.at ?? Number.POSITIVE_INFINITY;
      if (first > end && this.monotonicMs() >= end) return;
      await this.#moveTo(Math.min(first, end));
    }
  }

  /** Drops all timers. */
  stop(): void {
    for (const timer of this.#timers.slice()) timer.cancel();
    this.runs.stop();
  }

  async #settle(): Promise<void> {
    this.#turnsInARow = 0;
    this.catchUp();
    for (let turn = 0; turn === 0 || (this.#pendingRealTurns > 0 && turn < MAX_TURNS_TO_SETTLE); turn += 1)
      await scheduler.yield();
  }

  /** Fake timers do not run by themselves, and the clock must follow them when they move. */
  #hold(isWanted: boolean): void {
    this.monotonicMs();
    this.#isHeld = isWanted && installedFakeTimers() === undefined;
    this.#setAlarm();
  }

  /** Fake timers move too, so that the application's `Date` and timers agree with the store. */
  async #moveTo(at: number): Promise<void> {
    const ms = Math.max(0, at - this.monotonicMs());
    // The asynchronous variant takes milliseconds per call, and only the application's timers need it.
    if (this.#countOtherFakeTimers() > 0) await installedFakeTimers()?.tickAsync(ms);
    else installedFakeTimers()?.tick(ms);
    this.#skipTo(at);
  }

  #countOtherFakeTimers(): number {
    const fake = installedFakeTimers();
    return fake === undefined ? 0 : fake.countTimers() - (this.#alarm === null ? 0 : 1);
  }

  #skipTo(at: number): void {
    const ms = Math.max(0, at - this.monotonicMs());
    this.#monotonicMs += ms;
    this.#offsetMs += ms;
  }

  #setAlarm(): void {
    const at = this.#isHeld ? undefined : this.#timers[0]?.at;
    if (this.#alarm !== null && (this.#alarm.at !== at || this.#alarm.clear !== clearTimeout)) {
      const { clear, timer } = this.#alarm;
      clear(timer);
      this.#alarm = null;
    }
    if (at === undefined) return;
    this.#alarm ??= { at, timer: this.runs.untracked(() => this.#ringAt(at)), clear: clearTimeout };
    // In a simulated browser, such as jsdom, a timer is a number.
    this.#alarm.timer[this.#foregroundCount > 0 ? "ref" : "unref"]?.();
  }

  #ringAt(at: number): NodeJS.Timeout {
    const now = this.monotonicMs();
    const ms = Math.min(Math.max(0, at - now), MAX_TIMER_MS);
    return setTimeout(() => {
      this.#alarm = null;
      this.#turnsInARow = 0;
      // A test may fake the timers but not `Date`.
      this.#skipTo(now + ms);
      this.catchUp();
    }, ms);
  }
}
