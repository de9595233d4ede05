/**
 * Runs a function to completion once per cluster. A lock picks the process, and a marker records the completion.
 *
 * A lock leaves no trace, so each attempt also writes its name to a key without a lease. An attempt whose lease has expired can
 * tell from that key whether a later one has started.
 */
import {
  deleteOp,
  hasValue,
  keyValuesOf,
  ONCE_ATTEMPT,
  ONCE_PREFIX,
  putOp,
  rangeOp,
  wasCreatedAt,
} from "../../protocol/index.js";
import { timestamp } from "../basics/clock.js";
import { messageOf, StoreError, withNeededPrefix } from "../basics/errors.js";
import type { Calls, RequestOptions } from "../calls/calls.js";
import { withOutcome } from "../calls/outcomes.js";
import { ttlSecondsOf } from "../data/expiring-keys.js";
import { keyBytes, keyText } from "../data/keys.js";
import { range, txn } from "../data/kv.js";
import type { LockContext } from "./context.js";
import type { Lock, LockOptions } from "./lock.js";
import { acquireLock } from "./lock-queue.js";
import { MIN_REQUEST_MS } from "./queue.js";
import { FINISH_MS, recordResult } from "./record-result.js";

/** Options of `store.once`. */
export interface OnceOptions extends LockOptions {
  /**
   * Deletes the record this long after the function has completed, so that a later call runs it again. It is rounded like the `ttlMs`
   * of a key. By default, the record stays forever.
   */
  readonly keepMs?: number | undefined;
}

type Body = (lock: Lock) => unknown;

interface Attempt {
  readonly marker: Uint8Array;
  readonly key: Uint8Array;
  readonly id: Uint8Array;
}

/** Resolves with whether this call ran the function. */
export async function once(context: LockContext, name: string, work: Body, options: OnceOptions): Promise<boolean> {
  const { calls } = context;
  const marker = keyBytes(ONCE_PREFIX + name);
  const { signal, timeoutMs = Number.POSITIVE_INFINITY } = options;
  const keepSeconds = ttlSecondsOf(calls.log, { ttlMs: options.keepMs });
  const deadline = calls.clock.monotonicMs() + timeoutMs;
  const remainingMs = (): number => Math.max(0, Math.ceil(deadline - calls.clock.monotonicMs()));
  const waiting = (): RequestOptions => ({ signal, timeoutMs: Math.max(remainingMs(), MIN_REQUEST_MS) });
  const fail = (error: unknown): never => {
    throw withOutcome(withNeededPrefix(error, "once", keyText(marker)), "not-executed");
  };
  while ((await range(calls, { key: marker, countOnly: true }, waiting()).catch(fail)).response.count === 0) {
    await using lock = await acquireLock(context, ONCE_PREFIX + name, { ...options, timeoutMs: remainingMs() });
    const { claim } = lock.work;
    const id = keyBytes(`${claim.lease.id.toString(16)} ${claim.token}`);
    const attempt = { marker, key: keyBytes(ONCE_PREFIX + name + ONCE_ATTEMPT), id };
    // The previous holder may have completed the work.
    const compare = [wasCreatedAt(marker, 0), wasCreatedAt(claim.key, claim.token)];
    const start = txn(calls, { compare, success: [putOp({ key: attempt.key, value: id })] }, "repeatable", waiting());
    const { response } = await start.catch(fail);
    if (!response.succeeded || claim.isOver) continue;
    await lock.runAndRelease(async () => {
      const value = await run(calls, attempt, lock, work, signal);
      if (keepSeconds !== null) await expire(context, marker, value, keepSeconds);
    });
    return true;
  }
  return false;
}

/** Resolves with the value of the marker. */
async function run(
  calls: Calls,
  { marker, key, id }: Attempt,
  lock: Lock,
  work: Body,
  signal?: AbortSignal,
): Promise<Uint8Array> {
  // The record is permanent, and the function may have obeyed a signal of its callers.
  const stops = (): unknown[] => [...lock.work.stopsWithCallers, ...(signal?.aborted === true ? [signal.reason as unknown] : [])];
  const end = await lock.work.run(() => work(lock), stops);
  const withdrawal = { compare: [hasValue(key, id)], success: [deleteOp({ key })] };
  // If this fails, the next attempt replaces the key.
  if (end.is !== "finished") await txn(calls, withdrawal, "repeatable", { timeoutMs: FINISH_MS }).catch(() => undefined);
  lock.work.resultOf(end);
  const value = keyBytes(timestamp(calls.clock));
  const { succeeded, responses } = await recordResult(calls, {
    compare: withdrawal.compare,
    success: [putOp({ key: marker, value }), ...withdrawal.success],
    failure: [rangeOp({ key: marker })],
  }).catch((error: unknown) => {
    throw withOutcome(error, "executed");
  });
  // If a response was lost, the repetition finds the marker that the first copy wrote.
  const [found] = keyValuesOf(responses[0]);
  if (succeeded || (found !== undefined && Buffer.compare(found.value, value) === 0)) return value;
  const message = `the function has finished, but it had lost ${lock.work.label}, and another caller has started it again`;
  throw new StoreError("lost", message, { outcome: "executed" });
}

/** This is a separate step, so that recording the result never depends on a lease. If it fails, the marker merely stays. */
async function expire({ calls, expiring }: LockContext, key: Uint8Array, value: Uint8Array, seconds: number): Promise<void> {
  try {
    await expiring.write([seconds], { timeoutMs: FINISH_MS }, (leases, options) => {
      const success = [putOp({ key, value, lease: leases.get(seconds) ?? 0n })];
      return txn(calls, { compare: [hasValue(key, value)], success }, "repeatable", options);
    });
  } catch (error) {
    calls.log.warn(`the record "${keyText(key)}" may never expire, because it got no lease: ${messageOf(error)}`);
  }
}
