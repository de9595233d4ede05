/**
 * Shares a process's thread between user code and Raft. Commands, timers, migrations and queries all run in slices, by four rules:
 *
 * 1. A slice starts no further piece of work after 10 ms.
 * 2. A piece that exceeds its time limit gets an error when it next uses the state (stopwatch.ts). One that never does blocks
 *    the process, because terminating it would skip its `finally` blocks and leave libraries half updated.
 * 3. After slices have taken half a heartbeat interval in total, none starts until the timers that are due have run.
 * 4. The backlogs of all shards, such as a migration of their objects, take turns, and get half of the time. Otherwise, each step of a
 *    command would wait for a slice of every shard. A slice that starts late shows that the other half is not enough for the calls, so
 *    the backlogs then also pause for that time.
 *
 * However many slow pieces are waiting, only one of them therefore delays a heartbeat. After a piece has been stopped, other
 * queries run before further calls of the same query, and the due timers of other commands before those of the same command.
 */
import type { Raft } from "../../../core/raft.js";
import type { Micros } from "../../../core/types.js";
import type { NodeOptions } from "../../api/options.js";
import { NO_LIMIT, type Overrun, type Stopwatch, type TimeLimit } from "../../api/time-limit.js";
import type { Clock } from "../../ports.js";
import { SLICE_MICROS } from "../../timers.js";
import { SliceStopwatch } from "./stopwatch.js";

/** Even on a thread with time to spare, a slice can have to wait for two others. */
const USUAL_LATENESS = 2 * SLICE_MICROS;
/** A longer delay is a pause of the process, and says no more about the load. */
const MAX_YIELDED = 1_000_000;

/** A time limit whose default has been filled in. */
export interface SliceLimit extends TimeLimit {
  readonly ms: number;
}

type Timing = Pick<NodeOptions, "heartbeatIntervalMs" | "electionTimeoutMs">;

export class TimeSlices {
  readonly #clock: Clock;
  readonly #scheduler: Pick<Clock, "setImmediate" | "setTimer">;
  readonly #budget: Micros;
  #used: Micros = 0;
  /** When the turn after the latest slice of a backlog starts. */
  #backlogsUntil: Micros = 0;
  #backlogEndedAt: Micros = 0;
  readonly #waiting = new Set<() => void>();
  /** Callers are identified by their `wake` functions. */
  #lastAdmitted: (() => void) | null = null;
  /** The caller that caused the last pause resumes one turn after the others, so that it cannot starve them. */
  #deferred: (() => void) | null = null;

  /** A pause waits in `scheduler`, behind the drivers' timers and turns, however many passes they need. */
  constructor(clock: Clock, options: Timing, scheduler: Pick<Clock, "setImmediate" | "setTimer"> = clock) {
    this.#scheduler = scheduler;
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

  /** Calls `step` until it returns false, it overruns, or the slice is over. A step that has overrun may end by throwing. */
  run(limit: SliceLimit, step: (stopwatch: Stopwatch) => boolean): Overrun | null {
    const start = this.#clock.now();
    const { stopwatch } = this.#clock;
    try {
      if (stopwatch === undefined && Number.isFinite(limit.ms)) return this.#runLimited(start, limit.ms, step);
      while (step(stopwatch ?? NO_LIMIT) && this.#clock.now() - start < SLICE_MICROS);
      return null;
    } finally {
      this.#charge(this.#clock.now() - start);
    }
  }

  /** How long a backlog must pause after a slice that took `worked`, and began `late` after its previous pause had ended. */
  pauseAfter(worked: Micros, late: Micros): Micros {
    const now = this.#clock.now();
    // One delay makes the slices of all shards late, and only the first of them accounts for it.
    const delay = Math.min(late, now - worked - this.#backlogEndedAt);
    const yielded = Math.min(Math.max(0, delay - USUAL_LATENESS), MAX_YIELDED);
    this.#backlogEndedAt = now;
    this.#backlogsUntil = Math.max(this.#backlogsUntil, now - worked) + 2 * worked + yielded;
    return this.#backlogsUntil - now;
  }

  #runLimited(start: Micros, limitMs: number, step: (stopwatch: Stopwatch) => boolean): Overrun | null {
    const stopwatch = new SliceStopwatch(this.#clock, limitMs);
    try {
      for (let now = start; now - start < SLICE_MICROS && stopwatch.overrun === null; now = this.#clock.now()) {
        stopwatch.restart(now);
        if (!step(stopwatch)) break;
      }
    } catch (error) {
      if (stopwatch.overrun === null) throw error;
    }
    return stopwatch.overrun;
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

/** The default is half of the election timeout. A single member has no default, because it cannot lose an election. */
export function sliceLimitOf(limit: TimeLimit, raft: Raft | undefined, options: Timing): SliceLimit {
  const isAlone = raft?.configuration.members.length === 1;
  const ms = limit.ms ?? (isAlone ? Number.POSITIVE_INFINITY : Math.ceil(options.electionTimeoutMs / 2));
  return { ms };
}
