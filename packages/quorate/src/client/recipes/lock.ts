/** A held lock. lock-queue.ts acquires it. */
import { StoreError, withOutcome } from "../errors.js";
import { exposeSignal } from "../expiry.js";
import type { LeaseOptions } from "../lease.js";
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

  /** @internal Created by `store.lock()`. */
  constructor(name: string, claim: Claim) {
    this.name = name;
    this.token = claim.token;
    this.#claim = claim;
  }

  /** Aborted before another process can acquire the lock, as measured by this process's clock. Also aborted on release. */
  get signal(): AbortSignal {
    return exposeSignal(this.#claim.ended);
  }

  /** @internal The same signal for our own code, which does not need pause checks (see expiry.ts). */
  get ended(): AbortSignal {
    return this.#claim.ended;
  }

  /** Throws a StoreError with code `lost` if the lock may have been lost. */
  check(): void {
    this.#claim.check();
  }

  /** Releases the lock. It never rejects: if the cluster is unreachable, the lock is released when its lease expires. */
  release(): Promise<void> {
    return this.#claim.release();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release();
  }

  /** @internal */
  get claim(): Claim {
    return this.#claim;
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
    await lock.release();
    if (lock.claim.wasDeletedUnnoticed) throw new StoreError("lost", KEY_DELETED, { outcome: "executed" });
    return result;
  } finally {
    await lock.release();
  }
}
