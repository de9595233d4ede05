/** The etcd v3 services over gRPC, and the server that puts them in front of a node. */

export type { AutoCompaction } from "../api/index.js";
export { SERVER_STOPPED, TOO_MANY_REQUESTS } from "../api/index.js";
export { type CallContext, IN_PROCESS, mappedError } from "../transport/context.js";
export { countsOf } from "../transport/grpc/call-counts.js";
export type { Reply } from "../transport/grpc/frame.js";
export type { Method, Routes, StreamCall, StreamListener } from "../transport/grpc/router.js";
export { type GrpcLimits, GrpcServer } from "../transport/grpc/server.js";
export { GrpcCode, GrpcError } from "../transport/grpc/status.js";
export type { AuthOptions, JwtOptions } from "./auth-options.js";
export type { ConsoleOptions } from "./console/options.js";
export type { GatewayOptions } from "./gateway/options.js";
export type { Accepts, Listener } from "./listener.js";
export { untilReplayed } from "./member-tasks.js";
export { allowV8Flags } from "./memory/garbage.js";
export { availableMemory, planMemory } from "./memory/plan.js";
export { checkServerOptions, readServerOptions } from "./options/check.js";
export { grpcLimitsOf, largestRequestBytes } from "./options/limits.js";
export { SERVER_OPTIONS, type ServerOptions } from "./options/table.js";
export { loadClientPort, openServer, type QuorateServer, type Readiness, type ServerExtras } from "./server.js";
export type { ClientTlsOptions } from "./tls/options.js";
