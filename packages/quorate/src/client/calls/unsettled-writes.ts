/**
 * Decides whether a release may have priority. With priority, it passes the writes in a member's queue, so none of them may be an
 * earlier write of this client: the next holder of a lock would miss it.
 */
import { REQUEST_TIMEOUT_MS } from "../../protocol/priority.js";

export class UnsettledWrites {
  #count = 0;
  /** The numbers of the writes without priority that have not ended, in ascending order. */
  readonly #open = new Set<number>();
  #inDoubtUntil = Number.NEGATIVE_INFINITY;

  isEmpty(now: number): boolean {
    return this.#open.size === 0 && now >= this.#inDoubtUntil;
  }

  /** Returns the number to pass to the other methods. */
  add(): number {
    this.#open.add(++this.#count);
    return this.#count;
  }

  isOldest(write: number, now: number): boolean {
    return this.#open.values().next().value === write && now >= this.#inDoubtUntil;
  }

  remove(write: number): void {
    this.#open.delete(write);
  }

  /** A write has ended with an unknown outcome, so it may still be queued. */
  doubt(now: number): void {
    this.#inDoubtUntil = now + REQUEST_TIMEOUT_MS;
  }
}
