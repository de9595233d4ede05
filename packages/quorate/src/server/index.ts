/** The etcd v3 services over gRPC, and the server that puts them in front of a node. */

export { API_VERSION } from "../api/index.js";
export { type CallContext, IN_PROCESS, mappedError } from "../transport/context.js";
export type { Reply } from "../transport/grpc/frame.js";
export type { Method, Routes, StreamCall, StreamListener } from "../transport/grpc/router.js";
export { type GrpcLimits, GrpcServer } from "../transport/grpc/server.js";
export { GrpcCode, GrpcError } from "../transport/grpc/status.js";
export { allowV8Flags } from "./memory/garbage.js";
export { SERVER_OPTION_NAMES, type ServerOptions } from "./options.js";
export { openServer, type QuorateServer, type Readiness } from "./server.js";
export type { ClientTlsOptions } from "./tls/options.js";
