/** A held lock. lock-queue.ts acquires it. */

import { StoreError } from "../basics/errors.js";
import { checkClockOnRead, exposeSignal } from "../basics/expiry.js";
import { linkUntilAborted } from "../basics/signals.js";
import type { Drain } from "../calls/drain.js";
import { withOutcome } from "../calls/outcomes.js";
import type { LeaseOptions } from "../data/lease.js";
import type { Claim } from "./claim.js";
import { KEY_DELETED } from "./own-key.js";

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

/** Options of `store.tryLock`. */
export type TryLockOptions = Omit<LockOptions, "timeoutMs">;

/** A lock, or a permit of a semaphore, held by this process. */
export class Lock implements AsyncDisposable {
  readonly name: string;
  /**
   * A fencing token, greater than the token of every earlier holder. Pass it to your database, and reject writes that carry an
   * older one.
   */
  readonly token: number;
  readonly #claim: Claim;
  readonly #drain: Drain;
  readonly #label: string;
  readonly #watchCountAtStart: number;
  #signal: AbortSignal | null = null;
  #hasCheckFailed = false;

  /** @internal Created by `store.lock()`. */
  constructor(name: string, claim: Claim, drain: Drain, label: string) {
    this.name = name;
    this.token = claim.token;
    this.#claim = claim;
    this.#drain = drain;
    this.#label = label;
    this.#watchCountAtStart = drain.watchCount;
  }

  /**
   * Aborted when the holder should stop. The `code` of its reason is `closed` if the store is closing, in which case the lock is
   * held until `lost` is aborted. The code is `lost` if `lost` was aborted first.
   */
  get signal(): AbortSignal {
    if (this.#signal === null) {
      this.#signal = checkClockOnRead(linkUntilAborted(this.#claim.ended, this.#drain.signal));
      // Many programs hold a lock until they exit, and leave its release to `close`. Waiting for them would stall their shutdown.
      if (this.#drain.isConfigured) this.#claim.delayClose(this.#label);
    }
    return exposeSignal(this.#signal);
  }

  /**
   * Aborted before another process can acquire the lock, as measured by this process's clock, and on release. Use it for the work
   * that you do after `signal` was aborted, such as saving a checkpoint.
   */
  get lost(): AbortSignal {
    return exposeSignal(this.#claim.ended);
  }

  /** @internal The same signal for our own code, which does not need pause checks (see expiry.ts). */
  get ended(): AbortSignal {
    return this.#claim.ended;
  }

  /** Throws a StoreError with code `lost` if the lock may have been lost, or with code `closed` if the store is closing. */
  check(): void {
    this.#claim.check();
    this.#hasCheckFailed = this.#drain.signal.aborted;
    this.#drain.signal.throwIfAborted();
  }

  /**
   * @internal Throws unless a function that has just returned is known to have done all of its work under the lock. While the
   * store is closing, that is only known of a function that had no way to hear of it.
   */
  checkCompletion(): void {
    this.#claim.check();
    const mayHaveHeard = this.#signal !== null || this.#hasCheckFailed || this.#drain.watchCount !== this.#watchCountAtStart;
    if (mayHaveHeard) this.#drain.signal.throwIfAborted();
  }

  /**
   * @internal Calls the function, releases the lock, and makes `close` wait for both. Rejects without calling the function if the
   * store has started to close since the lock was acquired.
   */
  async runAndRelease<Result>(work: () => Promise<Result>): Promise<Result> {
    using _running = this.#drain.enter(this.#label);
    try {
      this.#drain.check();
      return await work();
    } finally {
      await this.release();
    }
  }

  /** Releases the lock. It never rejects: if the cluster is unreachable, the lock is released when its lease expires. */
  release(): Promise<void> {
    return this.#claim.release();
  }

  /** `await using` reads this property at the start of its block, so `close` knows that it is worth waiting for the release. */
  get [Symbol.asyncDispose](): () => Promise<void> {
    this.#claim.delayClose(this.#label);
    return () => this.release();
  }

  /** @internal */
  get claim(): Claim {
    return this.#claim;
  }
}

export async function workLocked<Result>(lock: Lock, work: (lock: Lock) => Result | Promise<Result>): Promise<Result> {
  const completed = await lock.runAndRelease(async () => {
    const result = await work(lock);
    try {
      lock.checkCompletion();
    } catch (error) {
      // The function has returned, although perhaps early, or without exclusion.
      throw withOutcome(error, "executed");
    }
    return result;
  });
  if (lock.claim.wasDeletedUnnoticed) throw new StoreError("lost", KEY_DELETED, { outcome: "executed" });
  return completed;
}
