/**
 * Runs the turns of a host's groups together. A *pass* takes the turns that are due, and ends with one flush of the connections and
 * one write to the log. On its own, each turn would cost a callback of the event loop, and the first would start a sync alone.
 *
 * The groups' timers share a few of the runtime's, because each deadline is rounded up to a bucket. A process with a single group
 * uses its clock directly.
 */
import type { Micros } from "../../../core/types.js";
import type { Clock, TimerHandle } from "../../ports.js";
import { type Scheduler, SLICE_MICROS } from "../../timers.js";

/** What a driver needs in order to run later. */
export type TurnScheduler = Scheduler;

/** A deadline is rounded up by at most this part of its distance. */
const MAX_SLACK = 1 / 16;
/** Nor by more than this part of a heartbeat interval, because a timer that is half an interval late is taken for a pause. */
const MAX_SLACK_INTERVALS = 1 / 8;

interface Timer extends TimerHandle {
  /** Its bucket's timers until it is due, and then those that wait for a pass. */
  timer: Set<Timer>;
  readonly at: Micros;
  readonly callback: () => void;
}

export class Passes implements TurnScheduler {
  readonly #clock: Clock;
  readonly #maxSlack: Micros;
  readonly #buckets = new Map<Micros, { readonly handle: TimerHandle; readonly timers: Set<Timer> }>();
  readonly #due = new Set<Timer>();
  #turns: (() => void)[] = [];
  readonly #atEnd = new Set<() => void>();
  #isScheduled = false;
  #isRunning = false;
  /** True from when a pass uses up its slice until one finishes all the work that was waiting for it. */
  isBehind = false;

  constructor(clock: Clock, heartbeatMicros: Micros) {
    this.#clock = clock;
    this.#maxSlack = heartbeatMicros * MAX_SLACK_INTERVALS;
  }

  /** Like the clock's, it calls back only after the sockets have been read, and so never in the current pass. */
  setImmediate(turn: () => void): void {
    this.#turns.push(turn);
    this.#schedule();
  }

  /** Calls back at the end of the current pass, or else of the next. Repeated calls with one function have no effect. */
  atEnd(callback: () => void): void {
    this.#atEnd.add(callback);
    if (!this.#isRunning) this.#schedule();
  }

  setTimer(deadline: Micros, callback: () => void): TimerHandle {
    const slack = Math.max(1, Math.min((deadline - this.#clock.now()) * MAX_SLACK, this.#maxSlack));
    // The greatest power of two within the slack, so that nearby deadlines choose the same bucket.
    const step = 1 << (31 - Math.clz32(slack));
    const at = Math.ceil(deadline / step) * step;
    let bucket = this.#buckets.get(at);
    if (bucket === undefined) {
      bucket = { handle: this.#clock.setTimer(at, () => this.#expire(at)), timers: new Set() };
      this.#buckets.set(at, bucket);
    }
    const timer = { timer: bucket.timers, at, callback };
    bucket.timers.add(timer);
    return timer;
  }

  clearTimer(handle: TimerHandle): void {
    const { timer: timers, at } = handle as Timer;
    const bucket = this.#buckets.get(at);
    timers.delete(handle as Timer);
    if (bucket?.timers.size !== 0) return;
    this.#clock.clearTimer(bucket.handle);
    this.#buckets.delete(at);
  }

  #expire(at: Micros): void {
    for (const timer of this.#buckets.get(at)?.timers ?? []) timer.timer = this.#due.add(timer);
    this.#buckets.delete(at);
    this.#run(0);
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#clock.setImmediate(() => {
      this.#isScheduled = false;
      this.#run(this.#turns.length);
    });
  }

  /** Runs the timers that are due, and the first `count` turns. What a slice or an exception leaves undone goes to the next pass. */
  #run(count: number): void {
    const clock = this.#clock;
    const end = clock.now() + SLICE_MICROS;
    let done = 0;
    this.#isRunning = true;
    try {
      for (const timer of this.#due) {
        this.#due.delete(timer);
        timer.callback();
        if (clock.now() >= end) break;
      }
      while (done < count) {
        done += 1;
        this.#turns[done - 1]?.();
        if (clock.now() >= end) break;
      }
      for (const callback of this.#atEnd) {
        this.#atEnd.delete(callback);
        callback();
      }
    } finally {
      this.#isRunning = false;
      // A pass for timers alone says nothing about the turns that are waiting.
      this.isBehind = done < count || this.#due.size > 0 || (this.isBehind && count === 0 && this.#turns.length > 0);
      if (done > 0) this.#turns = this.#turns.slice(done);
      if (this.#turns.length + this.#due.size + this.#atEnd.size > 0) this.#schedule();
    }
  }
}
