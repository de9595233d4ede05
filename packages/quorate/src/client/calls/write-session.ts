/**
 * An open session on the cluster (proto/session.proto). It numbers writes, so that the cluster can recognize a retry, and sends
 * the writes of one turn of the event loop in one request.
 */
import { randomInt } from "node:crypto";
import { Session } from "../../protocol/gen/session_pb.js";
import { pathOf } from "../../protocol/rpc.js";
import {
  type CallResult,
  decodeCallResults,
  encodeSessionWrite,
  MAX_CALLS_PER_WRITE,
  type SessionCall,
} from "../../protocol/session.js";
import type { Clock } from "../basics/clock.js";
import { CallCode, CallError, type Channel, RecordedRefusal, RefusedCall } from "../transport/channel.js";

const WRITE = pathOf(Session.method.write);
/** A larger call is sent alone. */
const MAX_BATCH_BYTES = 128 * 1024;

/** One attempt of a write. */
interface Attempt extends SessionCall {
  readonly maxDurationMs: number;
  readonly signal: AbortSignal | undefined;
  readonly resolve: (response: Uint8Array) => void;
  readonly reject: (error: unknown) => void;
}

interface Batch {
  readonly attempts: Attempt[];
  /** All calls of a request share its timeout. */
  readonly timeoutMs: number;
  bytes: number;
}

export class WriteSession {
  readonly id: number;
  /** When a write was last sent that the cluster then confirmed, on the monotonic clock. */
  usedAt: number;
  readonly #channel: Channel;
  readonly #clock: Clock;
  readonly #window: number;
  /**
   * A cluster that was restored or recreated can give this session's ID to another client. With sequence numbers that are far
   * apart, neither client can receive the other's results: the one with the lower numbers is told that its session has ended.
   */
  #nextSequence = randomInt(1, 2 ** 48);
  #lowestWaiting = this.#nextSequence;
  /** The finished sequence numbers above `#lowestWaiting`. */
  readonly #finished = new Set<number>();
  /** The batch that is being filled. There is only one, so that writes are sent in call order. */
  #batch: Batch | null = null;

  constructor(channel: Channel, clock: Clock, id: number, window: number, openedAt: number) {
    this.#channel = channel;
    this.#clock = clock;
    this.id = id;
    this.#window = window;
    this.usedAt = openedAt;
  }

  get isFull(): boolean {
    return this.#nextSequence - this.#lowestWaiting >= this.#window;
  }

  /** Returns the sequence number for a new write. Pass it to `finish` when the write will not be sent again. */
  begin(): number {
    return this.#nextSequence++;
  }

  finish(sequence: number): void {
    if (sequence !== this.#lowestWaiting) {
      this.#finished.add(sequence);
      return;
    }
    do this.#lowestWaiting += 1;
    while (this.#finished.size > 0 && this.#finished.delete(this.#lowestWaiting));
  }

  /** Makes one attempt, like `Channel.unary`. */
  send(
    sequence: number,
    method: number,
    request: Uint8Array,
    timeoutMs: number,
    maxDurationMs: number,
    signal?: AbortSignal,
  ): Promise<Uint8Array> {
    return new Promise((resolve, reject) => {
      // The timeout is a difference of two floats. Rounding up would split equal timeouts into two values.
      this.#add({ sequence, method, request, maxDurationMs, signal, resolve, reject }, Math.round(timeoutMs));
    });
  }

  #add(attempt: Attempt, timeoutMs: number): void {
    if (this.#batch === null) this.#clock.setImmediate(this.flush);
    const { length } = attempt.request;
    let batch = this.#batch;
    if (
      batch?.timeoutMs !== timeoutMs ||
      batch.attempts.length === MAX_CALLS_PER_WRITE ||
      batch.bytes + length > MAX_BATCH_BYTES
    ) {
      this.flush();
      batch = { attempts: [], timeoutMs, bytes: 0 };
      this.#batch = batch;
    }
    batch.attempts.push(attempt);
    batch.bytes += length;
  }

  /** Sends the attempts that are waiting for the end of the turn. */
  readonly flush = (): void => {
    const batch = this.#batch;
    this.#batch = null;
    if (batch !== null) void this.#sendBatch(batch.attempts, batch.timeoutMs);
  };

  async #sendBatch(all: readonly Attempt[], timeoutMs: number): Promise<void> {
    const calls = all.filter(({ signal, reject }) => {
      if (signal?.aborted === true) reject(aborted(false));
      return signal?.aborted !== true;
    });
    if (calls.length === 0) return;
    const aborts = calls.some(({ signal }) => signal !== undefined) ? watchSignals(calls) : null;
    const sentAt = this.#clock.monotonicMs();
    // The request ends at the earliest deadline. The calls that have time left are then retried.
    const maxDurationMs = calls.reduce((least, call) => Math.min(least, call.maxDurationMs), Number.POSITIVE_INFINITY);
    try {
      const request = encodeSessionWrite({ session: this.id, lowestWaiting: this.#lowestWaiting, calls });
      const response = await this.#channel.unary(WRITE, request, {
        timeoutMs,
        maxDurationMs,
        signal: aborts?.all,
        isWrite: true,
      });
      resultsOf(response, calls.length).forEach((result, index) => {
        const { resolve, reject } = calls[index] as Attempt;
        if (result instanceof Uint8Array) resolve(result);
        else reject(new (result.isRecorded ? RecordedRefusal : RefusedCall)(result.code, result.message));
      });
      this.usedAt = Math.max(this.usedAt, sentAt);
    } catch (error) {
      for (const { reject } of calls) reject(error);
    } finally {
      aborts?.stop();
    }
  }
}

function aborted(reachedServer: boolean): CallError {
  return new CallError(CallCode.CANCELLED, "the call was aborted", reachedServer);
}

/** Rejects each attempt when its signal is aborted. `all` is aborted with the last one, and cancels the request. */
function watchSignals(attempts: readonly Attempt[]): { readonly all: AbortSignal; stop(): void } {
  const all = new AbortController();
  let live = attempts.length;
  const listeners = attempts.map(({ signal, reject }) => {
    const listener = (): void => {
      live -= 1;
      // The channel rejects the last attempt, because it knows whether the request has been sent.
      if (live === 0) all.abort();
      else reject(aborted(true));
    };
    signal?.addEventListener("abort", listener, { once: true });
    return { signal, listener };
  });
  return {
    all: all.signal,
    stop() {
      for (const { signal, listener } of listeners) signal?.removeEventListener("abort", listener);
    },
  };
}

function resultsOf(response: Uint8Array, count: number): readonly CallResult[] {
  try {
    const results = decodeCallResults(response);
    if (results.length !== count) throw new Error(`it has ${results.length} results for ${count} calls`);
    return results;
  } catch (error) {
    throw new CallError(CallCode.INTERNAL, `the response is malformed: ${(error as Error).message}`);
  }
}
