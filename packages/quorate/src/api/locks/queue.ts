/**
 * The server side of etcd's recipe for locks and elections (protocol/recipes/candidates.ts). Waiters do not poll the cluster:
 * they watch this member's store to learn when their turn may have come. A linearizable read must then confirm it, because a
 * partitioned member's store still has candidates whose leases have expired.
 */
import { setTimeout as sleep } from "node:timers/promises";
import {
  candidacyAnew,
  candidacyOf,
  candidateKey,
  type DetachedKey,
  putOp,
  type ResponseHeader,
  type SearchedTurn,
  searchingTurn,
  txnRequest,
  wasCreatedAt,
  withdrawal,
  withdrawalOfUntouched,
} from "../../protocol/index.js";
import { rangeOf, type Watcher, type WatchHub } from "../../store/index.js";
import { GrpcCode, GrpcError } from "../../transport/grpc/status.js";
import { SERVER_STOPPED, TOO_MANY_REQUESTS } from "../errors.js";
import type { InnerCall } from "../pipeline/inner-call.js";
import { grantLease, liveLeases, renewLease, revokeLease, txn } from "../pipeline/store-calls.js";

/**
 * The lease that the server creates for a client without one, as in etcd. It is renewed while the client waits, and not
 * afterwards.
 */
const LEASE_SECONDS = 60;
const RENEW_MS = (LEASE_SECONDS * 1000) / 3;
const TRY_AGAIN_MS = 200;
/** A lease without attached keys expires without an event, so a waiter polls for that. */
const POLL_MS = 1000;

export interface CandidacyRequest {
  readonly name: Uint8Array;
  /** 0: the server creates a lease. */
  readonly lease: bigint;
  readonly value: Uint8Array;
}

/** Proves that the caller is the leader. */
export interface LeaderKey {
  readonly name: Uint8Array;
  readonly key: Uint8Array;
  /** The revision at which the key was created. */
  readonly revision: number;
  readonly lease: bigint;
}

export interface Won extends LeaderKey {
  readonly header: ResponseHeader;
}

/** Acts for one request. The queue itself is in the store. */
export class CandidateQueue {
  readonly #call: InnerCall;
  readonly #hub: WatchHub;

  constructor(call: InnerCall, hub: WatchHub) {
    this.#call = call;
    this.#hub = hub;
  }

  /**
   * Resolves when this candidate holds the lock. If the promise rejects, including when `signal` is aborted, the candidate is
   * withdrawn, unless the write of its key had an unknown outcome: that key may belong to another call, and ends with the lease.
   */
  async win(request: CandidacyRequest, signal: AbortSignal): Promise<Won> {
    if (request.lease !== 0n) return this.#wait(request, signal);
    const lease = await grantLease(this.#call, LEASE_SECONDS);
    // After a failed renewal, the next one tries again. If the lease has expired, the waiter finds its key gone.
    const renewing = setInterval(() => void renewLease(this.#call, lease).catch(() => undefined), RENEW_MS).unref();
    try {
      return await this.#wait({ ...request, lease }, signal);
    } catch (error) {
      void retryUntilDone(() => revokeLease(this.#call, lease));
      throw error;
    } finally {
      clearInterval(renewing);
    }
  }

  /** Changes the value of the leader's key. */
  async proclaim({ key, revision, lease }: LeaderKey, value: Uint8Array): Promise<ResponseHeader> {
    const compare = [wasCreatedAt(key, revision)];
    const { header, response } = await txn(this.#call, txnRequest({ compare, success: [putOp({ key, value, lease })] }));
    if (!response.succeeded) throw new GrpcError(GrpcCode.UNKNOWN, "election: not leader");
    return header;
  }

  async withdraw({ key, revision }: LeaderKey): Promise<ResponseHeader> {
    return (await txn(this.#call, withdrawal(key, revision))).header;
  }

  async #wait({ name, lease, value }: CandidacyRequest, signal: AbortSignal): Promise<Won> {
    const key = candidateKey(name, lease);
    const response = await txn(this.#call, candidacyAnew(key, value, lease));
    const { token: revision, isNew } = candidacyOf(response);
    const candidate = { name, key, revision, lease };
    try {
      return { ...candidate, header: await this.#untilTurn(candidate, signal) };
    } catch (error) {
      // An existing key belongs to another call, which may have the lock.
      if (isNew) void retryUntilDone(() => txn(this.#call, withdrawalOfUntouched(key, revision)));
      throw error;
    }
  }

  async #untilTurn({ name, key, revision, lease }: LeaderKey, signal: AbortSignal): Promise<ResponseHeader> {
    for (;;) {
      // A retry repeats the search, because this candidate's own lease may expire during an outage.
      const [turn, isBlocked] = await retryWhileUnavailable(async () => {
        const found = await this.#searchTurn(name, key, revision);
        return [found, found.is === "next" && (await this.#hasLiveLease(found.detached, lease))] as const;
      }, signal);
      if (signal.aborted) throw new GrpcError(GrpcCode.CANCELLED, "context canceled");
      if (turn.is === "over") throw sessionExpired();
      if (turn.is === "waits") await this.#untilOneChanges([turn.for, key], turn.header.revision + 1, signal);
      else if (isBlocked) await sleep(POLL_MS, undefined, { ref: false, signal }).catch(() => undefined);
      else return turn.header;
    }
  }

  async #searchTurn(name: Uint8Array, key: Uint8Array, token: number): Promise<SearchedTurn> {
    const search = searchingTurn(name, key, token);
    let step = search.next();
    while (step.done !== true) step = search.next(await txn(this.#call, step.value));
    return step.value;
  }

  async #hasLiveLease(keys: readonly DetachedKey[], ownLease: bigint): Promise<boolean> {
    if (keys.length === 0) return false;
    const live = await liveLeases(this.#call);
    // The lookup may have waited for an election.
    if (!live.has(ownLease)) throw sessionExpired();
    return keys.some(({ lease }) => live.has(lease));
  }

  /**
   * Waits until one of the keys is deleted or written. A write matters because it may detach the key from its lease, in which
   * case no deletion follows. Resolves early if `signal` is aborted or the history was compacted.
   */
  async #untilOneChanges(keys: readonly Uint8Array[], startRevision: number, signal: AbortSignal): Promise<void> {
    const watchers: Watcher[] = [];
    let wake = (): true => true;
    await new Promise<void>((resolve) => {
      wake = () => {
        resolve();
        return true;
      };
      const listener = { events: wake, compacted: wake, tooLarge: wake };
      for (const key of keys) {
        const range = rangeOf(key, new Uint8Array(0));
        const interest = { puts: true, deletes: true, previous: false };
        if (range !== null) watchers.push(this.#hub.add({ ...range, ...interest }, startRevision, listener));
      }
      signal.addEventListener("abort", wake, { once: true });
      if (signal.aborted) wake();
    });
    signal.removeEventListener("abort", wake);
    for (const watcher of watchers) this.#hub.remove(watcher);
  }
}

function sessionExpired(): GrpcError {
  return new GrpcError(GrpcCode.UNKNOWN, "mutex: session is expired");
}

/** Retries a cleanup in the background. */
async function retryUntilDone(action: () => Promise<unknown>): Promise<void> {
  await retryWhileUnavailable(action).catch(() => undefined);
}

/** Retries while there is no leader or the member is overloaded, until the server stops or `signal` is aborted. */
async function retryWhileUnavailable<T>(action: () => Promise<T>, signal?: AbortSignal): Promise<T> {
  for (;;) {
    try {
      return await action();
    } catch (error) {
      const isTransient = error instanceof GrpcError && (error.code === GrpcCode.UNAVAILABLE || error === TOO_MANY_REQUESTS);
      if (!isTransient || error.message === SERVER_STOPPED.message || signal?.aborted === true) throw error;
      await sleep(TRY_AGAIN_MS, undefined, { ref: false });
    }
  }
}
