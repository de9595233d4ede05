/**
 * Keeps the leases of released locks for the next lock, which saves a grant and a revocation. A lease serves one lock call at a
 * time. Callers in one process therefore have different keys, and revoking a lease never affects a second lock.
 */

import { detached } from "@quorate/raft/internal";
import type { Clock } from "../basics/clock.js";
import { DEFAULT_TTL_MS, type Lease, type LeaseOptions, type Leases } from "../data/lease.js";

/**
 * How long after its grant a lease may be reused. This ends the renewals of a process that has stopped locking. A key that a
 * proxy recreates, by replaying a request without the client's knowledge, lasts until then or until the lease's last lock ends.
 */
export const REUSE_MS = 30_000;
const MAX_IDLE_LEASES = 1000;

export class LeasePool {
  readonly #leases: Leases;
  readonly #clock: Clock;
  /** The leases that may still be reused, with the TTL that was requested for them. */
  readonly #reusable = new Map<Lease, { readonly ttlMs: number; readonly cancelTimer: () => void }>();
  /** Those of them that no lock uses, with that TTL. */
  readonly #idle = new Map<Lease, number>();

  constructor(leases: Leases, clock: Clock) {
    this.#clock = clock;
    this.#leases = leases;
  }

  takeIdle(ttlMs = DEFAULT_TTL_MS): Lease | undefined {
    for (const [lease, requestedMs] of this.#idle) {
      if (requestedMs !== ttlMs) continue;
      this.#idle.delete(lease);
      if (!lease.isOver) return lease;
    }
    return undefined;
  }

  async grant(options: LeaseOptions): Promise<Lease> {
    const { ttlMs = DEFAULT_TTL_MS } = options;
    const lease = await this.#leases.grant(options);
    const endReuse = (): void => {
      this.#reusable.delete(lease);
      if (this.#idle.delete(lease)) void lease.release();
    };
    const cancelTimer = detached(() => this.#clock.setTimer(REUSE_MS, endReuse, { isBackground: true }));
    this.#reusable.set(lease, { ttlMs, cancelTimer });
    return lease;
  }

  /** The caller must be certain that the lease has no lock key, and that no request in flight can attach one. */
  giveBack(lease: Lease): void {
    const ttlMs = this.#reusable.get(lease)?.ttlMs;
    if (ttlMs === undefined || this.#idle.size >= MAX_IDLE_LEASES) void this.discard(lease);
    else this.#idle.set(lease, ttlMs);
  }

  /** Stops renewing the lease and revokes it. */
  discard(lease: Lease): Promise<void> {
    this.#reusable.get(lease)?.cancelTimer();
    this.#reusable.delete(lease);
    return lease.release();
  }
}
