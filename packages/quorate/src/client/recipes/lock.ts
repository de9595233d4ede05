/** A held lock. lock-queue.ts acquires it. */
import { withOutcome } from "../errors.js";
import type { Lease, LeaseOptions } from "../lease.js";

/** Options of `store.lock`. */
export interface LockOptions extends Pick<LeaseOptions, "ttlMs" | "signal"> {
  /**
   * How long to wait for other holders. With 0, the call takes a free lock and rejects with code `timeout` otherwise. If the
   * cluster is down, it rejects with code `unavailable` instead, after at least five seconds. Default: no limit.
   */
  readonly timeoutMs?: number | undefined;
  /** A string to store as the value of the lock's key, for example to identify the holder. */
  readonly value?: string | undefined;
}

/** A lock held by this process. */
export class Lock implements AsyncDisposable {
  readonly name: string;
  /**
   * A fencing token, greater than the token of every earlier holder. Pass it to your database, and reject writes that carry an
   * older one.
   */
  readonly token: number;
  readonly #lease: Lease;

  /** Created by `store.lock()`. */
  constructor(name: string, token: number, lease: Lease) {
    this.name = name;
    this.token = token;
    this.#lease = lease;
  }

  /** Aborted before another process can acquire the lock, as measured by this process's clock. Also aborted on release. */
  get signal(): AbortSignal {
    return this.#lease.signal;
  }

  /** @internal The same signal for our own code, which does not need pause checks (see expiry.ts). */
  get ended(): AbortSignal {
    return this.#lease.ended;
  }

  /** Throws a StoreError with code `lost` if the lock may have been lost. */
  check(): void {
    this.#lease.check();
  }

  release(): Promise<void> {
    return this.#lease.release();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release();
  }
}

export async function workLocked<Result>(lock: Lock, work: (lock: Lock) => Result | Promise<Result>): Promise<Result> {
  try {
    const result = await work(lock);
    try {
      lock.check();
    } catch (error) {
      // The function has run to completion, although perhaps not exclusively.
      throw withOutcome(error, "executed");
    }
    return result;
  } finally {
    await lock.release();
  }
}
