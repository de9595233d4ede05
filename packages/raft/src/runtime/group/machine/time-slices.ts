/**
 * Shares a process's thread between user code and Raft. Commands, timers, migrations and queries all run in slices, by three rules:
 *
 * 1. A slice starts no further piece of work after 10 ms.
 * 2. A piece that exceeds its time limit is stopped.
 * 3. After slices have taken half a heartbeat interval in total, none starts until the timers that are due have run.
 *
 * User code therefore delays a heartbeat by at most the time limit and half an interval, however many slow pieces are waiting.
 */
import type { Raft } from "../../../core/raft.js";
import type { Micros } from "../../../core/types.js";
import type { Clock } from "../../ports.js";

export const SLICE_MICROS = 10_000;

export class TimeSlices {
  readonly #clock: Clock;
  readonly #budget: Micros;
  #used: Micros = 0;
  readonly #waiting = new Set<() => void>();
  /** Callers are identified by their `wake` functions. */
  #lastAdmitted: (() => void) | null = null;
  /** The caller that caused the last pause resumes one turn after the others, so that it cannot starve them. */
  #deferred: (() => void) | null = null;

  constructor(clock: Clock, heartbeatIntervalMs: number) {
    this.#clock = clock;
    this.#budget = (heartbeatIntervalMs * 1000) / 2;
  }

  /** Whether a slice may start now. If not, `wake` is called once it may. */
  mayStart(wake: () => void): boolean {
    const isAdmitted = this.#used < this.#budget && wake !== this.#deferred;
    if (isAdmitted) this.#lastAdmitted = wake;
    else this.#waiting.add(wake);
    return isAdmitted;
  }

  /**
   * Calls `step` until it returns false or the slice is over. Returns false if a step was stopped, which skips its `finally` blocks
   * and can happen at any statement. The steps share one guard, because a guard costs as much as dozens of small commands.
   */
  run(limitMs: number, step: () => boolean): boolean {
    const clock = this.#clock;
    const start = clock.now();
    const steps = (): void => {
      for (let hasMore = true; hasMore; ) hasMore = step() && clock.now() - start < SLICE_MICROS;
    };
    try {
      // The last step of a slice must have its full time too.
      if (Number.isFinite(limitMs) && clock.runWithin !== undefined) return clock.runWithin(limitMs + SLICE_MICROS / 1000, steps);
      steps();
      return true;
    } finally {
      this.#charge(clock.now() - start);
    }
  }

  #charge(time: Micros): void {
    const wasPaused = this.#used >= this.#budget;
    this.#used += time;
    if (wasPaused || this.#used < this.#budget) return;
    const clock = this.#clock;
    this.#deferred = this.#lastAdmitted;
    const resume = (): void => {
      const deferred = this.#deferred;
      this.#used = 0;
      this.#wakeAll();
      clock.setImmediate(() => {
        if (this.#deferred === deferred) this.#deferred = null;
        this.#wakeAll();
      });
    };
    // A driver whose timer is late polls the network once before it sends heartbeats, so the pause must last one turn longer.
    clock.setTimer(clock.now(), () => clock.setImmediate(() => clock.setImmediate(resume)));
  }

  #wakeAll(): void {
    for (const wake of [...this.#waiting]) if (wake !== this.#deferred && this.#waiting.delete(wake)) wake();
  }
}

/** The time limit of a definition without `timeLimitMs`. A single member has none, because it cannot lose an election. */
export function defaultTimeLimitMs(raft: Raft | undefined, options: { readonly electionTimeoutMs: number }): number {
  return raft?.configuration.members.length === 1 ? Number.POSITIVE_INFINITY : Math.ceil(options.electionTimeoutMs / 2);
}
