/**
 * The HTTP routes on the local socket of an embedded member: those of the client port, and the console. Only the owner of the data
 * directory can open that socket, so its callers are trusted like the application itself.
 */
import type { Server } from "node:http";
import { IN_PROCESS } from "../transport/context.js";
import { createServer } from "../transport/http/node-http.js";
import { type HttpRoute, jsonResponse } from "../transport/http/route.js";
import { httpRouter } from "../transport/http/router.js";
import { READINESS_PATH } from "./http/local-protocol.js";

export function createLocalHttp(routes: readonly HttpRoute[], notReadyReason: () => string | null): Server {
  const readiness: HttpRoute = {
    kind: "http",
    method: "GET",
    path: READINESS_PATH,
    handle: () => jsonResponse(200, { reason: notReadyReason() }),
  };
  return createServer(httpRouter([readiness, ...routes], () => null, IN_PROCESS));
}
