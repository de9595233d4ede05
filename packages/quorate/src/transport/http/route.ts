/** The interface between HTTP/1.1 handlers and the router. */
import type { Readable } from "node:stream";
import type { CallContext, ErrorMapper } from "../context.js";

export interface HttpRequest {
  readonly query: URLSearchParams;
  /** Resolves with the body as text, or with null if it exceeds `maxBytes`. Only for POST routes. */
  readBody(maxBytes: number): Promise<string | null>;
}

/** Writes a body in chunks, and resolves when it is complete. `signal` is aborted when the client disconnects. */
export type StreamedBody = (write: (chunk: string) => void, signal: AbortSignal) => Promise<void>;

export interface HttpResponse {
  readonly status: number;
  /** The content type. */
  readonly type: string;
  /** A `Readable` is read as fast as the client accepts it, and destroyed if the client disconnects. */
  readonly body: string | Uint8Array | StreamedBody | Readable;
  /** Additional headers, with lowercase names. */
  readonly headers?: Readonly<Record<string, string>>;
}

/** A thrown GrpcError becomes a text response with the corresponding HTTP status. Any other error closes the connection. */
export type HttpHandler = (request: HttpRequest, context: CallContext) => HttpResponse | Promise<HttpResponse>;

export interface HttpRoute {
  readonly kind: "http";
  readonly method: "GET" | "POST";
  /** Matched exactly. */
  readonly path: string;
  readonly handle: HttpHandler;
  readonly mapError?: ErrorMapper;
  /** The body of the 405 response to another method. Default: "Method Not Allowed". */
  readonly wrongMethodText?: (method: string) => string;
}

export function textResponse(status: number, line: string): HttpResponse {
  return { status, type: "text/plain; charset=utf-8", body: `${line}\n` };
}

export function jsonResponse(status: number, value: unknown): HttpResponse {
  return { status, type: "application/json", body: JSON.stringify(value) };
}
