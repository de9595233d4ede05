/** Whether this member is overloaded, and for which callers. A backlog that defeats short timeouts may still fit longer ones. */
import type { Micros } from "../../../core/types.js";

export class Overload {
  #longestMissedTimeout: Micros | null = null;

  get isActive(): boolean {
    return this.#longestMissedTimeout !== null;
  }

  affects(timeout: Micros): boolean {
    return this.#longestMissedTimeout !== null && timeout <= this.#longestMissedTimeout;
  }

  /** A call has missed this timeout, or is certain to miss it. */
  recordMiss(timeout: Micros): void {
    if (timeout > (this.#longestMissedTimeout ?? 0)) this.#longestMissedTimeout = timeout;
  }

  /** The backlog is gone. */
  end(): void {
    this.#longestMissedTimeout = null;
  }
}
