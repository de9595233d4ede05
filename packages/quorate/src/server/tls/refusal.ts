/** What a rejected caller is told. Its requests never reach the pipeline or any service. */

import type { TLSSocket } from "node:tls";
import { TOO_MANY_REQUESTS } from "../../api/index.js";
import type { Method, Routes } from "../../transport/grpc/router.js";
import { GrpcServer } from "../../transport/grpc/server.js";
import type { GrpcError } from "../../transport/grpc/status.js";
import { createServer } from "../../transport/http/node-http.js";
import { limitRequestTime } from "../../transport/http/slow-requests.js";
import { ErrorCode, FRAME_HEADER_BYTES, FrameType, writeFrameHeader } from "../../transport/http2/frames.js";
import type { ProtocolServers } from "../../transport/port/client-port.js";

/** Low limits, because these callers are not authenticated. */
const LIMITS = { maxConcurrentStreams: 64, maxCalls: 256, maxUnfinishedBytes: 4 * 1024 * 1024 };
const REQUEST_TIMEOUT_MS = 10_000;

/**
 * Fails the connection of a caller whose certificate is refused. Any response would keep etcd's clients from trying another member,
 * and some of them take a 403 for success. Node.js cannot send the TLS alert that etcd sends, so an HTTP/2 caller gets a GOAWAY
 * frame in place of the server's settings. That is a connection error for every client (RFC 9113, 3.4), and ours reads the reason
 * from it (client/transport/http2/ask-refusal.ts).
 */
export function failConnection(socket: TLSSocket, reason: string): void {
  // Unread input would cause a reset, which could discard the frame.
  socket.resume();
  if (socket.alpnProtocol !== "h2") return void socket.end();
  const payload = Buffer.concat([Buffer.alloc(8), Buffer.from(reason)]);
  payload.writeUInt32BE(ErrorCode.INADEQUATE_SECURITY, 4);
  const header = Buffer.alloc(FRAME_HEADER_BYTES);
  writeFrameHeader(header, 0, payload.length, FrameType.GOAWAY, 0, 0);
  socket.end(Buffer.concat([header, payload]));
}

/** Responds to every gRPC call and HTTP request with the same error, for callers that no other member would serve either. */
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
