/** Runs a function to completion once per cluster. A lock picks the process, and a key records the completion. */
import { ONCE_PREFIX, putOp, wasCreatedAt } from "../../protocol/index.js";
import { timestamp } from "../basics/clock.js";
import { hasCode, StoreError, withNeededPrefix } from "../basics/errors.js";
import type { Calls, RequestOptions } from "../calls/calls.js";
import { withOutcome } from "../calls/outcomes.js";
import { keyBytes, keyText } from "../data/keys.js";
import { range, txn } from "../data/kv.js";
import type { LockContext } from "./context.js";
import type { Lock, LockOptions } from "./lock.js";
import { acquireLock } from "./lock-queue.js";
import { KEY_DELETED } from "./own-key.js";
import { MIN_REQUEST_MS } from "./queue.js";

/** Resolves with whether this call ran the function. */
export async function once(
  context: LockContext,
  name: string,
  work: (lock: Lock) => unknown,
  options: LockOptions,
): Promise<boolean> {
  const { calls } = context;
  const marker = keyBytes(ONCE_PREFIX + name);
  const { signal, timeoutMs = Number.POSITIVE_INFINITY } = options;
  const deadline = calls.clock.monotonicMs() + timeoutMs;
  const remainingMs = (): number => Math.max(0, Math.ceil(deadline - calls.clock.monotonicMs()));
  const reading = (): RequestOptions => ({ signal, timeoutMs: Math.max(remainingMs(), MIN_REQUEST_MS) });
  while (!(await exists(calls, marker, reading()))) {
    await using lock = await acquireLock(context, ONCE_PREFIX + name, { ...options, timeoutMs: remainingMs() });
    // The previous holder may have completed the work.
    if (await exists(calls, marker, reading())) break;
    if (lock.claim.isOver) continue;
    await lock.runAndRelease(async () => {
      await work(lock);
      await recordCompletion(calls, marker, lock);
    });
    return true;
  }
  return false;
}

async function exists(calls: Calls, key: Uint8Array, options: RequestOptions): Promise<boolean> {
  const { response } = await range(calls, { key, countOnly: true }, options).catch((error: unknown) => {
    throw withNeededPrefix(error, "once", keyText(key));
  });
  return response.count > 0;
}

/**
 * A function may have returned early if it lost its lock, or if the store is closing. It can learn of a shutdown in ways that the
 * store cannot see, such as a flag of the application, and a wrong marker is permanent. The next caller therefore runs it again.
 */
async function recordCompletion(calls: Calls, marker: Uint8Array, lock: Lock): Promise<void> {
  const { claim } = lock;
  const request = {
    compare: [wasCreatedAt(claim.key, claim.token)],
    success: [putOp({ key: marker, value: keyBytes(timestamp(calls.clock)) })],
  };
  try {
    lock.check();
    const { response } = await txn(calls, request, "repeatable", { signal: claim.ended, timeoutMs: Number.POSITIVE_INFINITY });
    if (!response.succeeded) throw new StoreError("lost", KEY_DELETED);
  } catch (error) {
    throw withOutcome(hasCode(error, "aborted") ? error.cause : error, "executed");
  }
}
