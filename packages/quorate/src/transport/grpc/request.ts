/**
 * The context of a call, parsed from its request headers. Requests on one connection with identical headers share one instance.
 */

import type { CallContext, Caller, Metadata } from "../context.js";
import type { PreparedHeaders, RequestHeaders } from "../index.js";
import type { CallCounts } from "./call-counts.js";
import { ACCEPT_ENCODING, refusalOfEncoding } from "./compression.js";
import { errorHeaders, WRONG_CONTENT_TYPE, WRONG_METHOD } from "./headers.js";
import type { ServedMethod } from "./server.js";
import { GrpcCode, GrpcError, parseGrpcTimeout } from "./status.js";

/** Larger headers count as part of an unfinished request for as long as the call is open. */
const FREE_HEADER_BYTES = 4096;

export class GrpcRequest implements CallContext {
  readonly path: string;
  readonly caller: Caller;
  readonly timeoutMs: number | null;
  /** The encoding of compressed messages, as named by the client. */
  readonly encoding: string | undefined;
  /** How much its headers use of the budget for unfinished requests. */
  readonly headerBytes: number;
  /** The caller is Quorate's own client. */
  readonly wantsLeaderHint: boolean;
  /** Null: no such method. */
  readonly served: ServedMethod | null;
  /** The response to a request that can never be served. `code` is null if the request is not gRPC. */
  readonly refusal: { readonly code: number | null; readonly headers: PreparedHeaders } | null;
  readonly #headers: RequestHeaders;
  readonly #methods: ReadonlyMap<string, ServedMethod>;
  #metadata: Metadata | null = null;

  constructor(
    headers: RequestHeaders,
    caller: Caller,
    methods: ReadonlyMap<string, ServedMethod>,
    services: ReadonlySet<string>,
  ) {
    this.#headers = headers;
    this.#methods = methods;
    this.headerBytes = headers.bytes > FREE_HEADER_BYTES ? headers.bytes : 0;
    this.path = headers.path;
    this.caller = caller;
    this.served = methods.get(headers.path) ?? null;
    this.wantsLeaderHint = headers.get("user-agent") === "quorate";
    this.encoding = headers.get("grpc-encoding") ?? undefined;
    const timeout = headers.get("grpc-timeout");
    this.timeoutMs = timeout === null ? null : parseGrpcTimeout(timeout);
    this.refusal = this.#refusal(services, timeout !== null);
  }

  get metadata(): Metadata {
    this.#metadata ??= gather(this.#headers);
    return this.#metadata;
  }

  countsOf(path: string): CallCounts | undefined {
    return this.#methods.get(path)?.counts;
  }

  #refusal(services: ReadonlySet<string>, hasTimeout: boolean): GrpcRequest["refusal"] {
    if (this.#headers.method !== "POST") return { code: null, headers: WRONG_METHOD };
    if (!isGrpc(this.#headers.get("content-type"))) return { code: null, headers: WRONG_CONTENT_TYPE };
    if (this.served === null) return refusing(unknownMethod(this.path, services));
    const badEncoding = refusalOfEncoding(this.encoding);
    if (badEncoding !== null) return { code: badEncoding.code, headers: errorHeaders(badEncoding, [ACCEPT_ENCODING]) };
    return hasTimeout && this.timeoutMs === null ? refusing(BAD_TIMEOUT) : null;
  }
}

const BAD_TIMEOUT = new GrpcError(
  GrpcCode.INTERNAL,
  "malformed grpc-timeout: expected at most eight digits followed by one of H, M, S, m, u, n",
);

function refusing(error: GrpcError): GrpcRequest["refusal"] {
  return { code: error.code, headers: errorHeaders(error) };
}

function gather({ fields }: RequestHeaders): Metadata {
  const metadata: Record<string, string | string[]> = Object.create(null) as Record<string, string | string[]>;
  for (const { name, value } of fields) {
    const before = metadata[name];
    if (before === undefined) metadata[name] = value;
    else if (typeof before === "string") metadata[name] = [before, value];
    else before.push(value);
  }
  return metadata;
}

function unknownMethod(path: string, services: ReadonlySet<string>): GrpcError {
  const slash = path.lastIndexOf("/");
  if (!path.startsWith("/") || slash < 1) {
    return new GrpcError(GrpcCode.UNIMPLEMENTED, `malformed method name: ${JSON.stringify(path.slice(0, 200))}`);
  }
  const service = serviceOf(path).slice(0, 200);
  const method = path.slice(slash + 1, slash + 201);
  return new GrpcError(
    GrpcCode.UNIMPLEMENTED,
    services.has(service) ? `unknown method ${method} for service ${service}` : `unknown service ${service}`,
  );
}

export function serviceOf(path: string): string {
  return path.slice(1, path.lastIndexOf("/"));
}

/** "application/grpc", "application/grpc+proto", "application/grpc;charset=utf-8", but not "application/grpc-web". */
export function isGrpc(contentType: string | null): boolean {
  if (contentType === null || !contentType.startsWith("application/grpc")) return false;
  const next = contentType[16];
  return next === undefined || next === "+" || next === ";";
}
