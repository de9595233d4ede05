/** Leader election. The leader is the process that holds the lock with the election's name. */
import { hasCode, withOutcome } from "../errors.js";
import { checkClockOnRead, exposeSignal } from "../expiry.js";
import { link } from "../signals.js";
import type { LockContext } from "./context.js";
import type { Lock, LockOptions } from "./lock.js";
import { acquireLock } from "./lock-queue.js";

/** The argument of the function passed to `store.lead`. */
export interface Leadership {
  /** Aborted before another process can become the leader, as measured by this process's clock. Stop working when it aborts. */
  readonly signal: AbortSignal;
  /** A fencing token, greater than the token of every earlier leader. */
  readonly token: number;
  /** Throws if leadership may have been lost. */
  check(): void;
}

/** Options of `store.lead`. */
export type LeadOptions = Omit<LockOptions, "timeoutMs">;

/** Resolves with undefined if the store was closed. */
export async function lead<Result>(
  context: LockContext,
  name: string,
  work: (leadership: Leadership) => Result | Promise<Result>,
  options: LeadOptions,
): Promise<Result | undefined> {
  let hasRun = false;
  try {
    for (;;) {
      const lock = await acquireLock(context, name, options).catch((error: unknown) => {
        // The work of an earlier term was interrupted at an unknown point.
        throw hasRun ? withOutcome(error, "unknown") : error;
      });
      hasRun = true;
      const term = await serve(lock, work, options.signal);
      if (term !== null && !lock.claim.wasDeletedUnnoticed) return term.result;
    }
  } catch (error) {
    if (context.calls.closing.aborted && hasCode(error, "closed")) return undefined;
    throw error;
  }
}

/**
 * Runs one term of leadership. Returns null, discarding the result, if leadership was lost before the work finished. It always
 * waits for the work, so that two runs never overlap.
 */
async function serve<Result>(
  lock: Lock,
  work: (leadership: Leadership) => Result | Promise<Result>,
  signal: AbortSignal | undefined,
): Promise<{ readonly result: Result } | null> {
  using either = link(lock.ended, signal);
  checkClockOnRead(either.signal);
  try {
    const result = await work({
      get signal() {
        return exposeSignal(either.signal);
      },
      token: lock.token,
      check: () => lock.check(),
    });
    return isLost(lock) ? null : { result };
  } catch (error) {
    if (isLost(lock) || signal?.aborted === true) return null;
    throw error;
  } finally {
    await lock.release();
  }
}

function isLost(lock: Lock): boolean {
  try {
    lock.check();
    return false;
  } catch {
    return true;
  }
}
