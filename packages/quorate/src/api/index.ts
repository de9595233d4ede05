/** etcd's v3 services on top of a Raft node, and the pipeline that every request passes through. */
export { isBcryptHash } from "./auth/passwords.js";
export { type AuthSettings, DEFAULT_AUTH_SETTINGS, type JwtKeys } from "./auth/settings.js";
export { Backend } from "./backend.js";
export { type Behavior, DEFAULT_BEHAVIOR } from "./behavior.js";
export { idOf, isUnheard } from "./cluster/ids.js";
export { knownAttributes } from "./cluster/members.js";
export { PEER_TLS_FLAGS, peerSchemeOf } from "./cluster/peer-url.js";
export { StrictCheck } from "./cluster/strict-check.js";
export { nodeError, SERVER_STOPPED, TOO_MANY_REQUESTS } from "./errors.js";
export { Lane } from "./lanes.js";
export type { SnapshotFormat } from "./maintenance/snapshot.js";
export type { LeaderState } from "./pipeline/interceptors.js";
export { type Endpoint, type HttpEndpoint, type Interceptor, withCheck } from "./pipeline/pipeline.js";
export { createServices, type Services } from "./services.js";
export type { AutoCompaction } from "./space/auto-compaction.js";
export { API_VERSION } from "./version.js";
