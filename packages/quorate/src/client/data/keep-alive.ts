/** Renews leases. All leases of a store share one stream. */

import { detached } from "@quorate/raft/internal";
import { Lease } from "../../protocol/gen/lease_pb.js";
import { LeaseRequest, type Validity } from "../../protocol/index.js";
import { decode, encode, pathOf } from "../../protocol/rpc.js";
import { type Moment, now } from "../basics/clock.js";
import type { Calls } from "../calls/calls.js";
import { pauses } from "../calls/calls.js";
import { authAdvice } from "../calls/outcomes.js";
import { isPermissionDenied, isTokenMissing, LoginError } from "../transport/auth/rejections.js";
import type { CallError, ClientStream } from "../transport/channel.js";

const KEEP_ALIVE = Lease.method.leaseKeepAlive;
export const LEASE_GONE = "the lease has expired or was revoked";

export interface RenewedLease {
  readonly id: bigint;
  readonly ttlMs: number;
  /** The server has renewed the lease. */
  renewed(validity: Validity<Moment>, ttlMs: number): void;
  /** The server has rejected a renewal. */
  forget(reason: string): void;
}

interface Renewal {
  readonly lease: RenewedLease;
  readonly request: LeaseRequest<Moment>;
  timer: NodeJS.Timeout;
}

export class LeaseRenewals {
  readonly #calls: Calls;
  readonly #renewals = new Map<bigint, Renewal>();
  #stream: ClientStream | null = null;
  #again: NodeJS.Timeout | null = null;
  #pauses = pauses();
  /** The leases whose renewals have been sent on the current stream and are still unanswered. */
  readonly #inFlight = new Set<bigint>();
  /**
   * A denied renewal ends the stream without naming its lease. To find that lease, renewals are then sent one at a time, and the
   * others wait here. Null at all other times.
   */
  #queued: Set<bigint> | null = null;

  constructor(calls: Calls) {
    this.#calls = calls;
  }

  add(lease: RenewedLease, validFrom: Moment): void {
    const request = new LeaseRequest(() => now(this.#calls.clock));
    this.#renewals.set(lease.id, { lease, request, timer: detached(() => this.#later(lease, validFrom)) });
  }

  remove({ id }: RenewedLease): void {
    const renewal = this.#renewals.get(id);
    if (renewal === undefined) return;
    clearTimeout(renewal.timer);
    this.#renewals.delete(id);
    if (this.#renewals.size > 0) return;
    if (this.#again !== null) clearTimeout(this.#again);
    this.#again = null;
    this.#stream?.cancel();
    this.#stream = null;
    this.#inFlight.clear();
    this.#queued = null;
  }

  /**
   * Schedules a renewal after a third of the TTL. That leaves one third to wait for the response, and one third for a retry. The TTL
   * counts from the previous request, so a slow response must not postpone the renewal.
   */
  #later(lease: RenewedLease, validFrom: Moment): NodeJS.Timeout {
    const elapsedMs = this.#calls.clock.monotonicMs() - validFrom.monotonicMs;
    return setTimeout(() => this.#renew(lease), Math.max(0, Math.round(lease.ttlMs / 3 - elapsedMs))).unref();
  }

  #renew(lease: RenewedLease): void {
    const renewal = this.#renewals.get(lease.id);
    if (renewal === undefined) return;
    this.#send(renewal);
    renewal.timer = setTimeout(() => this.#restart("silent"), lease.ttlMs / 3).unref();
  }

  #send(renewal: Renewal): void {
    renewal.request.sent();
    // If the stream is being reopened, this renewal is sent with the others once it is open.
    if (this.#again !== null) return;
    if (this.#queued !== null && this.#inFlight.size > 0) this.#queued.add(renewal.lease.id);
    else this.#write(renewal.lease.id);
  }

  #write(id: bigint): void {
    this.#inFlight.add(id);
    this.#stream ??= this.#open();
    this.#stream.send(encode(KEEP_ALIVE.input, { ID: id }));
  }

  #sendQueued(queued: Set<bigint>): void {
    for (const id of queued) {
      queued.delete(id);
      if (this.#renewals.has(id)) return this.#write(id);
    }
    this.#queued = null;
  }

  #lacksCredentials(error: CallError): boolean {
    return error instanceof LoginError ? !error.isTransient : this.#calls.channel.login === undefined && isTokenMissing(error);
  }

  #ended(error: CallError | null): void {
    // The lease is lost only when it expires, and that error cannot give the reason.
    if (error !== null && this.#lacksCredentials(error))
      this.#calls.log.warnOnce(`leases and locks cannot be renewed: ${error.message}${authAdvice(error)}`);
    const isDenied = error !== null && isPermissionDenied(error);
    const [only] = this.#inFlight;
    const denied = isDenied && this.#queued !== null ? this.#renewals.get(only ?? 0n) : undefined;
    if (isDenied) this.#queued = new Set();
    this.#restart();
    denied?.lease.forget("the lease cannot be renewed: permission denied, because the user may not write all of its keys");
  }

  #open(): ClientStream {
    const stream: ClientStream = this.#calls.channel.stream(
      pathOf(KEEP_ALIVE),
      {
        message: (bytes) => this.#onResponse(bytes),
        ended: (error) => {
          if (this.#stream === stream) this.#ended(error);
        },
      },
      true,
    );
    return stream;
  }

  #onResponse(bytes: Uint8Array): void {
    const { ID: id, TTL } = decode(KEEP_ALIVE.output, bytes);
    const ttl = Number(TTL);
    if (this.#inFlight.delete(id) && this.#queued !== null) this.#sendQueued(this.#queued);
    const renewal = this.#renewals.get(id);
    if (renewal === undefined || !renewal.request.isUnderWay) return;
    this.#pauses = pauses();
    clearTimeout(renewal.timer);
    if (ttl <= 0) return renewal.lease.forget(LEASE_GONE);
    const validity = renewal.request.answered(ttl * 1000);
    renewal.lease.renewed(validity, ttl * 1000);
    renewal.timer = this.#later(renewal.lease, validity.from);
  }

  /** Opens a new stream, preferably to another server, and resends all renewals in flight. */
  #restart(reason?: "silent"): void {
    this.#stream?.cancel(reason);
    this.#stream = null;
    this.#inFlight.clear();
    this.#queued?.clear();
    if (this.#again !== null || this.#calls.closing.aborted) return;
    this.#again = setTimeout(() => {
      this.#again = null;
      for (const renewal of this.#renewals.values()) {
        if (!renewal.request.isUnderWay) continue;
        clearTimeout(renewal.timer);
        this.#renew(renewal.lease);
      }
    }, this.#pauses.next().value).unref();
  }
}
