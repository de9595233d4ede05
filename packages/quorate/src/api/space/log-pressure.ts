/**
 * Backpressure for writes while the in-memory log is at its limit. The log shrinks when the current snapshot completes. Without
 * this, large values could arrive faster than a small machine's disk can write them.
 */
import { TOO_MANY_REQUESTS } from "../errors.js";

const CHECK_INTERVAL_MS = 20;

export class LogPressure {
  readonly #maxBytes: number;
  readonly #maxWaitingBytes: number;
  readonly #logBytes: () => number;
  /** The size of the log at the last check, and what was admitted since then. */
  #seenBytes = 0;
  #passedBytes = 0;
  #waitingBytes = 0;

  constructor(maxBytes: number, maxWaitingBytes: number, logBytes: () => number) {
    this.#maxBytes = maxBytes;
    this.#maxWaitingBytes = maxWaitingBytes;
    this.#logBytes = logBytes;
  }

  /** Writes have passed since the last check, or the log was large and may have shrunk. */
  get isOutdated(): boolean {
    return this.#passedBytes > 0 || this.#seenBytes > this.#maxBytes / 2;
  }

  check(): void {
    this.#seenBytes = this.#logBytes();
    this.#passedBytes = 0;
  }

  /**
   * Null: the write may proceed. Otherwise resolves when it may, and rejects if that takes too long, or too many writes are
   * waiting.
   */
  pass(bytes: number, timeoutMs: number): Promise<void> | null {
    if (this.#isTooMuch()) return this.#wait(bytes, timeoutMs);
    this.#passedBytes += bytes;
    return null;
  }

  #isTooMuch(): boolean {
    return this.#seenBytes + this.#passedBytes > this.#maxBytes;
  }

  async #wait(bytes: number, timeoutMs: number): Promise<void> {
    const deadline = performance.now() + timeoutMs;
    this.#waitingBytes += bytes;
    try {
      while (this.#isTooMuch()) {
        if (this.#waitingBytes > this.#maxWaitingBytes || performance.now() > deadline) throw TOO_MANY_REQUESTS;
        await new Promise<void>((resolve) => {
          setTimeout(resolve, CHECK_INTERVAL_MS);
        });
        this.check();
      }
      this.#passedBytes += bytes;
    } finally {
      this.#waitingBytes -= bytes;
    }
  }
}
