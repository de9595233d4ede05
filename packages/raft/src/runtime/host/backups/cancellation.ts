import { call, type Task } from "../../task.js";

/** Ends a long task early. The task stops at its current or next `wait`, and so never in the middle of a disk operation. */
export class Cancellation {
  error: Error | null = null;
  readonly #waits = new Set<(error: Error) => void>();

  cancel(error: Error): void {
    this.error ??= error;
    for (const end of this.#waits) end(this.error);
  }

  check(): void {
    if (this.error !== null) throw this.error;
  }

  /** Runs an operation that may be abandoned. Only the first call of its callback counts. */
  *wait<T>(start: (done: (error: Error | null, result?: T | null) => void) => unknown): Task<T> {
    this.check();
    return yield* call<T>((done) => {
      const end = (error: Error | null, result: T | null = null): void => {
        if (this.#waits.delete(end)) done(error, result);
      };
      this.#waits.add(end);
      start(end);
    });
  }
}
