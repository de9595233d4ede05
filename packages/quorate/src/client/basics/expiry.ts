/**
 * Deadlines that hold even after the process was paused by SIGSTOP, a system suspend or a long garbage collection, and the signals
 * that tell the application about them.
 */

import { bound, detached } from "@quorate/raft/internal";
import { type Clock, type Moment, now, SYSTEM_CLOCK } from "./clock.js";
import { describeValue, invalid } from "./errors.js";
import { PauseChecks } from "./pause-checks.js";
import { createController, link } from "./signals.js";

const NEVER: Moment = { monotonicMs: Number.POSITIVE_INFINITY, wallMs: Number.POSITIVE_INFINITY };

export interface Expiry {
  /** Postpones the deadline to `ms` after `from`. */
  extend(from: Moment, ms: number): void;
  stop(): void;
}

interface Deadline {
  end: Moment;
  readonly fire: () => void;
}

/** All deadlines on one clock. They share a timer, and checking all of them costs two readings of the clock. */
export class Deadlines {
  readonly #clock: Clock;
  readonly #open = new Set<Deadline>();
  /** No open deadline is earlier than this. */
  #earliest = NEVER;
  #cancelTimer: (() => void) | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Calls `fire` once, when either clock shows `ms` after `from`. It is never called before this returns, and must not throw. */
  add(from: Moment, ms: number, fire: () => void): Expiry {
    const deadline = { end: later(from, ms), fire };
    this.#open.add(deadline);
    this.#include(deadline);
    return {
      extend: (renewedAt, validMs) => {
        const end = later(renewedAt, validMs);
        if (end.monotonicMs <= deadline.end.monotonicMs) return;
        deadline.end = end;
        // The new end is earlier on the wall clock if that was set back.
        if (this.#open.has(deadline)) this.#include(deadline);
      },
      stop: () => {
        this.#open.delete(deadline);
        if (this.#open.size === 0) this.#wakeAt(NEVER);
      },
    };
  }

  msUntilFirst(): number {
    return this.#msUntil(this.#first());
  }

  /** Fires all deadlines that have passed. */
  fireExpired(): void {
    if (this.#msUntil(this.#earliest) > 0) return;
    const { monotonicMs, wallMs } = now(this.#clock);
    const ended = [...this.#open].filter(({ end }) => end.monotonicMs <= monotonicMs || end.wallMs <= wallMs);
    for (const each of ended) this.#open.delete(each);
    this.#wakeAt(this.#first());
    for (const each of ended) each.fire();
  }

  /**
   * Returns a signal for the application, which is aborted with the first of these. `ended` must be aborted eventually.
   *
   * Its listeners run in the async context of this call, and not in that of whichever request notices the abort. Reading it checks
   * the clock, so that it is also correct in code that has not yielded since the deadline.
   */
  holderSignal(ended: AbortSignal, ...others: readonly (AbortSignal | undefined)[]): AbortSignal {
    const { signal: source, [Symbol.dispose]: unlink } = link(ended, ...others);
    if (source.aborted) {
      unlink();
      return source;
    }
    const controller = createController();
    const { signal } = controller;
    const checks = this === SYSTEM_DEADLINES ? PAUSE_CHECKS.require() : null;
    const abort = (): void => {
      unlink();
      checks?.[Symbol.dispose]();
      controller.abort(source.reason);
    };
    source.addEventListener("abort", bound(abort));
    const isAborted = (): boolean => {
      this.fireExpired();
      return Reflect.get(AbortSignal.prototype, "aborted", signal);
    };
    const throwIfAborted = (): void => {
      if (isAborted()) throw signal.reason;
    };
    return Object.defineProperties(signal, { aborted: { get: isAborted }, throwIfAborted: { value: throwIfAborted } });
  }

  #include({ end }: Deadline): void {
    const earliest = this.#earliest;
    if (end.monotonicMs < earliest.monotonicMs || end.wallMs < earliest.wallMs) this.#wakeAt(earlier(earliest, end));
  }

  #first(): Moment {
    return [...this.#open].reduce((first, { end }) => earlier(first, end), NEVER);
  }

  #msUntil({ monotonicMs, wallMs }: Moment): number {
    return Math.min(monotonicMs - this.#clock.monotonicMs(), wallMs - this.#clock.wallMs());
  }

  #wakeAt(moment: Moment): void {
    this.#earliest = moment;
    this.#cancelTimer?.();
    if (moment.monotonicMs === Number.POSITIVE_INFINITY) return;
    // Timers follow the monotonic clock, so an idle process must wake up to notice that the machine was suspended.
    const ms = Math.max(1, Math.min(Math.ceil(this.#msUntil(moment)), this.#clock.maxSleepMs));
    const wake = (): void => {
      if (this.#msUntil(moment) > 0) this.#wakeAt(moment);
      else this.fireExpired();
    };
    this.#cancelTimer = detached(() => this.#clock.setTimer(ms, wake, { isBackground: true }));
  }
}

const SYSTEM_DEADLINES = new Deadlines(SYSTEM_CLOCK);
const PAUSE_CHECKS = new PauseChecks(() => SYSTEM_DEADLINES.fireExpired());

/** All stores on the system's clock share their deadlines, because pause checks are a matter of the whole process. */
export function deadlinesOn(clock: Clock): Deadlines {
  return clock === SYSTEM_CLOCK ? SYSTEM_DEADLINES : new Deadlines(clock);
}

/**
 * Turns pause checks on or off for the whole process. They are on by default: while your code has the `signal` of a lease, lock
 * or leadership, the clock is checked between callbacks and after every `await`, so that abort listeners run first after the
 * process was paused. Without the checks, other callbacks may run before those listeners. `check()`, `signal.aborted` and
 * fencing tokens are not affected.
 *
 * ```ts
 * setPauseChecks(false);
 * ```
 */
export function setPauseChecks(enabled: boolean): void {
  if (typeof enabled !== "boolean") throw invalid(`setPauseChecks was given ${describeValue(enabled)}: pass true or false`);
  PAUSE_CHECKS.allow(enabled);
}

/** The time until the first deadline in this process. */
export function msUntilFirstDeadline(): number {
  return SYSTEM_DEADLINES.msUntilFirst();
}

function later({ monotonicMs, wallMs }: Moment, ms: number): Moment {
  return { monotonicMs: monotonicMs + ms, wallMs: wallMs + ms };
}

function earlier(a: Moment, b: Moment): Moment {
  return { monotonicMs: Math.min(a.monotonicMs, b.monotonicMs), wallMs: Math.min(a.wallMs, b.wallMs) };
}
