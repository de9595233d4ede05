/**
 * Proposes a connection's writes in the order of their arrival. A put may have to wait for space, and a deletion never does, so the
 * deletion would otherwise pass a put of the same key. Other connections do not wait, and can still free space.
 */
import type { Caller } from "../transport/context.js";
import { TOO_MANY_REQUESTS } from "./errors.js";

export class WriteOrder {
  /** For each caller with a waiting write: resolves when all its writes so far have been proposed or refused. */
  readonly #tails = new Map<Caller, Promise<unknown>>();

  isWaiting(caller: Caller): boolean {
    return this.#tails.has(caller);
  }

  /** Calls `propose` with the time that remains once the write is admitted, and the caller's earlier writes have gone ahead. */
  after<Result>(
    caller: Caller,
    admitted: Promise<unknown> | null,
    timeoutMs: number,
    propose: (remainingMs: number) => Promise<Result>,
  ): Promise<Result> {
    const deadline = performance.now() + timeoutMs;
    const earlier = this.#tails.get(caller);
    const ready = Promise.all([earlier, admitted]);
    const result = ready.then(() => {
      const remainingMs = Math.ceil(deadline - performance.now());
      if (remainingMs <= 0) throw TOO_MANY_REQUESTS;
      return propose(remainingMs);
    });
    const tail: Promise<unknown> = Promise.allSettled([earlier, ready]).then(
      () => this.#tails.get(caller) === tail && this.#tails.delete(caller),
    );
    this.#tails.set(caller, tail);
    return result;
  }
}
