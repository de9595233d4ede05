/** Leader election. The leader is the process that holds the lock with the election's name. */

import { hasCode, StoreError } from "../basics/errors.js";
import { createController, link } from "../basics/signals.js";
import type { Calls } from "../calls/calls.js";
import type { Admission } from "../calls/drain.js";
import { withOutcome } from "../calls/outcomes.js";
import type { LockContext } from "./context.js";
import type { Lock, LockOptions } from "./lock.js";
import { acquireLock } from "./lock-queue.js";
import type { Held } from "./work.js";

/** The argument of the function passed to `store.lead`. */
export interface Leadership extends Held {}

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
  const admission = context.callers.admission();
  let hasRun = false;
  try {
    for (;;) {
      const lock = await acquireLock(context, name, { ...options, stop: options.signal }).catch((error: unknown) => {
        // The work of an earlier term was interrupted at an unknown point.
        throw hasRun ? withOutcome(error, "unknown") : error;
      });
      hasRun = true;
      const term = await lock.runAndRelease(() => serve(context.calls, admission, lock, work, options.signal));
      if (term !== null && !lock.work.claim.wasDeletedUnnoticed) return term.result;
    }
  } catch (error) {
    if (!(context.calls.drain.signal.aborted && hasCode(error, "closed"))) throw error;
    await context.callers.endedByClose(error);
    return undefined;
  }
}

/** Runs one term of leadership. Returns null if it has no result. It always waits for the work, so that two runs never overlap. */
async function serve<Result>(
  { drain, log }: Calls,
  admission: Admission,
  { name, work }: Lock,
  body: (leadership: Leadership) => Result | Promise<Result>,
  signal: AbortSignal | undefined,
): Promise<{ readonly result: Result } | null> {
  work.isLeader = true;
  const end = await work.run(() => body(work.argument({})));
  // Inside a `once`, the campaign is still admitted, but `close` may have interrupted a nested call of this function.
  if (drain.isOver() && end.is === "interrupted" && hasCode(end.reason, "closed")) throw end.reason;
  const isClosing = admission.isOver();
  // `lead` does not reject after `close`, but a checkpoint that failed must not go unnoticed.
  if (isClosing && end.is === "failed")
    log.failure(`the function passed to lead("${name}") threw while the store was closing`, end.error, { election: name });
  if (work.claim.isOver || (isClosing && end.is !== "finished")) return null;
  // A caller that has aborted its own signal knows that the result may be partial.
  if ("result" in end) return end;
  if (signal?.aborted === true) return null;
  throw end.error;
}
