/** Dispatches HTTP/1.1 requests to routes by path and method, and writes their responses. */
import type { IncomingMessage, RequestListener, ServerResponse } from "node:http";
import { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { callerOf } from "../caller.js";
import { type CallContext, type Caller, mappedError } from "../context.js";
import { GrpcCode, GrpcError } from "../grpc/status.js";
import { type HttpResponse, type HttpRoute, httpStatusOf, readText, textResponse } from "./route.js";

const NOT_FOUND = textResponse(404, "404 page not found");
/**
 * As in etcd, OPTIONS succeeds for every path, because HAProxy's health checks use it by default. Without CORS headers, the
 * response grants a web page nothing.
 */
const OPTIONS_RESPONSE = { ...textResponse(200, ""), body: "" };

/**
 * `fallback` may replace the 404 response for a path that has no route. `trusted` is the caller of every request, for a socket that
 * only trusted processes can open.
 */
export function httpRouter(
  routes: readonly HttpRoute[],
  fallback: (path: string) => HttpResponse | null,
  trusted?: Caller,
): RequestListener {
  const byPath = Map.groupBy(routes, ({ path }) => path);

  const dispatch = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    const { pathname, query } = targetOf(request.url ?? "/");
    const candidates = byPath.get(pathname) ?? [];
    const route = candidates.find(
      ({ method, servesHead }) => method === request.method || (servesHead === true && request.method === "HEAD"),
    );
    // A request that is never read to its end would hit the request timeout.
    if (route?.method !== "POST") request.resume();
    if (route !== undefined) return serve(route, trusted ?? callerOf("http", request.socket), query, request, response);
    if (request.method === "OPTIONS") return send(response, OPTIONS_RESPONSE);
    const [other] = candidates;
    if (other === undefined) return send(response, fallback(pathname) ?? NOT_FOUND);
    response.setHeader("allow", candidates.map(({ method }) => method).join(", "));
    return send(response, textResponse(405, other.wrongMethodText?.(request.method ?? "") ?? "Method Not Allowed"));
  };
  return (request, response) => {
    dispatch(request, response).catch(() => response.destroy());
  };
}

async function serve(
  route: HttpRoute,
  caller: Caller,
  query: URLSearchParams,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const context: CallContext = { path: route.path, caller, metadata: request.headers, timeoutMs: null };
  try {
    const handled = await route.handle({ query, readBody: (maxBytes) => readBody(request, maxBytes) }, context);
    const result = "takeOver" in handled ? await handled.takeOver(request, response) : handled;
    if (result !== null) await send(response, result);
  } catch (thrown) {
    const error = mappedError(route, thrown, context);
    if (!(error instanceof GrpcError) || response.headersSent) throw error;
    await send(response, textResponse(httpStatusOf(error), error.message));
  } finally {
    request.resume();
  }
}

/** A request through a proxy has a full URL as its target. A path may start with `//`, which must not be parsed as a host. */
function targetOf(target: string): { readonly pathname: string; readonly query: URLSearchParams } {
  if (!target.startsWith("/") && URL.canParse(target)) {
    const { pathname, searchParams } = new URL(target);
    return { pathname, query: searchParams };
  }
  const [, pathname = "", query = ""] = /^([^?#]*)(?:\?([^#]*))?/s.exec(target) ?? [];
  return { pathname, query: new URLSearchParams(query) };
}

async function readBody(request: IncomingMessage, maxBytes: number): Promise<string | null> {
  try {
    return await readText(request, maxBytes);
  } catch {
    // Not a bug in the handler, so it must not be logged as one.
    throw new GrpcError(GrpcCode.CANCELLED, "the client disconnected before the request was complete");
  }
}

async function send(response: ServerResponse, { status, type, body, headers: extra }: HttpResponse): Promise<void> {
  const headers = { ...extra, "content-type": type, "x-content-type-options": "nosniff" };
  if (body instanceof Readable) {
    response.writeHead(status, headers);
    // After a failure, the client sees a truncated response. If it has already disconnected, `pipeline` leaves the body open.
    return pipeline(body, response).catch(() => void body.destroy());
  }
  if (typeof body !== "function") {
    response.writeHead(status, { ...headers, "content-length": Buffer.byteLength(body) });
    response.end(body);
    return;
  }
  const disconnected = new AbortController();
  response.on("close", () => disconnected.abort());
  response.writeHead(status, headers);
  const write = (chunk: string): void => {
    if (!response.writableEnded && !response.destroyed) response.write(chunk);
  };
  await body(write, disconnected.signal);
  response.end();
}
