/**
 * The time that a store's calls, expiring keys and jobs go by. It is the system's, except for the in-memory store of
 * `quorate/testing`, where a test advances it. Code that runs in both must read the time and set timers through `calls.clock`.
 */
// Unlike the globals, these imports keep working in most tests that install fake timers.
import { setImmediate } from "node:timers";
import { setTimeout as wait } from "node:timers/promises";

export interface TimerOptions {
  /** The timer does not keep the process alive. */
  readonly isBackground?: boolean | undefined;
  /** The caller tolerates an early callback. A virtual clock then also fires it in real time, so it needs no help from the test. */
  readonly mayBeEarly?: boolean | undefined;
}

/** A moment on both clocks: the monotonic clock stops while the machine is suspended, and the wall clock can be set. */
export interface Moment {
  readonly monotonicMs: number;
  readonly wallMs: number;
}

export interface Clock {
  /**
   * The member is in this thread, shares this clock, and never loses a call. The client then sends no renewals or probes.
   * Nothing happens while it is idle, so a test can skip a month at once.
   */
  readonly isVirtual: boolean;
  /** How often code that waits for a time of day must check whether the wall clock was set. */
  readonly maxSleepMs: number;
  monotonicMs(): number;
  /** Milliseconds since 1970. */
  wallMs(): number;
  /** Returns a function that cancels the timer. */
  setTimer(ms: number, callback: () => void, options?: TimerOptions): () => void;
  /** Resolves after `ms`, or when the signal is aborted. It may resolve early, so check a deadline by reading the clock. */
  pause(ms: number, signal: AbortSignal, isBackground: boolean): Promise<void>;
  /** Calls back in a later turn of the event loop. */
  setImmediate(callback: () => void): void;
  /** Calls the function of a job, so that a virtual clock can wait for it before it skips ahead. */
  runJob?(name: string, work: () => unknown): unknown;
}

export const SYSTEM_CLOCK: Clock = {
  isVirtual: false,
  maxSleepMs: 1000,
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
  setTimer(ms, callback, options) {
    const timer = setTimeout(callback, ms);
    if (options?.isBackground === true) timer.unref();
    return () => clearTimeout(timer);
  },
  pause: (ms, signal, isBackground) => wait(ms, undefined, { signal, ref: !isBackground }).catch(() => undefined),
  setImmediate: (callback) => void setImmediate(callback),
};

export function now(clock: Clock): Moment {
  return { monotonicMs: clock.monotonicMs(), wallMs: clock.wallMs() };
}

export function nextTurn(clock: Clock): Promise<void> {
  return new Promise((resolve) => clock.setImmediate(resolve));
}

/** The current time in ISO 8601. */
export function timestamp(clock: Clock): string {
  return new Date(clock.wallMs()).toISOString();
}
