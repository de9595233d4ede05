/** Leader election. The leader is the process that holds the lock with the election's name. */

import { hasCode, StoreError } from "../basics/errors.js";
import { checkClockOnRead, exposeSignal } from "../basics/expiry.js";
import { createController, link, linkUntilAborted } from "../basics/signals.js";
import type { Calls } from "../calls/calls.js";
import { isInterruption } from "../calls/drain.js";
import { withOutcome } from "../calls/outcomes.js";
import type { LockContext } from "./context.js";
import type { Lock, LockOptions } from "./lock.js";
import { acquireLock } from "./lock-queue.js";

/** The argument of the function passed to `store.lead`. */
export interface Leadership {
  /**
   * Stop working when it aborts. The `code` of its reason is `closed` if the store is closing, in which case this process leads
   * until the function returns. The code is `lost` if `lost` was aborted first.
   */
  readonly signal: AbortSignal;
  /** Aborted before another process can become the leader, as measured by this process's clock. */
  readonly lost: AbortSignal;
  /** A fencing token, greater than the token of every earlier leader. */
  readonly token: number;
  /** Throws if leadership may have been lost, or if the store is closing. */
  check(): void;
}

/** Options of `store.lead`. */
export type LeadOptions = Omit<LockOptions, "timeoutMs">;

/** Resolves with undefined if the store was closed, or if a later call has replaced this one. */
export async function lead<Result>(
  context: LockContext,
  name: string,
  work: (leadership: Leadership) => Result | Promise<Result>,
  options: LeadOptions,
): Promise<Result | undefined> {
  if (!context.replacesByName) return await campaign(context, name, work, options);
  const { campaigns } = context;
  const replaced = createController();
  campaigns.get(name)?.abort(new StoreError("aborted", `lead("${name}") was called again`, { outcome: "unknown" }));
  campaigns.set(name, replaced);
  using any = link(options.signal, replaced.signal);
  try {
    return await campaign(context, name, work, { ...options, signal: any.signal });
  } catch (error) {
    // The code that has been replaced cannot be expected to handle a rejection.
    if (replaced.signal.aborted && hasCode(error, "aborted")) return undefined;
    throw error;
  } finally {
    if (campaigns.get(name) === replaced) campaigns.delete(name);
  }
}

async function campaign<Result>(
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
      const term = await lock.runAndRelease(() => serve(context.calls, lock, work, options.signal));
      if (term !== null && !lock.claim.wasDeletedUnnoticed) return term.result;
    }
  } catch (error) {
    if (context.calls.drain.signal.aborted && hasCode(error, "closed")) return undefined;
    throw error;
  }
}

/**
 * Runs one term of leadership. Returns null, discarding the result, if leadership was lost or the store started to close before
 * the work finished. It always waits for the work, so that two runs never overlap.
 */
async function serve<Result>(
  { drain, log }: Calls,
  lock: Lock,
  work: (leadership: Leadership) => Result | Promise<Result>,
  signal: AbortSignal | undefined,
): Promise<{ readonly result: Result } | null> {
  const stop = linkUntilAborted(lock.ended, drain.signal, signal);
  checkClockOnRead(stop);
  try {
    const result = await work({
      get signal() {
        return exposeSignal(stop);
      },
      get lost() {
        return lock.lost;
      },
      token: lock.token,
      check: () => lock.check(),
    });
    return isOver(lock) ? null : { result };
  } catch (error) {
    // `lead` does not reject after `close`, but a checkpoint that failed must not go unnoticed.
    if (drain.signal.aborted && !isInterruption(error, stop))
      log.failure(`the function passed to lead("${lock.name}") threw while the store was closing`, error, {
        election: lock.name,
      });
    if (isOver(lock) || signal?.aborted === true) return null;
    throw error;
  }
}

function isOver(lock: Lock): boolean {
  try {
    lock.check();
    return false;
  } catch {
    return true;
  }
}
