/**
 * Shares a process's thread between user code and Raft. Commands, timers, migrations and queries all run in slices, by three rules:
 *
 * 1. A slice starts no further piece of work after 10 ms.
 * 2. A piece that exceeds its time limit gets an error when it next uses the state (stopwatch.ts). If it never does, it is
 *    terminated shortly before an election would start. That can leave any library half updated, so it is the last resort.
 *    Without termination, copying a large result has no limit.
 * 3. After slices have taken half a heartbeat interval in total, none starts until the timers that are due have run.
 *
 * However many slow pieces are waiting, only one of them therefore delays a heartbeat. After a piece has been stopped, other
 * queries run before further calls of the same query, and the due timers of other commands before those of the same command.
 */
import type { Raft } from "../../../core/raft.js";
import type { Micros } from "../../../core/types.js";
import type { NodeOptions } from "../../api/options.js";
import { NO_LIMIT, type Overrun, type Stopwatch, type TimeLimit } from "../../api/time-limit.js";
import type { Clock } from "../../ports.js";
import { SliceStopwatch } from "./stopwatch.js";

/** Any work that holds the thread yields after this time, so that timers, sockets and the application still run. */
export const SLICE_MICROS = 10_000;

/** A time limit whose default has been filled in. */
export interface SliceLimit extends TimeLimit {
  readonly ms: number;
  readonly allowTermination: boolean;
}

type Timing = Pick<NodeOptions, "id" | "heartbeatIntervalMs" | "electionTimeoutMs">;

export class TimeSlices {
  /** Asks for a restart, once a user's function has been terminated in this process. */
  damage: string | null = null;
  readonly #options: Timing;
  readonly #clock: Clock;
  readonly #scheduler: Pick<Clock, "setImmediate" | "setTimer">;
  readonly #budget: Micros;
  #used: Micros = 0;
  readonly #waiting = new Set<() => void>();
  /** Callers are identified by their `wake` functions. */
  #lastAdmitted: (() => void) | null = null;
  /** The caller that caused the last pause resumes one turn after the others, so that it cannot starve them. */
  #deferred: (() => void) | null = null;

  /** A pause waits in `scheduler`, behind the drivers' timers and turns, however many passes they need. */
  constructor(clock: Clock, options: Timing, scheduler: Pick<Clock, "setImmediate" | "setTimer"> = clock) {
    this.#scheduler = scheduler;
    this.#options = options;
    this.#clock = clock;
    this.#budget = (options.heartbeatIntervalMs * 1000) / 2;
  }

  /** Whether a slice may start now. If not, `wake` is called once it may. */
  mayStart(wake: () => void): boolean {
    const isAdmitted = this.#used < this.#budget && wake !== this.#deferred;
    if (isAdmitted) this.#lastAdmitted = wake;
    else this.#waiting.add(wake);
    return isAdmitted;
  }

  /**
   * Calls `step` until it returns false, it overruns, or the slice is over. Termination skips `finally` blocks, and can happen at
   * any statement. The steps share one guard, because a guard costs as much as dozens of small commands.
   */
  run(limit: SliceLimit, step: (stopwatch: Stopwatch) => boolean): Overrun | null {
    const start = this.#clock.now();
    const { stopwatch } = this.#clock;
    try {
      if (stopwatch === undefined && Number.isFinite(limit.ms)) return this.#runLimited(start, limit, step);
      while (step(stopwatch ?? NO_LIMIT) && this.#clock.now() - start < SLICE_MICROS);
      return null;
    } finally {
      this.#charge(this.#clock.now() - start);
    }
  }

  #runLimited(
    start: Micros,
    { ms, allowTermination, hasCustomCodec }: SliceLimit,
    step: (stopwatch: Stopwatch) => boolean,
  ): Overrun | null {
    const clock = this.#clock;
    const { errorMs, terminationMs } = deadlinesOf(ms, this.#options);
    const stopwatch = new SliceStopwatch(clock, ms, allowTermination ? start + errorMs * 1000 : Number.POSITIVE_INFINITY);
    const steps = (): void => {
      try {
        for (let now = start; now - start < SLICE_MICROS; now = clock.now()) {
          stopwatch.restart(now);
          if (!step(stopwatch)) return;
        }
      } catch (error) {
        if (stopwatch.overrun === null) throw error;
      }
    };
    if (!allowTermination || clock.runWithin === undefined) steps();
    else if (!clock.runWithin(terminationMs, steps)) {
      if (stopwatch.isInFunction || hasCustomCodec === true) this.#reportDamage(terminationMs);
      if (!stopwatch.isInFunction) return stopwatch.overrun ?? { kind: "interrupted", limitMs: ms };
      stopwatch.isInFunction = false;
      return { kind: "terminated", limitMs: ms };
    }
    return stopwatch.overrun;
  }

  #reportDamage(terminationMs: number): void {
    if (this.damage !== null) return;
    this.damage = `state machine code was terminated after ${terminationMs} ms, which may have left libraries and streams in this process in an inconsistent state: restart member ${this.#options.id}. To block the process instead, pass allowTermination: false to defineMachine`;
    this.#clock.alert?.(this.damage);
  }

  #charge(time: Micros): void {
    const wasPaused = this.#used >= this.#budget;
    this.#used += time;
    if (wasPaused || this.#used < this.#budget) return;
    const scheduler = this.#scheduler;
    this.#deferred = this.#lastAdmitted;
    const resume = (): void => {
      const deferred = this.#deferred;
      this.#used = 0;
      this.#wakeAll();
      scheduler.setImmediate(() => {
        if (this.#deferred === deferred) this.#deferred = null;
        this.#wakeAll();
      });
    };
    // A driver whose timer is late polls the network once before it sends heartbeats, so the pause must last one turn longer.
    scheduler.setTimer(this.#clock.now(), () => scheduler.setImmediate(() => scheduler.setImmediate(resume)));
  }

  #wakeAll(): void {
    for (const wake of [...this.#waiting]) if (wake !== this.#deferred && this.#waiting.delete(wake)) wake();
  }
}

/**
 * When a slice's function gets an error even though it was paused, and when it is terminated. The last heartbeat may have been sent
 * one and a half intervals before the slice. With a high limit, even the last step of a slice must get its error first.
 */
function deadlinesOf(limitMs: number, { electionTimeoutMs, heartbeatIntervalMs }: Timing) {
  const earliestMs = limitMs + SLICE_MICROS / 1000;
  const terminationMs = Math.ceil(Math.max(electionTimeoutMs - 2 * heartbeatIntervalMs, 1.25 * earliestMs));
  return { errorMs: terminationMs - (terminationMs - earliestMs) / 3, terminationMs };
}

/** The default is half of the election timeout. A single member has no default, because it cannot lose an election. */
export function sliceLimitOf(limit: TimeLimit, raft: Raft | undefined, options: Timing): SliceLimit {
  const isAlone = raft?.configuration.members.length === 1;
  const ms = limit.ms ?? (isAlone ? Number.POSITIVE_INFINITY : Math.ceil(options.electionTimeoutMs / 2));
  return { ms, allowTermination: limit.allowTermination ?? true, hasCustomCodec: limit.hasCustomCodec === true };
}
