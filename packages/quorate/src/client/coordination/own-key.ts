/** Watches a holder's own key. If that key is deleted, the next candidate acquires the lock even though the lease is still alive. */
import { Lease as LeaseService } from "../../protocol/gen/lease_pb.js";
import type { Calls, RequestOptions } from "../calls/calls.js";
import { LEASE_GONE } from "../data/keep-alive.js";
import { range } from "../data/kv.js";
import { untilChanged } from "../data/watch/until-changed.js";
import type { WatchStart } from "../data/watch/watcher.js";
import type { Claim } from "./claim.js";
import type { LockContext } from "./context.js";

/** A lease without attached keys expires without a watch event, so its expiry is detected by polling. */
export const POLL_MS = 1000;
export const KEY_DELETED = "the lock was lost: its key was deleted";

export async function followOwnKey(
  { calls, backgroundWatches }: LockContext,
  claim: Claim,
  confirmed: WatchStart,
): Promise<void> {
  const { key, token, lease, ended: signal } = claim;
  const retryLater = (): Promise<void> => calls.pause(POLL_MS, signal, true);
  let isDetached = false;
  for (let seen = confirmed; !signal.aborted && !calls.closing.aborted;) {
    // If the server refuses the watch, for example at its limit of watchers, this loop polls.
    const change = await untilChanged(backgroundWatches, key, seen, signal, isDetached ? POLL_MS : undefined).catch(retryLater);
    // The event is proof. A read to confirm it could stall while the next holder is already working.
    if (change === "deleted") claim.lose(KEY_DELETED);
    if (signal.aborted) return;
    const read = await range(calls, { key }, { signal }).catch(retryLater);
    if (read === undefined) continue;
    const [own] = read.response.kvs;
    if (own?.createRevision !== token) claim.lose(KEY_DELETED);
    seen = read.header;
    // Revoking the lease does not delete a key that was rewritten without it, so no event would tell the holder.
    isDetached = own?.lease !== lease.id;
    if (isDetached && (await isRevoked(calls, lease.id, { signal }).catch(() => false))) lease.forget(LEASE_GONE);
  }
}

export async function isRevoked(calls: Calls, id: bigint, options: RequestOptions): Promise<boolean> {
  return (await calls.rpc(LeaseService.method.leaseTimeToLive, { ID: id }, "read", options)).TTL < 0;
}
