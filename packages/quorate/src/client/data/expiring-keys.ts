/**
 * Leases for keys that are written with `ttlMs`. They are never renewed or revoked, so the keys outlive this process. Keys with a
 * long TTL share a lease, because servers limit the number of leases.
 */
import { Lease as LeaseService } from "../../protocol/gen/lease_pb.js";
import { MAX_KEY_TTL_MS } from "../basics/call-options.js";
import { type Moment, now } from "../basics/clock.js";
import { hasCode } from "../basics/errors.js";
import { type Calls, DEFAULT_TIMEOUT_MS, type RequestOptions } from "../calls/calls.js";
import { withOutcome } from "../calls/outcomes.js";
import type { Lease } from "./lease.js";

/** How long a written key lives. Pass at most one option. Without either, the key stays until it is deleted. */
export interface LifetimeOptions {
  /** Attaches the key to this lease. The key is deleted when the lease expires or is released. */
  readonly lease?: Lease | undefined;
  /**
   * Deletes the key after this long, even if this process has exited. It is rounded up to whole seconds, and servers grant at
   * least two by default. From 20 seconds on, the key may live up to 5% longer, but at most a minute. On Quorate, the time also
   * runs while the cluster is down. On etcd, it starts again after a restart or a leader change.
   */
  readonly ttlMs?: number | undefined;
}

/** A shared lease gets this fraction of extra time, and is handed out for as long. */
const SHARED_FRACTION = 0.05;
const MAX_SHARED_SECONDS = 60;
/** The keys of a lease are deleted in one step, which must stay short. */
const MAX_KEYS_PER_LEASE = 1000;
const MAX_SHARED_LEASES = 1000;

/** The TTL in whole seconds, or null for none. */
export function ttlSecondsOf({ ttlMs }: LifetimeOptions = {}): number | null {
  return ttlMs === undefined ? null : Math.ceil(ttlMs / 1000);
}

interface SharedLease {
  /** Null until the lease is granted. */
  id: bigint | null;
  readonly granting: Promise<bigint>;
  readonly requestedAt: Moment;
  keys: number;
}

/** Both clocks count: the monotonic clock stops while the machine is suspended, and the wall clock can be set back. */
function ageMsOf({ requestedAt }: SharedLease, { monotonicMs, wallMs }: Moment): number {
  return Math.max(monotonicMs - requestedAt.monotonicMs, wallMs - requestedAt.wallMs);
}

function extraSecondsOf(seconds: number): number {
  return Math.min(Math.floor(seconds * SHARED_FRACTION), MAX_SHARED_SECONDS, MAX_KEY_TTL_MS / 1000 - seconds);
}

export class ExpiringKeys {
  readonly #calls: Calls;
  readonly #shared = new Map<number, SharedLease>();

  constructor(calls: Calls) {
    this.#calls = calls;
  }

  /** Calls `write` with a lease for each TTL, and again with new leases if the server rejects it because one has ended. */
  async write<T>(
    ttls: readonly number[],
    options: RequestOptions,
    write: (leases: ReadonlyMap<number, bigint>, options: RequestOptions) => Promise<T>,
  ): Promise<T> {
    const { signal, timeoutMs = DEFAULT_TIMEOUT_MS } = options;
    const deadline = this.#calls.clock.monotonicMs() + timeoutMs;
    const remaining = (): RequestOptions => ({ signal, timeoutMs: Math.max(1, deadline - this.#calls.clock.monotonicMs()) });
    const leases = new Map<number, bigint>();
    for (let isLast = false; ; isLast = true) {
      for (const seconds of new Set(ttls)) leases.set(seconds, await this.#leaseFor(seconds, remaining));
      try {
        return await write(leases, remaining());
      } catch (error) {
        if (!hasCode(error, "lost")) throw error;
        for (const seconds of leases.keys()) this.#shared.delete(seconds);
        if (isLast || error.outcome !== "not-executed") throw error;
      }
    }
  }

  /** Returns a shared lease for one more key, if one has been granted already. The server may have revoked it since. */
  takeShared(seconds: number): bigint | null {
    const shared = this.#usable(seconds);
    if (shared === undefined || shared.id === null) return null;
    shared.keys += 1;
    return shared.id;
  }

  #usable(seconds: number): SharedLease | undefined {
    const shared = this.#shared.get(seconds);
    if (shared === undefined || shared.keys >= MAX_KEYS_PER_LEASE) return undefined;
    return ageMsOf(shared, now(this.#calls.clock)) < extraSecondsOf(seconds) * 1000 ? shared : undefined;
  }

  async #leaseFor(seconds: number, remaining: () => RequestOptions): Promise<bigint> {
    const extra = extraSecondsOf(seconds);
    // A test expects a key to be gone as soon as it has advanced the time by the TTL.
    if (extra === 0 || this.#calls.clock.isVirtual) return await this.#grant(seconds, remaining());
    const shared = this.#usable(seconds);
    if (shared === undefined) return await this.#grantShared(seconds, extra, remaining());
    shared.keys += 1;
    const { signal, timeoutMs = DEFAULT_TIMEOUT_MS } = remaining();
    if (shared.id === null) await this.#calls.waitFor(shared.granting, timeoutMs, signal);
    // The grant may have failed only because of its own caller's signal or timeout.
    return shared.id ?? (await this.#grant(seconds, remaining()));
  }

  /** The lease is offered before it is granted, because otherwise each write of a burst would request its own. */
  async #grantShared(seconds: number, extra: number, options: RequestOptions): Promise<bigint> {
    const requestedAt = now(this.#calls.clock);
    const granting = this.#grant(seconds + extra, options);
    const shared: SharedLease = { id: null, requestedAt, granting, keys: 1 };
    if (this.#shared.size >= MAX_SHARED_LEASES) this.#shared.clear();
    this.#shared.set(seconds, shared);
    try {
      shared.id = await granting;
      return shared.id;
    } finally {
      if (shared.id === null && this.#shared.get(seconds) === shared) this.#shared.delete(seconds);
    }
  }

  async #grant(seconds: number, options: RequestOptions): Promise<bigint> {
    try {
      const request = { TTL: BigInt(seconds), quorateRealTime: true };
      return (await this.#calls.rpc(LeaseService.method.leaseGrant, request, "repeatable", options)).ID;
    } catch (error) {
      // Whatever became of the lease, the key was not written.
      throw withOutcome(error, "not-executed");
    }
  }
}
