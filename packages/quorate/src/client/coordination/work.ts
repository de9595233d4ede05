/**
 * How running work ends. One rule covers jobs, `once`, `lock`, `semaphore` and `lead` (docs/guides/shutdown.md).
 *
 * A function is told to stop if a signal that it has taken is aborted, if its `check()` throws, or if the store refuses or ends one of
 * its own calls. Such a function may return early, so its return proves nothing unless it has called `markFinished`.
 *
 * A `once` function also inherits the stops of the functions around it (nested-onces.ts), so a shutdown reaches those only after
 * its grace period (grace.ts).
 */
import { abortedBy, hasCode, StoreError } from "../basics/errors.js";
import type { Calls } from "../calls/calls.js";
import { withOutcome } from "../calls/outcomes.js";
import type { Callers } from "./callers.js";
import type { Claim } from "./claim.js";
import { afterGraces, delaysShutdown, Grace, type Graces, heldBack } from "./grace.js";
import { type Holder, NestedOnces, type RunningOnce } from "./nested-onces.js";

/** What every function that runs under a lease gets. */
export interface Held {
  /**
   * Aborted when the function should stop. The `code` of its reason is `closed` if the store is closing, `aborted` after a job's
   * `stop()`, `timeout` after its `runTimeoutMs`, and `lost` if `lost` was aborted first. Nobody takes over until `lost` is.
   * A shutdown first waits for the `once` functions that are running inside this function, for up to half of `drainTimeoutMs`.
   */
  readonly signal: AbortSignal;
  /**
   * Aborted before another process can take over, as measured by this process's clock, and on release. Use it for the work that you
   * do after `signal` was aborted, such as saving a checkpoint.
   */
  readonly lost: AbortSignal;
  /**
   * A fencing token, greater than the token of every earlier holder. Pass it to your database, and reject writes that carry an
   * older one.
   */
  readonly token: number;
  /** Throws if another process may have taken over, if the store is closing, or if a job's run has timed out. */
  check: () => void;
  /** Declares that all the work is done. If the function then returns, it has succeeded even though it was told to stop. */
  markFinished: () => void;
}

export type Settled<Result> = { readonly result: Result } | { readonly error: unknown };

export type End<Result> =
  | { readonly is: "finished"; readonly result: Result }
  | { readonly is: "failed"; readonly error: unknown }
  | ({ readonly is: "interrupted"; readonly reason: unknown } & Settled<Result>);

/** The rule. `stops` are the reasons with which the function was told to stop, in order. */
export function endOf<Result>(settled: Settled<Result>, stops: readonly unknown[], isMarkedFinished: boolean): End<Result> {
  const isStopped = stops.length > 0;
  if ("result" in settled && (!isStopped || isMarkedFinished)) return { is: "finished", ...settled };
  if ("error" in settled && !(isStopped && isCausedBy(settled.error, stops))) return { is: "failed", ...settled };
  return { is: "interrupted", reason: stops[0], ...settled };
}

/** Bounds a chain of causes that is circular. */
const MAX_CAUSES = 10;

/** It uses no `instanceof` of a built-in class, because the error may come from another realm. */
function isCausedBy(error: unknown, stops: readonly unknown[], depth = 0): boolean {
  if (stops.includes(error) || hasCode(error, "closed")) return true;
  if (typeof error !== "object" || error === null || depth === MAX_CAUSES) return false;
  const { name, cause, errors } = error as Error & { readonly errors?: unknown };
  // One real failure among the errors of an AggregateError must still be reported.
  if (Array.isArray(errors) && errors.length > 0 && errors.every((each) => isCausedBy(each, stops, depth + 1))) return true;
  return name === "AbortError" || isCausedBy(cause, stops, depth + 1);
}

/** `told` names the enclosing function whose stop has interrupted the `once`, if it was not its own. */
export type OnceEnd = End<unknown> & { readonly told: string | undefined };

/** Why a `once` must not run its function. */
export interface Refusal {
  readonly reason: unknown;
  /** Names the function that is stopping. */
  readonly label: string;
  /** What that function's shutdown still waits for. The refusal must not reveal it early. */
  readonly graces: Graces;
}

interface WorkSettings {
  /** Names the work in messages. */
  readonly label: string;
  /** The function that has started this work. */
  readonly caller?: Work | null;
  /** Aborts `signal`, and makes `check()` throw, as the store's drain does. */
  readonly timeout?: AbortSignal | undefined;
  /** A shutdown of this work alone, which only aborts `signal`. */
  readonly request?: AbortSignal | undefined;
  /** The signal of other work, with which this work stops. It is never held back, because a nested `once` may obey it directly. */
  readonly owner?: AbortSignal | undefined;
}

/** The holder of a claim: a function, or the code that has a lock without one. */
export class Work {
  readonly claim: Claim;
  readonly label: string;
  /** A time of the monotonic clock. */
  readonly heldSince: number;
  /** A leader is meant to outlive the function that has started its campaign. */
  isLeader = false;
  readonly #calls: Calls;
  readonly #callers: Callers;
  readonly #timeout: AbortSignal | undefined;
  readonly #request: AbortSignal | undefined;
  readonly #owner: AbortSignal | undefined;
  #caller: Work | null;
  #phase: "held" | "running" | "ended" = "held";
  /** Created on first use, because they enable the pause checks. */
  #signal: AbortSignal | undefined;
  #lost: AbortSignal | undefined;
  readonly #taken = new Set<AbortSignal>();
  readonly #stops = new Set<unknown>();
  #isMarkedFinished = false;
  /** `check()` throws the earlier reason, because only a timeout uses up a retry. */
  #hasTimedOutFirst = false;
  readonly #onces = new NestedOnces();
  /** Only a `once` function has one. */
  #grace: Grace | null = null;
  /** The first stop that still held when the function ended. */
  #endedBy: Refusal | null = null;

  constructor({ calls, callers }: { readonly calls: Calls; readonly callers: Callers }, claim: Claim, settings: WorkSettings) {
    this.claim = claim;
    this.label = settings.label;
    this.heldSince = calls.clock.monotonicMs();
    this.#calls = calls;
    this.#callers = callers;
    this.#timeout = settings.timeout;
    this.#request = settings.request;
    this.#owner = settings.owner;
    this.#caller = settings.caller ?? null;
    this.#timeout?.addEventListener("abort", () => {
      this.#hasTimedOutFirst = !calls.drain.isOver();
    });
  }

  /** This work if its function is running, and otherwise the innermost caller that is. */
  get running(): Work | null {
    return this.#phase === "running" ? this : (this.#caller?.running ?? null);
  }

  /** Whether this work may be waiting for a call that `caller` has made. Code that has a lock without a function always may. */
  mayAwait(caller: Work | null): boolean {
    return this.#phase === "held" || (caller !== null && (caller === this || this.mayAwait(caller.#caller)));
  }

  takeSignal(): AbortSignal {
    this.#signal ??= this.#createSignal();
    return this.#take(this.#signal);
  }

  takeLost(): AbortSignal {
    return this.#take(this.#lostSignal());
  }

  readonly check = (): void => {
    try {
      this.claim.check();
      if (this.#hasTimedOutFirst) this.#timeout?.throwIfAborted();
      const { signal } = this.#calls.drain;
      if (signal.aborted && !delaysShutdown(this.#gracesBeforeClose())) signal.throwIfAborted();
      this.#timeout?.throwIfAborted();
    } catch (reason) {
      this.notify(reason);
      throw reason;
    }
  };

  readonly markFinished = (): void => {
    this.#isMarkedFinished = true;
  };

  /** `holder` is the nested work that was lost, if that is the reason. */
  notify(reason: unknown, holder: Holder | null = null): void {
    // A `once` passes an inherited stop back to its caller, where it must not count as a new one.
    const isNew = !this.#stops.has(reason);
    this.#stops.add(reason);
    // A lock without a function has no result to report, so its caller is the one who may stop early.
    if (this.#phase === "held") this.#notifyCaller(reason);
    if (this.#phase !== "running" || !isNew) return;
    const isClose = this.#calls.drain.isOver() && hasCode(reason, "closed");
    this.#onces.notify({ reason, label: this.label, holder, refusesOnce: isClose });
  }

  /** Tells the innermost running function that `close` has ended one of its calls, once its `once` functions allow that. */
  notifyOfClose(reason: unknown): void {
    afterGraces(this.#nestedGraces, () => this.running?.notify(reason));
  }

  /** Resolves when the innermost running function may learn of `close`. A refusal must not reach it before its own signal fires. */
  nestedOncesEnded(): Promise<void> {
    const graces = (): Grace[] => {
      const { running } = this;
      return running === null || running.#signal === undefined ? this.#nestedGraces() : running.#gracesBeforeShutdown();
    };
    return new Promise((resolve) => afterGraces(graces, resolve));
  }

  /** Only the stops that come from the store count, from any depth of nesting. A release by the holder is not one. */
  #notifyCaller(reason: unknown): void {
    if (hasCode(reason, "closed")) this.notifyOfClose(reason);
    else if (hasCode(reason, "lost") && !this.claim.isRelease(reason)) this.running?.notify(reason, this.claim);
  }

  /** Returns the result of a function that has finished, and otherwise throws what its caller should get. */
  resultOf<Result>(end: End<Result>): Result {
    if (end.is === "finished") return end.result;
    if (end.is === "interrupted") this.#notifyCaller(end.reason);
    if ("error" in end) throw end.error;
    // The reason of a user's signal can be any value, but the caller needs an outcome.
    const error = end.reason instanceof StoreError ? withOutcome(end.reason, "executed") : abortedBy(end.reason, "executed");
    // The error only restates the stop, so a job that passes it on has not failed. The functions in between treat it as a failure,
    // because their interruption would spread a loss to their callers, and discard the results of unrelated `once` functions.
    const outermost = this.#chain.at(-1) ?? this;
    if (outermost.#stops.has(end.reason)) outermost.#stops.add(error);
    throw error;
  }

  /** The argument for a function, with these further fields. */
  argument<Fields extends object>(fields: Fields): Held & Fields {
    const [signal, lost] = [() => this.takeSignal(), () => this.takeLost()];
    return {
      ...fields,
      get signal() {
        return signal();
      },
      get lost() {
        return lost();
      },
      token: this.claim.token,
      check: this.check,
      markFinished: this.markFinished,
    };
  }

  /** The active grace periods of this function and of those around it, innermost first. */
  readonly enclosingGraces = (): Grace[] => this.#chain.flatMap((work) => (work.#grace?.isActive === true ? [work.#grace] : []));

  /** Why a `once` that this function calls must not start now, if it would only inherit a stop. */
  refusalOfOnce(): Refusal | null {
    // A call can outlive its caller, as with `Promise.all`, and its function may still obey that caller's signal.
    const orphaned = this.#stopOfEndedCaller;
    if (orphaned !== null) return orphaned;
    // The functions around a running `once` do not learn of a shutdown yet, so its own calls are safe from them.
    let isInsideOnce = false;
    for (const work of this.#chain) {
      const stop = work.#onces.stops.find(({ refusesOnce }) => refusesOnce);
      if (stop !== undefined) return { ...stop, graces: () => [] };
      const shutdown = isInsideOnce ? undefined : work.#shutdownOfSignal();
      if (shutdown !== undefined) return { reason: shutdown.reason, label: work.label, graces: work.#gracesBeforeShutdown };
      isInsideOnce ||= work.#grace?.isActive === true;
    }
    return null;
  }

  /** Like `run`, but the function also inherits the stops of its callers, and `signal` is another one. */
  async runAsOnce(body: () => unknown, signal: AbortSignal | undefined): Promise<OnceEnd> {
    const callers = this.#chain;
    const once: RunningOnce = { grace: new Grace(this.#calls, this.enclosingGraces()[0]), inherited: [] };
    this.#grace = once.grace;
    this.#callers.graces.add(once.grace);
    for (const caller of callers) caller.#onces.add(once);
    const option = (): unknown[] => (signal?.aborted === true ? [signal.reason as unknown] : []);
    const end = await this.run(body, () => [...this.#stops, ...once.inherited.map(({ reason }) => reason), ...option()]);
    if (end.is === "interrupted" && "result" in end) for (const stop of once.inherited) stop.refusesOnce = true;
    for (const caller of callers) caller.#onces.delete(once);
    this.#callers.graces.delete(once.grace);
    once.grace.end();
    const isInherited = end.is === "interrupted" && !this.#stops.has(end.reason);
    return { ...end, told: isInherited ? once.inherited.find(({ reason }) => reason === end.reason)?.label : undefined };
  }

  /** Calls the function, and applies the rule to the reasons that `stops` returns at its end. Never rejects. */
  async run<Result>(body: () => Result | Promise<Result>, stops = (): unknown[] => [...this.#stops]): Promise<End<Result>> {
    const { deadlines, closing, drain } = this.#calls;
    this.#phase = "running";
    const settled = await this.#callers.settle(this, body);
    // Otherwise, the result after a blocked event loop would depend on whether the runtime has pause checks.
    deadlines.fireExpired();
    // After the drain, the store refuses every call.
    if (closing.aborted) this.notify(drain.signal.reason);
    this.#phase = "ended";
    const stop = this.#onces.stops.find(({ reason }) => !this.claim.isRelease(reason));
    if (stop !== undefined) this.#endedBy = { ...stop, graces: () => [] };
    // Functions that keep starting each other must not form an endless chain.
    this.#caller = this.running;
    return endOf(settled, stops(), this.#isMarkedFinished);
  }

  get #stopOfEndedCaller(): Refusal | null {
    return this.#endedBy ?? (this.#caller === null || this.isLeader ? null : this.#caller.#stopOfEndedCaller);
  }

  /** This work and its callers, as far as their functions are running, innermost first. */
  get #chain(): Work[] {
    const chain: Work[] = [];
    for (let work = this.running; work !== null; work = work.#caller?.running ?? null) chain.push(work);
    return chain;
  }

  /** The stops of a lock without a function are those of its caller, so the caller's `once` functions count. */
  readonly #nestedGraces = (): Grace[] => {
    const { running } = this;
    return running === null ? [] : running.#onces.graces;
  };

  /**
   * A `once` function gets its own signal at once. All other work waits for every `once` function of the store, because one that
   * obeys the signal of unrelated work would return early, and be recorded.
   */
  readonly #gracesBeforeClose = (): Grace[] =>
    this.#grace === null ? [...this.#callers.graces].filter(({ isActive }) => isActive) : this.#nestedGraces();

  /** What a refusal or a requested stop waits for. Inside a running `once`, waiting for `close` would stall that `once` itself. */
  readonly #gracesBeforeShutdown = (): Grace[] =>
    this.#calls.drain.isOver() && this.enclosingGraces().length === 0 ? this.#gracesBeforeClose() : this.#onces.graces;

  /** The shutdown that has aborted this function's `signal`, or that waits only for the `once` functions inside it. */
  #shutdownOfSignal(): AbortSignal | undefined {
    if (this.#signal === undefined) return undefined;
    const isServed = this.#grace === null && this.enclosingGraces().length > 0;
    return [isServed ? undefined : this.#calls.drain.signal, this.#request].find((each) => each?.aborted === true);
  }

  #createSignal(): AbortSignal {
    const { deadlines, drain } = this.#calls;
    const close = heldBack(drain.signal, this.#gracesBeforeClose);
    const request = this.#request && heldBack(this.#request, this.#gracesBeforeShutdown);
    // It follows `lost`, so that its listeners can tell a loss from other reasons.
    const signal = deadlines.holderSignal(this.#lostSignal(), close.signal, this.#timeout, request?.signal, this.#owner);
    const unlink = (): void => {
      close[Symbol.dispose]();
      request?.[Symbol.dispose]();
    };
    if (signal.aborted) unlink();
    else signal.addEventListener("abort", unlink);
    return signal;
  }

  #lostSignal(): AbortSignal {
    this.#lost ??= this.#calls.deadlines.holderSignal(this.claim.ended);
    return this.#lost;
  }

  #take(signal: AbortSignal): AbortSignal {
    if (this.#taken.has(signal)) return signal;
    this.#taken.add(signal);
    this.#callers.signals.add(signal);
    if (signal.aborted) this.notify(signal.reason);
    else signal.addEventListener("abort", () => this.notify(signal.reason));
    return signal;
  }
}
