/**
 * The server side of etcd's recipe for locks and elections (protocol/recipes/candidates.ts). Waiters do not poll the cluster:
 * they watch this member's store to learn when their turn may have come. A linearizable read must then confirm it, because a
 * partitioned member's store still has candidates whose leases have expired.
 */
import { setTimeout as sleep } from "node:timers/promises";
import {
  candidacy,
  candidateKey,
  type Decoded,
  type DetachedKey,
  deleteOp,
  hasVersion,
  isAtRevision,
  keyValuesOf,
  putOp,
  type ResponseHeader,
  type SearchedTurn,
  searchingTurn,
  type TxnRequest,
  type TxnResponse,
  txnRequest,
  wasCreatedAt,
  wasCreatedBefore,
  withdrawal,
} from "../../protocol/index.js";
import { SESSION_ENDED } from "../../protocol/status-texts.js";
import { rangeOf, type Watcher, type WatchHub } from "../../store/index.js";
import { GrpcCode, GrpcError } from "../../transport/grpc/status.js";
import { NO_LEADER, SERVER_STOPPED, TOO_MANY_REQUESTS } from "../errors.js";
import type { InnerCall } from "../pipeline/inner-call.js";
import { grantLease, liveLeases, renewLease, revokeLease, txn } from "../pipeline/store-calls.js";
import type { Abandoned, Contenders, Written } from "./contenders.js";
import type { MemberSession, Ticket } from "./member-session.js";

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

/** What the requests of one member share. */
export interface QueueHost {
  readonly hub: WatchHub;
  readonly session: MemberSession;
  readonly contenders: Contenders;
}

/** Acts for one request. The queue itself is in the store. */
export class CandidateQueue {
  readonly #call: InnerCall;
  readonly #host: QueueHost;

  constructor(call: InnerCall, host: QueueHost) {
    this.#call = call;
    this.#host = host;
  }

  /**
   * Resolves when this candidate holds the lock. If the promise rejects, including when `signal` is aborted, the candidate is
   * withdrawn in the background, unless another call with the same lease may have been granted the lock.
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
    const contender = this.#host.contenders.enter(key);
    /** The write to clean up. It may become known only after the call has failed. */
    let failed: Written | Promise<Written | null> | null = null;
    try {
      for (;;) {
        const written = await this.#write(candidacy(key, value, lease), key, (settled) => {
          failed = settled;
        });
        failed = written;
        const candidate = { name, key, revision: written.token, lease };
        const header = await this.#untilTurn(candidate, written.revision, signal);
        failed = null;
        if (header !== null) return { ...candidate, header };
      }
    } finally {
      const cleanUp = (abandoned: Abandoned): Promise<void> => retryUntilDone(() => this.#cleanUp(name, key, abandoned));
      void Promise.resolve(failed).then((written) => contender.leave(written, cleanUp));
    }
  }

  /** If the write fails with an unknown outcome, `onUnknown` receives a promise of what it has done. */
  async #write(request: TxnRequest, key: Uint8Array, onUnknown: (settled: Promise<Written | null>) => void): Promise<Written> {
    const ticket = await this.#host.session.take();
    let settled: Promise<Written | null> = Promise.resolve(null);
    try {
      return writtenBy(await txn(this.#call, request, ticket?.position)) as Written;
    } catch (error) {
      if (ticket === null || !(error instanceof GrpcError)) throw error;
      if (error.message === SESSION_ENDED) {
        ticket.sessionEnded();
        // The session ended before the first attempt, so nothing was executed.
        return await this.#write(request, key, onUnknown);
      }
      if (error.code === GrpcCode.UNAVAILABLE && error.message !== NO_LEADER.message) {
        settled = this.#settle(ticket, key);
        onUnknown(settled);
      }
      throw error;
    } finally {
      void settled.then(() => ticket?.[Symbol.dispose]());
    }
  }

  /**
   * Sends a write that changes nothing under the same ticket. If the first write was executed, the session returns its result.
   * Otherwise this one takes its place, so that the first one can never be executed.
   */
  async #settle({ position }: Ticket, key: Uint8Array): Promise<Written | null> {
    const nothing = txnRequest({ failure: [deleteOp({ key })] });
    return await retryWhileUnavailable(() => txn(this.#call, nothing, position)).then(writtenBy, () => null);
  }

  /**
   * Deletes a key only with proof that nobody was granted it, which the deleting transaction checks itself. Either all its writes
   * belong to calls that have failed on this member, or the last one does, and the key still waits behind an older candidate.
   */
  async #cleanUp(name: Uint8Array, key: Uint8Array, { token, writes, lastRevision }: Abandoned): Promise<void> {
    const deleteIf = async (...compare: TxnRequest["compare"]): Promise<boolean> =>
      (await txn(this.#call, txnRequest({ compare, success: [deleteOp({ key })] }))).response.succeeded;
    if (await deleteIf(wasCreatedAt(key, token), hasVersion(key, writes))) return;
    // The predecessor may leave between the search and the deletion. There are only so many older candidates.
    for (let previous: Uint8Array | null = null; ;) {
      const turn = await this.#searchTurn(name, key, token);
      if (turn.is !== "waits" || (previous !== null && Buffer.compare(previous, turn.for) === 0)) return;
      if (await deleteIf(isAtRevision(key, lastRevision), ...wasCreatedBefore(turn.for, token))) return;
      previous = turn.for;
    }
  }

  /** Resolves with null if the candidate must queue again, because a call on another member took over its key and then failed. */
  async #untilTurn(candidate: LeaderKey, writtenAt: number, signal: AbortSignal): Promise<ResponseHeader | null> {
    const { name, key, revision, lease } = candidate;
    let predecessor: Uint8Array | null = null;
    let isTakenOver = false;
    using _overwrites = this.#watch([key], writtenAt + 1, false, () => {
      isTakenOver = true;
    });
    for (;;) {
      // A retry repeats the search, because this candidate's own lease may expire during an outage.
      const [turn, isBlocked] = await retryWhileUnavailable(async () => {
        const found = await this.#searchTurn(name, key, revision);
        return [found, found.is === "next" && (await this.#hasLiveLease(found.detached, lease))] as const;
      }, signal);
      // If the other call was granted the lock and has released it, this call is one that its client has stopped waiting for.
      const mustQueue = turn.is === "over" && isTakenOver && (await this.#isUngranted(predecessor, candidate, signal));
      if (signal.aborted) throw new GrpcError(GrpcCode.CANCELLED, "context canceled");
      if (mustQueue) return null;
      if (turn.is === "over") throw sessionExpired();
      if (turn.is === "waits") {
        predecessor = turn.for;
        await this.#untilOneChanges([turn.for, key], turn.header.revision + 1, signal);
      } else if (isBlocked) await sleep(POLL_MS, undefined, { ref: false, signal }).catch(() => undefined);
      else return turn.header;
    }
  }

  /** Whether the candidate's key was deleted before its turn, and not by the end of its lease. */
  async #isUngranted(predecessor: Uint8Array | null, { revision, lease }: LeaderKey, signal: AbortSignal): Promise<boolean> {
    if (predecessor === null) return false;
    const question = txnRequest({ compare: wasCreatedBefore(predecessor, revision) });
    const ask = async (): Promise<boolean> =>
      (await txn(this.#call, question)).response.succeeded && (await liveLeases(this.#call)).has(lease);
    return await retryWhileUnavailable(ask, signal);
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
    const { promise: changed, resolve } = Promise.withResolvers<void>();
    const wake = (): void => resolve();
    using _changes = this.#watch(keys, startRevision, true, wake);
    signal.addEventListener("abort", wake, { once: true });
    if (!signal.aborted) await changed;
    signal.removeEventListener("abort", wake);
  }

  /** Also calls `changed` if events may have been missed. */
  #watch(keys: readonly Uint8Array[], startRevision: number, deletes: boolean, changed: () => void): Disposable {
    const { hub } = this.#host;
    const wake = (): true => {
      changed();
      return true;
    };
    const listener = { events: wake, compacted: wake, tooLarge: wake };
    const watchers: Watcher[] = [];
    for (const key of keys) {
      const range = rangeOf(key, new Uint8Array(0));
      if (range !== null) watchers.push(hub.add({ ...range, puts: true, deletes, previous: false }, startRevision, listener));
    }
    return {
      [Symbol.dispose]() {
        for (const watcher of watchers) hub.remove(watcher);
      },
    };
  }
}

/** Interprets the response to `candidacy`. Returns null for the response to a write that has changed nothing. */
function writtenBy({ response }: Decoded<TxnResponse>): Written | null {
  const [own] = keyValuesOf(response.responses.at(-1));
  return own === undefined ? null : { token: own.createRevision, revision: own.modRevision };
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
