/** Knows which function has made a call, and so how `close` affects that call. */
import { AsyncLocalStorage } from "node:async_hooks";
import { nextTurn } from "../basics/clock.js";
import { hasCode } from "../basics/errors.js";
import { link } from "../basics/signals.js";
import type { Calls } from "../calls/calls.js";
import type { Admission } from "../calls/drain.js";
import { delaysShutdown, type Grace, heldBack } from "./grace.js";
import type { Settled, Work } from "./work.js";

export class Callers {
  readonly #calls: Calls;
  readonly #storage = new AsyncLocalStorage<Work>();
  /** The grace periods of all running `once` functions. */
  readonly graces = new Set<Grace>();
  /** The signals that functions and holders have taken. */
  readonly signals = new WeakSet<AbortSignal>();

  constructor(calls: Calls) {
    this.#calls = calls;
  }

  /** The innermost function that has made the current call, and is still running. */
  get current(): Work | null {
    return this.#storage.getStore()?.running ?? null;
  }

  async settle<Result>(work: Work, body: () => Result | Promise<Result>): Promise<Settled<Result>> {
    try {
      return { result: await this.#storage.run(work, async () => await body()) };
    } catch (error) {
      return { error };
    }
  }

  /** When the drain refuses the current call. A call from inside a `once` function is served during its grace period. */
  admission(): Admission {
    const { drain } = this.#calls;
    const caller = this.current;
    if (caller === null || caller.enclosingGraces().length === 0) return drain;
    const isOver = (): boolean => drain.isOver() && !delaysShutdown(caller.enclosingGraces());
    return {
      isOver,
      check() {
        if (isOver()) drain.check();
      },
      link(...signals) {
        const over = heldBack(drain.signal, caller.enclosingGraces);
        const either = link(...signals, over.signal);
        const unlink = (): void => {
          either[Symbol.dispose]();
          over[Symbol.dispose]();
        };
        return { signal: either.signal, [Symbol.dispose]: unlink };
      },
    };
  }

  /** Tells the caller to stop if `close` rejects this call. */
  own<Result>(call: Promise<Result>): Promise<Result> {
    const caller = this.current;
    return call.catch(async (error: unknown) => {
      if (hasCode(error, "closed")) await this.endedByClose(error, caller);
      // An interrupted function can throw anything, so any error may reveal the shutdown.
      else if (this.#calls.drain.isOver()) await caller?.nestedOncesEnded();
      throw error;
    });
  }

  /**
   * Tells the caller to stop, and resolves when it may learn that `close` has ended its call. It always yields to the event loop,
   * because a loop that catches the refusal and tries again would otherwise starve the drain.
   */
  async endedByClose(reason: unknown, caller = this.current): Promise<void> {
    caller?.notifyOfClose(reason);
    await caller?.nestedOncesEnded();
    await nextTurn(this.#calls.clock);
  }
}
