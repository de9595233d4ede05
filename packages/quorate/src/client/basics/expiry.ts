/**
 * Aborts signals on time even after the process was paused by SIGSTOP, a system suspend or a long garbage collection.
 *
 * After a pause, Node.js handles pending I/O before it runs timers. With only a timer, a holder would keep working under a lock
 * that another process has since acquired. An async hook therefore also checks the clock before every callback and every
 * continuation of an `await`. Only the code that the pause interrupted resumes without this check.
 *
 * The hook slows down every `await` in the process, and only abort listeners need it: `check()` and `signal.aborted` read the
 * clock themselves. It is therefore enabled only while the application has a signal that it could be listening to.
 *
 * Bun and Deno do not call the hook for every callback. On those runtimes listeners may run late, but reading the signal still
 * checks the clock.
 */
import { createHook, executionAsyncResource } from "node:async_hooks";
import { inspect } from "node:util";
import { invalid } from "./errors.js";

/** A moment on both clocks: the monotonic clock stops while the machine is suspended, and the wall clock can be set. */
export interface Moment {
  readonly monotonicMs: number;
  readonly wallMs: number;
}

export function now(): Moment {
  return { monotonicMs: performance.now(), wallMs: Date.now() };
}

const NEVER: Moment = { monotonicMs: Number.POSITIVE_INFINITY, wallMs: Number.POSITIVE_INFINITY };
/** Timers follow the monotonic clock, so an idle process must wake up to notice that the machine was suspended. */
const MAX_SLEEP_MS = 1000;
const open = new Set<Expiry>();
/** No pending deadline is earlier than this. */
let earliest = NEVER;
let timer: NodeJS.Timeout | null = null;

const hook = createHook({ before: fireBeforeNext });
/** The signals that the application has obtained, until they are aborted. */
const exposed = new Set<AbortSignal>();
let wantsPauseChecks = true;

function updateHook(): void {
  if (wantsPauseChecks && exposed.size > 0) hook.enable();
  else hook.disable();
}

/**
 * Every public `signal` getter returns its signal through this function. The signal must eventually be aborted. Our own listeners
 * do not need the hook, because the recipes call `check()` before they report that a lock is held.
 */
export function exposeSignal(signal: AbortSignal): AbortSignal {
  if (exposed.has(signal) || signal.aborted) return signal;
  const forget = (): void => {
    exposed.delete(signal);
    updateHook();
  };
  exposed.add(signal);
  signal.addEventListener("abort", forget, { once: true });
  updateHook();
  return signal;
}

/**
 * Turns pause checks on or off for the whole process. They are on by default: while your code has the `signal` of a lease, lock
 * or leadership, the clock is checked before every callback and after every `await`, so that abort listeners run first after the
 * process was paused. Without the checks, `await` runs at full speed, and other callbacks may run before those listeners.
 * `check()`, `signal.aborted` and fencing tokens are not affected.
 *
 * ```ts
 * setPauseChecks(false);
 * ```
 */
export function setPauseChecks(enabled: boolean): void {
  if (typeof enabled !== "boolean") throw invalid(`setPauseChecks was given ${inspect(enabled)}: pass true or false`);
  wantsPauseChecks = enabled;
  updateHook();
}

/** Node.js is about to run a callback, or the continuation of an `await`. */
function fireBeforeNext(): void {
  if (!isTime()) return;
  const next = executionAsyncResource() as { _onTimeout?: unknown; _onImmediate?: unknown };
  // Our own timer is about to run, and will fire the deadlines itself.
  if (next === timer) return;
  fireExpired();
  // An abort listener may have cleared the timer that Node.js is about to run. Node.js would then try to call null.
  if (next._onTimeout === null) next._onTimeout = nothing;
  if (next._onImmediate === null) next._onImmediate = nothing;
}

function nothing(): void {}

function isTime(): boolean {
  return performance.now() >= earliest.monotonicMs || Date.now() >= earliest.wallMs;
}

/** The time until the first deadline in this process. */
export function msUntilFirstDeadline(): number {
  const { monotonicMs, wallMs } = [...open].reduce((first, { end }) => earlier(first, end), NEVER);
  return Math.min(monotonicMs - performance.now(), wallMs - Date.now());
}

/** Fires all deadlines that have passed. */
export function fireExpired(): void {
  if (!isTime()) return;
  const { monotonicMs, wallMs } = now();
  const ended = [...open].filter(({ end }) => end.monotonicMs <= monotonicMs || end.wallMs <= wallMs);
  for (const each of ended) open.delete(each);
  lookAt([...open].reduce((first, { end }) => earlier(first, end), NEVER));
  for (const each of ended) each.fire();
}

function lookAt(moment: Moment): void {
  earliest = moment;
  if (timer !== null) clearTimeout(timer);
  timer = null;
  if (open.size === 0) return;
  const remainingMs = Math.min(moment.monotonicMs - performance.now(), moment.wallMs - Date.now());
  timer = setTimeout(onTimer, Math.max(1, Math.min(Math.ceil(remainingMs), MAX_SLEEP_MS))).unref();
}

/** A timer can fire early, because the event loop counts from a cached time. Then it must be armed again. */
function onTimer(): void {
  if (isTime()) fireExpired();
  else lookAt(earliest);
}

const CLOCK_CHECKING: PropertyDescriptorMap = {
  aborted: {
    get(this: AbortSignal): boolean {
      fireExpired();
      return Reflect.get(AbortSignal.prototype, "aborted", this);
    },
  },
  throwIfAborted: {
    value(this: AbortSignal): void {
      fireExpired();
      AbortSignal.prototype.throwIfAborted.call(this);
    },
  },
};

/** Makes `aborted` and `throwIfAborted()` correct on every runtime, and in code that has not yielded since the deadline. */
export function checkClockOnRead(signal: AbortSignal): AbortSignal {
  return Object.defineProperties(signal, CLOCK_CHECKING);
}

export class Expiry {
  readonly #fire: () => void;
  end: Moment;

  /** `fire` is called once, unless `stop` was called before. It must not throw. */
  constructor(from: Moment, ms: number, fire: () => void) {
    this.#fire = fire;
    this.end = later(from, ms);
    open.add(this);
    const first = earlier(earliest, this.end);
    if (first.monotonicMs < earliest.monotonicMs || first.wallMs < earliest.wallMs) lookAt(first);
  }

  /**
   * Extending a deadline normally needs no rescheduling, because an early check is harmless. The exception is a wall clock that
   * was set back.
   */
  extend(from: Moment, ms: number): void {
    const end = later(from, ms);
    if (end.monotonicMs <= this.end.monotonicMs) return;
    this.end = end;
    if (open.has(this) && end.wallMs < earliest.wallMs) lookAt(earlier(earliest, end));
  }

  stop(): void {
    open.delete(this);
    if (open.size === 0) lookAt(NEVER);
  }

  fire(): void {
    this.#fire();
  }
}

function later({ monotonicMs, wallMs }: Moment, ms: number): Moment {
  return { monotonicMs: monotonicMs + ms, wallMs: wallMs + ms };
}

function earlier(a: Moment, b: Moment): Moment {
  return { monotonicMs: Math.min(a.monotonicMs, b.monotonicMs), wallMs: Math.min(a.wallMs, b.wallMs) };
}
