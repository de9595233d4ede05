/**
 * Call deadlines. One timer serves all calls, because a timer per call would cost more than a typical call, which finishes long
 * before its deadline.
 */

/** A call expires at most this late. Clients have their own timers, and give up first. */
const STEP_MS = 20;

export interface Expiring {
  /** A time of `performance.now()`. */
  readonly expiresAt: number;
  /** The deadline has passed. Called once. */
  expired(): void;
}

export class CallDeadlines {
  readonly #calls = new Set<Expiring>();
  #timer: NodeJS.Timeout | null = null;

  add(call: Expiring): void {
    this.#calls.add(call);
    if (this.#timer === null) this.#timer = setTimeout(check, STEP_MS, this).unref();
  }

  remove(call: Expiring): void {
    this.#calls.delete(call);
  }

  check(): void {
    const now = performance.now();
    for (const call of this.#calls) {
      if (call.expiresAt > now) continue;
      this.#calls.delete(call);
      call.expired();
    }
    this.#timer = this.#calls.size === 0 ? null : setTimeout(check, STEP_MS, this).unref();
  }
}

function check(deadlines: CallDeadlines): void {
  deadlines.check();
}
