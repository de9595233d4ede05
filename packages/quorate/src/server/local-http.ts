/**
 * The HTTP routes on the local socket of an embedded member: those of the client port, and the console. Only the owner of the data
 * directory can open that socket, so its callers are trusted like the application itself.
 */
import type { Server } from "node:http";
import type { RaftNode } from "@quorate/raft";
import { IN_PROCESS } from "../transport/context.js";
import { createServer } from "../transport/http/node-http.js";
import { type HttpRoute, jsonResponse, textResponse } from "../transport/http/route.js";
import { httpRouter } from "../transport/http/router.js";
import { PURGE_PATH, READINESS_PATH } from "./http/local-protocol.js";

export function createLocalHttp(
  routes: readonly HttpRoute[],
  notReadyReason: () => string | null,
  node: () => Pick<RaftNode, "purge">,
): Server {
  const readiness: HttpRoute = {
    kind: "http",
    method: "GET",
    path: READINESS_PATH,
    handle: () => jsonResponse(200, { reason: notReadyReason() }),
  };
  const purge: HttpRoute = {
    kind: "http",
    method: "POST",
    path: PURGE_PATH,
    async handle({ query }) {
      try {
        return jsonResponse(200, await node().purge({ timeoutMs: Number(query.get("timeoutMs")) }));
      } catch (error) {
        return textResponse(503, (error as Error).message);
      }
    },
  };
  return createServer(httpRouter([readiness, purge, ...routes], () => null, IN_PROCESS));
}
