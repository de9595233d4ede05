/** The interface between HTTP/1.1 handlers and the router. */
import type { IncomingMessage, ServerResponse } from "node:http";
import type { Readable } from "node:stream";
import type { CallContext, ErrorMapper } from "../context.js";
import { GrpcCode, type GrpcError } from "../grpc/status.js";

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

/** Takes the place of a response, for a route that streams in both directions. */
export interface HttpTakeover {
  /** Resolves with null once it has written the response itself, or with a response for the router to send. */
  takeOver(request: IncomingMessage, response: ServerResponse): Promise<HttpResponse | null>;
}

export interface HttpRoute {
  readonly kind: "http";
  readonly method: "GET" | "POST" | "OPTIONS";
  /** A GET route that also responds to HEAD. */
  readonly servesHead?: true;
  /** Matched exactly. */
  readonly path: string;
  readonly handle: (request: HttpRequest, context: CallContext) => ReturnType<HttpHandler> | HttpTakeover;
  readonly mapError?: ErrorMapper;
  /** The body of the 405 response to another method. Default: "Method Not Allowed". */
  readonly wrongMethodText?: (method: string) => string;
}

/** HTTP statuses by gRPC code, as in google.rpc.Code. All other codes are 500. */
const HTTP_STATUSES: ReadonlyMap<number, number> = new Map([
  [GrpcCode.CANCELLED, 499],
  [GrpcCode.INVALID_ARGUMENT, 400],
  [GrpcCode.DEADLINE_EXCEEDED, 504],
  [GrpcCode.NOT_FOUND, 404],
  [GrpcCode.ALREADY_EXISTS, 409],
  [GrpcCode.PERMISSION_DENIED, 403],
  [GrpcCode.RESOURCE_EXHAUSTED, 429],
  [GrpcCode.FAILED_PRECONDITION, 400],
  [GrpcCode.ABORTED, 409],
  [GrpcCode.OUT_OF_RANGE, 400],
  [GrpcCode.UNIMPLEMENTED, 501],
  [GrpcCode.UNAVAILABLE, 503],
  [GrpcCode.UNAUTHENTICATED, 401],
]);

export function httpStatusOf({ code }: GrpcError): number {
  return HTTP_STATUSES.get(code) ?? 500;
}

export function textResponse(status: number, line: string): HttpResponse {
  return { status, type: "text/plain; charset=utf-8", body: `${line}\n` };
}

export function jsonResponse(status: number, value: unknown): HttpResponse {
  return { status, type: "application/json", body: JSON.stringify(value) };
}

/** Resolves with the body of a request or response, or with null if it exceeds `maxBytes`. */
export async function readText(message: IncomingMessage, maxBytes: number): Promise<string | null> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of message as AsyncIterable<Buffer>) {
    bytes += chunk.length;
    if (bytes > maxBytes) return null;
    chunks.push(chunk);
  }
  return Buffer.concat(chunks).toString("utf8");
}
