/**
 * Sends calls with a deadline, and retries them. Reads, idempotent writes and writes in a session (sessions.ts) are retried after
 * any transient failure. Other writes are retried only if no earlier attempt can have been executed.
 * retry-decision.ts has the rules.
 */
import type { DescMessage, DescMethodUnary, MessageInitShape, MessageShape } from "@bufbuild/protobuf";
import type { Outcome } from "@quorate/raft/runtime";
import { Lease } from "../../protocol/gen/lease_pb.js";
import { decode, encode, pathOf } from "../../protocol/rpc.js";
import { firstAttemptMs, SESSION_METHODS } from "../../protocol/session.js";
import { type Clock, SYSTEM_CLOCK } from "../basics/clock.js";
import { abortedBy, StoreError } from "../basics/errors.js";
import { type Deadlines, deadlinesOn } from "../basics/expiry.js";
import { type Log, PROCESS_LOG } from "../basics/log.js";
import { allowManyListeners, createController, link } from "../basics/signals.js";
import { MAX_TOKENS } from "../transport/auth/login-channel.js";
import { needsNewToken } from "../transport/auth/rejections.js";
import { CallCode, CallError, type Channel, RecordedRefusal } from "../transport/channel.js";
import { isSessionEnded, isUnimplemented, verdictOf } from "../transport/verdicts.js";
import { Drain } from "./drain.js";
import { fromCallError } from "./outcomes.js";
import { type CallKind, decideRetry } from "./retry-decision.js";
import { Sessions, type Ticket } from "./sessions.js";
import { traced } from "./tracing.js";
import { UnsettledWrites } from "./unsettled-writes.js";
import { WaitWarning } from "./wait-warning.js";

/** Options that every request to the store accepts. */
export interface RequestOptions {
  readonly signal?: AbortSignal | undefined;
  /** How long the request may take, including retries. Default 10,000. */
  readonly timeoutMs?: number | undefined;
}

export interface InternalOptions extends RequestOptions {
  /** Called before each attempt that may execute again. A retry in a session may return the result of an earlier attempt. */
  readonly onSend?: () => void;
  /** Marks a cleanup call, which is still allowed while the store is closing. */
  readonly whileClosing?: boolean;
  /** Marks a call that gives something up or records finished work. It may get priority, and ignores a conflict of clusters. */
  readonly isRelease?: boolean;
  /** Any member may respond, even without a leader. */
  readonly isStale?: boolean;
  /** Selects errors that are normally final, but transient for this request. */
  readonly alsoRetry?: (error: CallError) => boolean;
}

export const DEFAULT_TIMEOUT_MS = 10_000;
/** An attempt with less time would probably time out in flight, and turn a known outcome into an unknown one. */
const MIN_ATTEMPT_MS = 100;
const FIRST_PAUSE_MS = 20;
const MAX_PAUSE_MS = 500;
const NEVER_ABORTED = createController().signal;
/** A grant changes no key, so nothing has to stay behind it. */
const LEASE_GRANT = pathOf(Lease.method.leaseGrant);
export const MAX_TIMER_MS = 2 ** 31 - 1;

export class Calls {
  readonly channel: Channel;
  readonly clock: Clock;
  readonly deadlines: Deadlines;
  readonly log: Log;
  readonly drain: Drain;
  readonly waitWarning: WaitWarning;
  /** Set if the store's member has failed to start, so that no retry can succeed. */
  startFailure: StoreError | null = null;
  /** The store's member has failed, so waiting for the end of the outage is pointless. */
  hasMemberFailed = false;
  readonly #closing = createController();
  readonly #sessions: Sessions;
  readonly #unsettled = new UnsettledWrites();

  constructor(channel: Channel, log = PROCESS_LOG, drainTimeoutMs?: number) {
    this.channel = channel;
    this.clock = channel.clock ?? SYSTEM_CLOCK;
    this.deadlines = deadlinesOn(this.clock);
    this.log = log;
    this.drain = new Drain(log, drainTimeoutMs);
    this.#sessions = new Sessions(channel, this.clock);
    this.waitWarning = new WaitWarning(log.warn);
  }

  /** Aborted after the drain, when the store stops serving calls. */
  get closing(): AbortSignal {
    return this.#closing.signal;
  }

  call(path: string, request: Uint8Array, kind: CallKind, options: InternalOptions = {}): Promise<Uint8Array> {
    return traced(path, request, () => this.#callWithRetries(path, request, kind, options));
  }

  async #callWithRetries(path: string, request: Uint8Array, kind: CallKind, options: InternalOptions): Promise<Uint8Array> {
    const {
      signal,
      timeoutMs = DEFAULT_TIMEOUT_MS,
      onSend,
      whileClosing = false,
      isRelease = whileClosing,
      isStale,
      alsoRetry,
    } = options;
    if (signal !== undefined) allowManyListeners(signal);
    let now = this.clock.monotonicMs();
    const deadline = now + timeoutMs;
    const method = kind === "write" ? SESSION_METHODS.indexOf(path) : -1;
    let attemptMs = firstAttemptMs(method < 0 ? 0 : request.length);
    let ticket: Ticket | null = null;
    let known: CallError | null = null;
    // The outcome covers all attempts so far.
    let outcome: Outcome = "not-executed";
    let rejectedTokens = 0;
    let backoff: Generator<number, never> | null = null;
    const isWrite = kind !== "read";
    const isQueued = isWrite && path !== LEASE_GRANT && !(isRelease && this.#unsettled.isEmpty(now));
    const place = isQueued ? this.#unsettled.add() : null;
    try {
      for (; ; now = this.clock.monotonicMs()) {
        if (!whileClosing) this.check(signal, outcome);
        let isSent = false;
        const { login } = this.channel;
        const grant = login?.current ?? null;
        try {
          const { conflict = null } = this.channel;
          if (conflict !== null && !isRelease) throw new CallError(CallCode.UNAVAILABLE, conflict, false);
          const isNew = ticket === null;
          if (isNew && method >= 0) {
            const taken = this.#sessions.take(now);
            ticket = taken === undefined ? await this.#sessions.wait(timerMs(deadline - now), signal) : taken;
            if (taken === undefined) now = this.clock.monotonicMs();
          }
          if (isNew) onSend?.();
          const maxDurationMs = timerMs(deadline - now);
          // A plain write cannot be retried after a timeout, so it gets all the time.
          const limitMs = kind === "write" && ticket === null ? maxDurationMs : Math.min(attemptMs, maxDurationMs);
          const hasPriority = isRelease && (place === null || this.#unsettled.isOldest(place, now));
          isSent = true;
          const response = await (ticket === null
            ? this.channel.unary(path, request, { timeoutMs: limitMs, maxDurationMs, signal, isStale, isWrite, hasPriority })
            : ticket.session.send(ticket.sequence, method, request, limitMs, maxDurationMs, signal));
          this.waitWarning.served();
          return response;
        } catch (error) {
          if (!(error instanceof CallError)) throw error;
          const verdict = verdictOf(error);
          const isRecorded = error instanceof RecordedRefusal;
          const hasTicket = ticket !== null;
          const isUnsupported = hasTicket && isUnimplemented(error);
          const isEnded = hasTicket && isSessionEnded(error);
          // The channel renews a token if a whole request is rejected. It cannot see the result of one call in a session's batch.
          const isRenewed = login?.isRenewable === true && needsNewToken(error) && ++rejectedTokens <= MAX_TOKENS;
          const next = decideRetry(outcome, { kind, verdict, isSent, isRecorded, hasTicket, isUnsupported, isEnded, isRenewed });
          outcome = next.outcome;
          if (needsNewToken(error)) login?.expire(grant ?? login.current);
          if (isUnsupported) this.#sessions.usePlainMethods();
          else if (ticket !== null && isEnded) this.#sessions.ended(ticket);
          else if (verdict.isTransient) this.waitWarning.failed(error.message);
          if (ticket !== null && next.safety === "newTicket") {
            this.#sessions.release(ticket);
            ticket = null;
          }
          if (!whileClosing) this.check(signal, outcome);
          const mayRepeat = next.safety !== "unsafe" && (next.cause !== "final" || alsoRetry?.(error) === true);
          // If the last attempt timed out before it reached a server, the previous error is more informative.
          const isVague = isUnsupported || (!error.reachedServer && error.code === CallCode.DEADLINE_EXCEEDED);
          const reason: CallError = isVague ? (known ?? error) : error;
          backoff ??= pauses();
          const pause = backoff.next().value;
          const failedAt = this.clock.monotonicMs();
          // A server that took long to shed this attempt has a queue, in which the next one would outlast a close deadline.
          const queueMs = verdict.code === "overloaded" ? Math.min(4 * (failedAt - now), firstAttemptMs()) : 0;
          if (!mayRepeat || failedAt + pause + Math.max(queueMs, Math.min(MIN_ATTEMPT_MS, timeoutMs / 10)) >= deadline)
            throw fromCallError(reason, outcome);
          known = reason;
          // Only a timeout suggests that the request needs more time. After other failures, a frozen server is still left quickly.
          if (error.code === CallCode.DEADLINE_EXCEEDED || method < 0) attemptMs *= 2;
          // `pause` does not wait once the store is closing. Without a connection, a cleanup call would then block the event loop.
          await (this.closing.aborted ? this.clock.pause(pause, NEVER_ABORTED, true) : this.pause(pause, signal));
        }
      }
    } catch (error) {
      if (place !== null && outcome === "unknown") this.#unsettled.doubt(this.clock.monotonicMs());
      throw error;
    } finally {
      if (place !== null) this.#unsettled.remove(place);
      if (ticket !== null) this.#sessions.release(ticket);
    }
  }

  /** Like `call`, but decodes the response. If the response is malformed, the outcome of a write is unknown. */
  async request<Response>(
    path: string,
    request: Uint8Array,
    kind: CallKind,
    decodeResponse: (bytes: Uint8Array) => Response,
    options?: InternalOptions,
  ): Promise<Response> {
    const response = await this.call(path, request, kind, options);
    try {
      return decodeResponse(response);
    } catch (error) {
      const malformed = new CallError(CallCode.INTERNAL, `the response is malformed: ${(error as Error).message}`);
      throw fromCallError(malformed, kind === "read" ? "not-executed" : "unknown");
    }
  }

  /** Calls a method with its generated messages. */
  rpc<Input extends DescMessage, Output extends DescMessage>(
    method: DescMethodUnary<Input, Output>,
    request: MessageInitShape<Input>,
    kind: CallKind,
    options?: InternalOptions,
  ): Promise<MessageShape<Output>> {
    return this.request(pathOf(method), encode(method.input, request), kind, (bytes) => decode(method.output, bytes), options);
  }

  /** Throws if the store is closed or could not start, or if the signal is aborted. */
  check(signal: AbortSignal | undefined, outcome: Outcome = "not-executed"): void {
    if (this.closing.aborted) throw new StoreError("closed", "the store is closed", { outcome });
    if (this.startFailure !== null) throw new StoreError(this.startFailure.code, this.startFailure.message, { outcome });
    if (signal?.aborted === true) throw abortedBy(signal.reason, outcome);
  }

  /**
   * Sleeps, and resolves early if the store is closed or the signal is aborted. A virtual clock may also end it early. With
   * `isBackground`, the timer does not keep the process alive.
   */
  async pause(ms: number, signal?: AbortSignal, isBackground = false): Promise<void> {
    using either = link(this.closing, signal);
    await this.clock.pause(ms, either.signal, isBackground);
  }

  /** Like `pause`, but also resolves when the promise is settled. */
  async waitFor(promise: Promise<unknown>, ms: number, signal?: AbortSignal): Promise<void> {
    const resolved = new AbortController();
    void Promise.allSettled([promise]).then(() => resolved.abort());
    using either = link(resolved.signal, signal);
    await this.pause(timerMs(Math.ceil(ms)), either.signal);
  }

  /** Rejects all further calls except cleanup calls. `close` cancels those too. */
  beginToClose(): void {
    this.drain.begin();
    this.#closing.abort();
  }

  /** Frees the session, and closes the channel. */
  async close(): Promise<void> {
    await this.#sessions.close();
    this.channel.close();
  }
}

function timerMs(ms: number): number {
  return Math.max(1, Math.min(ms, MAX_TIMER_MS));
}

/** Exponential backoff, with jitter so that clients do not retry in lockstep. */
export function* pauses(): Generator<number, never> {
  for (let ms = FIRST_PAUSE_MS; ; ms = Math.min(ms * 2, MAX_PAUSE_MS)) yield ms * (0.5 + Math.random() / 2);
}
