/**
 * Virtual time. All planned callbacks are in one heap, ordered by time and then by the order of the calls to `schedule`.
 * Everything runs in one thread, so the same seed gives the same run.
 */
import type { Micros } from "../../core/types.js";
import { Heap } from "../../runtime/heap.js";

interface Planned {
  readonly at: Micros;
  readonly order: number;
  readonly run: () => void;
  cancelled: boolean;
}

export type Cancel = () => void;

/** @internal A scheduler with virtual time, which jumps straight to the next event. */
export class Scheduler {
  readonly #heap = new Heap<Planned>();
  #now: Micros = 0;
  #order = 0;
  /** Steps taken so far. */
  steps = 0;

  now(): Micros {
    return this.#now;
  }

  /** The time of the next step, or null if none is scheduled. */
  get nextAt(): Micros | null {
    while (this.#heap.first?.cancelled === true) this.#heap.pop();
    return this.#heap.first?.at ?? null;
  }

  /** Runs `run` after `delay` (0: after everything already planned for this moment). */
  schedule(delay: Micros, run: () => void): Cancel {
    const planned: Planned = { at: this.#now + Math.max(0, Math.floor(delay)), order: this.#order, run, cancelled: false };
    this.#order += 1;
    this.#heap.push(planned);
    return () => {
      planned.cancelled = true;
    };
  }

  /** Runs the next callback. Returns false if none is scheduled. */
  step(): boolean {
    for (;;) {
      const next = this.#heap.pop();
      if (next === undefined) return false;
      if (next.cancelled) continue;
      this.#now = next.at;
      this.steps += 1;
      next.run();
      return true;
    }
  }

  /**
   * Runs callbacks until `done` returns true, nothing is planned, or `limit` of virtual time has passed. Returns whether it is
   * done.
   */
  runUntil(done: () => boolean, limit: Micros): boolean {
    const end = this.#now + limit;
    while (!done()) {
      const next = this.#heap.first;
      if (next === undefined || next.at > end) {
        this.#now = Math.max(this.#now, next === undefined ? this.#now : end);
        return done();
      }
      this.step();
    }
    return true;
  }
}
