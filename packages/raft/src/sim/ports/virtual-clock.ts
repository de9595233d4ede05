/**
 * The clock of one process, driven by the scheduler. It runs at its own rate and may jump ahead, as on a suspended machine. While
 * the process is paused, as by SIGSTOP or a long garbage collection, time advances and due callbacks are queued. No callbacks run
 * after `kill`.
 *
 * All of a node's work runs inside `asNode`, so `afterRun` is called after each of its steps.
 */
import type { Micros } from "../../core/types.js";
import type { Clock, TimerHandle } from "../../runtime/ports.js";
import type { Cancel, Scheduler } from "./scheduler.js";

interface Timer {
  readonly at: Micros;
  readonly callback: () => void;
  cleared: boolean;
  cancel: Cancel;
}

const MILLION = 1_000_000;

/** @internal The clock of one simulated node, with a rate of its own. */
export class VirtualClock implements Clock {
  readonly #scheduler: Scheduler;
  readonly #origin: Micros;
  /** By how many parts per million this clock is fast; negative if it is slow. */
  readonly #drift: number;
  #jumped: Micros = 0;
  #busyUntil: Micros = 0;
  #alive = true;
  #paused = false;
  #waiting: (() => void)[] = [];
  readonly #timers = new Set<Timer>();
  /** Called after each of the node's steps. */
  afterRun: (() => void) | null = null;

  constructor(scheduler: Scheduler, driftPerMillion = 0) {
    this.#scheduler = scheduler;
    this.#origin = scheduler.now();
    this.#drift = driftPerMillion;
  }

  now(): Micros {
    const elapsed = this.#scheduler.now() - this.#origin;
    return this.#origin + elapsed + Math.floor((elapsed * this.#drift) / MILLION) + this.#jumped;
  }

  setTimer(at: Micros, callback: () => void): TimerHandle {
    const timer: Timer = { at, callback, cleared: false, cancel: NOTHING };
    this.#timers.add(timer);
    this.#plan(timer);
    return { timer };
  }

  clearTimer(handle: TimerHandle): void {
    const timer = handle.timer as Timer;
    timer.cleared = true;
    timer.cancel();
    this.#timers.delete(timer);
  }

  setImmediate(callback: () => void): void {
    this.#scheduler.schedule(this.#busyUntil - this.#scheduler.now(), () => this.asNode(callback));
  }

  /** Charges this much time to the node's current work, which delays its next turn. */
  takes(time: Micros): void {
    this.#busyUntil = this.#scheduler.now() + time;
  }

  /** Runs a callback as this node: later if the process is paused, never if it has ended. */
  asNode(callback: () => void): void {
    if (!this.#alive) return;
    if (this.#paused) {
      this.#waiting.push(callback);
      return;
    }
    callback();
    this.afterRun?.();
  }

  get isAlive(): boolean {
    return this.#alive;
  }

  get isPaused(): boolean {
    return this.#paused;
  }

  kill(): void {
    this.#alive = false;
    this.#waiting = [];
    this.#timers.clear();
  }

  pause(): void {
    this.#paused = true;
  }

  resume(): void {
    this.#paused = false;
    const waiting = this.#waiting;
    this.#waiting = [];
    // In the order in which they fell due. As in Node.js, a timer often fires before messages that arrived during the pause are
    // read (rule: late is not dead).
    for (const callback of waiting) this.#scheduler.schedule(0, () => this.asNode(callback));
  }

  /** Advances the clock by `by` at once. Timers that are due then fire. */
  jump(by: Micros): void {
    this.#jumped += by;
    for (const timer of this.#timers) {
      timer.cancel();
      this.#plan(timer);
    }
  }

  /** How long, in simulated time, until this clock shows `at`. */
  #delayUntil(at: Micros): Micros {
    const missing = at - this.now();
    return missing <= 0 ? 0 : Math.ceil((missing * MILLION) / (MILLION + this.#drift));
  }

  #plan(timer: Timer): void {
    timer.cancel = this.#scheduler.schedule(this.#delayUntil(timer.at), () => {
      this.asNode(() => {
        // Checked here because the timer may have been cleared while the process was paused.
        if (timer.cleared) return;
        if (this.now() < timer.at) return this.#plan(timer);
        // Fires once, even if a jump scheduled the timer again meanwhile.
        if (this.#timers.delete(timer)) timer.callback();
      });
    });
  }
}

const NOTHING: Cancel = () => undefined;
