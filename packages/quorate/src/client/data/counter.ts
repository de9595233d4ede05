/**
 * Counters. etcd's protocol cannot add to a value, so an increment is a compare-and-swap. To keep the callers of one store from
 * conflicting with each other, one loop per key writes the sum of all increments that are waiting.
 */
import type { AsyncResource } from "node:async_hooks";
import { capture } from "@quorate/raft/internal";
import { isAtRevision, type KeyValue, keyValuesOf, putOp, rangeOp, type TxnResponse } from "../../protocol/index.js";
import { type Codec, text } from "../basics/codec.js";
import { describeValue, invalid, StoreError } from "../basics/errors.js";
import { untilAborted } from "../basics/signals.js";
import { type Calls, DEFAULT_TIMEOUT_MS, MAX_TIMER_MS, pauses, type RequestOptions } from "../calls/calls.js";
import { validateWrite } from "./entries.js";
import { ExpiringKeys, ttlSecondsOf } from "./expiring-keys.js";
import { keyBytes, keyText } from "./keys.js";
import { range, txn } from "./kv.js";

/** After this many conflicts in a row, the loop backs off. */
const EAGER_ATTEMPTS = 2;
/** A shared request may outlast a caller's deadline. If it ends within this margin, the caller gets its more precise error. */
const GRACE_MS = 50;

/** Options of `store.increment`. */
export interface IncrementOptions extends RequestOptions {
  /**
   * The TTL for a counter that has none, which includes one that this call creates. Later increments do not extend it. It is
   * rounded as for `put`.
   */
  readonly ttlMs?: number | undefined;
}

interface Increment {
  readonly context: AsyncResource;
  readonly by: number;
  readonly ttlSeconds: number | null;
  /** The codec of the caller's view. Its schema must accept the new value. */
  readonly codec: Codec<unknown, never>;
  readonly deadline: number;
  /** Whether a write that includes this increment is in flight. */
  isSent: boolean;
  hasConflicted: boolean;
  /** Settling an increment removes it from those that are waiting. */
  readonly resolve: (value: number) => void;
  readonly reject: (error: unknown) => void;
}

export class Counters {
  readonly #calls: Calls;
  readonly #expiring: ExpiringKeys;
  /** The unsettled increments of each key that has a loop, in the order of their calls. */
  readonly #waiting = new Map<string, Set<Increment>>();

  constructor(calls: Calls, expiring = new ExpiringKeys(calls)) {
    this.#calls = calls;
    this.#expiring = expiring;
  }

  async increment(key: string, by: number, options: IncrementOptions, codec: Codec<unknown, never> = text): Promise<number> {
    const { signal, timeoutMs = DEFAULT_TIMEOUT_MS, ttlMs } = options;
    const bytes = keyBytes(key);
    if (!Number.isSafeInteger(by)) throw invalid(`the increment of "${key}" is ${describeValue(by)}: it must be a safe integer`);
    this.#calls.check(signal);
    const waiting = this.#waiting.get(key) ?? new Set();
    const { clock } = this.#calls;
    const request = { by, ttlSeconds: ttlSecondsOf({ ttlMs }), codec, deadline: clock.monotonicMs() + timeoutMs };
    const { promise: result, resolve, reject } = Promise.withResolvers<number>();
    const increment: Increment = {
      ...request,
      context: capture(),
      isSent: false,
      hasConflicted: false,
      resolve: (value) => waiting.delete(increment) && resolve(value),
      reject: (error) => waiting.delete(increment) && reject(error),
    };
    waiting.add(increment);
    if (!this.#waiting.has(key)) {
      this.#waiting.set(key, waiting);
      void this.#drain(key, bytes, waiting);
    }
    const expire = (): void => increment.reject(timeoutOf(key, increment, timeoutMs));
    const cancelTimer = clock.setTimer(Math.min(timeoutMs + GRACE_MS, MAX_TIMER_MS), expire);
    const abort = (): void => {
      waiting.delete(increment);
      this.#calls.check(signal, increment.isSent ? "unknown" : "not-executed");
    };
    try {
      return await (signal === undefined ? result : untilAborted(result, signal, abort));
    } finally {
      cancelTimer();
    }
  }

  /**
   * Each round starts with a read, even after a successful write. A process that lost the race already has the current value
   * from its failed attempt, so it gets ahead, and a busy process cannot starve the others.
   */
  async #drain(name: string, key: Uint8Array, waiting: Set<Increment>): Promise<void> {
    let backoff = pauses();
    const round = async (): Promise<void> => {
      const readers = [...waiting];
      try {
        const [current] = (await range(this.#calls, { key }, this.#optionsFor(readers))).response.kvs;
        if (await this.#write(name, key, current, waiting)) backoff = pauses();
        else await this.#calls.pause(backoff.next().value / 4);
      } catch (error) {
        // Only the read can fail, so nothing was written.
        for (const each of readers) each.reject(error);
      }
    };
    // On a busy counter, this loop outlives the call that has started it, so each round is traced for its oldest caller.
    while (waiting.size > 0) await waiting.values().next().value?.context.runInAsyncScope(round);
    this.#waiting.delete(name);
  }

  /** Returns false after repeated conflicts. */
  async #write(name: string, key: Uint8Array, read: KeyValue | undefined, waiting: Set<Increment>): Promise<boolean> {
    let current = read;
    for (let attempt = 0; attempt < EAGER_ATTEMPTS; attempt += 1) {
      const totals = await totalsOf(name, current, waiting);
      const batch = [...totals.keys()];
      if (batch.length === 0) return true;
      try {
        const response = await this.#swap(key, current, totals, waiting);
        if (response === null) return true;
        if (response.succeeded) {
          for (const [each, value] of totals) each.resolve(value);
          return true;
        }
        for (const each of batch) Object.assign(each, { isSent: false, hasConflicted: true });
        [current] = keyValuesOf(response.responses[0]);
      } catch (error) {
        // The write may have been applied, so these increments must not be part of another one.
        for (const each of batch) each.reject(error);
        return true;
      }
    }
    return false;
  }

  /**
   * Writes the last total unless the counter has changed. Its expiry is a change too, and the next attempt then creates it with a
   * new lease. Returns null without writing if one of the callers has given up meanwhile.
   */
  #swap(
    key: Uint8Array,
    current: KeyValue | undefined,
    totals: ReadonlyMap<Increment, number>,
    waiting: ReadonlySet<Increment>,
  ): Promise<TxnResponse | null> {
    const batch = [...totals.keys()];
    const value = keyBytes(String([...totals.values()].at(-1)));
    const send = async (lease: bigint, options: RequestOptions): Promise<TxnResponse | null> => {
      // That caller may have been told that its increment was not executed.
      if (batch.some((each) => !waiting.has(each))) return null;
      const compare = [isAtRevision(key, current?.modRevision ?? 0)];
      const request = { compare, success: [putOp({ key, value, lease })], failure: [rangeOp({ key })] };
      for (const each of batch) each.isSent = true;
      return (await txn(this.#calls, request, "write", options)).response;
    };
    const lease = current?.lease ?? 0n;
    // As if the increments ran one by one, the first TTL counts.
    const ttl = batch.find(({ ttlSeconds }) => ttlSeconds !== null)?.ttlSeconds ?? null;
    if (lease !== 0n || ttl === null) return send(lease, this.#optionsFor(batch));
    return this.#expiring.write([ttl], this.#optionsFor(batch), (leases, rest) => send(leases.get(ttl) ?? 0n, rest));
  }

  /** A shared request lasts as long as its most patient caller waits. */
  #optionsFor(batch: readonly Increment[]): RequestOptions {
    const deadline = batch.reduce((latest, each) => Math.max(latest, each.deadline), 0);
    return { timeoutMs: Math.max(1, deadline - this.#calls.clock.monotonicMs()) };
  }
}

/** The value of the counter after each increment. Rejects the increments that cannot be applied. */
async function totalsOf(
  name: string,
  current: KeyValue | undefined,
  waiting: ReadonlySet<Increment>,
): Promise<Map<Increment, number>> {
  const stored = current === undefined ? "0" : keyText(current.value);
  let total = /^\s*[+-]?\d+\s*$/.test(stored) ? Number(stored) : Number.NaN;
  const totals = new Map<Increment, number>();
  // A copy, because callers keep arriving while an asynchronous schema runs.
  for (const each of Array.from(waiting)) {
    if (!Number.isSafeInteger(total)) {
      const why = `the value of "${name}" is not a safe integer in decimal, which increment needs: overwrite or delete it`;
      each.reject(new StoreError("badValue", why));
    } else if (Number.isSafeInteger(total + each.by)) {
      try {
        const next = total + each.by;
        const validated = each.context.runInAsyncScope(() => validateWrite(each.codec, name, keyBytes(String(next)), next));
        if (validated !== null) await validated;
        total = next;
        totals.set(each, total);
      } catch (error) {
        each.reject(error);
      }
    } else each.reject(new StoreError("badValue", `adding ${each.by} to "${name}" would exceed the safe integers`));
  }
  return totals;
}

function timeoutOf(name: string, { isSent, hasConflicted }: Increment, timeoutMs: number): StoreError {
  const message = `the increment of "${name}" did not complete within ${timeoutMs} ms`;
  if (isSent)
    return new StoreError("timeout", `${message}; it may or may not have been applied`, { outcome: "unknown", retry: "now" });
  if (hasConflicted) return new StoreError("conflict", `${message}: it kept conflicting with other writes`, { retry: "now" });
  return new StoreError("unavailable", message, { retry: "now" });
}
