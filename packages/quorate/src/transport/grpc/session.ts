/** The calls of one connection. */

import type { Caller, Metadata } from "../context.js";
import type { PreparedHeaders, RequestHeaders, RequestListener, Stream } from "../index.js";
import type { CallDeadlines } from "./deadlines.js";
import type { ReceiveBudget } from "./frame.js";
import { errorHeaders, LEADER_HEADERS, RESPONSE_HEADERS } from "./headers.js";
import { GrpcRequest } from "./request.js";
import type { ServedMethod } from "./server.js";
import type { GrpcError } from "./status.js";
import { OpenStream } from "./stream-call.js";
import { UnaryCall } from "./unary-call.js";
import type { UnreadResponses } from "./unread.js";

/** Shared by all calls of a server. */
export interface CallHost {
  readonly methods: ReadonlyMap<string, ServedMethod>;
  readonly services: ReadonlySet<string>;
  readonly maxReceiveBytes: number;
  readonly maxStreamBufferBytes: number;
  readonly maxConcurrentStreams: number;
  readonly budget: ReceiveBudget;
  readonly unread: UnreadResponses;
  readonly deadlines: CallDeadlines;
  readonly streams: Set<OpenStream>;
  /** Calls on all connections. */
  calls: number;
  /** The status for calls beyond a limit. */
  readonly overloadError: GrpcError;
  isLeader(): boolean;
  /** Why a call can't be accepted now. */
  refusal(): GrpcError | null;
}

/** Takes over a request that is not gRPC. `metadata` includes the pseudo-headers. */
export type Fallback = (stream: Stream, metadata: Metadata) => void;

export class Session implements RequestListener<GrpcRequest> {
  readonly host: CallHost;
  readonly #caller: Caller;
  readonly #onClosed: () => void;
  readonly #fallback: Fallback | undefined;
  /** Open calls, and cancelled ones that the server still works on. */
  #calls = 0;

  constructor(host: CallHost, caller: Caller, onClosed: () => void, fallback?: Fallback) {
    this.host = host;
    this.#caller = caller;
    this.#onClosed = onClosed;
    this.#fallback = fallback;
  }

  head(headers: RequestHeaders): GrpcRequest {
    return new GrpcRequest(headers, this.#caller, this.host.methods, this.host.services);
  }

  request(stream: Stream, request: GrpcRequest): void {
    const { served, refusal } = request;
    if (refusal?.code === null && this.#fallback !== undefined) return this.#fallback(stream, request.metadata);
    if (refusal !== null) {
      if (refusal.code !== null) served?.counts.refuse(refusal.code);
      stream.respondOnly(refusal.headers);
      return;
    }
    if (served === null) return;
    // Canceled calls count until their handlers finish. Otherwise a client could exceed any limit by canceling calls quickly.
    const error = this.#calls < 2 * this.host.maxConcurrentStreams ? this.#admit(request) : this.host.overloadError;
    if (error !== null) {
      served.counts.refuse(error.code);
      stream.respondOnly(errorHeaders(error));
      return;
    }
    this.#calls += 1;
    this.host.calls += 1;
    if (served.method.kind === "unary") {
      stream.listener = new UnaryCall(stream, this, request, served.method, served.counts);
      return;
    }
    const call = new OpenStream(stream, this, request, served.method, served.counts);
    stream.listener = call;
    this.host.streams.add(call);
    call.start();
  }

  responseHeaders(request: GrpcRequest): PreparedHeaders {
    return request.wantsLeaderHint && this.host.isLeader() ? LEADER_HEADERS : RESPONSE_HEADERS;
  }

  #admit(request: GrpcRequest): GrpcError | null {
    const refusal = this.host.refusal();
    if (refusal !== null || request.headerBytes === 0) return refusal;
    return this.host.budget.tryTake(request.headerBytes);
  }

  callEnded(request: GrpcRequest): void {
    this.#calls -= 1;
    this.host.calls -= 1;
    if (request.headerBytes > 0) this.host.budget.giveBack(request.headerBytes);
  }

  closed(): void {
    this.#onClosed();
  }
}
