/**
 * The interface between the services and whatever carries their calls: `(path, metadata, request bytes) → reply bytes`, and
 * streams. It does not depend on HTTP, so other transports can use the same services.
 */
import type { CallContext, ErrorMapper } from "../context.js";
import type { Reply } from "./frame.js";

/** Responds to one message with one message. A thrown GrpcError becomes the call's status. */
export type UnaryHandler = (request: Uint8Array, context: CallContext) => Reply | Promise<Reply>;

/** What a streaming method can do with its call. After `end`, `fail` or `ended`, nothing has any effect. */
export interface StreamCall {
  readonly context: CallContext;
  /**
   * Sends one message. Returns false if the send buffer is full: stop sending until `drained` is called. If more than
   * `maxStreamBufferBytes` are already buffered, the call is reset.
   */
  send(message: Reply): boolean;
  /** Ends the call with status OK. */
  end(): void;
  /** Ends the call as if the handler had thrown `error`. */
  fail(error: unknown): void;
  /** Stops and restarts the client's messages. */
  pause(): void;
  resume(): void;
}

/** The events of a streaming call. */
export interface StreamListener {
  message(request: Uint8Array): void;
  /** The client sends nothing more. */
  halfClosed(): void;
  /** `send` may continue. */
  drained(): void;
  /** The call is over, whoever ended it. Called exactly once, last. */
  ended(): void;
}

export type StreamHandler = (call: StreamCall) => StreamListener;

export interface UnaryMethod {
  readonly kind: "unary";
  readonly handle: UnaryHandler;
  readonly mapError?: ErrorMapper;
}

export interface StreamMethod {
  readonly kind: "stream";
  readonly open: StreamHandler;
  /** The client sends more than one message. */
  readonly clientStreams?: true;
  readonly mapError?: ErrorMapper;
}

export type Method = UnaryMethod | StreamMethod;

/** Methods by path. */
export type Routes = ReadonlyMap<string, Method>;
