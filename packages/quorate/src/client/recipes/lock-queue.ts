/**
 * Acquires a lock with etcd's recipe, so that it interoperates with etcdctl and other clients. Each candidate creates its own key
 * under the lock's name, attached to its lease, and holds the lock once no older candidate is left. The key's creation revision
 * is the fencing token.
 */

import { Lease as LeaseService } from "../../protocol/gen/lease_pb.js";
import {
  candidacy,
  candidacyOf,
  candidateKey,
  type DetachedKey,
  type ResponseHeader,
  type SearchedTurn,
  searchingTurn,
} from "../../protocol/index.js";
import { type Calls, DEFAULT_TIMEOUT_MS, MAX_TIMER_MS, type RequestOptions } from "../calls.js";
import { hasCode, StoreError, withOutcome } from "../errors.js";
import { keyBytes, keyText } from "../keys.js";
import { range, txn } from "../kv.js";
import type { Lease, Leases } from "../lease.js";
import { link } from "../signals.js";
import { warnOnce } from "../warnings.js";
import type { Watches } from "../watch/watches.js";
import { Lock, type LockOptions } from "./lock.js";

export interface LockContext {
  readonly calls: Calls;
  readonly leases: Leases;
  readonly watches: Watches;
  /** For held locks, which must not keep the process alive. */
  readonly backgroundWatches: Watches;
}

/** The minimum timeout of a request, however short `timeoutMs` is. It is long enough to outlast an election. */
const MIN_REQUEST_MS = 5000;
/** A lease without attached keys expires without a watch event, so its expiry is detected by polling. */
const POLL_MS = 1000;
/** How long a caller that gives up waits for its key to be removed, so that the key does not block its next attempt. */
const WITHDRAW_MS = 1000;
const KEY_DELETED = "the lock was lost: its key was deleted";

/**
 * Always rejects with the outcome `not-executed`: whatever happened to individual requests, the caller does not hold the lock.
 */
export async function acquireLock(context: LockContext, name: string, options: LockOptions): Promise<Lock> {
  const queue = new LockQueue(context, name, options);
  try {
    for (;;) {
      const lock = await queue.enter();
      if (lock !== null) return lock;
    }
  } catch (error) {
    throw withOutcome(error, "not-executed");
  }
}

class LockQueue {
  readonly #context: LockContext;
  readonly #name: string;
  readonly #nameBytes: Uint8Array;
  readonly #options: LockOptions;
  /** When to stop waiting for other holders, as a time of `performance.now()`. */
  readonly #deadline: number;

  constructor(context: LockContext, name: string, options: LockOptions) {
    this.#context = context;
    this.#name = name;
    this.#nameBytes = keyBytes(name);
    this.#options = options;
    const { timeoutMs = Number.POSITIVE_INFINITY } = options;
    this.#deadline = performance.now() + (Number(timeoutMs) || 0);
  }

  /** Joins the queue and waits for the lock. Returns null if the candidate's lease expired or its key was deleted. */
  async enter(): Promise<Lock | null> {
    const { calls, leases } = this.#context;
    const { ttlMs, value = "", signal } = this.#options;
    const lease = await this.#request(signal, (options) => leases.grant({ ...options, ttlMs }));
    using either = link(lease.ended, signal);
    try {
      const key = candidateKey(this.#nameBytes, lease.id);
      const request = candidacy(key, new TextEncoder().encode(value), lease.id);
      const { token } = candidacyOf(await this.#request(either.signal, (options) => txn(calls, request, "repeatable", options)));
      const header = await this.#waitForTurn(key, token, either.signal);
      lease.check();
      if (header !== null) {
        void followOwnKey(this.#context, key, token, header, lease);
        return new Lock(this.#name, token, lease);
      }
    } catch (error) {
      const isPlaceLost = lease.ended.aborted || hasCode(error, "lost");
      if (!isPlaceLost || signal?.aborted === true || calls.closing.aborted) {
        const released = lease.release();
        if (hasCode(error, "timeout")) await Promise.race([released, calls.pause(WITHDRAW_MS, signal, true)]);
        throw error;
      }
    }
    void lease.release();
    if (this.#remainingMs() < -MIN_REQUEST_MS) throw this.#outage("its lease could not be kept alive");
    return null;
  }

  /** Resolves with the header of the read that confirmed ownership, or with null if the candidate's key was deleted. */
  async #waitForTurn(key: Uint8Array, token: number, signal: AbortSignal): Promise<ResponseHeader | null> {
    for (;;) {
      // Query even after the deadline, because only a response distinguishes a held lock from an unavailable cluster.
      const turn = await this.#searchTurn(key, token, signal);
      if (turn.is === "over") return null;
      if (turn.is === "waits") {
        this.#checkDeadline(`waiting for the key "${keyText(turn.for)}"`);
        await untilChanged(this.#context.watches, turn.for, turn.header, signal, this.#remainingMs());
        continue;
      }
      const blocker = await this.#withLiveLease(turn.detached, token, signal);
      if (blocker === undefined) return turn.header;
      const reason = describeDetached(blocker);
      this.#checkDeadline(reason);
      warnOnce(`lock "${this.#name}" is blocked: ${reason}`);
      await untilChanged(this.#context.watches, blocker.key, turn.header, signal, Math.min(POLL_MS, this.#remainingMs()));
    }
  }

  async #searchTurn(key: Uint8Array, token: number, signal: AbortSignal): Promise<SearchedTurn> {
    const search = searchingTurn(this.#nameBytes, key, token);
    for (let step = search.next(); ; ) {
      if (step.done === true) return step.value;
      const request = step.value;
      step = search.next(await this.#request(signal, (options) => txn(this.#context.calls, request, "read", options)));
    }
  }

  /**
   * Finds a detached key whose lease still exists. etcd lists leases from the member's local state, and fills in the header
   * afterward. A list is therefore trusted only if an earlier response from the same member showed that it had applied the
   * candidate's key, and with it the lease of every older candidate.
   */
  async #withLiveLease(keys: readonly DetachedKey[], token: number, signal: AbortSignal): Promise<DetachedKey | undefined> {
    if (keys.length === 0) return undefined;
    const { calls } = this.#context;
    const caughtUp = new Set<bigint>();
    for (;;) {
      const { header, leases } = await this.#request(signal, (options) =>
        calls.rpc(LeaseService.method.leaseLeases, {}, "read", options),
      );
      const { memberId = 0n, revision = 0n } = header ?? {};
      if (caughtUp.has(memberId)) {
        const live = new Set(leases.map(({ ID }) => ID));
        return keys.find(({ lease }) => live.has(lease));
      }
      if (revision >= token) caughtUp.add(memberId);
      else if (this.#remainingMs() < -MIN_REQUEST_MS) throw this.#outage("its members are lagging");
      else await calls.pause(100, signal);
    }
  }

  /** Retries the request until the deadline. Without `timeoutMs`, it waits out any outage. */
  async #request<T>(signal: AbortSignal | undefined, send: (options: RequestOptions) => Promise<T>): Promise<T> {
    for (;;) {
      try {
        return await send({ signal, timeoutMs: Math.min(Math.max(this.#remainingMs(), MIN_REQUEST_MS), DEFAULT_TIMEOUT_MS) });
      } catch (error) {
        if (!(error instanceof StoreError && error.retry === "now")) throw error;
        if (this.#remainingMs() <= 0)
          throw error.code === "overloaded" ? error : this.#outage((error.cause as Error).message, error);
        await this.#context.calls.pause(100, signal);
      }
    }
  }

  #remainingMs(): number {
    return this.#deadline - performance.now();
  }

  #checkDeadline(reason: string): void {
    if (this.#remainingMs() > 0) return;
    throw new StoreError("timeout", `lock "${this.#name}" was not acquired within ${this.#options.timeoutMs} ms: ${reason}`, {
      retry: "now",
    });
  }

  #outage(reason: string, cause?: unknown): StoreError {
    const message = `lock "${this.#name}" could not be acquired because the cluster is unavailable: ${reason}`;
    return new StoreError("unavailable", message, { retry: "now", cause });
  }
}

function describeDetached({ key, lease }: DetachedKey): string {
  return `the key "${keyText(key)}" may belong to a holder, because it is named after the live lease ${lease.toString(16)}, although it was rewritten without that lease. Delete the key if it is not a holder's`;
}

/**
 * Watches the holder's own key. If that key is deleted, the next candidate acquires the lock even though the lease is still
 * alive.
 */
async function followOwnKey(
  { calls, backgroundWatches }: LockContext,
  key: Uint8Array,
  token: number,
  confirmed: ResponseHeader,
  lease: Lease,
): Promise<void> {
  const signal = lease.ended;
  const retryLater = (): Promise<void> => calls.pause(POLL_MS, signal, true);
  let isDetached = false;
  for (let seen = confirmed; !signal.aborted && !calls.closing.aborted; ) {
    // If the server refuses the watch, for example at its limit of watchers, this loop polls.
    const change = await untilChanged(backgroundWatches, key, seen, signal, isDetached ? POLL_MS : undefined).catch(retryLater);
    // The event is proof. A read to confirm it could stall while the next holder is already working.
    if (change === "deleted") lease.lose("lost", KEY_DELETED);
    if (signal.aborted) return;
    const read = await range(calls, { key }, { signal }).catch(retryLater);
    if (read === undefined) continue;
    const [own] = read.response.kvs;
    if (own?.createRevision !== token) lease.lose("lost", KEY_DELETED);
    seen = read.header;
    // Revoking the lease does not delete a key that was rewritten without it, so no event would tell the holder.
    isDetached = own?.lease !== lease.id;
    if (isDetached && (await isRevoked(calls, lease))) lease.gone();
  }
}

async function isRevoked(calls: Calls, { id, ended: signal }: Lease): Promise<boolean> {
  const response = await calls.rpc(LeaseService.method.leaseTimeToLive, { ID: id }, "read", { signal }).catch(() => null);
  return response !== null && response.TTL < 0;
}

/**
 * Resolves when the key is deleted or written, when `timeoutMs` passes, or when the signal is aborted. A write counts because it
 * may detach the key from its lease, in which case no deletion would follow. After "unknown", the caller must read the key.
 */
async function untilChanged(
  watches: Watches,
  key: Uint8Array,
  after: ResponseHeader,
  signal: AbortSignal,
  timeoutMs = Number.POSITIVE_INFINITY,
): Promise<"deleted" | "unknown"> {
  const timeout = new AbortController();
  const timer = timeoutMs > MAX_TIMER_MS ? undefined : setTimeout(() => timeout.abort(), Math.max(1, Math.ceil(timeoutMs)));
  // The watch decides whether the process stays alive.
  timer?.unref();
  using either = link(signal, timeout.signal);
  try {
    for await (const events of watches.follow({ key, rangeEnd: new Uint8Array(0) }, after, either.signal))
      return events.some(({ isDelete }) => isDelete) ? "deleted" : "unknown";
  } catch (error) {
    // After a long disconnection, the deletion may have been compacted.
    if (!hasCode(error, "compacted") && !hasCode(error, "aborted")) throw error;
  } finally {
    clearTimeout(timer);
  }
  return "unknown";
}
