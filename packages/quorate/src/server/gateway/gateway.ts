/**
 * etcd's JSON gateway: an HTTP route for each gRPC method. A route only translates. It calls the method as the pipeline has
 * registered it, so all interceptors apply as they do to gRPC clients.
 */
import type { IncomingMessage, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { MEMBER_STARTING, SERVER_STOPPED } from "../../api/errors.js";
import type { Endpoint, HttpEndpoint } from "../../api/index.js";
import { settlesWithin } from "../../api/settles-within.js";
import type { CallContext } from "../../transport/context.js";
import type { CallHost } from "../../transport/grpc/session.js";
import { GrpcCode, GrpcError } from "../../transport/grpc/status.js";
import { type HttpResponse, textResponse } from "../../transport/http/route.js";
import { GatewayCall, type Target } from "./call.js";
import { callContext } from "./context.js";
import { errorResponse } from "./errors.js";
import { type OriginCheck, originCheck } from "./guard.js";
import type { GatewayOptions } from "./options.js";
import { PATHS, PREFIXES } from "./paths.js";

/** How long a request waits for a starting member. */
const START_WAIT_MS = 5000;
/** As with gRPC, larger headers count as part of an unfinished request for as long as the call is open. */
const FREE_HEADER_BYTES = 4096;

const NOT_FOUND = errorResponse(new GrpcError(GrpcCode.NOT_FOUND, "Not Found"));
const DISABLED = errorResponse(new GrpcError(GrpcCode.NOT_FOUND, "the JSON gateway is disabled on this server: use gRPC"));

export class Gateway {
  readonly #options: GatewayOptions | null;
  readonly #checkOrigin: OriginCheck;
  readonly #host: CallHost;
  /** A connection has several calls if its client pipelines requests. */
  readonly #calls = new Map<Socket, Set<GatewayCall>>();
  /** Null once the member is ready. */
  #ready: Promise<void> | null;
  #isStopping = false;

  /**
   * No method is called before `ready` resolves. Until the member has replayed its log, it has old data and old permissions.
   */
  constructor(options: boolean | GatewayOptions, host: CallHost, ready: Promise<void>) {
    this.#options = typeof options === "object" ? options : options ? {} : null;
    this.#checkOrigin = originCheck(this.#options ?? {});
    this.#host = host;
    this.#ready = ready.then(() => {
      this.#ready = null;
    });
  }

  /** `endpoints`: as the pipeline serves them. */
  routes(endpoints: readonly Endpoint[]): HttpEndpoint[] {
    if (this.#options === null) return [];
    const hasPreflight = (this.#options.allowedOrigins ?? []).length > 0;
    return endpoints.flatMap((method) => {
      if (method.kind === "http") return [];
      const { descriptor, path: forwardsTo } = method;
      const post: HttpEndpoint["handle"] = (_request, context) => ({
        takeOver: (request, response) => this.#serve(request, response, { method, descriptor }, forwardsTo, context),
      });
      const preflight: HttpEndpoint["handle"] = (_request, context) => this.#preflight(context);
      const paths = PATHS[descriptor.parent.typeName]?.[descriptor.name] ?? [];
      return PREFIXES.flatMap((prefix) => paths.map((path) => prefix + path)).flatMap((path): HttpEndpoint[] => {
        const route = { kind: "http", path, forwardsTo, servesWhileStarting: true } as const;
        const posting = { ...route, method: "POST", handle: post } as const;
        return hasPreflight ? [posting, { ...route, method: "OPTIONS", handle: preflight }] : [posting];
      });
    });
  }

  /** The response for a path of the gateway that has no route, or null for any other path. */
  page(path: string): HttpResponse | null {
    if (!PREFIXES.some((prefix) => path.startsWith(`${prefix}/`))) return null;
    return this.#options === null ? DISABLED : NOT_FOUND;
  }

  /** Rejects new calls, ends the streams, and waits up to `graceMs` for the responses to be sent. */
  async stop(graceMs: number): Promise<void> {
    this.#isStopping = true;
    const calls = [...this.#calls.values()].flatMap((ofConnection) => [...ofConnection]);
    if (calls.length === 0) return;
    for (const call of calls) if (call.isInterruptible) call.fail(SERVER_STOPPED);
    await settlesWithin(Promise.all(calls.map((call) => call.finished)), graceMs);
  }

  #preflight({ metadata }: CallContext): HttpResponse {
    const cors = this.#checkOrigin(metadata);
    if (cors instanceof GrpcError) return errorResponse(cors);
    const headers = {
      ...cors,
      "access-control-allow-methods": "POST",
      "access-control-allow-headers": String(metadata["access-control-request-headers"] ?? ""),
      "access-control-max-age": "600",
    };
    return { ...textResponse(200, "ok"), headers };
  }

  /** Returns a response if the request is rejected before it becomes a call. */
  async #serve(
    request: IncomingMessage,
    response: ServerResponse,
    target: Target,
    path: string,
    outer: CallContext,
  ): Promise<HttpResponse | null> {
    const cors = this.#checkOrigin(outer.metadata);
    if (cors instanceof GrpcError) return errorResponse(cors);
    for (const [name, value] of Object.entries(cors)) response.setHeader(name, value);
    const context = callContext(path, outer);
    if (context instanceof GrpcError) return errorResponse(context);
    if (request.socket.destroyed) return null;

    const call = new GatewayCall(request, response, target, context, this.#host);
    const calls = this.#callsOf(request.socket);
    const headerBytes = chargedHeaderBytes(request);
    const refusal = this.#refusal(calls, response) ?? this.#host.budget.tryTake(headerBytes);
    if (refusal !== null) {
      call.fail(refusal);
      return null;
    }
    calls.add(call);
    this.#host.calls += 1;
    if (this.#ready !== null) await settlesWithin(Promise.race([this.#ready, call.finished]), START_WAIT_MS);
    if (this.#ready === null) call.start();
    else call.fail(MEMBER_STARTING);
    await call.finished;
    calls.delete(call);
    this.#host.calls -= 1;
    this.#host.budget.giveBack(headerBytes);
    return null;
  }

  #refusal(calls: ReadonlySet<GatewayCall>, response: ServerResponse): GrpcError | null {
    if (this.#isStopping) return SERVER_STOPPED;
    // The client port sets this header on the connections that it accepts beyond its limit, which are meant for health checks.
    const isBeyondLimit = response.getHeader("connection") === "close";
    return isBeyondLimit || calls.size >= this.#host.maxConcurrentStreams ? this.#host.overloadError : this.#host.refusal();
  }

  #callsOf(socket: Socket): Set<GatewayCall> {
    const known = this.#calls.get(socket);
    if (known !== undefined) return known;
    const calls = new Set<GatewayCall>();
    this.#calls.set(socket, calls);
    // Node reports a closed connection only to the response that is being written, not to those that are queued behind it.
    socket.once("close", () => {
      this.#calls.delete(socket);
      for (const call of calls) call.closed();
    });
    return calls;
  }
}

function chargedHeaderBytes({ rawHeaders, url = "" }: IncomingMessage): number {
  const bytes = rawHeaders.reduce((sum, text) => sum + text.length, url.length);
  return bytes > FREE_HEADER_BYTES ? bytes : 0;
}
