/**
 * Stops a slow function with an ordinary error, which runs its `finally` blocks and leaves the process intact.
 *
 * The longest interval between two uses of the state does not count, because it may have been a pause of the process or a garbage
 * collection.
 */
import type { Micros } from "../../../core/types.js";
import { describeOverrun, type Overrun, type Stopwatch } from "../../api/time-limit.js";
import type { Clock } from "../../ports.js";

export class SliceStopwatch implements Stopwatch {
  overrun: Overrun | null = null;
  #isInFunction = false;
  readonly #clock: Clock;
  readonly #limitMs: number;
  #start: Micros = 0;
  #lastAccess: Micros = 0;
  #longestGap: Micros = 0;

  constructor(clock: Clock, limitMs: number) {
    this.#clock = clock;
    this.#limitMs = limitMs;
  }

  /** Starts the next piece of work. */
  restart(now: Micros): void {
    this.#start = now;
    this.#lastAccess = now;
    this.#longestGap = 0;
  }

  time<Result>(call: () => Result): Result {
    this.#isInFunction = true;
    try {
      return call();
    } finally {
      this.#isInFunction = false;
    }
  }

  check(): void {
    if (!this.#isInFunction) return;
    const now = this.#clock.now();
    this.#longestGap = Math.max(this.#longestGap, now - this.#lastAccess);
    this.#lastAccess = now;
    this.#judge(now - this.#start - this.#longestGap);
  }

  checkTotal(): void {
    this.#judge(this.#clock.now() - this.#start);
  }

  #judge(used: Micros): void {
    if (used > this.#limitMs * 1000) this.overrun ??= { limitMs: this.#limitMs };
    if (this.overrun !== null) throw new Error(describeOverrun(this.overrun));
  }
}
