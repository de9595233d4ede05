/**
 * Runs long reads in steps of a few milliseconds, yielding to I/O in between. A leader that blocked the event loop for longer
 * than an election timeout would lose its leadership. Reads run one at a time, in order, because each unfinished response holds
 * memory.
 */
import { setImmediate } from "node:timers";
import type { Steps } from "../store/index.js";
import { GrpcCode, GrpcError } from "../transport/grpc/status.js";

export class LongReads {
  /** The in-memory store replaces it with that of its virtual clock. */
  setImmediate = (callback: () => void): void => void setImmediate(callback);
  /** Resolves when all earlier reads are done. */
  #last: Promise<void> = Promise.resolve();

  /** `deadline`: a time of `performance.now()`, after which nobody waits for the result. */
  async finish<T>(steps: Steps<T>, deadline: number): Promise<T> {
    const before = this.#last;
    const { promise, resolve: end } = Promise.withResolvers<void>();
    this.#last = promise;
    try {
      await before;
      for (;;) {
        await new Promise<void>((resolve) => this.setImmediate(resolve));
        if (performance.now() > deadline) throw new GrpcError(GrpcCode.DEADLINE_EXCEEDED, "context deadline exceeded");
        const step = steps.next();
        if (step.done === true) return step.value;
      }
    } finally {
      end();
    }
  }
}

export type Begun<T> = { readonly result: T } | { readonly rest: Steps<T> };

/** Runs the first step, which completes most reads. */
export function begin<T>(steps: Steps<T>): Begun<T> {
  const first = steps.next();
  return first.done === true ? { result: first.value } : { rest: steps };
}
