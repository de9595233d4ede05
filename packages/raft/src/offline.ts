/**
 * Promise-based wrappers that run the tools in runtime/offline on the local file system. The tools lock the data directory, so
 * they cannot run while a node is using it.
 */
import { EMPTY_BYTES } from "./core/types.js";
import { checkBackupTarget } from "./platform/disk/paths.js";
import { createClock, createDisk, createRandom, locateFile } from "./platform/index.js";
import { invalid, invalidValue } from "./runtime/api/given-options.js";
import { checkFactory } from "./runtime/api/machine-factory.js";
import { KIND, type ObjectKinds } from "./runtime/api/object-kinds.js";
import { BOOLEAN, FUNCTION, numberFrom, objectOf, readOption, readOptions, STRING } from "./runtime/api/option-rules.js";
import { promisedTask } from "./runtime/facade/promised.js";
import type { BackupSummary } from "./runtime/group/snapshots/backup-file.js";
import { type BackupProgress, readManifest, verifyGroups } from "./runtime/host/backups/manifest.js";
import { objectNamed } from "./runtime/host/list/object-names.js";
import type { Disk, StateMachine } from "./runtime/index.js";
import { publish } from "./runtime/log/new-file.js";
import { replaceFile } from "./runtime/log/replace-file.js";
import {
  checkPaths,
  checkRewrite,
  INITIAL_MEMBER,
  PROGRESS,
  readNewCluster,
  readRecoveryRequest,
  STREAM,
} from "./runtime/offline/arguments.js";
import { backUpDirectory as backUpOnDisk, type DirectoryBackup, restoreBackup } from "./runtime/offline/backup.js";
import {
  type InitialMember,
  importState,
  loadBackup as loadFromBackup,
  loadDirectory as loadFromDirectory,
  loadObject,
} from "./runtime/offline/migrate.js";
import { type OfflineProgress, withProgress } from "./runtime/offline/progress.js";
import {
  lookForRecovery,
  type RecoveryMade,
  type RecoveryPlan,
  type RecoveryRequest,
  recoverDirectory as recoverOnDisk,
} from "./runtime/offline/recover.js";
import type { StateRewrite } from "./runtime/offline/rewrite.js";
import { sampleDirectory } from "./runtime/offline/sample.js";
import { lookingAt, type ScannedDirectory, scanDirectory } from "./runtime/offline/scan-directory.js";
import type { NewCluster, NewClusterMade } from "./runtime/offline/source-state.js";
import type { Fill } from "./runtime/process/backup-io.js";
import { readBackup, writeBackup } from "./runtime/process/backup-io.js";
import { type DataSample, sampleBackup } from "./runtime/process/data-sample.js";
import { asError, call, type Task } from "./runtime/task.js";

export { Refusal } from "./runtime/api/refusal.js";
export type { BackupSummary } from "./runtime/group/snapshots/backup-file.js";
export type { Finding } from "./runtime/log/finding.js";
export type { DirectoryBackup } from "./runtime/offline/backup.js";
export type { InitialMember } from "./runtime/offline/migrate.js";
export type { OfflineProgress } from "./runtime/offline/progress.js";
export type { RecoveryMade, RecoveryPlan } from "./runtime/offline/recover.js";
export type { StateRewrite } from "./runtime/offline/rewrite.js";
export type { ScannedDirectory } from "./runtime/offline/scan-directory.js";
export type { DataSample } from "./runtime/process/data-sample.js";

/** The result of `restoreDirectory`. */
export type RestoreMade = NewClusterMade & { readonly backup: BackupSummary };

/** Options of the functions that copy a node's data. */
export interface ProgressOptions {
  /** Called for each chunk that is read or written. If it throws, the function removes its output and rejects with that error. */
  readonly onProgress?: (progress: OfflineProgress) => void;
}

function observed(disk: Disk, { onProgress }: ProgressOptions): Disk {
  return onProgress === undefined ? disk : withProgress(disk, createClock(), onProgress);
}

/** Adapts a promise to a task. */
function awaited<T>(start: () => Promise<T>): Task<T> {
  return call<T>((done) => {
    start().then(
      (result) => done(null, result),
      (error: unknown) => done(asError(error), null),
    );
  });
}

/**
 * Reports the contents of a stopped node's data directory and any damage, without modifying it. `entries` selects the range of
 * log entries whose data is included, and `group` selects one of a host's groups.
 */
export async function inspectDirectory(
  directory: string,
  entries: { readonly from: number; readonly to: number } | null = null,
  group?: string,
): Promise<ScannedDirectory> {
  checkPaths({ directory });
  if (entries !== null) entries = readOption("entries", objectOf("entries", { from: numberFrom(0), to: numberFrom(0) }), entries);
  if (group !== undefined) readOption("group", STRING, group);
  const disk = createDisk(directory);
  const keeps = (index: number): boolean => entries !== null && index >= entries.from && index <= entries.to;
  return promisedTask(() => lookingAt(disk, () => scanDirectory(disk, keeps, group)));
}

/** Reads the start of the state in a backup or a data directory, so that a tool can recognize which state machine wrote it. */
export async function sampleData(path: string): Promise<DataSample> {
  const { disk, name } = locateFile(path);
  const sample = await promisedTask(() => sampleBackup(disk, name));
  return sample.chunk !== null || sample.commands.length > 0
    ? sample
    : await promisedTask(() => sampleDirectory(createDisk(path)));
}

/**
 * Backs up a stopped node's data directory to a new file. For a host, `group` names the group to back up.
 *
 * The backup of a sole voter has its whole log. Any other member's log can end with writes that are not known to be committed, but
 * may have been acknowledged. The call then rejects with a `Refusal`, unless `uncommitted` says whether to include them.
 */
export async function backUpDirectory(
  directory: string,
  file: string,
  options: { readonly uncommitted?: boolean | undefined; readonly group?: string | undefined } & ProgressOptions = {},
): Promise<DirectoryBackup> {
  checkPaths({ directory, file });
  options = readOptions("backUpDirectory", { ...PROGRESS, uncommitted: BOOLEAN, group: STRING }, options);
  const { uncommitted, group } = options;
  await checkBackupTarget(file);
  const { disk, name } = locateFile(file);
  const takenAt = new Date().toISOString();
  const nonce = createRandom().nextUint32();
  return promisedTask(() =>
    backUpOnDisk(observed(createDisk(directory), options), observed(disk, options), name, { uncommitted, takenAt, group, nonce }),
  );
}

/**
 * Writes a backup stream, such as the one from `node.backup()`, to a new file and verifies it.
 *
 * ```ts
 * await writeBackupFile("monday.backup", node.backup());
 * ```
 */
export async function writeBackupFile(
  file: string,
  parts: AsyncIterable<Uint8Array>,
  options: ProgressOptions = {},
): Promise<BackupSummary> {
  checkPaths({ file });
  readOption("the backup", STREAM, parts);
  options = readOptions("writeBackupFile", PROGRESS, options);
  const { disk, name } = locateFile(file);
  const iterator = parts[Symbol.asyncIterator]();
  const fill: Fill = function* (put) {
    for (;;) {
      const part = yield* awaited(() => iterator.next());
      if (part.done === true) return;
      yield* put(part.value);
    }
  };
  try {
    await checkBackupTarget(file);
    return await promisedTask(() => writeBackup(observed(disk, options), name, fill, createRandom().nextUint32()));
  } finally {
    // After a failure, the stream would otherwise keep its snapshot on the disk.
    await iterator.return?.();
  }
}

/** Durably renames a file within its folder. Resolves with false, and changes nothing, if `file` exists. */
export function publishFile(temporary: string, file: string): Promise<boolean> {
  const { disk, name } = locateFile(file);
  return promisedTask(() => publish(disk, locateFile(temporary).name, name));
}

/** Reads and verifies a backup. Rejects with a `Refusal` if the file is not a backup, or is damaged or incomplete. */
export async function checkBackup(file: string, options: ProgressOptions = {}): Promise<BackupSummary> {
  checkPaths({ file });
  options = readOptions("checkBackup", PROGRESS, options);
  const { disk, name } = locateFile(file);
  return promisedTask(() => readBackup(observed(disk, options), name));
}

/** @internal Whether the directory that `host.backup` has written is a consistent cut. Null if its manifest cannot be read. */
export async function isConsistentBackup(directory: string): Promise<boolean | null> {
  return (await promisedTask(() => readManifest(createDisk(directory))).catch(() => null))?.consistent ?? null;
}

/** @internal Verifies the directory that `host.backup` has written. Rejects with a `Refusal` if its manifest is not intact. */
export function checkClusterBackup(directory: string, onProgress: (progress: BackupProgress) => void) {
  const disk = createDisk(directory);
  return promisedTask(function* () {
    const manifest = yield* readManifest(disk);
    const { cluster: clusterId, takenAt, groups, consistent } = manifest;
    const failures = yield* verifyGroups(disk, manifest, onProgress);
    return {
      clusterId,
      takenAt,
      consistent,
      groups: groups.length,
      bytes: groups.reduce((sum, { bytes }) => sum + bytes, 0),
      failures,
    };
  });
}

/**
 * Restores a backup into a new data directory, as the only member of a new cluster. If `rewrite` is given, it modifies the state
 * first. Use a new token for every restore, and start all members with it as `clusterToken`, and with `join: true`.
 *
 * ```ts
 * await restoreDirectory("monday.backup", "data/a", { name: "a", address: "10.0.0.1:7400", token: config.clusterToken });
 * ```
 */
export async function restoreDirectory<Machine extends StateMachine>(
  file: string,
  directory: string,
  cluster: NewCluster,
  rewrite?: StateRewrite<Machine>,
  options: ProgressOptions = {},
): Promise<RestoreMade> {
  checkPaths({ file, directory });
  cluster = readNewCluster("restoreDirectory", cluster);
  checkRewrite(rewrite);
  options = readOptions("restoreDirectory", PROGRESS, options);
  const { disk, name } = locateFile(file);
  const ports = { clock: createClock(), random: createRandom() };
  const target = observed(createDisk(directory), options);
  const made = await promisedTask(() => restoreBackup(observed(disk, options), name, target, ports, cluster, rewrite));
  if (rewrite === undefined) await markAsIs(directory);
  return made;
}

/** An empty file in a directory whose state has gone back in time without a rewrite. Nodes ignore it, but a store refuses to start. */
export const AS_IS_FILE = "restored-as-is";

function markAsIs(directory: string): Promise<void> {
  return promisedTask(() => replaceFile(createDisk(directory), AS_IS_FILE, EMPTY_BYTES));
}

/**
 * Creates the data directory of one member of a new cluster, whose initial state is that of the in-memory state machine that
 * `load` returns. Call it once for each member, with equal states. The cluster forms when all members are running and their
 * states are equal. A member that is imported again is a new node, which that cluster rejects.
 */
export async function importDirectory(
  directory: string,
  member: InitialMember,
  load: () => Promise<StateMachine>,
  options: ProgressOptions = {},
): Promise<NewClusterMade> {
  checkPaths({ directory });
  readOption("member", INITIAL_MEMBER, member);
  readOption("load", FUNCTION, load);
  options = readOptions("importDirectory", PROGRESS, options);
  const ports = { clock: createClock(), random: createRandom() };
  const target = observed(createDisk(directory), options);
  return promisedTask(() => importState(target, ports, member, () => awaited(load), options.onProgress));
}

/**
 * Replays a backup into a new in-memory state machine, whose state has the backup's version. It fires no timer and handles no event.
 * With `object`, it loads that object from the directory of `host.backup`, or from the file of the object's shard or group.
 *
 * ```ts
 * const { state } = await loadBackup("backups/monday", counter, { object: "counter/acme" });
 * ```
 */
export async function loadBackup<Machine extends StateMachine>(
  file: string,
  stateMachine: () => Machine,
  options: { readonly object?: string | undefined } & ProgressOptions = {},
): Promise<Machine> {
  checkPaths({ file });
  checkFactory(stateMachine);
  options = readOptions("loadBackup", { ...PROGRESS, object: STRING }, options);
  const { disk, name } = locateFile(file);
  if (options.object === undefined) return promisedTask(() => loadFromBackup(observed(disk, options), name, stateMachine));
  const [object, hooks] = [objectNamed(options.object), (stateMachine as Partial<ObjectKinds[string]>)[KIND]];
  if (object === null) throw invalidValue("object", options.object, 'it must be a kind and a name, such as "cart/ada"');
  if (hooks === undefined) throw invalid("with the option object, stateMachine must be the kind's result of defineMachine");
  const isDirectory = await new Promise<boolean>((done) => createDisk(file).list("", (error) => done(error === null)));
  const [source, path] = isDirectory ? [createDisk(file), null] : [disk, name];
  return (await promisedTask(() => loadObject(observed(source, options), path, hooks, object))) as Machine;
}

/** Replays what `backUpDirectory` would save into a new in-memory state machine. */
export async function loadDirectory<Machine extends StateMachine>(
  directory: string,
  stateMachine: () => Machine,
  options: { readonly uncommitted?: boolean | undefined } & ProgressOptions = {},
): Promise<{ readonly machine: Machine } & Pick<DirectoryBackup, "leftOut">> {
  checkPaths({ directory });
  checkFactory(stateMachine);
  options = readOptions("loadDirectory", { ...PROGRESS, uncommitted: BOOLEAN }, options);
  const { uncommitted } = options;
  return promisedTask(() => loadFromDirectory(observed(createDisk(directory), options), stateMachine, { uncommitted }));
}

/** Reports what `recoverDirectory` would keep and lose, without modifying anything. */
export async function planRecovery(directory: string, request: RecoveryRequest): Promise<RecoveryPlan> {
  checkPaths({ directory });
  request = readRecoveryRequest("planRecovery", request);
  return promisedTask(() => lookForRecovery(createDisk(directory), request));
}

/**
 * Recovers from the permanent loss of a majority. Copies a surviving member's data into the directory `into`, as the only member
 * of a new cluster. If `rewrite` is given, it modifies the state first.
 */
export async function recoverDirectory<Machine extends StateMachine>(
  directory: string,
  into: string,
  request: RecoveryRequest,
  rewrite?: StateRewrite<Machine>,
): Promise<RecoveryMade> {
  checkPaths({ directory, into });
  request = readRecoveryRequest("recoverDirectory", request);
  checkRewrite(rewrite);
  const ports = { clock: createClock(), random: createRandom() };
  const made = await promisedTask(() => recoverOnDisk(createDisk(directory), createDisk(into), ports, request, rewrite));
  if (rewrite === undefined) await markAsIs(into);
  return made;
}
