/**
 * Writes wait while the log in memory is at its limit. It shrinks when the current snapshot is complete. Otherwise, on a small
 * machine, large values could come faster than the disk can write them.
 */
import { GrpcCode, GrpcError } from "../../transport/grpc/status.js";

const LOOK_EVERY_MS = 20;

export class LogPressure {
  readonly #mostBytes: number;
  readonly #mostWaitingBytes: number;
  readonly #logBytes: () => number;
  /** The size of the log at the last check, and what was admitted since then. */
  #seenBytes = 0;
  #passedBytes = 0;
  #waitingBytes = 0;

  constructor(mostBytes: number, mostWaitingBytes: number, logBytes: () => number) {
    this.#mostBytes = mostBytes;
    this.#mostWaitingBytes = mostWaitingBytes;
    this.#logBytes = logBytes;
  }

  look(): void {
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
    return this.#seenBytes + this.#passedBytes > this.#mostBytes;
  }

  async #wait(bytes: number, timeoutMs: number): Promise<void> {
    const deadline = performance.now() + timeoutMs;
    this.#waitingBytes += bytes;
    try {
      while (this.#isTooMuch()) {
        if (this.#waitingBytes > this.#mostWaitingBytes || performance.now() > deadline)
          throw new GrpcError(GrpcCode.RESOURCE_EXHAUSTED, "etcdserver: too many requests");
        await new Promise<void>((resolve) => {
          setTimeout(resolve, LOOK_EVERY_MS);
        });
        this.look();
      }
      this.#passedBytes += bytes;
    } finally {
      this.#waitingBytes -= bytes;
    }
  }
}
