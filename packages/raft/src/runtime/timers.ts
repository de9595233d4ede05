/**
 * Timers that their owner cancels. An object that schedules work holds one `Timers`, creates a `Timer` for each kind of work, and
 * calls `stop` when it ends. It needs no flags or handles of its own, and no callback can run after its end.
 *
 *     this.#timers = new Timers(clock);
 *     this.#retry = this.#timers.create();
 *     this.#retry.startIfIdle(RETRY_MICROS, () => this.#openNext());
 *
 * A host has thousands of groups, so an idle timer holds no callback, and its owner holds no reference to it.
 */
import type { Micros } from "../core/types.js";
import type { Clock, TimerHandle } from "./ports.js";

/** Any work that holds the thread yields after this time, so that timers, sockets and the application still run. */
export const SLICE_MICROS = 10_000;

/** What is needed in order to run later: a clock, or the passes of a host. */
export type Scheduler = Pick<Clock, "clearTimer" | "setImmediate" | "setTimer">;

/** At most one pending callback. The timer is idle again when the callback runs, which may therefore restart it. */
export interface Timer {
  readonly isPending: boolean;
  /** Calls back after `delay`, instead of any pending callback. */
  start(delay: Micros, callback: () => void): void;
  /** Like `start`, with a time of the clock. */
  startAt(deadline: Micros, callback: () => void): void;
  /** Like `start`, but a pending callback stays as it is. */
  startIfIdle(delay: Micros, callback: () => void): void;
  /** Calls back in a later turn of the event loop, like `Clock.setImmediate`. A pending callback stays as it is. */
  nextTurnIfIdle(callback: () => void): void;
  cancel(): void;
}

export class Timers {
  readonly #owner: Owner;

  constructor(clock: Pick<Clock, "now"> & Scheduler, scheduler: Scheduler = clock) {
    this.#owner = { clock, scheduler, pending: null, hasStopped: false };
  }

  /** Returns an idle timer. */
  create(): Timer {
    return new OwnedTimer(this.#owner);
  }

  /** Returns a new timer that calls back after `delay`. */
  after(delay: Micros, callback: () => void): Timer {
    const timer = this.create();
    timer.start(delay, callback);
    return timer;
  }

  /** Cancels every timer for good: from now on, starting one has no effect. */
  stop(): void {
    this.#owner.hasStopped = true;
    for (const timer of this.#owner.pending ?? []) timer.cancel();
  }
}

interface Owner {
  readonly clock: Pick<Clock, "now">;
  readonly scheduler: Scheduler;
  /** Null instead of empty, which saves the memory of a set. */
  pending: Set<Timer> | null;
  hasStopped: boolean;
}

/** Marks the handle of a turn. A turn cannot be cleared, so it checks whether it is still wanted. */
const TURN = Symbol("turn");

class OwnedTimer implements Timer {
  readonly #owner: Owner;
  #handle: TimerHandle | null = null;

  constructor(owner: Owner) {
    this.#owner = owner;
  }

  get isPending(): boolean {
    return this.#handle !== null;
  }

  start(delay: Micros, callback: () => void): void {
    this.startAt(this.#owner.clock.now() + delay, callback);
  }

  startAt(deadline: Micros, callback: () => void): void {
    if (this.#owner.hasStopped) return;
    this.cancel();
    const handle = this.#owner.scheduler.setTimer(deadline, () => {
      this.#becomeIdle();
      callback();
    });
    this.#becomePending(handle);
  }

  startIfIdle(delay: Micros, callback: () => void): void {
    if (!this.isPending) this.start(delay, callback);
  }

  nextTurnIfIdle(callback: () => void): void {
    if (this.isPending || this.#owner.hasStopped) return;
    const handle = { timer: TURN };
    this.#becomePending(handle);
    this.#owner.scheduler.setImmediate(() => {
      if (this.#handle !== handle) return;
      this.#becomeIdle();
      callback();
    });
  }

  cancel(): void {
    if (this.#handle === null) return;
    if (this.#handle.timer !== TURN) this.#owner.scheduler.clearTimer(this.#handle);
    this.#becomeIdle();
  }

  #becomePending(handle: TimerHandle): void {
    this.#handle = handle;
    this.#owner.pending ??= new Set();
    this.#owner.pending.add(this);
  }

  #becomeIdle(): void {
    const owner = this.#owner;
    this.#handle = null;
    owner.pending?.delete(this);
    if (owner.pending?.size === 0) owner.pending = null;
  }
}
