/**
 * Acquires a lock with etcd's recipe, so that it interoperates with etcdctl and other clients. Each candidate creates its own key
 * under the lock's name, attached to its lease, and holds the lock once no older candidate is left. The key's creation revision
 * is the fencing token.
 */

import { Lease as LeaseService } from "../../protocol/gen/lease_pb.js";
import {
  conditionalOf,
  type DetachedKey,
  entryIfFree,
  isCandidate,
  type ResponseHeader,
  type SearchedTurn,
  searchingTurn,
} from "../../protocol/index.js";
import { hasCode } from "../basics/errors.js";
import type { RequestOptions } from "../calls/calls.js";
import { keyText } from "../data/keys.js";
import { txn } from "../data/kv.js";
import { untilChanged } from "../data/watch/until-changed.js";
import type { Claim } from "./claim.js";
import type { LockContext } from "./context.js";
import type { Lock, TryLockOptions } from "./lock.js";
import { POLL_MS } from "./own-key.js";
import { type FirstTxn, MIN_REQUEST_MS, Queue, type QueueOptions, type QueuePosition } from "./queue.js";

export async function acquireLock(context: LockContext, name: string, options: QueueOptions, firstTxn?: FirstTxn): Promise<Lock> {
  return await new LockQueue(context, name, options, firstTxn).acquire();
}

export async function tryLock(context: LockContext, name: string, options: TryLockOptions): Promise<Lock | null> {
  try {
    return await acquireLock(context, name, { ...options, timeoutMs: 0 });
  } catch (error) {
    // An acquisition reports an outage as `unavailable`, and `timeout` only if the cluster said that the lock is taken.
    if (hasCode(error, "timeout")) return null;
    throw error;
  }
}

class LockQueue extends Queue {
  readonly #firstTxn: FirstTxn | undefined;

  constructor(context: LockContext, name: string, options: QueueOptions, firstTxn: FirstTxn | undefined) {
    super(context, name, options);
    this.#firstTxn = firstTxn;
  }

  protected get label(): string {
    return `lock "${this.name}"`;
  }

  protected async enter(claim: Claim): Promise<QueuePosition> {
    if (this.#firstTxn !== undefined || this.remainingMs() <= 0) {
      const entry = entryIfFree(this.nameBytes, this.candidate(claim), this.#firstTxn?.request);
      const { header, responses, isRepeated } = await this.submit(claim, [entry]).catch((error: unknown) => {
        this.#firstTxn?.abandoned();
        throw error;
      });
      const { succeeded, found } = conditionalOf(responses[0]);
      claim.answered(succeeded ? header.revision : 0, isRepeated);
      if (succeeded) {
        this.#firstTxn?.executed(claim);
        return { header, others: [], isAcquired: true };
      }
      if (found !== undefined && found.lease !== claim.lease.id && isCandidate(this.nameBytes, found))
        this.checkDeadline(`waiting for the key "${keyText(found.key)}"`);
    }
    const { header, others, isFirst } = await this.append(claim);
    return { header, others, isAcquired: isFirst };
  }

  protected async waitForTurn({ key, token }: Claim, signal: AbortSignal): Promise<ResponseHeader | null> {
    for (;;) {
      // Query even after the deadline, because only a response distinguishes a held lock from an unavailable cluster.
      const turn = await this.#searchTurn(key, token, signal);
      if (turn.is === "over") return null;
      if (turn.is === "waits") {
        this.checkDeadline(`waiting for the key "${keyText(turn.for)}"`);
        await untilChanged(this.context.watches, turn.for, turn.header, signal, this.remainingMs());
        continue;
      }
      const blocker = await this.#withLiveLease(turn.detached, token, signal);
      if (blocker === undefined) return turn.header;
      const reason = describeDetached(blocker);
      this.checkDeadline(reason);
      this.context.calls.log.warnOnce(`${this.label} is blocked: ${reason}`);
      await untilChanged(this.context.watches, blocker.key, turn.header, signal, Math.min(POLL_MS, this.remainingMs()));
    }
  }

  async #searchTurn(key: Uint8Array, token: number, signal: AbortSignal): Promise<SearchedTurn> {
    const search = searchingTurn(this.nameBytes, key, token);
    for (let step = search.next(); ;) {
      if (step.done === true) return step.value;
      const request = step.value;
      step = search.next(await this.request(signal, (options) => txn(this.context.calls, request, "read", options)));
    }
  }

  /**
   * Finds a detached key whose lease still exists. etcd lists leases from the member's local state, and fills in the header
   * afterward. A list is therefore trusted only if an earlier response from the same member showed that it had applied the
   * candidate's key, and with it the lease of every older candidate.
   */
  async #withLiveLease(keys: readonly DetachedKey[], token: number, signal: AbortSignal): Promise<DetachedKey | undefined> {
    if (keys.length === 0) return undefined;
    const { calls } = this.context;
    const { leaseLeases, leaseTimeToLive } = LeaseService.method;
    try {
      const { leases } = await this.#fromCaughtUp(token, signal, (options) => calls.rpc(leaseLeases, {}, "read", options));
      const live = new Set(leases.map(({ ID }) => ID));
      return keys.find(({ lease }) => live.has(lease));
    } catch (error) {
      if (!hasCode(error, "permissionDenied")) throw error;
    }
    // Listing needs permission for the keys of all leases. Any user may ask about a single lease.
    for (const key of keys) {
      const { grantedTTL } = await this.#fromCaughtUp(token, signal, (options) =>
        calls.rpc(leaseTimeToLive, { ID: key.lease }, "read", options),
      );
      if (grantedTTL > 0) return key;
    }
    return undefined;
  }

  async #fromCaughtUp<
    Response extends { readonly header?: { readonly memberId: bigint; readonly revision: bigint } | undefined },
  >(token: number, signal: AbortSignal, ask: (options: RequestOptions) => Promise<Response>): Promise<Response> {
    const { calls } = this.context;
    const caughtUp = new Set<bigint>();
    for (;;) {
      const response = await this.request(signal, ask);
      const { memberId = 0n, revision = 0n } = response.header ?? {};
      if (caughtUp.has(memberId)) return response;
      if (revision >= token) caughtUp.add(memberId);
      else if (this.remainingMs() < -MIN_REQUEST_MS) throw this.outage("its members are lagging");
      else await calls.pause(100, signal);
    }
  }
}

function describeDetached({ key, lease }: DetachedKey): string {
  return `the key "${keyText(key)}" may belong to a holder, because it is named after the live lease ${lease.toString(16)}, although it was rewritten without that lease. Delete the key if it is not a holder's`;
}
