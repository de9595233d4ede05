/**
 * A call with several steps, a deadline and an abort, written as a task (../task.ts).
 *
 *     const giveUp = startCall(root, { expiresAt }, function* (call) {
 *       const list = yield* call.request<GroupList>((done) => submitRead(root, "linearizable", call.timeoutMs, done));
 *       while (root.isUp && list.awaitsRestore(name)) yield* call.pause({ explain });
 *     }, settle);
 *
 * 1. A timeout or an abort throws inside the task, at the step in progress, so `finally` cleans up. After an abort, no step
 *    starts.
 * 2. Only the call's own steps can be interrupted. The task runs a disk operation with `perform` or `call`, so that it always
 *    finishes.
 * 3. A step that throws while it starts also throws inside the task.
 */
import type { Micros } from "../../core/types.js";
import { RaftError } from "../api/errors.js";
import type { Group } from "../group/group.js";
import { type GiveUp, notExecuted, type Settle } from "../group/outcomes.js";
import { refuseIfStopped } from "../group/requests.js";
import { perform, runTask, type Task } from "../task.js";
import { Timers } from "../timers.js";

export type Interruption = "aborted" | "timeout";

/** When a wait ends early, and with which error. A step can override either for itself. */
export interface Limit {
  /** By default, there is no deadline. */
  readonly expiresAt?: Micros;
  /** The default error says that nothing was executed, so a call that waits after it has had an effect needs its own. */
  readonly explain?: (cause: Interruption) => Error;
}

interface Pause extends Limit {
  /** By default, a heartbeat interval. */
  readonly duration?: Micros | undefined;
  /** Notifying these listeners ends the pause. */
  readonly endsEarly?: Listeners;
}

/** Starts an operation, and may return its `GiveUp`. Only the first call of `done` counts. */
type Start<T> = (done: (error: Error | null, result?: T | null) => void) => unknown;

/** The calls that wait for some state to change (`until`). Its owner calls `notify` after each change. */
export type Listeners = Set<() => void>;

/** A task that a listener resumes may start its next wait at once, which this change must not end too. */
export function notify(listeners: Listeners): void {
  for (const listener of [...listeners]) if (listeners.has(listener)) listener();
}

export class AbortableCall {
  readonly expiresAt: Micros;
  /** Whether the caller has its result. A `detached` part may still be running. */
  hasEnded = false;
  readonly #node: Group;
  readonly #explain: (cause: Interruption) => Error;
  #abort: Error | "aborted" | null = null;
  /** One for each step in progress. There are several under `together`. */
  readonly #onAbort: Listeners = new Set();

  /** `node` provides the clock, and a pause ends when that node stops. */
  constructor(node: Group, { expiresAt = Number.POSITIVE_INFINITY, explain = beforeRequest }: Limit = {}) {
    this.#node = node;
    this.expiresAt = expiresAt;
    this.#explain = explain;
  }

  /** The `timeoutMs` of a request that must end by the deadline. */
  get timeoutMs(): number {
    return msUntil(this.#node, this.expiresAt);
  }

  /** With an error, the steps throw that error instead of their own. Only the first abort counts. */
  abort(reason: Error | "aborted"): void {
    this.#abort ??= reason;
    notify(this.#onAbort);
  }

  /** Throws if the call was aborted. */
  check(): void {
    if (this.#abort !== null) throw this.#errorOfAbort(this.#explain);
  }

  /** Runs a request that has its own timeout. It gets the abort too, because only its error can tell whether it was executed. */
  request<T>(start: Start<T>): Task<T> {
    return this.#step(start, null);
  }

  /** Runs an operation, and abandons it on a timeout or an abort. */
  wait<T>(start: Start<T>, { expiresAt = this.expiresAt, explain = this.#explain }: Limit = {}): Task<T> {
    return this.#step(start, { expiresAt, explain });
  }

  /** Waits until `isMet` holds. It is evaluated at once, and whenever one of `sources` is notified. */
  *until(isMet: () => boolean, sources: readonly Listeners[], limit?: Limit): Task<void> {
    let review = (): void => undefined;
    try {
      yield* this.wait((done) => {
        review = () => (isMet() ? done(null) : undefined);
        for (const listeners of sources) listeners.add(review);
        review();
      }, limit);
    } finally {
      for (const listeners of sources) listeners.delete(review);
    }
  }

  /** A pause ends when the node stops. A loop must check for that, or it would spin. */
  *pause({ duration, endsEarly, ...limit }: Pause = {}): Task<void> {
    const { timers, options, whenStopped } = this.#node;
    const wakeUps = endsEarly ?? new Set();
    const timer = timers.after(duration ?? options.heartbeatIntervalMs * 1000, () => notify(wakeUps));
    const end = (): void => timer.cancel();
    wakeUps.add(end);
    try {
      yield* this.until(() => !timer.isPending, [wakeUps, whenStopped], limit);
    } finally {
      wakeUps.delete(end);
      end();
    }
  }

  /** Runs `body` as a separate call, which continues even if this call times out or is aborted. */
  detached<T>(body: (call: AbortableCall) => Task<T>, limit?: Limit): Task<T> {
    return this.wait((done) => runTask(() => body(new AbortableCall(this.#node, limit)), done));
  }

  #errorOfAbort(explain: (cause: Interruption) => Error): Error {
    return this.#abort instanceof Error ? this.#abort : explain("aborted");
  }

  /** `limit` is null for a request. */
  *#step<T>(start: Start<T>, limit: Required<Limit> | null): Task<T> {
    if (this.#abort !== null) throw this.#errorOfAbort(limit?.explain ?? this.#explain);
    let outcome = null as { readonly error: Error | null; readonly result: T | null } | null;
    let resume = (): void => undefined;
    const started = start((error, result = null) => {
      if (outcome !== null) return;
      outcome = { error, result };
      resume();
    });
    if (outcome === null) {
      const giveUp = typeof started === "function" ? (started as GiveUp) : null;
      const interrupt = (error: Error): void => {
        if (outcome !== null) return;
        outcome = { error, result: null };
        giveUp?.("aborted");
        resume();
      };
      const onAbort = (): void => (limit === null ? giveUp?.("aborted") : interrupt(this.#errorOfAbort(limit.explain)));
      // The deadline holds even if the node stops, which cancels its own timers.
      const deadline = new Timers(this.#node.clock).create();
      if (limit !== null && Number.isFinite(limit.expiresAt))
        deadline.startAt(limit.expiresAt, () => interrupt(limit.explain("timeout")));
      this.#onAbort.add(onAbort);
      yield* perform((done) => {
        resume = () => {
          deadline.cancel();
          this.#onAbort.delete(onAbort);
          done(null);
        };
        // A callback of the program can abort the call while the step starts.
        if (this.#abort !== null) onAbort();
      });
    }
    const { error, result } = outcome as NonNullable<typeof outcome>;
    if (error !== null) throw error;
    return result as T;
  }
}

/** Runs `body` as a new call. Any error but a RaftError is a bug, and is thrown instead of reaching the caller. */
export function startCall<T>(node: Group, limit: Limit, body: (call: AbortableCall) => Task<T>, settle: Settle<T>): GiveUp {
  const call = new AbortableCall(node, limit);
  runTask(
    () => body(call),
    (error, result) => {
      call.hasEnded = true;
      if (error !== null && !(error instanceof RaftError)) throw error;
      settle(error, result);
    },
  );
  return (code) => call.abort(code);
}

/** Returns a RaftError instead of throwing it. */
export function* attempt<T>(task: Task<T>): Task<T | RaftError> {
  try {
    return yield* task;
  } catch (error) {
    if (error instanceof RaftError) return error;
    throw error;
  }
}

export function throwIfStopped(node: Group): void {
  const refusal = refuseIfStopped(node);
  if (refusal !== null) throw refusal;
}

/** The `expiresAt` of a call that has no default timeout. */
export function optionalDeadline({ clock }: Group, timeoutMs: number | undefined): Micros {
  return clock.now() + Math.round((timeoutMs ?? Number.POSITIVE_INFINITY) * 1000);
}

/** The `timeoutMs` of a step that must end by `expiresAt`. */
export function msUntil({ clock }: Group, expiresAt: Micros): number {
  return Math.max(1, (expiresAt - clock.now()) / 1000);
}

/** The prefix of the error message for each cause. */
export const CAUSE_OF: Readonly<Record<Interruption, string>> = {
  aborted: "the signal was aborted",
  timeout: "timeoutMs elapsed",
};

/** Like `CAUSE_OF`, for a call without a default timeout. */
export function causeText(cause: Interruption, timeoutMs: number | undefined): string {
  return cause === "timeout" ? `timed out after ${timeoutMs} ms` : CAUSE_OF[cause];
}

function beforeRequest(cause: Interruption): RaftError {
  return notExecuted(cause, `${CAUSE_OF[cause]} before the request was made`);
}
