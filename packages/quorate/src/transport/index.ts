/**
 * HTTP/2 for servers, on any socket. The layer above handles the requests.
 *
 * The server implements HTTP/2 and HPACK itself, on top of Node's TLS, for two reasons:
 *
 * - CPU time limits its throughput. `@grpc/grpc-js` and `node:http2` allocate objects for every stream and header, which takes
 *   tens of microseconds per call.
 * - `node:http2` rejects valid clients. It refuses the names that etcd's clients send in `:authority`, and closes connections
 *   after a burst of cancelled calls or when large responses are read slowly.
 *
 * In return, each newly published HTTP/2 attack has to be checked against this code, because Node's security fixes do not apply
 * to it. h2spec checks its conformance, and test/transport covers fuzzing and known attacks. Requests other than gRPC are
 * relayed to Node's HTTP/1.1 server (port/http2-relay.ts). The client's `connect()` uses `node:http2`.
 */
export { Connection } from "./http2/connection.js";
export { ErrorCode } from "./http2/frames.js";
export { type HeaderToSend, PreparedHeaders } from "./http2/hpack/encoder.js";
export type { RequestHeaders } from "./http2/request.js";
export type { RequestListener } from "./http2/request-listener.js";
export type { Stream, StreamListener } from "./http2/stream.js";
