/** Stores the result of a function. Finished work stays finished, so this does not depend on the function's lease. */
import type { TxnRequest, TxnResponse } from "../../protocol/index.js";
import { StoreError } from "../basics/errors.js";
import type { Calls } from "../calls/calls.js";
import { txn } from "../data/kv.js";

/** How long a result may delay a caller that wants to stop. */
export const FINISH_MS = 2000;

/**
 * Keeps trying through any outage, until the store is closed or its member has failed. Only a success is worth delaying `close`
 * for. The request must be safe to repeat, and its comparison must fail if a later attempt has started.
 */
export async function recordResult(calls: Calls, request: Partial<TxnRequest>, isSuccess = true): Promise<TxnResponse> {
  for (;;) {
    const isLast = (isSuccess ? calls.closing : calls.drain.signal).aborted || calls.hasMemberFailed;
    try {
      const options = isLast || !isSuccess ? { timeoutMs: FINISH_MS, whileClosing: true } : { isRelease: true };
      return (await txn(calls, request, "repeatable", options)).response;
    } catch (error) {
      if (isLast || !(error instanceof StoreError && error.retry === "now")) throw error;
    }
  }
}
