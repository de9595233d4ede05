/**
 * The interface between the services and whatever carries their calls: `(path, metadata, request bytes) → reply bytes`, and
 * streams. It does not depend on HTTP, so other transports can use the same services.
 */
import type { Reply } from "./frame.js";
import type { GrpcError } from "./status.js";

/** The metadata of a call. Names are in lower case. */
export type Metadata = Readonly<Record<string, string | readonly string[] | undefined>>;

export interface CallContext {
  /** "/package.Service/Method" */
  readonly path: string;
  readonly metadata: Metadata;
  /** How long the client still waits, counted from the arrival of the call. Null: for ever. */
  readonly timeoutMs: number | null;
}

/** Answers one message with one message. A thrown GrpcError becomes the call's status. */
export type UnaryHandler = (request: Uint8Array, context: CallContext) => Reply | Promise<Reply>;

/** What a streaming method can do with its call. After `end`, `fail` or `ended`, nothing has any effect. */
export interface StreamCall {
  readonly context: CallContext;
  /**
   * Sends one message. False: much is waiting for the client; continue when `drained` is called. A client that does not read is
   * disconnected at the next message after `maxStreamBufferBytes` are waiting.
   */
  send(message: Reply): boolean;
  /** Ends the call with status OK. */
  end(): void;
  fail(error: GrpcError): void;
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

export type Method =
  | { readonly kind: "unary"; readonly handle: UnaryHandler }
  /** `clientStreams`: the client sends more than one message. */
  | { readonly kind: "stream"; readonly open: StreamHandler; readonly clientStreams?: true };

/** Methods by path. */
export type Routes = ReadonlyMap<string, Method>;

/** The first value of a name, even if there are several. */
export function metadataValue(metadata: Metadata, name: string): string | undefined {
  const value = metadata[name];
  return typeof value === "string" || value === undefined ? value : value[0];
}
