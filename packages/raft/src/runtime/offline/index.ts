/** Offline tools that inspect, back up, restore and recover the data directory of a stopped node. */

export { type BackupHead, BackupReader, type BackupSummary, BackupWriter } from "../group/snapshots/backup-file.js";
export type { Degree, Finding } from "../log/finding.js";
export { BLOCK_PATH, readBlock } from "../process/block.js";
export { type BackupOptions, type DirectoryBackup, readBackup, restoreBackup, writeBackup } from "./backup.js";
export type { FoundEntry } from "./found-log.js";
export { type InitialMember, importState } from "./migrate.js";
export { type OfflineProgress, withProgress } from "./progress.js";
export {
  lookForRecovery,
  type RecoveryMade,
  type RecoveryPlan,
  type RecoveryRequest,
} from "./recover.js";
export { Refusal } from "./refusal.js";
export type { StateRewrite } from "./rewrite.js";
export { type DataSample, sampleBackup, sampleDirectory } from "./sample.js";
export {
  type FoundConfiguration,
  type FoundGroup,
  type FoundSnapshot,
  type ScannedDirectory,
  scanDirectory,
} from "./scan-directory.js";
export type { FoundSegment } from "./scan-log.js";
export type { NewCluster, NewClusterMade } from "./source-state.js";
