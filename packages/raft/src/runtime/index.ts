/**
 * @quorate/raft/runtime: the platform-independent node. `openHost` opens a node on any implementation of the five ports, with a
 * callback API, and `createNodeApi` wraps it in promises. Node.js programs should import `openRaftNode` from @quorate/raft
 * instead.
 */
export { withChecksums } from "./api/checksums.js";
export * from "./api/errors.js";
export type * from "./api/node.js";
export type * from "./api/node-options.js";
export type { NodeOptions } from "./api/options.js";
export type * from "./api/purge.js";
export type { CommittedEntry, StateMachine } from "./api/state-machine.js";
export { type ErrorReason, StructuredError } from "./api/structured-error.js";
export type { Stopwatch } from "./api/time-limit.js";
export { crc32c } from "./crc32c.js";
export { createNodeApi } from "./facade/node-api.js";
export type { Group } from "./group/group.js";
export * from "./ports.js";
export { NodeHost, openHost } from "./process/node-host.js";
export { PROTOCOL_VERSION } from "./wire/handshake.js";
export { encodeMessage } from "./wire/messages.js";
export { decodeMessage } from "./wire/payload.js";
