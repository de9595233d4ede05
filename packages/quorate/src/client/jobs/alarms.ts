/** Timers that also fire when the wall clock is set or the machine resumes. One check serves all jobs, so idle jobs cost nothing. */
import type { Clock } from "../basics/clock.js";
import { MAX_TIMER_MS } from "../calls/calls.js";

/** A smaller difference between the two clocks is noise. */
const MIN_STEP_MS = 100;

export class Alarms {
  readonly #clock: Clock;
  readonly #listeners = new Set<() => void>();
  #cancelCheck = (): void => undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Returns a function that cancels the alarm. Call it after `ring` too. */
  set(ms: number, ring: () => void): () => void {
    const cancel = this.#clock.setTimer(Math.min(Math.ceil(ms), MAX_TIMER_MS), ring, { mayBeEarly: true });
    if (this.#listeners.size === 0) this.#checkLater(this.#offsetMs());
    this.#listeners.add(ring);
    return () => {
      cancel();
      if (this.#listeners.delete(ring) && this.#listeners.size === 0) this.#cancelCheck();
    };
  }

  #checkLater(offsetMs: number): void {
    const check = (): void => {
      if (Math.abs(this.#offsetMs() - offsetMs) < MIN_STEP_MS) this.#checkLater(offsetMs);
      else for (const ring of [...this.#listeners]) ring();
    };
    this.#cancelCheck = this.#clock.setTimer(this.#clock.maxSleepMs, check, { isBackground: true });
  }

  #offsetMs(): number {
    return this.#clock.wallMs() - this.#clock.monotonicMs();
  }
}
