/**
 * A gRPC server: it takes sockets that speak HTTP/2, and calls the methods in `routes`. The HTTP/2 layer limits the resources of
 * connections, and this layer limits those of calls.
 *
 * Source: "gRPC over HTTP2" (requests, responses, requests that are not gRPC).
 */
import type { Duplex } from "node:stream";
import { whenCaWithdrawn } from "@quorate/raft/internal";
import { callerOf } from "../caller.js";
import type { Caller } from "../context.js";
import { Connection } from "../index.js";
import { type CallCounts, countsOf } from "./call-counts.js";
import { CallDeadlines } from "./deadlines.js";
import { ReceiveBudget } from "./frame.js";
import { type GrpcRequest, serviceOf } from "./request.js";
import type { Method, Routes } from "./router.js";
import { type CallHost, type Fallback, Session } from "./session.js";
import { GrpcCode, GrpcError } from "./status.js";
import { UnreadResponses } from "./unread.js";

export interface GrpcLimits {
  /** The maximum size of a request message. Default 2 MiB, as in etcd: 1.5 MiB for the request and 512 KiB of overhead. */
  readonly maxReceiveBytes: number;
  /** Open calls on one connection. Default 4,096. */
  readonly maxConcurrentStreams: number;
  /** Open calls on all connections. More fail with ResourceExhausted. Default 65,536. */
  readonly maxCalls: number;
  /** Bytes in unfinished messages on all connections. Default 256 MiB. */
  readonly maxUnfinishedBytes: number;
  /** Bytes that may wait for the client of one streaming call. Beyond this, the call is reset. Default 16 MiB. */
  readonly maxStreamBufferBytes: number;
  /**
   * Bytes of unread unary responses on all connections. Beyond this, the call that has waited longest is reset. Default 1 GiB.
   */
  readonly maxUnreadBytes: number;
  /** How long a client may be idle before it is pinged, and how long it then has to respond. Default 60,000 and 20,000. */
  readonly idleMs: number;
  readonly pingTimeoutMs: number;
}

export const DEFAULT_GRPC_LIMITS: GrpcLimits = {
  maxReceiveBytes: 1.5 * 1024 * 1024 + 512 * 1024,
  maxConcurrentStreams: 4096,
  maxCalls: 65_536,
  maxUnfinishedBytes: 256 * 1024 * 1024,
  maxStreamBufferBytes: 16 * 1024 * 1024,
  maxUnreadBytes: 1024 * 1024 * 1024,
  idleMs: 60_000,
  pingTimeoutMs: 20_000,
};

export interface GrpcServerOptions {
  readonly routes: Routes;
  readonly limits?: Partial<GrpcLimits>;
  /** The status for open streams, and for new calls, when the server stops. */
  readonly stopError?: GrpcError;
  /** The status for calls beyond `maxCalls`, or beyond the limit of their connection. */
  readonly overloadError?: GrpcError;
  /** Whether responses should tell Quorate's own client to send its writes here. */
  readonly isLeader?: () => boolean;
  /** The caller on every connection, for a socket that only trusted processes can open. */
  readonly caller?: Caller;
}

/** The flow-control windows. The connection's window lets several requests of the maximum size be in flight. */
const CONNECTION_WINDOW_BYTES = 16 * 1024 * 1024;
const STREAM_WINDOW_BYTES = 1024 * 1024;

/** A method with its counters. */
export interface ServedMethod {
  readonly method: Method;
  readonly counts: CallCounts;
}

export class GrpcServer {
  /** By path. */
  readonly methods: ReadonlyMap<string, ServedMethod>;
  /** The limits and budgets, which the JSON gateway shares. */
  readonly host: CallHost;
  readonly #limits: GrpcLimits;
  readonly #stopError: GrpcError;
  readonly #connections = new Set<Connection<GrpcRequest>>();
  readonly #caller: Caller | undefined;
  #isStopping = false;
  #onLastClosed: (() => void) | null = null;

  constructor(options: GrpcServerOptions) {
    this.methods = new Map([...options.routes].map(([path, method]) => [path, { method, counts: countsOf(method) }]));
    this.#caller = options.caller;
    this.#limits = { ...DEFAULT_GRPC_LIMITS, ...options.limits };
    this.#stopError = options.stopError ?? new GrpcError(GrpcCode.UNAVAILABLE, "the server is stopping");
    this.host = {
      methods: this.methods,
      services: new Set(Array.from(options.routes.keys(), serviceOf)),
      maxReceiveBytes: this.#limits.maxReceiveBytes,
      maxStreamBufferBytes: this.#limits.maxStreamBufferBytes,
      maxConcurrentStreams: this.#limits.maxConcurrentStreams,
      budget: new ReceiveBudget(this.#limits.maxUnfinishedBytes),
      unread: new UnreadResponses(this.#limits.maxUnreadBytes),
      deadlines: new CallDeadlines(),
      streams: new Set(),
      calls: 0,
      overloadError: options.overloadError ?? new GrpcError(GrpcCode.RESOURCE_EXHAUSTED, "too many requests"),
      isLeader: options.isLeader ?? (() => false),
      refusal: () => this.#refusal(),
    };
  }

  /** Open calls, and cancelled ones that the server still works on. */
  get calls(): number {
    return this.host.calls;
  }

  /** Takes over a socket that speaks HTTP/2 from its first byte (which may have been unshifted). */
  adopt(socket: Duplex, fallback?: Fallback): void {
    const onClosed = (): void => {
      this.#connections.delete(connection);
      if (this.#connections.size === 0) this.#onLastClosed?.();
    };
    const session = new Session(this.host, this.#caller ?? callerOf("grpc", socket), onClosed, fallback);
    const connection = new Connection(socket, session, {
      maxConcurrentStreams: this.#limits.maxConcurrentStreams,
      streamWindowBytes: STREAM_WINDOW_BYTES,
      connectionWindowBytes: CONNECTION_WINDOW_BYTES,
      idleMs: this.#limits.idleMs,
      pingTimeoutMs: this.#limits.pingTimeoutMs,
    });
    this.#connections.add(connection);
    if (this.#isStopping) connection.leave();
    else whenCaWithdrawn(socket, () => connection.leave());
  }

  /** Ends streaming calls, gives unary ones `graceMs` to finish, and then closes the rest. */
  async stop(graceMs: number): Promise<void> {
    this.#isStopping = true;
    for (const stream of this.host.streams) stream.fail(this.#stopError);
    if (this.#connections.size === 0) return;
    const closed = new Promise<void>((resolve) => {
      this.#onLastClosed = resolve;
    });
    for (const connection of this.#connections) connection.leave();
    const timer = setTimeout(() => {
      for (const connection of this.#connections) connection.destroy();
    }, graceMs);
    await closed;
    clearTimeout(timer);
  }

  #refusal(): GrpcError | null {
    if (this.#isStopping) return this.#stopError;
    return this.host.calls >= this.#limits.maxCalls ? this.host.overloadError : null;
  }
}
