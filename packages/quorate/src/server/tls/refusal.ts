/**
 * Responds to every gRPC call and HTTP request of a rejected caller with the same error. Otherwise the caller would only see a
 * closed connection. These requests never reach the pipeline or any service.
 */
import { createServer } from "node:http";
import { TOO_MANY_REQUESTS } from "../../api/index.js";
import type { Method, Routes } from "../../transport/grpc/router.js";
import { GrpcServer } from "../../transport/grpc/server.js";
import type { GrpcError } from "../../transport/grpc/status.js";
import { limitRequestTime } from "../../transport/http/slow-requests.js";
import type { ProtocolServers } from "../../transport/port/client-port.js";

/** Low limits, because these callers are not authenticated. */
const LIMITS = { maxConcurrentStreams: 64, maxCalls: 256, maxUnfinishedBytes: 4 * 1024 * 1024 };
const REQUEST_TIMEOUT_MS = 10_000;

export function refusalOf(routes: Routes, error: GrpcError, httpStatus: number): ProtocolServers {
  const refuse = (): never => {
    throw error;
  };
  const refused = ({ kind }: Method): Method => (kind === "unary" ? { kind, handle: refuse } : { kind, open: refuse });
  const grpc = new GrpcServer({
    routes: new Map([...routes].map(([path, method]) => [path, refused(method)])),
    limits: LIMITS,
    overloadError: TOO_MANY_REQUESTS,
  });
  const http = createServer((request, response) => {
    request.resume();
    const text = `${error.message}\n`;
    response.writeHead(httpStatus, {
      "content-type": "text/plain; charset=utf-8",
      "content-length": Buffer.byteLength(text),
      connection: "close",
    });
    response.end(text);
  });
  limitRequestTime(http, REQUEST_TIMEOUT_MS);
  http.on("clientError", (_error, socket) => socket.destroy());
  return { grpc, http };
}
