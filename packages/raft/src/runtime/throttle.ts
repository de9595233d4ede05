/**
 * Throttles background work, such as writing a snapshot, by pausing between chunks. Without the pauses, commands take several
 * times as long while the work runs.
 */
import type { Micros } from "../core/types.js";
import type { Clock } from "./ports.js";

/** The resolution of timers. */
const MIN_MICROS = 1000;

export class Throttle {
  readonly #clock: Clock;
  readonly #pauseFactor: number;
  readonly #isUrgent: () => boolean;
  #startedAt: Micros;
  /** The time worked since the last pause. */
  #workedMicros: Micros = 0;
  /** Ends the current pause early. Null if there is no pause. */
  #wake: (() => void) | null = null;

  /** Pauses last `pauseFactor` times as long as the work before them. */
  constructor(clock: Clock, pauseFactor: number, isUrgent: () => boolean) {
    this.#clock = clock;
    this.#pauseFactor = pauseFactor;
    this.#isUrgent = isUrgent;
    this.#startedAt = clock.now();
  }

  /** Starts timing a chunk. The time since the previous chunk does not count as work. */
  begin(): void {
    this.#startedAt = this.#clock.now();
  }

  /** Calls `next` when the next chunk may start, either immediately or after a pause. */
  rest(next: () => void): void {
    const now = this.#clock.now();
    this.#workedMicros += now - this.#startedAt;
    this.#startedAt = now;
    // Urgent work does not count toward the next pause, which would otherwise grow with all the unthrottled work before it.
    if (this.#isUrgent()) this.#workedMicros = 0;
    if (this.#workedMicros < MIN_MICROS) return next();
    const resume = (): void => {
      this.#wake = null;
      this.#workedMicros = 0;
      this.begin();
      next();
    };
    const timer = this.#clock.setTimer(now + this.#pauseFactor * this.#workedMicros, resume);
    this.#wake = () => {
      this.#clock.clearTimer(timer);
      resume();
    };
  }

  /** Ends the current pause, because the work has become urgent. */
  hurry(): void {
    this.#wake?.();
  }
}
