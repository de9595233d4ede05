/** Leases. Keys attached to a lease exist as long as this process runs and can reach the cluster. */

import { Lease as LeaseService } from "../../protocol/gen/lease_pb.js";
import { LeaseRequest, type Validity } from "../../protocol/index.js";
import { type Moment, now } from "../basics/clock.js";
import { StoreError } from "../basics/errors.js";
import type { Deadlines, Expiry } from "../basics/expiry.js";
import { createController } from "../basics/signals.js";
import type { Calls, RequestOptions } from "../calls/calls.js";
import { LeaseRenewals, type RenewedLease } from "./keep-alive.js";

/** Options of `store.lease`. */
export interface LeaseOptions extends RequestOptions {
  /**
   * The time to live (TTL): how long the lease survives without a renewal. It is rounded up to whole seconds, and servers grant
   * at least two with their default election timeout. Default 10,000.
   */
  readonly ttlMs?: number | undefined;
}

export const DEFAULT_TTL_MS = 10_000;
/** How long closing a store waits for an unresponsive cluster to revoke a lease. */
const CLOSE_TIMEOUT_MS = 2000;

/** All leases of a store. */
export class Leases {
  readonly #calls: Calls;
  readonly deadlines: Deadlines;
  readonly keepAlive: LeaseRenewals;
  /** The leases that `close` must revoke. */
  readonly open = new Set<Lease>();

  constructor(calls: Calls) {
    this.#calls = calls;
    this.deadlines = calls.deadlines;
    this.keepAlive = new LeaseRenewals(calls);
  }

  async grant(options: LeaseOptions = {}): Promise<Lease> {
    const { ttlMs = DEFAULT_TTL_MS } = options;
    const request = new LeaseRequest(() => now(this.#calls.clock));
    const wanted = { TTL: BigInt(Math.ceil(ttlMs / 1000)) };
    // If the response is lost, the granted lease expires by itself.
    const { ID: id, TTL } = await this.#calls.rpc(LeaseService.method.leaseGrant, wanted, "repeatable", {
      ...options,
      onSend: () => request.sent(),
    });
    const ttl = Number(TTL);
    const validity = request.answered(ttl * 1000);
    // A member on a virtual clock keeps the lease for as long as this client exists.
    const { isVirtual } = this.#calls.clock;
    const lease = new Lease(this, id, ttl * 1000, isVirtual ? { ...validity, ms: Number.POSITIVE_INFINITY } : validity);
    if (!isVirtual) this.keepAlive.add(lease, validity.from);
    this.open.add(lease);
    if (this.#calls.closing.aborted) lease.lose("closed", "the store was closed");
    return lease;
  }

  /** Aborts the signals of all leases. */
  lose(): void {
    for (const lease of this.open) lease.lose("closed", "the store was closed");
  }

  /** Aborts the signals of all leases, and leaves the leases to expire, because no request can revoke them anymore. */
  abandon(reason: string): void {
    for (const lease of this.open) lease.abandon(reason);
  }

  /** A revocation that began before the store started to close may keep trying for a whole TTL, so it needs the timer. */
  async releaseAll(): Promise<void> {
    let timer: NodeJS.Timeout | undefined;
    await new Promise((resolve) => {
      timer = setTimeout(resolve, CLOSE_TIMEOUT_MS);
      void Promise.all([...this.open].map((lease) => lease.release())).then(resolve);
    });
    clearTimeout(timer);
  }

  async revoke(lease: Lease): Promise<void> {
    const isClosing = this.#calls.drain.signal.aborted;
    const options = { timeoutMs: isClosing ? CLOSE_TIMEOUT_MS : lease.ttlMs, whileClosing: true };
    // A lease that could not be revoked expires by itself.
    await this.#calls.rpc(LeaseService.method.leaseRevoke, { ID: lease.id }, "repeatable", options).catch(() => undefined);
    this.open.delete(lease);
  }
}

/**
 * A lease that is renewed automatically while this process runs and can reach the cluster. Keys attached to it are deleted when
 * it expires or is released.
 */
export class Lease implements AsyncDisposable, RenewedLease {
  readonly id: bigint;
  /** @internal Called if a lease whose `signal` has been taken ends other than by `release`. */
  onLoss: ((reason: unknown) => void) | undefined;
  #ttlMs: number;
  readonly #leases: Leases;
  readonly #lost = createController();
  readonly #expiry: Expiry;
  #signal: AbortSignal | undefined;
  #released: Promise<void> | null = null;
  #isReleased = false;

  /** @internal Created by `store.lease()`. */
  constructor(leases: Leases, id: bigint, ttlMs: number, { from, ms }: Validity<Moment>) {
    this.id = id;
    this.#ttlMs = ttlMs;
    this.#leases = leases;
    this.#expiry = leases.deadlines.add(from, ms, () =>
      this.forget("the lease may have expired: it could not be renewed in time"),
    );
  }

  /** The TTL that the server granted. */
  get ttlMs(): number {
    return this.#ttlMs;
  }

  /** Aborted before the lease can expire, as measured by this process's clock. Also aborted on release. */
  get signal(): AbortSignal {
    this.#signal ??= this.#leases.deadlines.holderSignal(this.ended);
    if (this.ended.aborted) this.onLoss?.(this.ended.reason);
    return this.#signal;
  }

  /** @internal Like `signal`, but it may be late after a pause. Use `isOver` to decide anything. */
  get ended(): AbortSignal {
    return this.#lost.signal;
  }

  /** @internal Whether the holder has given it up, whether or not it was lost before. */
  get isReleased(): boolean {
    return this.#isReleased;
  }

  /** @internal */
  get isOver(): boolean {
    this.#leases.deadlines.fireExpired();
    return this.ended.aborted;
  }

  /** Throws if the lease was released or may have expired. */
  check(): void {
    if (this.isOver) throw this.ended.reason;
  }

  /** Revokes the lease, which deletes its keys. If the cluster is unreachable, the keys are deleted when the lease expires. */
  release(): Promise<void> {
    this.onLoss = undefined;
    this.#isReleased = true;
    this.lose("lost", "the lease was released");
    this.#released ??= this.#leases.revoke(this);
    return this.#released;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release();
  }

  /** @internal Does not revoke the lease, because its holder may need the remaining time to stop. */
  lose(code: "lost" | "closed", reason: string): void {
    this.#expiry.stop();
    this.#leases.keepAlive.remove(this);
    // The error interrupts the holder's work at an unknown point.
    this.#lost.abort(new StoreError(code, reason, { outcome: "unknown" }));
    if (this.#signal !== undefined) this.onLoss?.(this.ended.reason);
  }

  /** @internal */
  abandon(reason: string): void {
    this.#released ??= Promise.resolve();
    this.forget(reason);
  }

  /** @internal */
  renewed({ from, ms }: Validity<Moment>, ttlMs: number): void {
    this.#ttlMs = ttlMs;
    this.#expiry.extend(from, ms);
  }

  /** @internal Loses the lease, and keeps `close` from revoking it. */
  forget(reason: string): void {
    this.#leases.open.delete(this);
    this.lose("lost", reason);
  }
}
