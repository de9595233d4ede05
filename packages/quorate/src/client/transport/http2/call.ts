/**
 * A gRPC call on an HTTP/2 connection.
 *
 * Sources: "gRPC over HTTP2" (request headers, trailers, status) and "HTTP to gRPC Status Code Mapping".
 */
import { type ClientHttp2Stream, constants, type IncomingHttpHeaders } from "node:http2";
import { CallCode, CallError, type ClientStream, HttpError, RefusedCall, type StreamListener } from "../channel.js";
import { describeConnectionError } from "./connection-errors.js";
import { frame, MessageDeframer } from "./frames.js";
import type { Uploads } from "./uploads.js";

const HEADERS = {
  ":method": "POST",
  "content-type": "application/grpc",
  te: "trailers",
  "user-agent": "quorate",
} as const;
/** With this header, a member that knows no leader rejects the call at once, before it executes anything. */
const NEEDS_LEADER = { ...HEADERS, hasleader: "true" } as const;

/** Any other status maps to UNKNOWN. */
const CODE_OF_HTTP_STATUS: Readonly<Record<number, number>> = {
  400: CallCode.INTERNAL,
  401: CallCode.UNAUTHENTICATED,
  403: CallCode.PERMISSION_DENIED,
  404: CallCode.UNIMPLEMENTED,
  429: CallCode.UNAVAILABLE,
  502: CallCode.UNAVAILABLE,
  503: CallCode.UNAVAILABLE,
  504: CallCode.UNAVAILABLE,
};

export function requestHeaders(path: string, needsLeader: boolean, token?: string): Readonly<Record<string, string>> {
  const common = needsLeader ? NEEDS_LEADER : HEADERS;
  return token === undefined ? { ...common, ":path": path } : { ...common, ":path": path, token };
}

export interface Http2Call extends ClientStream {
  /** Sends a message, and half-closes the call. */
  sendLast(message: Uint8Array): void;
}

/** What a call needs from its connection. */
export interface CallHost {
  /** Something arrived from the server. */
  onActivity(): void;
  readonly uploads: Uploads;
  /** The connection was ended by an error. Node.js then copies the error code of the GOAWAY frame to every open stream. */
  readonly isBroken: boolean;
  /** Whether the last successful unary call was served by the leader. Only Quorate servers say so. */
  isLeader: boolean;
}

export class GrpcCall {
  readonly #stream: ClientHttp2Stream;
  readonly #host: CallHost;
  readonly #listener: StreamListener;
  readonly #deframer = new MessageDeframer();
  #headers: IncomingHttpHeaders | null = null;
  #trailers: IncomingHttpHeaders | null = null;
  #failure: Error | null = null;
  #isOver = false;
  /** True while the client can still send messages, as on a watch or keep-alive stream. Such a call never finishes by itself. */
  isLongLived = true;

  constructor(stream: ClientHttp2Stream, host: CallHost, listener: StreamListener) {
    this.#stream = stream;
    this.#host = host;
    this.#listener = listener;
    stream.on("response", (headers) => this.#responded(headers));
    stream.on("trailers", (trailers: IncomingHttpHeaders) => {
      this.#trailers = trailers;
    });
    stream.on("data", (chunk: Buffer) => this.#received(chunk));
    stream.on("error", (error: Error) => {
      this.#failure ??= error;
    });
    // If the server ends its side of a bidirectional stream without resetting it, "close" never follows.
    stream.on("end", () => {
      if (this.#headers !== null && !stream.writableFinished) this.end(this.#result());
    });
    stream.on("close", () => {
      if (!this.#isOver) this.end(this.#result());
    });
  }

  send(message: Uint8Array): void {
    if (!this.#stream.destroyed && !this.#stream.writableEnded) this.#stream.write(frame(message));
  }

  sendLast(message: Uint8Array, isOrdered: boolean): void {
    this.isLongLived = false;
    this.#host.uploads.send(this.#stream, frame(message), isOrdered, () => this.#listener.heard?.());
  }

  /** Ends the call and notifies the listener. A null error means status OK. */
  end(error: CallError | null): void {
    if (this.#isOver) return;
    this.cancel();
    this.#listener.ended(error);
  }

  /** Ends the call without telling the listener. */
  cancel(): void {
    this.#isOver = true;
    this.#host.uploads.cancel(this.#stream);
    if (this.#stream.destroyed) return;
    this.#stream.close(constants.NGHTTP2_CANCEL);
    // A paused stream with unread data would never close.
    this.#stream.resume();
  }

  #responded(headers: IncomingHttpHeaders): void {
    this.#host.onActivity();
    this.#headers = headers;
    if (headers["grpc-status"] !== undefined) return;
    if (!this.isLongLived) this.#host.isLeader = headers["quorate-leader"] !== undefined;
    const status = Number(headers[":status"]);
    // The body is an error page, which must not be parsed as gRPC messages.
    if (status !== 200 || headers["content-type"]?.startsWith("application/grpc") !== true) this.end(httpError(status));
  }

  #received(chunk: Buffer): void {
    this.#host.onActivity();
    if (this.#isOver) return;
    this.#listener.heard?.();
    try {
      this.#deframer.push(chunk, (message) => {
        if (!this.#isOver) this.#listener.message(message);
      });
    } catch (error) {
      const malformed = new CallError(CallCode.INTERNAL, `the response is malformed: ${(error as Error).message}`);
      this.end(error instanceof CallError ? error : malformed);
    }
  }

  /** The call's error, or null if it ended with status OK. */
  #result(): CallError | null {
    const { "grpc-status": code, "grpc-message": text = "" } = this.#trailers ?? this.#headers ?? {};
    if (code !== undefined && code !== "0") return new RefusedCall(Number(code), decodeText(String(text)));
    if (this.#deframer.isMidMessage) return new CallError(CallCode.UNAVAILABLE, "the response was truncated");
    if (code === "0") return null;
    // etcd with TLS ends its streams like this when it shuts down, and so do proxies.
    if (this.#headers !== null && this.#failure === null)
      return new CallError(CallCode.UNAVAILABLE, "the response ended without a gRPC status");
    return new CallError(CallCode.UNAVAILABLE, describeConnectionError(this.#failure), !this.#wasNeverProcessed());
  }

  /** A stream without an ID was never sent, and a refused stream was not processed (RFC 9113, 8.7). */
  #wasNeverProcessed(): boolean {
    if (this.#stream.id === undefined) return true;
    return this.#stream.rstCode === constants.NGHTTP2_REFUSED_STREAM && this.#headers === null && !this.#host.isBroken;
  }
}

function httpError(status: number): HttpError {
  return new HttpError(CODE_OF_HTTP_STATUS[status] ?? CallCode.UNKNOWN, describeHttpStatus(status), status);
}

function describeHttpStatus(status: number): string {
  if (status === 413)
    return "the request is too large for a proxy in front of the server (HTTP status 413): send less, or raise the proxy's limit, such as client_max_body_size in nginx";
  if (status === 429 || status >= 500) return `HTTP status ${status}; is there a proxy in front of the server?`;
  return `does not speak gRPC (HTTP status ${status}); is it the client port?`;
}

/** Decodes `%XX`. Text that can't be decoded stays as it is. */
function decodeText(encoded: string): string {
  try {
    return decodeURIComponent(encoded);
  } catch {
    return encoded;
  }
}
