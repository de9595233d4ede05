/**
 * Stops a slow function with an ordinary error, which runs its `finally` blocks and leaves the process intact.
 *
 * The longest interval between two uses of the state does not count, because it may have been a pause of the process or a garbage
 * collection. A deadline that does include it makes the error come before termination would. A command or timer
 * that gets the error early for that reason is retried once, and a read fails with `retry: "now"`.
 */
import type { Micros } from "../../../core/types.js";
import { describeOverrun, type Overrun, type Stopwatch } from "../../api/time-limit.js";
import type { Clock } from "../../ports.js";

/** A function may always run for this long, so that a short one still finishes after a pause that outlasted the deadline. */
const GRACE: Micros = 10_000;

export class SliceStopwatch implements Stopwatch {
  overrun: Overrun | null = null;
  /** It stays set if the function is terminated, because that skips `finally` blocks. */
  isInFunction = false;
  readonly #clock: Clock;
  readonly #limitMs: number;
  readonly #deadline: Micros;
  #start: Micros = 0;
  #lastAccess: Micros = 0;
  #longestGap: Micros = 0;

  constructor(clock: Clock, limitMs: number, deadline: Micros) {
    this.#clock = clock;
    this.#limitMs = limitMs;
    this.#deadline = deadline;
  }

  /** Starts the next piece of work. */
  restart(now: Micros): void {
    this.#start = now;
    this.#lastAccess = now;
    this.#longestGap = 0;
  }

  time<Result>(call: () => Result): Result {
    this.isInFunction = true;
    try {
      return call();
    } finally {
      this.isInFunction = false;
    }
  }

  check(): void {
    if (!this.isInFunction) return;
    this.overrun ??= this.#measure();
    this.throwIfOverrun();
  }

  #measure(): Overrun | null {
    const now = this.#clock.now();
    this.#longestGap = Math.max(this.#longestGap, now - this.#lastAccess);
    this.#lastAccess = now;
    const used = now - this.#start - this.#longestGap;
    if (used > this.#limitMs * 1000) return { kind: "exceeded", limitMs: this.#limitMs };
    return now > this.#deadline && used > GRACE ? { kind: "interrupted", limitMs: this.#limitMs } : null;
  }

  throwIfOverrun(): void {
    if (this.overrun !== null) throw new Error(describeOverrun(this.overrun));
  }
}
