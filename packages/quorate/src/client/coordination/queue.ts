/** What locks and semaphores have in common: taking a lease, joining the queue, retrying through outages, and giving up. */
import {
  type Candidate,
  candidatesOf,
  type Entered,
  enteredOf,
  entry,
  type RequestOp,
  type ResponseHeader,
  type TxnRequest,
} from "../../protocol/index.js";
import { hasCode, StoreError, withNeededPrefix } from "../basics/errors.js";
import { DEFAULT_TIMEOUT_MS, type RequestOptions } from "../calls/calls.js";
import type { Admission } from "../calls/drain.js";
import { withOutcome } from "../calls/outcomes.js";
import { keyBytes, keyText } from "../data/keys.js";
import type { WatchStart } from "../data/watch/watcher.js";
import type { PartResult } from "./batcher.js";
import { Claim } from "./claim.js";
import type { LockContext } from "./context.js";
import { SHORT_WAIT_MS } from "./hand-offs.js";
import { RECORD_BYTES } from "./holder-records.js";
import { Lock, type LockOptions } from "./lock.js";
import { Work } from "./work.js";

/** The minimum timeout of a request, however short `timeoutMs` is. It is long enough to outlast an election. */
export const MIN_REQUEST_MS = 5000;
/** How long a caller that gives up waits for its key to be removed, so that the key does not block its next attempt. */
const WITHDRAW_MS = 1000;
/** How long a call waits for a lock that its own caller may hold, before a warning. */
const SELF_WAIT_MS = 5000;
/** The holders that have been warned about, so that many waiters cause one warning. */
const reported = new WeakSet<Claim>();
const NO_VALUE = new Uint8Array(0);

export interface QueueOptions extends LockOptions {
  /** Aborts the `signal` of the acquired lock. */
  readonly stop?: AbortSignal | undefined;
}

/** The holder's first transaction. If the lock is free, it travels with the entry, which saves a commit. */
export interface FirstTxn {
  /** If a comparison fails, the call joins the queue without it. */
  readonly request: Pick<TxnRequest, "compare" | "success">;
  executed(claim: Claim): void;
  /** The call has stopped waiting for the response, so the request may have been executed. */
  abandoned(): void;
}

/** What the response to an entry shows. */
export interface QueuePosition extends Pick<Entered, "others"> {
  readonly header: ResponseHeader;
  /** The response already proves ownership. */
  readonly isAcquired: boolean;
}

/** One call's wait in a queue. */
export abstract class Queue {
  protected readonly context: LockContext;
  protected readonly name: string;
  /** The keys of the queue are below this name. */
  protected readonly nameBytes: Uint8Array;
  protected readonly permits: number;
  readonly #options: QueueOptions;
  readonly #value: Uint8Array;
  /** When to stop waiting for other holders, as a time of the monotonic clock. */
  readonly #deadline: number;
  readonly #caller: Work | null;
  readonly #admission: Admission;
  /** An attempt with a holder record was denied, so the next ones go without. */
  #omitsRecord = false;

  constructor(context: LockContext, name: string, options: QueueOptions, storedName = name, permits = 1) {
    this.permits = permits;
    this.context = context;
    this.name = name;
    this.nameBytes = keyBytes(storedName);
    this.#options = options;
    this.#caller = context.callers.current;
    this.#admission = context.callers.admission();
    const { timeoutMs = Number.POSITIVE_INFINITY, value } = options;
    this.#value = value === undefined ? NO_VALUE : new TextEncoder().encode(value);
    this.#deadline = context.calls.clock.monotonicMs() + (Number(timeoutMs) || 0);
  }

  /** Names the queue in messages. */
  protected abstract get label(): string;

  /** Creates the claim's key. */
  protected abstract enter(claim: Claim): Promise<QueuePosition>;

  /** Resolves with the header of the read that confirmed ownership, or with null if the claim's key was deleted. */
  protected abstract waitForTurn(claim: Claim, signal: AbortSignal): Promise<ResponseHeader | null>;

  /** The claim's key is this name followed by its lease. */
  protected keyName(): Uint8Array {
    return this.nameBytes;
  }

  /** Always rejects with the outcome `not-executed`: whatever happened to individual requests, the caller holds nothing. */
  async acquire(): Promise<Lock> {
    try {
      for (;;) {
        const lock = await this.#attempt();
        if (lock !== null) return lock;
      }
    } catch (error) {
      throw withOutcome(error, "not-executed");
    }
  }

  /** Returns null if the candidate's lease expired, its key was deleted, or its holder record may have been denied. */
  async #attempt(): Promise<Lock | null> {
    const { calls, pool, holderRecords } = this.context;
    const { ttlMs, signal } = this.#options;
    calls.check(signal);
    this.#admission.check();
    const lease = pool.takeIdle(ttlMs) ?? (await this.request(signal, (options) => pool.grant({ ...options, ttlMs })));
    const claim = new Claim(this.context, this.name, this.keyName(), lease);
    const enteredAt = calls.clock.monotonicMs();
    try {
      const position = await this.enter(claim);
      const proof = position.isAcquired ? position.header : await this.#wait(claim, position, enteredAt);
      claim.check();
      this.#admission.check();
      if (proof !== null) {
        claim.hold(proof);
        holderRecords.acquired(claim, calls.clock.monotonicMs() - enteredAt);
        claim.holder = new Work(this.context, claim, { label: this.label, caller: this.#caller, request: this.#options.stop });
        return new Lock(this.name, claim.holder, calls.drain, this.#admission);
      }
    } catch (error) {
      const mayBeRecord = hasCode(error, "permissionDenied") && holderRecords.has(lease);
      this.#omitsRecord ||= mayBeRecord;
      const isPlaceLost = claim.isOver || hasCode(error, "lost") || mayBeRecord;
      if (!isPlaceLost || signal?.aborted === true || this.#admission.isOver()) {
        const released = claim.release();
        this.#admission.check();
        if (hasCode(error, "timeout") && claim.token !== 0)
          await Promise.race([released, calls.pause(WITHDRAW_MS, signal, true)]);
        throw withNeededPrefix(error, this.label, `${keyText(this.nameBytes)}/`);
      }
    }
    void claim.release();
    if (this.remainingMs() < -MIN_REQUEST_MS) throw this.outage("its lease could not be kept alive");
    return null;
  }

  async #wait(claim: Claim, { header, others }: QueuePosition, sentAt: number): Promise<WatchStart | null> {
    using either = this.#admission.link(claim.ended, this.#options.signal);
    const { clock } = this.context.calls;
    const since = clock.monotonicMs();
    const cancelTimer = clock.setTimer(SELF_WAIT_MS, () => this.#warnIfSelfBlocked(since), { isBackground: true });
    const { key, token } = claim;
    const { nameBytes, permits } = this;
    const waiter = { queue: candidatesOf(nameBytes), keyName: this.keyName(), permits, key, token, enteredAt: header, others };
    try {
      const proof = await this.context.handOffs.proveTurn(
        waiter,
        either.signal,
        Math.min(this.#deadline, sentAt + SHORT_WAIT_MS),
      );
      return proof ?? (await this.waitForTurn(claim, either.signal));
    } finally {
      cancelTimer();
    }
  }

  /** It is not an error, because the holder may not be awaiting this call. */
  #warnIfSelfBlocked(since: number): void {
    const { calls, held } = this.context;
    const isSuspect = ({ holder }: Claim): boolean =>
      holder?.label === this.label && holder.heldSince <= since && holder.mayAwait(this.#caller);
    const suspects = [...held].filter(isSuspect);
    if (suspects.length < this.permits || suspects.every((claim) => reported.has(claim))) return;
    for (const claim of suspects) reported.add(claim);
    calls.log.warn(
      `a call has waited ${SELF_WAIT_MS} ms for ${this.label}, which this process holds. Locks are not reentrant, so if the ` +
        "holder awaits that call, it waits forever: pass the held lock to the inner code instead",
      { lock: this.name },
    );
  }

  protected candidate({ key, lease }: Claim): Candidate {
    return { key, value: this.#value, lease: lease.id };
  }

  /** Adds the claim's key to the end of the queue. */
  protected async append(claim: Claim): Promise<Entered & { readonly header: ResponseHeader }> {
    const { header, responses, isRepeated } = await this.submit(claim, entry(this.nameBytes, this.candidate(claim)));
    const entered = enteredOf(this.nameBytes, responses, header.revision);
    claim.answered(entered.token, isRepeated);
    return { header, ...entered };
  }

  /** Sends operations that may write the claim's key. */
  protected async submit(claim: Claim, own: readonly RequestOp[]): Promise<PartResult> {
    const { holderRecords } = this.context;
    const record = this.#omitsRecord ? null : holderRecords.dueFor(claim.lease);
    const ops = record === null ? own : [...own, record];
    const bytes = 5 * claim.key.length + this.#value.length + (record === null ? 0 : RECORD_BYTES);
    // Different strings can have the same bytes, because every lone surrogate is encoded as U+FFFD.
    const part = { name: keyText(this.nameBytes), ops, bytes };
    const result = await this.request(this.#options.signal, (options) => {
      claim.sending();
      return this.context.entries.submit(part, options);
    });
    if (this.#omitsRecord) holderRecords.denied();
    return result;
  }

  /** Retries the request until the deadline. Without `timeoutMs`, it waits out any outage. */
  protected async request<T>(signal: AbortSignal | undefined, send: (options: RequestOptions) => Promise<T>): Promise<T> {
    for (;;) {
      try {
        return await send({ signal, timeoutMs: Math.min(Math.max(this.remainingMs(), MIN_REQUEST_MS), DEFAULT_TIMEOUT_MS) });
      } catch (error) {
        if (!(error instanceof StoreError && error.retry === "now")) throw error;
        if (this.remainingMs() <= 0)
          throw error.code === "overloaded" || error.denial === "unauthenticated"
            ? error
            : this.outage((error.cause as Error).message, error);
        await this.context.calls.pause(100, signal);
      }
    }
  }

  protected remainingMs(): number {
    return this.#deadline - this.context.calls.clock.monotonicMs();
  }

  protected checkDeadline(reason: string): void {
    if (this.remainingMs() > 0) return;
    throw new StoreError("timeout", `${this.label} was not acquired within ${this.#options.timeoutMs} ms: ${reason}`, {
      retry: "now",
    });
  }

  protected outage(reason: string, cause?: unknown): StoreError {
    const message = `${this.label} could not be acquired because the cluster is unavailable: ${reason}`;
    return new StoreError("unavailable", message, { retry: "now", cause });
  }
}
