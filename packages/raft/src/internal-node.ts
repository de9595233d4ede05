/**
 * @quorate/raft/internal/node: what the `quorate` package needs to run a node, or to read its files. Unlike `@quorate/raft/internal`,
 * this entry point loads most of the library. It can change in any release.
 */
export { defaultCodec } from "./machine/values/codec.js";
export { describeCommands } from "./machine/versioned/describe-entry.js";
export { AS_IS_FILE, checkClusterBackup, isConsistentBackup, publishFile, sampleData } from "./offline.js";
// The main entry point also loads `defineMachine`, which a server does not need.
export { openRaftNode } from "./open.js";
export { locateFile } from "./platform/disk/disk.js";
export { checkLeaderless, finishRecovery, planRecoveryInPlace, prepareRecovery } from "./platform/disk/in-place.js";
export { checkBackupTarget } from "./platform/disk/paths.js";
export { describeEvent, type EventLine } from "./platform/log/event-lines.js";
export { EventLog } from "./platform/log/event-log.js";
export { WarningLimiter } from "./platform/log/warning-limiter.js";
export { openReplica, validateReplicaOptions } from "./replica.js";
export { hazardsOf, reclaimSpace } from "./runtime/facade/node-api.js";
export { decodeSessionEntry } from "./runtime/group/session-table/request.js";
export { type BackupHead, BackupReader } from "./runtime/group/snapshots/backup-file.js";
export { worstOf } from "./runtime/log/finding.js";
export type { ServerStatus } from "./runtime/offline/in-place-decisions.js";
export { BLOCK_PATH } from "./runtime/process/block.js";
export { awaitsFounders } from "./runtime/process/imported.js";
