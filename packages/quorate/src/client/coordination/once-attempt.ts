/**
 * The keys of one attempt to run a `once` function. A lock picks the process, and a marker records the completion.
 *
 * A lock leaves no trace, so each attempt also writes its ID to a key without a lease. An attempt whose lease has expired can tell
 * from that key whether a later one has started.
 *
 * Without contention, an attempt takes two transactions: one acquires the lock and writes the ID, and the other writes the marker
 * and releases the lock. It takes more if the names of other `once` calls start with its name and a slash.
 */
import { randomUUID } from "node:crypto";
import {
  deleteOp,
  hasValue,
  keyValuesOf,
  ONCE_ATTEMPT,
  ONCE_PREFIX,
  putOp,
  rangeOp,
  type TxnRequest,
  type TxnResponse,
  txnRequest,
  wasCreatedAt,
} from "../../protocol/index.js";
import { timestamp } from "../basics/clock.js";
import { StoreError } from "../basics/errors.js";
import type { RequestOptions } from "../calls/calls.js";
import { keyBytes } from "../data/keys.js";
import { txn } from "../data/kv.js";
import type { Claim } from "./claim.js";
import type { LockContext } from "./context.js";
import type { FirstTxn } from "./queue.js";
import { FINISH_MS, recordResult } from "./record-result.js";

/** `close` does not wait for a call that is acquiring its lock, so the withdrawal of that call may come after the drain. */
const WITHDRAWAL_OPTIONS = { timeoutMs: FINISH_MS, whileClosing: true };

/** The end of an attempt whose function has finished. */
export interface Completion {
  /** Rejects if the marker cannot be written. */
  readonly recorded: Promise<unknown>;
  /** Resolves when the lock is released too, and the first attempt to give the marker its lease has ended. Never rejects. */
  readonly cleanedUp: Promise<unknown>;
}

export class OnceAttempt implements FirstTxn {
  readonly #context: LockContext;
  readonly #marker: Uint8Array;
  readonly #key: Uint8Array;
  /** It stays in the history after every call. 60 random bits are enough to tell the attempts at one name apart. */
  readonly #id = keyBytes(randomUUID().slice(-16));
  /** The claim under which the ID was written. */
  #startedBy: Claim | null = null;
  /** A request that writes the ID got no response. */
  #mayHaveStarted = false;

  constructor(context: LockContext, name: string) {
    this.#context = context;
    this.#marker = keyBytes(ONCE_PREFIX + name);
    this.#key = keyBytes(ONCE_PREFIX + name + ONCE_ATTEMPT);
  }

  /** Starts the attempt, unless the previous holder has completed the work. */
  get request(): FirstTxn["request"] {
    return { compare: [wasCreatedAt(this.#marker, 0)], success: [putOp({ key: this.#key, value: this.#id })] };
  }

  executed(claim: Claim): void {
    this.#startedBy = claim;
  }

  abandoned(): void {
    this.#mayHaveStarted = true;
  }

  /** Resolves with whether the attempt has started. It needs no request if the lock was free. */
  async start(claim: Claim, options: RequestOptions): Promise<boolean> {
    if (this.#startedBy === claim) return true;
    const { compare, success } = this.request;
    const request = { compare: [...compare, wasCreatedAt(claim.key, claim.token)], success };
    const { response } = await txn(this.#context.calls, request, "repeatable", options).catch((error: unknown) => {
      this.abandoned();
      throw error;
    });
    if (response.succeeded) this.executed(claim);
    return response.succeeded;
  }

  /** Ends the attempt without a marker. Never rejects: if the request fails, the next attempt replaces the key. */
  async withdraw(claim = this.#startedBy): Promise<void> {
    const { calls } = this.#context;
    if (claim === null || this.#startedBy === null) {
      const deletion = { compare: [hasValue(this.#key, this.#id)], success: [deleteOp({ key: this.#key })] };
      // It is not awaited, because the cluster may be down, and a call that was aborted must reject at once.
      if (this.#mayHaveStarted) txn(calls, deletion, "repeatable", WITHDRAWAL_OPTIONS).catch(() => undefined);
      return await claim?.release();
    }
    const withdrawal = txn(calls, this.#ending(claim, []), "repeatable", WITHDRAWAL_OPTIONS);
    const isWithdrawn = hasReleased(withdrawal);
    // The function may have released the lock by itself, in which case `release` does not wait for the request.
    await Promise.all([isWithdrawn, claim.release(isWithdrawn)]);
  }

  complete(claim: Claim, keepSeconds: number | null): Completion {
    const value = keyBytes(timestamp(this.#context.calls.clock));
    const written = this.#writeMarker(claim, value, keepSeconds);
    const released = claim.release(hasReleased(written));
    const recorded = written.then(({ response: { succeeded, responses }, hasLease }) => {
      // If a response was lost, the repetition finds the marker that the first copy wrote.
      const [found] = keyValuesOf(responses[0]);
      if (succeeded || (found !== undefined && Buffer.compare(found.value, value) === 0)) return hasLease;
      const message = `the function has finished, but it had lost ${claim.holder?.label}, and another caller has started it again`;
      throw new StoreError("lost", message, { outcome: "executed" });
    });
    const expiring = recorded.then((hasLease) =>
      keepSeconds === null || hasLease
        ? null
        : this.#context.recordExpiry.add({ key: this.#marker, value, seconds: keepSeconds }),
    );
    return { recorded, cleanedUp: Promise.allSettled([released, expiring]) };
  }

  /** Recording never depends on a lease: one that is at hand gets a single try, and none is requested. */
  async #writeMarker(
    claim: Claim,
    value: Uint8Array,
    keepSeconds: number | null,
  ): Promise<{ readonly response: TxnResponse; readonly hasLease: boolean }> {
    const { calls, expiring } = this.#context;
    const key = this.#marker;
    const requestWith = (lease: bigint): Partial<TxnRequest> => ({
      ...this.#ending(claim, [putOp({ key, value, lease })]),
      failure: [rangeOp({ key })],
    });
    const lease = keepSeconds === null ? null : expiring.takeShared(keepSeconds);
    if (lease !== null) {
      const options = { timeoutMs: FINISH_MS, isRelease: true };
      const first = await txn(calls, requestWith(lease), "repeatable", options).catch(() => null);
      if (first !== null) return { response: first.response, hasLease: first.response.succeeded };
    }
    return { response: await recordResult(calls, requestWith(0n)), hasLease: false };
  }

  /** Executes `writes` and releases the lock, unless a later attempt has started. */
  #ending(claim: Claim, writes: TxnRequest["success"]): TxnRequest {
    const success = [...writes, deleteOp({ key: this.#key }), { kind: "txn", request: claim.withdrawal } as const];
    return txnRequest({ compare: [hasValue(this.#key, this.#id)], success });
  }
}

/** Whether the transaction that ends an attempt has deleted the key of its lock. */
async function hasReleased(ending: Promise<{ readonly response: TxnResponse }>): Promise<boolean> {
  const last = (await ending.catch(() => null))?.response.responses.at(-1);
  return last?.kind === "txn" && last.response.succeeded;
}
