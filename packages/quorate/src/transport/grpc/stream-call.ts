/**
 * A streaming call: any number of messages in both directions (in server streaming, the client sends one). Both directions have
 * backpressure: `pause` stops reading, and `send` returns false when the send buffer is full.
 */

import { mappedError } from "../context.js";
import { ErrorCode, type StreamListener as Http2Listener, type Stream } from "../index.js";
import type { CallCounts } from "./call-counts.js";
import type { Expiring } from "./deadlines.js";
import { bytesOf, GrpcFrameReader, prefixOf, type Reply } from "./frame.js";
import { errorHeaders, errorTrailers, OK_TRAILERS, RESPONSE_HEADERS } from "./headers.js";
import type { GrpcRequest } from "./request.js";
import type { StreamCall, StreamListener, StreamMethod } from "./router.js";
import type { Session } from "./session.js";
import { GrpcCode, GrpcError, statusFor } from "./status.js";

export class OpenStream implements StreamCall, Http2Listener, Expiring {
  readonly context: GrpcRequest;
  readonly expiresAt: number;
  readonly #stream: Stream;
  readonly #session: Session;
  readonly #method: StreamMethod;
  readonly #reader: GrpcFrameReader;
  readonly #counts: CallCounts;
  readonly #startedAt: number;
  #listener: StreamListener | null = null;
  #hasHeaders = false;
  /** Nothing more may be sent: `end` or `fail` was called, or the stream is gone. */
  #isOver = false;
  /** How the call ended. If the stream ends first, the client has cancelled the call. */
  #code: number = GrpcCode.CANCELLED;

  constructor(stream: Stream, session: Session, request: GrpcRequest, method: StreamMethod, counts: CallCounts) {
    this.context = request;
    this.#stream = stream;
    this.#session = session;
    this.#method = method;
    this.#reader = new GrpcFrameReader(session.host.maxReceiveBytes, session.host.budget, request.encoding);
    this.#counts = counts;
    this.#startedAt = stream.connection.receivedAt;
    this.expiresAt = this.#startedAt + (request.timeoutMs ?? Number.POSITIVE_INFINITY);
    counts.started += 1;
  }

  /** Not part of the constructor, because the handler may use the call at once. */
  start(): void {
    if (this.context.timeoutMs !== null) this.#session.host.deadlines.add(this);
    try {
      this.#listener = this.#method.open(this);
    } catch (error) {
      this.fail(error);
    }
  }

  send(message: Reply): boolean {
    if (this.#isOver) return false;
    if (!this.#hasHeaders) this.#stream.respond(RESPONSE_HEADERS);
    this.#hasHeaders = true;
    // Checked before the write, so that a single message may exceed the limit: the client has had no time to read it.
    if (this.#stream.waitingBytes > this.#session.host.maxStreamBufferBytes) {
      // The status would come after everything that the client does not read, so the stream is reset instead.
      this.#isOver = true;
      this.#code = GrpcCode.RESOURCE_EXHAUSTED;
      this.#stream.reset(ErrorCode.ENHANCE_YOUR_CALM);
      return false;
    }
    const bytes = bytesOf(message);
    this.#counts.sent(bytes);
    return this.#stream.write(prefixOf(bytes), message, bytes);
  }

  end(): void {
    this.#finish(null);
  }

  fail(error: unknown): void {
    this.#finish(statusFor(mappedError(this.#method, error, this.context)));
  }

  pause(): void {
    this.#stream.pause();
  }

  resume(): void {
    this.#stream.resume();
  }

  #finish(status: GrpcError | null): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#code = status?.code ?? GrpcCode.OK;
    if (status !== null && !this.#hasHeaders) {
      this.#stream.respondOnly(errorHeaders(status));
      return;
    }
    if (!this.#hasHeaders) this.#stream.respond(RESPONSE_HEADERS);
    this.#stream.finish(status === null ? OK_TRAILERS : errorTrailers(status));
  }

  data(chunk: Uint8Array): void {
    if (this.#isOver) return;
    try {
      this.#reader.push(chunk, (message) => {
        if (this.#isOver) return;
        this.#counts.received(message.length);
        this.#listener?.message(message);
      });
    } catch (error) {
      this.fail(error);
    }
  }

  halfClosed(): void {
    if (this.#isOver) return;
    if (this.#reader.midMessage) this.fail(new GrpcError(GrpcCode.INTERNAL, "the request message was cut short"));
    else this.#guarded((listener) => listener.halfClosed());
  }

  drained(): void {
    this.#guarded((listener) => listener.drained());
  }

  expired(): void {
    this.fail(new GrpcError(GrpcCode.DEADLINE_EXCEEDED, "context deadline exceeded"));
  }

  closed(): void {
    this.#isOver = true;
    this.#counts.end(this.#code, this.#startedAt);
    this.#session.host.deadlines.remove(this);
    this.#session.host.streams.delete(this);
    this.#session.callEnded(this.context);
    this.#reader.release();
    const listener = this.#listener;
    this.#listener = null;
    try {
      listener?.ended();
    } catch (error) {
      // The call is over, so nothing is sent, but the error still has to be logged.
      this.fail(error);
    }
  }

  #guarded(action: (listener: StreamListener) => void): void {
    if (this.#isOver || this.#listener === null) return;
    try {
      action(this.#listener);
    } catch (error) {
      this.fail(error);
    }
  }
}
