/**
 * Lets a `once` function finish before a shutdown reaches the code around it. The function inherits the stops of its callers, so
 * telling them first would discard its result, and another process would repeat its side effects.
 */
import { createController, type Linked } from "../basics/signals.js";
import type { Calls } from "../calls/calls.js";

/** The grace period of one `once` function. It ends with the function, or half of the drain timeout after a shutdown began. */
export class Grace {
  readonly #calls: Calls;
  /** When a shutdown first waited for this function or for a `once` around it, as a time of the monotonic clock. */
  #shutdownAtMs: number | null = null;
  #cancelTimer: (() => void) | undefined;
  #postponement: Disposable | undefined;
  /** Null once the grace period has ended. */
  #waiters: (() => void)[] | null = [];

  /** `enclosing` is the grace period of the innermost `once` around this one. */
  constructor(calls: Calls, enclosing: Grace | undefined) {
    this.#calls = calls;
    calls.drain.signal.addEventListener("abort", this.#startTimer);
    this.#shutdownAtMs = enclosing === undefined ? null : enclosing.#shutdownAtMs;
    if (calls.drain.timeoutMs === 0) this.end();
    else if (this.#shutdownAtMs !== null) this.#startTimer();
  }

  get isActive(): boolean {
    return this.#waiters !== null;
  }

  /** Notes that a shutdown is being held back for this function. The drain then makes up for the delay. */
  delayShutdown(): void {
    this.#startTimer();
    const { drain } = this.#calls;
    if (drain.signal.aborted) this.#postponement ??= drain.postpone();
  }

  onEnd(waiter: () => void): void {
    this.#waiters?.push(waiter);
  }

  readonly end = (): void => {
    const waiters = this.#waiters ?? [];
    this.#waiters = null;
    this.#calls.drain.signal.removeEventListener("abort", this.#startTimer);
    this.#cancelTimer?.();
    for (const waiter of waiters) waiter();
    this.#postponement?.[Symbol.dispose]();
  };

  /**
   * A `once` that starts inside another one during a shutdown gets a full period too. Otherwise, a long `once` that loops over
   * short ones would lose one of them in every shutdown. The whole delay never exceeds the drain timeout.
   */
  readonly #startTimer = (): void => {
    if (this.#cancelTimer !== undefined) return;
    const { clock, drain } = this.#calls;
    const nowMs = clock.monotonicMs();
    this.#shutdownAtMs ??= nowMs;
    const ms = Math.min(drain.timeoutMs / 2, this.#shutdownAtMs + drain.timeoutMs - nowMs);
    this.#cancelTimer = clock.setTimer(Math.max(0, ms), this.end, { mayBeEarly: true });
  };
}

/** Lists the active grace periods that something has to wait for. It is asked again whenever one of them has ended. */
export type Graces = () => readonly Grace[];

/** Returns whether a shutdown has to wait, and if so, makes sure that the wait is limited. */
export function delaysShutdown(graces: readonly Grace[]): boolean {
  for (const grace of graces) grace.delayShutdown();
  return graces.length > 0;
}

/** Calls `action` synchronously as soon as no grace period is left, so that no function can start in between. */
export function afterGraces(graces: Graces, action: () => void): void {
  const active = graces();
  if (delaysShutdown(active)) active.at(-1)?.onEnd(() => afterGraces(graces, action));
  else action();
}

/** A signal that follows `shutdown` as soon as no grace period is left. */
export function heldBack(shutdown: AbortSignal, graces: Graces): Linked {
  const controller = createController();
  const passOn = (): void => afterGraces(graces, () => controller.abort(shutdown.reason));
  if (shutdown.aborted) passOn();
  else shutdown.addEventListener("abort", passOn);
  return { signal: controller.signal, [Symbol.dispose]: () => shutdown.removeEventListener("abort", passOn) };
}
