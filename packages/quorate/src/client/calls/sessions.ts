/**
 * Negotiates exactly-once writes. The first write opens a session. If the cluster has none to give, because it is etcd, an older
 * Quorate or at its limit, writes use the plain methods, and the client asks again later without delaying them.
 *
 * A session's writes have their own RPC instead of a header on the plain ones. A server that does not know sessions therefore
 * rejects such a write, and never executes it unrecorded, even if a proxy spreads requests over servers of different kinds.
 */
import { Session } from "../../protocol/gen/session_pb.js";
import { decode, encode, pathOf } from "../../protocol/rpc.js";
import type { Clock } from "../basics/clock.js";
import { CallCode, CallError, type Channel, HttpError } from "../transport/channel.js";
import { verdictOf } from "../transport/verdicts.js";
import { WriteSession } from "./write-session.js";

const OPEN = pathOf(Session.method.open);
const CLOSE = pathOf(Session.method.close);
const OPEN_TIMEOUT_MS = 3000;
/** A session that could not be closed expires by itself. */
const CLOSE_TIMEOUT_MS = 250;
/** How long the client uses the plain methods before it asks for a session again. The time doubles with each refusal. */
const MIN_PLAIN_MS = 1000;
const MAX_PLAIN_MS = 60_000;
/** An idle session is replaced after this share of its TTL, so that it cannot expire while a write is being retried. */
const USABLE_SHARE = 0.8;

/** The identity of one write, which all its attempts share. */
export interface Ticket {
  readonly session: WriteSession;
  readonly sequence: number;
}

interface Waiter {
  readonly timeoutMs: number;
  readonly resolve: (ticket: Ticket | null) => void;
  readonly reject: (error: unknown) => void;
}

export class Sessions {
  readonly #channel: Channel;
  readonly #clock: Clock;
  #current: WriteSession | null = null;
  #usableMs = 0;
  #isOpening = false;
  #isClosed = false;
  /** While writes use the plain methods, the time at which to ask again. */
  #plainUntil: number | null = null;
  #plainMs = MIN_PLAIN_MS;
  /** Writes that wait for a session or for space in its window, oldest first. */
  readonly #waiters = new Set<Waiter>();

  constructor(channel: Channel, clock: Clock) {
    this.#clock = clock;
    this.#channel = channel;
  }

  /** Returns a ticket, null if the write must use the plain method, or undefined if it must `wait`. */
  take(now: number): Ticket | null | undefined {
    if (this.#isClosed) return null;
    if (this.#plainUntil !== null) {
      if (now >= this.#plainUntil) void this.#open(OPEN_TIMEOUT_MS);
      return null;
    }
    if (this.#current !== null && now - this.#current.usedAt > this.#usableMs) this.#current = null;
    const session = this.#current;
    return session === null || session.isFull || this.#waiters.size > 0 ? undefined : { session, sequence: session.begin() };
  }

  /** Resolves like `take`. Rejects with a CallError, in which case the write has not been sent. */
  wait(timeoutMs: number, signal: AbortSignal | undefined): Promise<Ticket | null> {
    return new Promise((resolve, reject) => {
      const leaving =
        <T>(settle: (value: T) => void) =>
        (value: T): void => {
          this.#waiters.delete(waiter);
          cancelTimer();
          signal?.removeEventListener("abort", abort);
          settle(value);
        };
      const waiter: Waiter = { timeoutMs, resolve: leaving(resolve), reject: leaving(reject) };
      const abort = (): void => waiter.reject(new CallError(CallCode.CANCELLED, "the call was aborted", false));
      const expire = (): void =>
        waiter.reject(new CallError(CallCode.DEADLINE_EXCEEDED, `no response within ${Math.round(timeoutMs)} ms`, false));
      const cancelTimer = this.#clock.setTimer(Math.ceil(timeoutMs), expire);
      signal?.addEventListener("abort", abort, { once: true });
      this.#waiters.add(waiter);
      this.#serve();
    });
  }

  /** The write will not be sent with this ticket again. */
  release({ session, sequence }: Ticket): void {
    session.finish(sequence);
    if (this.#waiters.size > 0) this.#serve();
  }

  /** The cluster no longer has the ticket's session. The next write opens another one. */
  ended({ session }: Ticket): void {
    if (session === this.#current) this.#current = null;
    this.#serve();
  }

  /** A server does not know sessions, or has none to give. */
  usePlainMethods(): void {
    const now = this.#clock.monotonicMs();
    if (this.#plainUntil === null || now >= this.#plainUntil) {
      this.#plainUntil = now + this.#plainMs;
      this.#plainMs = Math.min(2 * this.#plainMs, MAX_PLAIN_MS);
    }
    this.#serve();
  }

  /** Frees the session on the cluster. Never rejects. */
  async close(): Promise<void> {
    const session = this.#current;
    this.#isClosed = true;
    for (const waiter of this.#waiters) waiter.reject(new CallError(CallCode.CANCELLED, "the store is closed", false));
    if (session === null) return;
    session.flush();
    const request = encode(Session.method.close.input, { session: BigInt(session.id) });
    await this.#channel.unary(CLOSE, request, { timeoutMs: CLOSE_TIMEOUT_MS }).catch(() => undefined);
  }

  #serve(): void {
    const session = this.#current;
    for (const waiter of this.#waiters) {
      if (this.#plainUntil !== null) waiter.resolve(null);
      else if (session === null) return void this.#open(waiter.timeoutMs);
      else if (session.isFull) return;
      else waiter.resolve({ session, sequence: session.begin() });
    }
  }

  async #open(maxDurationMs: number): Promise<void> {
    if (this.#isOpening) return;
    this.#isOpening = true;
    const sentAt = this.#clock.monotonicMs();
    try {
      const timeoutMs = Math.min(maxDurationMs, OPEN_TIMEOUT_MS);
      const response = await this.#channel.unary(OPEN, new Uint8Array(0), { timeoutMs, maxDurationMs });
      const { session, window, ttlMs } = decode(Session.method.open.output, response);
      if (session === 0n || window === 0) return this.usePlainMethods();
      this.#current = new WriteSession(this.#channel, this.#clock, Number(session), window, sentAt);
      this.#usableMs = ttlMs * USABLE_SHARE;
      this.#plainUntil = null;
      this.#serve();
    } catch (error) {
      if (this.#plainUntil !== null || !isOutage(error)) this.usePlainMethods();
      else for (const waiter of this.#waiters) waiter.reject(error);
    } finally {
      this.#isOpening = false;
    }
  }
}

/** Whether a plain write would have failed too. An HTTP error may come from a proxy that routes only etcd's paths. */
function isOutage(error: unknown): boolean {
  if (!(error instanceof CallError) || error instanceof HttpError) return false;
  const { code, isTransient } = verdictOf(error);
  return isTransient || code === "unauthenticated";
}
