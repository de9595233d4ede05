/**
 * A unary call, the hot path of the server. It needs two objects (this one and its stream) and no timer. The response is one
 * write to the connection's buffer.
 *
 * The handler runs as soon as the message is complete, without waiting for the client's half-close. Anything the client sends
 * after its message is ignored.
 */

import { mappedError } from "../context.js";
import { ErrorCode, type Stream, type StreamListener } from "../index.js";
import type { CallCounts } from "./call-counts.js";
import type { Expiring } from "./deadlines.js";
import { bytesOf, FRAME_HEADER_BYTES, GrpcFrameReader, isOneWholeMessage, prefixOf, type Reply } from "./frame.js";
import { errorHeaders, OK_TRAILERS } from "./headers.js";
import type { GrpcRequest } from "./request.js";
import type { UnaryMethod } from "./router.js";
import type { Session } from "./session.js";
import { GrpcCode, GrpcError, statusFor } from "./status.js";

type Phase = "receiving" | "working" | "responded";

export class UnaryCall implements StreamListener, Expiring {
  readonly expiresAt: number;
  readonly #stream: Stream;
  readonly #session: Session;
  readonly #request: GrpcRequest;
  readonly #method: UnaryMethod;
  readonly #counts: CallCounts;
  readonly #startedAt: number;
  #phase: Phase = "receiving";
  #isHandling = false;
  #isClosed = false;
  #reader: GrpcFrameReader | null = null;

  constructor(stream: Stream, session: Session, request: GrpcRequest, method: UnaryMethod, counts: CallCounts) {
    this.#stream = stream;
    this.#session = session;
    this.#request = request;
    this.#method = method;
    this.#counts = counts;
    this.#startedAt = stream.connection.receivedAt;
    counts.started += 1;
    this.expiresAt = request.timeoutMs === null ? Number.POSITIVE_INFINITY : this.#startedAt + request.timeoutMs;
    if (request.timeoutMs !== null) session.host.deadlines.add(this);
  }

  data(chunk: Uint8Array): void {
    if (this.#phase !== "receiving") return;
    const { maxReceiveBytes, budget } = this.#session.host;
    if (this.#reader === null && isOneWholeMessage(chunk, maxReceiveBytes)) {
      this.#dispatch(chunk.subarray(FRAME_HEADER_BYTES));
      return;
    }
    this.#reader ??= new GrpcFrameReader(maxReceiveBytes, budget, this.#request.encoding);
    try {
      this.#reader.push(chunk, (message) => this.#dispatch(message));
    } catch (error) {
      this.#fail(error);
    }
  }

  halfClosed(): void {
    if (this.#phase !== "receiving") return;
    const cutShort = this.#reader?.midMessage === true;
    this.#fail(new GrpcError(GrpcCode.INTERNAL, cutShort ? "the request message was cut short" : "the request has no message"));
  }

  drained(): void {}

  expired(): void {
    this.#fail(new GrpcError(GrpcCode.DEADLINE_EXCEEDED, "context deadline exceeded"));
  }

  /** Either side has ended the stream. A later response is dropped. */
  closed(): void {
    if (this.#phase !== "responded") this.#counts.end(GrpcCode.CANCELLED, this.#startedAt);
    this.#phase = "responded";
    this.#release();
    this.#session.host.unread.remove(this);
    this.#isClosed = true;
    if (!this.#isHandling) this.#session.callEnded(this.#request);
  }

  /** Too many unread responses are buffered, and this one has waited longest. */
  cutOff(): void {
    this.#stream.reset(ErrorCode.ENHANCE_YOUR_CALM);
  }

  #dispatch(message: Uint8Array): void {
    if (this.#phase !== "receiving") return;
    this.#phase = "working";
    this.#counts.received(message.length);
    let reply: Reply | Promise<Reply>;
    try {
      reply = this.#method.handle(message, this.#request);
    } catch (error) {
      this.#fail(error);
      return;
    }
    if (reply instanceof Promise) {
      this.#isHandling = true;
      reply.then(
        (response) => {
          this.#handled();
          this.#respond(response);
        },
        (error: unknown) => {
          this.#handled();
          this.#fail(error);
        },
      );
    } else {
      this.#respond(reply);
    }
  }

  #handled(): void {
    this.#isHandling = false;
    if (this.#isClosed) this.#session.callEnded(this.#request);
  }

  #respond(reply: Reply): void {
    if (this.#phase === "responded") return;
    this.#phase = "responded";
    this.#release();
    const bytes = bytesOf(reply);
    this.#counts.sent(bytes);
    this.#counts.end(GrpcCode.OK, this.#startedAt);
    this.#stream.respondWhole(this.#session.responseHeaders(this.#request), prefixOf(bytes), reply, bytes, OK_TRAILERS);
    if (this.#stream.waitingBytes > 0) this.#session.host.unread.add(this, reply);
  }

  #fail(error: unknown): void {
    if (this.#phase === "responded") return;
    this.#phase = "responded";
    this.#release();
    const status = statusFor(mappedError(this.#method, error, this.#request));
    this.#counts.end(status.code, this.#startedAt);
    this.#stream.respondOnly(errorHeaders(status));
  }

  #release(): void {
    if (this.#request.timeoutMs !== null) this.#session.host.deadlines.remove(this);
    this.#reader?.release();
    this.#reader = null;
  }
}
