/**
 * Proposes a connection's writes in the order of their arrival. A put may have to wait for space, and a deletion never does, so the
 * deletion would otherwise pass a put of the same key. Other connections do not wait, and can still free space.
 */
import type { Caller } from "../transport/context.js";

export class WriteOrder {
  /** For each caller with a waiting write: resolves when all its writes so far have been proposed or refused. */
  readonly #tails = new Map<Caller, Promise<unknown>>();

  isWaiting(caller: Caller): boolean {
    return this.#tails.has(caller);
  }

  /** Calls `propose` once the write is admitted, and the caller's earlier writes have gone ahead. */
  after<Result>(caller: Caller, admitted: Promise<unknown> | null, propose: () => Promise<Result>): Promise<Result> {
    const earlier = this.#tails.get(caller);
    const ready = Promise.all([earlier, admitted]);
    const result = ready.then(propose);
    const tail: Promise<unknown> = Promise.allSettled([earlier, ready]).then(
      () => this.#tails.get(caller) === tail && this.#tails.delete(caller),
    );
    this.#tails.set(caller, tail);
    return result;
  }
}
