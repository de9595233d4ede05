/**
 * The plain HTTP side of the client port: health, /version and /metrics in etcd 3.6's formats, for load balancers, Prometheus,
 * Patroni and curl; and the members, for `quorate member`.
 */
import type { IncomingMessage, RequestListener, ServerResponse } from "node:http";
import type { Backend } from "../../api/backend.js";
import { API_VERSION } from "../../api/maintenance/routes.js";
import type { HttpAnswer, Page } from "../../transport/http/page.js";
import { isMembersPath } from "./members/paths.js";

const TEXT = "text/plain; charset=utf-8";
const NOT_FOUND: HttpAnswer = { status: 404, type: TEXT, body: "404 page not found\n" };
const WRONG_METHOD: HttpAnswer = { status: 405, type: TEXT, body: "Method Not Allowed\n" };
const VERSIONS = JSON.stringify({ etcdserver: API_VERSION, etcdcluster: API_VERSION, storage: API_VERSION });

/** `missing` answers for pages of etcd that this server does not have. */
export function plainHttp(
  backendNow: () => Backend,
  more: readonly (readonly [string, Page])[],
  missing: (path: string) => HttpAnswer | null,
): RequestListener {
  const pages = new Map<string, Page>([["/version", version], ...more]);
  return (request, response) => {
    answer(backendNow, pages, missing, request, response).catch(() => response.destroy());
  };
}

async function version(): Promise<HttpAnswer> {
  return { status: 200, type: "application/json", body: VERSIONS };
}

async function answer(
  backendNow: () => Backend,
  pages: ReadonlyMap<string, Page>,
  missing: (path: string) => HttpAnswer | null,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const { pathname, query } = targetOf(request.url ?? "/");
  if (isMembersPath(pathname)) {
    const { answerMembers } = await import("./members/endpoint.js");
    return answerMembers(backendNow, pathname, request, response);
  }
  request.resume();
  const page = pages.get(pathname);
  if (page === undefined) return send(response, missing(pathname) ?? NOT_FOUND);
  if (request.method !== "GET") {
    response.setHeader("allow", "GET");
    return send(response, WRONG_METHOD);
  }
  send(response, await page(query));
}

/** Clients send a full URL to a proxy. A path may begin with `//`, which does not begin a host here. */
function targetOf(target: string): { readonly pathname: string; readonly query: URLSearchParams } {
  if (!target.startsWith("/") && URL.canParse(target)) {
    const { pathname, searchParams } = new URL(target);
    return { pathname, query: searchParams };
  }
  const [, pathname = "", query = ""] = /^([^?#]*)(?:\?([^#]*))?/s.exec(target) ?? [];
  return { pathname, query: new URLSearchParams(query) };
}

function send(response: ServerResponse, { status, type, body }: HttpAnswer): void {
  response.writeHead(status, {
    "content-type": type,
    "content-length": Buffer.byteLength(body),
    "x-content-type-options": "nosniff",
  });
  response.end(body);
}
