/**
 * Writes the records that tell an operator who holds a lock (protocol/recipes/holder-record.ts). A record travels in the transaction
 * that joins the queue, and is deleted with its lease. A pooled lease may serve thousands of locks per second, so its record is
 * only rewritten when it has become inaccurate. No lock depends on a record.
 *
 * If a holder blocks its event loop right after acquiring the lock, its record's `since` still shows when it began to wait.
 */
import { hostname } from "node:os";
import { holderRecordKey, type LockOwner, putOp, type RequestOp, wasCreatedAt } from "../../protocol/index.js";
import type { Calls } from "../calls/calls.js";
import { keyBytes } from "../data/keys.js";
import { txn } from "../data/kv.js";
import type { Lease } from "../data/lease.js";
import type { Claim } from "./claim.js";

/** A record may be this old when a lock joins the queue, and the lock may then wait this long before the record is corrected. */
const TOLERANCE_MS = 1000;

/** The approximate size of a record with its key. */
export const RECORD_BYTES = 150;

export class HolderRecords {
  readonly #calls: Calls;
  /** The time in each lease's record. A lease whose request fails is never reused, so the record need not be confirmed. */
  readonly #writtenAt = new WeakMap<Lease, number>();
  #isPermitted = true;

  constructor(calls: Calls) {
    this.#calls = calls;
  }

  /** The operation to add to a request that joins a queue, or null if none is needed. */
  dueFor(lease: Lease): RequestOp | null {
    const { clock, channel } = this.#calls;
    // Credentials without a token mean that authentication is about to be enabled. A record that the user may not write would
    // then keep the user from renewing the lease.
    const grant = channel.login?.current ?? null;
    if (!this.#isPermitted || (grant !== null && grant.token === undefined)) return null;
    const ageMs = Math.abs(clock.wallMs() - (this.#writtenAt.get(lease) ?? Number.NEGATIVE_INFINITY));
    return ageMs < TOLERANCE_MS ? null : this.#write(lease);
  }

  /** After a long wait, replaces the time of joining the queue. The holder does not wait for this write. */
  acquired({ lease, key, token }: Claim, waitedMs: number): void {
    if (waitedMs < TOLERANCE_MS || !this.#isPermitted || !this.has(lease)) return;
    // The comparison keeps a delayed request from overwriting the record of the lease's next lock.
    const request = { compare: [wasCreatedAt(key, token)], success: [this.#write(lease)] };
    // If the lock is released first, nothing is written, so the lease's next lock must write a record in any case.
    this.#writtenAt.set(lease, Number.NEGATIVE_INFINITY);
    txn(this.#calls, request, "repeatable", { signal: lease.ended }).catch(() => undefined);
  }

  /** Whether a record may be why a request with this lease was denied. Using a lease needs permission for all of its keys. */
  has(lease: Lease): boolean {
    return this.#writtenAt.has(lease);
  }

  /** Called once a denied request has succeeded without its record. This store then writes no more of them. */
  denied(): void {
    this.#isPermitted = false;
  }

  #write(lease: Lease): RequestOp {
    const now = this.#calls.clock.wallMs();
    this.#writtenAt.set(lease, now);
    const owner: LockOwner = { host: hostname(), pid: process.pid, since: new Date(now).toISOString() };
    return putOp({
      key: keyBytes(holderRecordKey(lease.id.toString(16))),
      value: keyBytes(JSON.stringify(owner)),
      lease: lease.id,
    });
  }
}
