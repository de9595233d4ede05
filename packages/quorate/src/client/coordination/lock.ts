/** A held lock. lock-queue.ts acquires it. */

import { StoreError } from "../basics/errors.js";
import type { Admission, Drain } from "../calls/drain.js";
import type { LeaseOptions } from "../data/lease.js";
import { KEY_DELETED } from "./own-key.js";
import type { Held, Work } from "./work.js";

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
export class Lock implements Held, AsyncDisposable {
  readonly name: string;
  /** A fencing token, greater than the token of every earlier holder. */
  readonly token: number;
  /** Throws a StoreError with code `lost` if the lock may have been lost, or with code `closed` if the store is closing. */
  readonly check: () => void;
  /** Declares that the function has done all its work, so that it succeeds even though it was told to stop. */
  readonly markFinished: () => void;
  readonly #work: Work;
  readonly #drain: Drain;
  readonly #admission: Admission;

  /** @internal Created by `store.lock()`. */
  constructor(name: string, work: Work, drain: Drain, admission: Admission) {
    this.name = name;
    this.token = work.claim.token;
    this.check = work.check;
    this.markFinished = work.markFinished;
    this.#work = work;
    this.#drain = drain;
    this.#admission = admission;
  }

  /**
   * Aborted when the holder should stop. The `code` of its reason is `closed` if the store is closing, in which case the lock is
   * held until `lost` is aborted. The code is `lost` if `lost` was aborted first.
   */
  get signal(): AbortSignal {
    // Many programs hold a lock until they exit, and leave its release to `close`. Waiting for them would stall their shutdown.
    if (this.#drain.isConfigured) this.#delayClose();
    return this.#work.takeSignal();
  }

  /** Aborted before another process can acquire the lock, as measured by this process's clock, and on release. */
  get lost(): AbortSignal {
    return this.#work.takeLost();
  }

  /** @internal */
  get work(): Work {
    return this.#work;
  }

  /**
   * @internal Calls the function, releases the lock, and makes `close` wait for both. Rejects without calling the function if the
   * store has started to close since the lock was acquired.
   */
  async runAndRelease<Result>(body: () => Promise<Result>): Promise<Result> {
    using _running = this.#drain.enter(this.#work.label);
    try {
      this.#admission.check();
      return await body();
    } finally {
      await this.release();
    }
  }

  /** Releases the lock. It never rejects: if the cluster is unreachable, the lock is released when its lease expires. */
  release(): Promise<void> {
    return this.#work.claim.release();
  }

  /** `await using` reads this property at the start of its block, so `close` knows that it is worth waiting for the release. */
  get [Symbol.asyncDispose](): () => Promise<void> {
    this.#delayClose();
    return () => this.release();
  }

  #delayClose(): void {
    this.#work.claim.delayClose(this.#work.label);
  }
}

/** A lock promises exclusion, so a loss is an error even if the function has finished. */
export async function workLocked<Result>(lock: Lock, body: (lock: Lock) => Result | Promise<Result>): Promise<Result> {
  const { work } = lock;
  const result = await lock.runAndRelease(async () => {
    const end = await work.run(() => body(lock));
    const isLost = "result" in end && work.claim.isOver;
    return work.resultOf(isLost ? { is: "interrupted", reason: work.claim.ended.reason, result: end.result } : end);
  });
  if (work.claim.wasDeletedUnnoticed) throw new StoreError("lost", KEY_DELETED, { outcome: "executed" });
  return result;
}
