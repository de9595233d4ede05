/**
 * Leases for keys that are written with `ttlMs`. They are never renewed or revoked, so the keys outlive this process. Keys with a
 * long TTL share a lease, because servers limit the number of leases.
 */
import { Lease as LeaseService } from "../protocol/gen/lease_pb.js";
import { type Calls, DEFAULT_TIMEOUT_MS, type RequestOptions } from "./calls.js";
import { describeValue, hasCode, withOutcome } from "./errors.js";
import type { Lease } from "./lease.js";
import { warnOnce } from "./warnings.js";

/** How long a written key lives. Without either option, it stays until it is deleted. */
export interface LifetimeOptions {
  /** Attaches the key to this lease. The key is deleted when the lease expires or is released. */
  readonly lease?: Lease | undefined;
  /**
   * Deletes the key after this long, even if this process has exited. It is rounded up to whole seconds, and servers grant at
   * least two. From 20 seconds on, the key may live up to 5% longer, but at most a minute.
   */
  readonly ttlMs?: number | undefined;
}

/** The limit of Quorate and etcd. */
const MAX_TTL_MS = 9_000_000_000_000;
/** A shared lease gets this fraction of extra time, and is handed out for as long. */
const SHARED_FRACTION = 0.05;
const MAX_SHARED_SECONDS = 60;
/** The keys of a lease are deleted in one step, which must stay short. */
const MAX_KEYS_PER_LEASE = 1000;
const MAX_SHARED_LEASES = 1000;

/** The TTL in whole seconds, or null for none. Earlier releases ignored `ttlMs`, so misuse causes a warning instead of an error. */
export function ttlSecondsOf(options: LifetimeOptions | undefined): number | null {
  const { lease, ttlMs } = options ?? {};
  if (ttlMs === undefined || ttlMs === null) return null;
  if (lease) warnOnce("the option ttlMs is ignored, because lease is set too: pass only one of them");
  else if (ttlMs >= 1 && ttlMs <= MAX_TTL_MS) return Math.ceil(ttlMs / 1000);
  else warnOnce(`ttlMs is ${describeValue(ttlMs)}, so the key does not expire: it must be from 1 to ${MAX_TTL_MS}`, "ttlMs");
  return null;
}

interface SharedLease {
  readonly id: bigint;
  /** By the wall clock, which also counts the time in which the machine was suspended. */
  readonly requestedAt: number;
  keys: number;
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
    const deadline = performance.now() + timeoutMs;
    const remaining = (): RequestOptions => ({ signal, timeoutMs: Math.max(1, deadline - performance.now()) });
    const leases = new Map<number, bigint>();
    for (let isLast = false; ; isLast = true) {
      for (const seconds of new Set(ttls)) leases.set(seconds, await this.#leaseFor(seconds, remaining()));
      try {
        return await write(leases, remaining());
      } catch (error) {
        if (!hasCode(error, "lost")) throw error;
        for (const seconds of leases.keys()) this.#shared.delete(seconds);
        if (isLast || error.outcome !== "not-executed") throw error;
      }
    }
  }

  async #leaseFor(seconds: number, options: RequestOptions): Promise<bigint> {
    const extra = Math.min(Math.floor(seconds * SHARED_FRACTION), MAX_SHARED_SECONDS, MAX_TTL_MS / 1000 - seconds);
    const requestedAt = Date.now();
    const shared = this.#shared.get(seconds);
    if (shared !== undefined && shared.keys < MAX_KEYS_PER_LEASE) {
      const ageMs = requestedAt - shared.requestedAt;
      if (ageMs >= 0 && ageMs < extra * 1000) {
        shared.keys += 1;
        return shared.id;
      }
    }
    const id = await this.#grant(seconds + extra, options);
    if (this.#shared.size >= MAX_SHARED_LEASES) this.#shared.clear();
    if (extra > 0) this.#shared.set(seconds, { id, requestedAt, keys: 1 });
    return id;
  }

  async #grant(seconds: number, options: RequestOptions): Promise<bigint> {
    try {
      return (await this.#calls.rpc(LeaseService.method.leaseGrant, { TTL: BigInt(seconds) }, "repeatable", options)).ID;
    } catch (error) {
      // Whatever became of the lease, the key was not written.
      throw withOutcome(error, "not-executed");
    }
  }
}
