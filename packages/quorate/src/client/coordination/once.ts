/** Runs a function to completion once per cluster. once-attempt.ts describes the keys. */
import { ONCE_ATTEMPT, ONCE_PREFIX } from "../../protocol/index.js";
import { invalidArgument } from "../basics/arguments.js";
import { nextTurn } from "../basics/clock.js";
import { abortedBy, messageOf, StoreError, withNeededPrefix } from "../basics/errors.js";
import { untilAborted } from "../basics/signals.js";
import type { Calls, RequestOptions } from "../calls/calls.js";
import { withOutcome } from "../calls/outcomes.js";
import { ttlSecondsOf } from "../data/expiring-keys.js";
import { keyBytes, keyText } from "../data/keys.js";
import { range } from "../data/kv.js";
import type { LockContext } from "./context.js";
import { afterGraces } from "./grace.js";
import type { Lock, LockOptions } from "./lock.js";
import { acquireLock } from "./lock-queue.js";
import { type Completion, OnceAttempt } from "./once-attempt.js";
import { MIN_REQUEST_MS } from "./queue.js";
import { FINISH_MS } from "./record-result.js";
import type { OnceEnd, Refusal } from "./work.js";

/** Options of `store.once`. */
export interface OnceOptions extends LockOptions {
  /**
   * Deletes the record this long after the function has completed, so that a later call runs it again. It is rounded like the `ttlMs`
   * of a key. By default, the record stays forever.
   *
   * If an outage prevents the store from attaching the record's lease, the time counts from the end of the outage. The store warns,
   * because the record never expires if the process stops first. A crash just after completion can also leave such a record.
   *
   * A call takes further commits if `keepMs` is below 20 seconds, and whenever it needs a new lease. Later calls reuse that lease for
   * 5% of `keepMs`, up to a minute.
   */
  readonly keepMs?: number | undefined;
}

interface Call {
  readonly name: string;
  readonly body: (lock: Lock) => unknown;
  readonly signal: AbortSignal | undefined;
  readonly keepSeconds: number | null;
}

/** Resolves with whether this call ran the function. */
export async function once(context: LockContext, name: string, body: Call["body"], options: OnceOptions): Promise<boolean> {
  if (name.endsWith(ONCE_ATTEMPT)) {
    const remedy = `use another name. If it has already run, its record is the key "${ONCE_PREFIX}${name}"`;
    throw invalidArgument(
      "once",
      "name",
      name,
      `once("${name.slice(0, -ONCE_ATTEMPT.length)}") would erase its record, so ${remedy}`,
    );
  }
  const { calls, callers } = context;
  const caller = callers.current;
  const admission = callers.admission();
  const marker = keyBytes(ONCE_PREFIX + name);
  const { signal, timeoutMs = Number.POSITIVE_INFINITY } = options;
  const keepSeconds = ttlSecondsOf({ ttlMs: options.keepMs });
  const deadline = calls.clock.monotonicMs() + timeoutMs;
  const remainingMs = (): number => Math.max(0, Math.ceil(deadline - calls.clock.monotonicMs()));
  const waiting = (): RequestOptions => ({ signal, timeoutMs: Math.max(remainingMs(), MIN_REQUEST_MS) });
  const fail = (error: unknown): never => {
    throw withOutcome(withNeededPrefix(error, "once", keyText(marker)), "not-executed");
  };
  while ((await range(calls, { key: marker, countOnly: true }, waiting()).catch(fail)).response.count === 0) {
    const refusal = caller?.refusalOfOnce() ?? null;
    if (refusal !== null) return await refuse(calls, name, refusal);
    const attempt = new OnceAttempt(context, name);
    let lock: Lock | undefined;
    try {
      lock = await acquireLock(context, ONCE_PREFIX + name, { ...options, timeoutMs: remainingMs() }, attempt);
      const hasStarted = await attempt.start(lock.work.claim, waiting()).catch(fail);
      // The function must start in the same turn as these checks, or a shutdown could arrive unnoticed in between.
      const mayRun = hasStarted && !lock.work.claim.isOver && (caller?.refusalOfOnce() ?? null) === null;
      if (mayRun) {
        admission.check();
        calls.check(signal);
        // It is not awaited here, because it ends the attempt by itself.
        return run(calls, { name, body, signal, keepSeconds }, attempt, lock);
      }
    } catch (error) {
      await attempt.withdraw(lock?.work.claim);
      throw error;
    }
    await attempt.withdraw(lock.work.claim);
  }
  return false;
}

async function refuse(calls: Calls, name: string, { reason, label, graces }: Refusal): Promise<never> {
  await new Promise<void>((resolve) => afterGraces(graces, resolve));
  // A loop that catches the error and tries again must not starve the event loop.
  await nextTurn(calls.clock);
  const message = `once("${name}") did not run its function, because ${label} was told to stop: ${messageOf(reason)}`;
  throw new StoreError(reason instanceof StoreError ? reason.code : "aborted", message, { cause: reason });
}

async function run(calls: Calls, call: Call, attempt: OnceAttempt, lock: Lock): Promise<true> {
  const { name, body, signal, keepSeconds } = call;
  const { work } = lock;
  const running = calls.drain.enter(work.label);
  const end = await work.runAsOnce(() => body(lock), signal);
  try {
    if (end.is === "interrupted" && "result" in end) warnAboutStop(calls, name, end);
    work.resultOf(end);
  } catch (error) {
    await attempt.withdraw().finally(running[Symbol.dispose]);
    throw error;
  }
  const completion = attempt.complete(work.claim, keepSeconds);
  completion.recorded.catch((error: unknown) => {
    calls.log.warn(`once("${name}") could not record its completion, so the function may run again: ${messageOf(error)}`, {
      once: name,
    });
  });
  void completion.cleanedUp.then(running[Symbol.dispose]);
  await untilRecorded(calls, completion, signal).catch((error: unknown) => {
    throw withOutcome(error, "executed");
  });
  return true;
}

function warnAboutStop(calls: Calls, name: string, { reason, told }: OnceEnd & { readonly is: "interrupted" }): void {
  calls.log.warn(
    `the function of once("${name}") returned, but is not recorded and may run again, because ${told ?? "it"} was told to stop: ` +
      `${messageOf(reason)}. If the function has done all its work, call markFinished() before it returns`,
    { once: name },
  );
}

/**
 * An outage may delay the record indefinitely, so the caller's signal ends the wait, although not the recording. The signal is
 * often aborted just as the function ends, by a shutdown that has waited for it, so a healthy cluster gets time to respond.
 */
async function untilRecorded(
  calls: Calls,
  { recorded, cleanedUp }: Completion,
  signal: AbortSignal | undefined,
): Promise<unknown> {
  if (signal === undefined) return await cleanedUp.then(() => recorded);
  const giveUp = (): never => {
    throw abortedBy(signal.reason, "executed");
  };
  return await untilAborted(cleanedUp, signal, giveUp).then(
    () => recorded,
    // If `recorded` has settled by then, it wins the race.
    () => calls.waitFor(cleanedUp, FINISH_MS).then(() => Promise.race([recorded, Promise.resolve().then(giveUp)])),
  );
}
