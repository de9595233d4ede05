/**
 * How running work ends. One rule covers jobs, `once`, `lock`, `semaphore` and `lead` (docs/guides/shutdown.md).
 *
 * A function is told to stop if a signal that it has taken is aborted, if its `check()` throws, or if the store refuses or ends one of
 * its own calls. Such a function may return early, so its return proves nothing unless it has called `markFinished`.
 */
import { AsyncLocalStorage } from "node:async_hooks";
import { abortedBy, hasCode, StoreError } from "../basics/errors.js";
import type { Calls } from "../calls/calls.js";
import { withOutcome } from "../calls/outcomes.js";
import type { Claim } from "./claim.js";

/** What every function that runs under a lease gets. */
export interface Held {
  /**
   * Aborted when the function should stop. The `code` of its reason is `closed` if the store is closing, `aborted` after a job's
   * `stop()`, `timeout` after its `runTimeoutMs`, and `lost` if `lost` was aborted first. Nobody takes over until `lost` is.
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
  check(): void;
  /** Declares that all the work is done. If the function then returns, it has succeeded even though it was told to stop. */
  markFinished(): void;
}

export type Settled<Result> = { readonly result: Result } | { readonly error: unknown };

export type End<Result> =
  | { readonly is: "finished"; readonly result: Result }
  | { readonly is: "failed"; readonly error: unknown }
  | ({ readonly is: "interrupted"; readonly reason: unknown } & Settled<Result>);

/** The rule. `stops` are the reasons with which the function was told to stop, in order. */
export function endOf<Result>(settled: Settled<Result>, stops: readonly unknown[], isMarkedFinished: boolean): End<Result> {
  const isTold = stops.length > 0;
  if ("result" in settled && (!isTold || isMarkedFinished)) return { is: "finished", ...settled };
  if ("error" in settled && !(isTold && isCausedBy(settled.error, stops))) return { is: "failed", ...settled };
  return { is: "interrupted", reason: stops[0], ...settled };
}

/** Bounds a chain of causes that is circular. */
const MAX_CAUSES = 10;

/** It uses no `instanceof` of a built-in class, because the error may come from another realm. */
function isCausedBy(error: unknown, stops: readonly unknown[], depth = 0): boolean {
  if (stops.includes(error) || hasCode(error, "closed")) return true;
  if (typeof error !== "object" || error === null || depth === MAX_CAUSES) return false;
  const { name, cause } = error as Error;
  return name === "AbortError" || isCausedBy(cause, stops, depth + 1);
}

/** Knows whose call it is. Before Node.js 24, that slows down every promise, so it is switched off while no function runs. */
export class Callers {
  readonly #storage = new AsyncLocalStorage<Work>();
  #running = 0;

  /** The innermost function that has made the current call, and is still running. */
  get current(): Work | null {
    return this.#storage.getStore()?.running ?? null;
  }

  async settle<Result>(work: Work, body: () => Result | Promise<Result>): Promise<Settled<Result>> {
    this.#running += 1;
    try {
      return { result: await this.#storage.run(work, async () => await body()) };
    } catch (error) {
      return { error };
    } finally {
      this.#running -= 1;
      if (this.#running === 0) this.#storage.disable();
    }
  }

  /** Tells the caller to stop if `close` rejects this call. */
  own<Result>(call: Promise<Result>): Promise<Result> {
    const caller = this.current;
    if (caller === null) return call;
    return call.catch((error: unknown) => {
      if (hasCode(error, "closed")) caller.running?.tell(error);
      throw error;
    });
  }
}

interface WorkSettings {
  /** Names the work in messages. */
  readonly label: string;
  /** The function that has started this work. */
  readonly caller?: Work | null;
  /** Aborts `signal`, and makes `check()` throw. Default: the store's drain. */
  readonly stop?: AbortSignal;
  /** Only aborts `signal`. */
  readonly request?: AbortSignal | undefined;
}

/** The holder of a claim: a function, or the code that has a lock without one. */
export class Work {
  readonly claim: Claim;
  readonly label: string;
  /** A time of the monotonic clock. */
  readonly heldSince: number;
  readonly #calls: Calls;
  readonly #callers: Callers;
  readonly #stop: AbortSignal;
  readonly #request: AbortSignal | undefined;
  #caller: Work | null;
  #phase: "held" | "running" | "ended" = "held";
  /** Created on first use, because they enable the pause checks. */
  #signal: AbortSignal | undefined;
  #lost: AbortSignal | undefined;
  readonly #taken = new Set<AbortSignal>();
  readonly #stops = new Set<unknown>();
  #isMarkedFinished = false;

  constructor({ calls, callers }: { readonly calls: Calls; readonly callers: Callers }, claim: Claim, settings: WorkSettings) {
    this.claim = claim;
    this.label = settings.label;
    this.heldSince = calls.clock.monotonicMs();
    this.#calls = calls;
    this.#callers = callers;
    this.#stop = settings.stop ?? calls.drain.signal;
    this.#request = settings.request;
    this.#caller = settings.caller ?? null;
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
    // It follows `lost`, so that its listeners can tell a loss from other reasons.
    this.#signal ??= this.#calls.deadlines.holderSignal(this.#lostSignal(), this.#stop, this.#request);
    return this.#take(this.#signal);
  }

  takeLost(): AbortSignal {
    return this.#take(this.#lostSignal());
  }

  readonly check = (): void => {
    try {
      this.claim.check();
      this.#stop.throwIfAborted();
    } catch (reason) {
      this.tell(reason);
      throw reason;
    }
  };

  readonly markFinished = (): void => {
    this.#isMarkedFinished = true;
  };

  tell(reason: unknown): void {
    this.#stops.add(reason);
    // A lock without a function has no result to report, so its caller is the one who may stop early.
    if (this.#phase === "held") this.#tellCaller(reason);
  }

  /** Only the stops that come from the store count, from any depth of nesting. A release by the holder is not one. */
  #tellCaller(reason: unknown): void {
    if (hasCode(reason, "closed") || (hasCode(reason, "lost") && !this.claim.isRelease(reason))) this.running?.tell(reason);
  }

  /** Returns the result of a function that has finished, and otherwise throws what its caller should get. */
  resultOf<Result>(end: End<Result>): Result {
    if (end.is === "finished") return end.result;
    if (end.is === "interrupted") this.#tellCaller(end.reason);
    if ("error" in end) throw end.error;
    // The reason of a user's signal can be any value, but the caller needs an outcome.
    throw end.reason instanceof StoreError ? withOutcome(end.reason, "executed") : abortedBy(end.reason, "executed");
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

  /** The reasons with which this function and its callers were told to stop, as far as they are still running. */
  get stopsWithCallers(): unknown[] {
    return [...this.#stops, ...(this.#caller?.running?.stopsWithCallers ?? [])];
  }

  /** Calls the function, and applies the rule to the reasons that `stops` returns at its end. Never rejects. */
  async run<Result>(body: () => Result | Promise<Result>, stops = (): unknown[] => [...this.#stops]): Promise<End<Result>> {
    const { deadlines, closing, drain } = this.#calls;
    this.#phase = "running";
    const settled = await this.#callers.settle(this, body);
    // Otherwise, the result after a blocked event loop would depend on whether the runtime has pause checks.
    deadlines.fireExpired();
    // After the drain, the store refuses every call.
    if (closing.aborted) this.tell(drain.signal.reason);
    this.#phase = "ended";
    // Functions that keep starting each other must not form an endless chain.
    this.#caller = this.running;
    return endOf(settled, stops(), this.#isMarkedFinished);
  }

  #lostSignal(): AbortSignal {
    this.#lost ??= this.#calls.deadlines.holderSignal(this.claim.ended);
    return this.#lost;
  }

  #take(signal: AbortSignal): AbortSignal {
    if (this.#taken.has(signal)) return signal;
    this.#taken.add(signal);
    if (signal.aborted) this.tell(signal.reason);
    else signal.addEventListener("abort", () => this.tell(signal.reason));
    return signal;
  }
}
