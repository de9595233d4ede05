/**
 * One caller's use of a pooled lease, and of the key `name/lease`: a position in a queue at first, then a held lock.
 *
 * The lease returns to the pool only with proof that the key is gone and cannot come back. In every other case it is no longer
 * renewed and is revoked, so a failed request never leaves a lock held by a lease that lives on.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { candidateKey, keyValuesOf, rangeOp, type TxnRequest, withdrawalOfUntouched } from "../../protocol/index.js";
import { nextTurn } from "../basics/clock.js";
import { StoreError } from "../basics/errors.js";
import { createController } from "../basics/signals.js";
import { currentNames, withNames } from "../calls/tracing.js";
import type { Lease } from "../data/lease.js";
import type { WatchStart } from "../data/watch/watcher.js";
import type { LockContext } from "./context.js";
import { followOwnKey } from "./own-key.js";
import type { Work } from "./work.js";

/** A lock that is released sooner never watches its key. The watch starts in the past, so the delay loses no event. */
const WATCH_AFTER_MS = 20;
/** After this long, the release falls back to revoking the lease. */
const WITHDRAW_MS = 2000;
/** How long this store's own deletion of the key may postpone the loss. */
const OWN_DELETION_MS = 100;

export class Claim {
  readonly lease: Lease;
  readonly key: Uint8Array;
  /** The creation revision of the key, or 0 if it is not known to exist. */
  token = 0;
  /** The release found that the key had been deleted before the holder began to watch it. */
  wasDeletedUnnoticed = false;
  /** Set once a lock or a permit is held. */
  holder: Work | null = null;
  readonly #context: LockContext;
  readonly #name: string;
  /** A lock without a function is released outside the call that has acquired it. */
  readonly #traceNames = currentNames();
  /** The requests that may write the key and have not been answered. */
  #inFlight = 0;
  /** Created on first use, because most short locks never read their signal, and a controller is costly. */
  #controller: AbortController | null = null;
  #cancelWatchTimer: (() => void) | null = null;
  /** Set once this store has asked to delete the key. Resolves when the caller has had the chance to release the lock. */
  #ownDeletion: Promise<unknown> | null = null;
  #isReleased = false;
  #closeDelay: Disposable | null = null;
  #reason: unknown = null;
  #released: Promise<void> | null = null;

  constructor(context: LockContext, name: string, nameBytes: Uint8Array, lease: Lease) {
    this.#context = context;
    this.#name = name;
    this.lease = lease;
    this.key = candidateKey(nameBytes, lease.id);
  }

  get isOver(): boolean {
    return this.#isReleased || this.lease.isOver;
  }

  get isReleased(): boolean {
    return this.#isReleased;
  }

  /** Deletes the key. A delayed copy of this request cannot delete the key of the lease's next claim. */
  get withdrawal(): TxnRequest {
    return withdrawalOfUntouched(this.key, this.token);
  }

  /** Aborted when the lease is lost or the claim is released. */
  get ended(): AbortSignal {
    if (this.#controller === null) {
      this.#controller = createController();
      if (this.isOver) this.#abort();
      else this.lease.ended.addEventListener("abort", this.#abort);
    }
    return this.#controller.signal;
  }

  check(): void {
    if (this.isOver) throw this.#whyOver();
  }

  /** Whether this is the reason with which a release ended the claim, while its lease was still valid. */
  isRelease(reason: unknown): boolean {
    return this.#isReleased && reason === this.#reason && reason !== this.lease.ended.reason;
  }

  /** Must be called before each request that may write the key. */
  sending(): void {
    this.#inFlight += 1;
  }

  /** Records the response to that request. `token` is 0 if it wrote nothing. */
  answered(token: number, isRepeated: boolean): void {
    this.token = token;
    if (!isRepeated) this.#inFlight -= 1;
  }

  /** From now on, the deletion of the key ends the claim. `confirmed` is the revision at which ownership was proved. */
  hold(confirmed: WatchStart): void {
    if (!this.#isReleased) this.#context.held.add(this);
    const follow = (): void => {
      this.#cancelWatchTimer = null;
      void followOwnKey(this.#context, this, confirmed);
    };
    this.#cancelWatchTimer = this.#context.calls.clock.setTimer(WATCH_AFTER_MS, follow, { isBackground: true, mayBeEarly: true });
  }

  /** Makes `close` wait until the claim is released or lost. */
  delayClose(label: string): void {
    if (this.isOver || this.#closeDelay !== null) return;
    this.#closeDelay = this.#context.calls.drain.enter(label);
    this.ended.addEventListener("abort", this.#closeDelay[Symbol.dispose]);
  }

  /**
   * Notes a `deleteAll` of this store that covers the key. A function may end by deleting everything below its lock's name, and
   * must not fail because the event of that deletion overtakes the response.
   */
  expectDeletion(deletion: Promise<unknown>): void {
    const settled = deletion.catch(() => undefined).then(() => nextTurn(this.#context.calls.clock));
    this.#ownDeletion = Promise.race([settled, sleep(OWN_DELETION_MS, undefined, { ref: false })]);
  }

  /** Has no effect after the release, because the lease may serve another claim by then. */
  lose(reason: string): void {
    const lose = (): void => {
      if (!this.#isReleased) this.lease.lose("lost", reason);
    };
    if (this.#ownDeletion === null) lose();
    else void this.#ownDeletion.then(lose);
  }

  /**
   * Never rejects. A caller that has sent `withdrawal` in a request of its own passes whether that has deleted the key. Until this
   * is known, the lease is renewed.
   */
  release(isWithdrawn?: Promise<boolean>): Promise<void> {
    if (!this.#isReleased) {
      if (this.lease.isOver) this.#reason = this.lease.ended.reason;
      this.#isReleased = true;
      this.#context.held.delete(this);
      this.#cancelWatchTimer?.();
      if (this.#controller !== null) this.lease.ended.removeEventListener("abort", this.#abort);
      this.#abort();
    }
    this.#released ??= withNames(this.#traceNames, () => this.#giveUpLease(isWithdrawn));
    return this.#released;
  }

  async #giveUpLease(isWithdrawn: Promise<boolean> | undefined): Promise<void> {
    const { pool } = this.#context;
    const isGone = this.token === 0 || (isWithdrawn !== undefined && (await isWithdrawn));
    const isSettled = this.#inFlight === 0 && !this.lease.isOver;
    if (isSettled && (isGone || (await this.#withdraw()))) pool.giveBack(this.lease);
    else await pool.discard(this.lease);
  }

  /** Returns whether it has deleted the key. */
  async #withdraw(): Promise<boolean> {
    const { key, token } = this;
    const { compare, success } = this.withdrawal;
    const condition = { compare, otherwise: rangeOp({ key, keysOnly: true }) };
    const part = { name: this.#name, ops: success, condition, bytes: 3 * key.length };
    try {
      const { succeeded, responses, isRepeated } = await this.#context.withdrawals.submit(part, { timeoutMs: WITHDRAW_MS });
      const [found] = keyValuesOf(responses[0]);
      const wasUnwatched = this.#cancelWatchTimer !== null && this.#ownDeletion === null;
      this.wasDeletedUnnoticed = !succeeded && !isRepeated && wasUnwatched && found?.createRevision !== token;
      return succeeded;
    } catch {
      return false;
    }
  }

  readonly #abort = (): void => this.#controller?.abort(this.#whyOver());

  #whyOver(): unknown {
    if (!this.#isReleased) return this.lease.ended.reason;
    this.#reason ??= new StoreError("lost", "the lock was released", { outcome: "unknown" });
    return this.#reason;
  }
}
