/**
 * One request to the gateway, as a call of a gRPC method. It uses the gRPC server's budgets and counters, so the limits apply to
 * the sum of both protocols.
 */

import type { IncomingMessage, ServerResponse } from "node:http";
import { setImmediate } from "node:timers";
import type { DescMethod } from "@bufbuild/protobuf";
import { type CallContext, mappedError } from "../../transport/context.js";
import { type CallCounts, countsOf } from "../../transport/grpc/call-counts.js";
import type { Expiring } from "../../transport/grpc/deadlines.js";
import { bytesOf, type Reply } from "../../transport/grpc/frame.js";
import type { Method, StreamCall, StreamListener, UnaryMethod } from "../../transport/grpc/router.js";
import type { CallHost } from "../../transport/grpc/session.js";
import { GrpcCode, GrpcError, statusFor } from "../../transport/grpc/status.js";
import type { Waiting } from "../../transport/grpc/unread.js";
import { allowOpenBody } from "../../transport/http/slow-requests.js";
import { fromJson } from "./from-json.js";
import { JsonReader, malformed } from "./json-reader.js";
import { ResponseWriter } from "./response-writer.js";

/** The limit on JSON text, relative to that on messages. Base64 takes four bytes for three, and the rest is for field names. */
const JSON_EXPANSION = 2;

export interface Target {
  readonly method: Method;
  readonly descriptor: DescMethod;
}

export class GatewayCall implements StreamCall, Expiring, Waiting {
  readonly context: CallContext;
  readonly expiresAt: number;
  readonly #finished = Promise.withResolvers<void>();
  /** Resolves when the response is closed and the handler has finished, so that canceled calls still count against the limits. */
  readonly finished = this.#finished.promise;
  readonly #request: IncomingMessage;
  readonly #response: ServerResponse;
  readonly #target: Target;
  readonly #host: CallHost;
  readonly #counts: CallCounts;
  readonly #reader: JsonReader;
  readonly #writer: ResponseWriter;
  readonly #startedAt = performance.now();
  #listener: StreamListener | null = null;
  #handling: Promise<void> | undefined;
  #hasRequest = false;
  #isPaused = false;
  /** The call has its status. The response may still be waiting for the client. */
  #isOver = false;

  constructor(request: IncomingMessage, response: ServerResponse, target: Target, context: CallContext, host: CallHost) {
    this.context = context;
    this.expiresAt = this.#startedAt + (context.timeoutMs ?? Number.POSITIVE_INFINITY);
    this.#request = request;
    this.#response = response;
    this.#target = target;
    this.#host = host;
    this.#counts = countsOf(target.method);
    this.#reader = new JsonReader(JSON_EXPANSION * host.maxReceiveBytes, host.budget);
    this.#writer = new ResponseWriter(response, target.descriptor, {
      drained: () => this.#guarded(() => this.#listener?.drained()),
      broken: (error) => {
        this.#report(error);
        this.cutOff();
      },
    });
    this.#counts.started += 1;
    response.once("close", () => this.closed());
  }

  /** A stream can be ended at any time. A unary call is given time to finish when the server stops. */
  get isInterruptible(): boolean {
    return this.#target.method.kind === "stream" || !this.#hasRequest;
  }

  start(): void {
    if (this.#isOver) return;
    if (this.context.timeoutMs !== null) this.#host.deadlines.add(this);
    this.#request.on("data", (chunk: Buffer) => this.#guarded(() => this.#read(chunk)));
    this.#request.on("end", () => this.#guarded(() => this.#bodyEnded()));
    if (this.#clientStreams) this.#guarded(() => this.#open());
  }

  send(message: Reply): boolean {
    if (this.#isOver) return false;
    // Checked first, so that a single message may exceed the limit: the client has had no time to read it.
    if (this.#writer.waitingBytes > this.#host.maxStreamBufferBytes) {
      this.cutOff();
      return false;
    }
    this.#counts.sent(bytesOf(message));
    return this.#writer.send(message);
  }

  end(): void {
    if (this.#conclude(GrpcCode.OK)) this.#writer.end(null);
  }

  fail(error: unknown): void {
    const status = this.#report(error);
    if (this.#conclude(status.code)) this.#writer.end(status);
  }

  pause(): void {
    if (this.#isOver) return;
    this.#isPaused = true;
    this.#request.pause();
  }

  resume(): void {
    this.#isPaused = false;
    this.#request.resume();
  }

  expired(): void {
    this.fail(new GrpcError(GrpcCode.DEADLINE_EXCEEDED, "context deadline exceeded"));
  }

  /** The client does not read. An error would come after everything that is unread, so the connection is closed instead. */
  cutOff(): void {
    this.#conclude(GrpcCode.RESOURCE_EXHAUSTED);
    this.#writer.discard();
    this.#request.socket.destroy();
  }

  /** The response is complete, or the connection is gone. */
  closed(): void {
    this.#conclude(GrpcCode.CANCELLED);
    this.#writer.discard();
    this.#host.unread.remove(this);
    this.#finished.resolve(this.#handling);
  }

  get #clientStreams(): boolean {
    return this.#target.descriptor.methodKind === "bidi_streaming";
  }

  #read(chunk: Buffer): void {
    if (this.#hasRequest && !this.#clientStreams) return;
    for (const json of this.#reader.read(chunk)) {
      this.#deliver(json);
      // As in etcd, a method that takes one request ignores the rest of the body.
      if (this.#isOver || !this.#clientStreams) return;
    }
    if (!this.#clientStreams) return;
    // A chunk can hold thousands of requests, so other connections get their turn before the next one.
    this.#request.pause();
    setImmediate(() => {
      if (!this.#isPaused) this.#request.resume();
    });
  }

  #bodyEnded(): void {
    if (this.#reader.midObject) throw malformed("the request is not valid JSON: it ends before its closing brace");
    if (!this.#hasRequest && !this.#clientStreams) this.#deliver({});
    this.#listener?.halfClosed();
  }

  #deliver(json: unknown): void {
    const { method, descriptor } = this.#target;
    const message = fromJson(descriptor.input, json);
    const { maxReceiveBytes } = this.#host;
    if (message.length > maxReceiveBytes)
      throw new GrpcError(
        GrpcCode.RESOURCE_EXHAUSTED,
        `grpc: received message larger than max (${message.length} vs. ${maxReceiveBytes})`,
      );
    if (!this.#hasRequest && this.#clientStreams) allowOpenBody(this.#request);
    this.#hasRequest = true;
    this.#counts.received(message.length);
    if (method.kind === "unary") {
      this.#handling = this.#handle(method, message);
      return;
    }
    if (!this.#clientStreams) this.#open();
    if (!this.#isOver) this.#listener?.message(message);
  }

  #open(): void {
    const { method } = this.#target;
    if (method.kind !== "stream") return;
    this.#listener = method.open(this);
    if (this.#isOver) this.#dismissListener();
  }

  async #handle(method: UnaryMethod, message: Uint8Array): Promise<void> {
    try {
      const reply = await method.handle(message, this.context);
      if (this.#isOver) return;
      this.send(reply);
      this.end();
      if (this.#writer.waitingBytes > 0 || this.#response.writableLength > 0) this.#host.unread.add(this, reply);
    } catch (error) {
      this.fail(error);
    }
  }

  /** Records the status, and releases everything but the response. Returns false if the call already has a status. */
  #conclude(code: number): boolean {
    if (this.#isOver) return false;
    this.#isOver = true;
    this.#counts.end(code, this.#startedAt);
    this.#host.deadlines.remove(this);
    this.#reader.release();
    // The rest of the body is discarded, so that the client gets to read the response.
    this.resume();
    // Not at once, because the handler may be in the middle of `send`.
    if (this.#listener !== null) queueMicrotask(() => this.#dismissListener());
    return true;
  }

  #dismissListener(): void {
    const listener = this.#listener;
    this.#listener = null;
    try {
      listener?.ended();
    } catch (error) {
      this.#report(error);
    }
  }

  /** Translates an error to a status. The pipeline logs it if it is unexpected. */
  #report(error: unknown): GrpcError {
    return statusFor(mappedError(this.#target.method, error, this.context));
  }

  #guarded(action: () => void): void {
    if (this.#isOver) return;
    try {
      action();
    } catch (error) {
      this.fail(error);
    }
  }
}
