/**
 * Promise-based wrappers that run the tools in runtime/offline on the local file system. The tools lock the data directory, so
 * they cannot run while a node is using it.
 */
import { createClock, createDisk, createRandom, locateFile } from "./platform/index.js";
import {
  type BackupSummary,
  backUpDirectory as backUpOnDisk,
  call,
  type DirectoryBackup,
  lookForRecovery,
  lookingAt,
  type NewCluster,
  type NewClusterMade,
  type RecoveryMade,
  type RecoveryPlan,
  type RecoveryRequest,
  readBackup,
  recoverDirectory as recoverOnDisk,
  restoreBackup,
  runTask,
  type ScannedDirectory,
  type StateMachine,
  type StateRewrite,
  scanDirectory,
  type Task,
  writeBackup,
} from "./runtime/index.js";

export {
  type BackupSummary,
  type DirectoryBackup,
  type Finding,
  type RecoveryMade,
  type RecoveryPlan,
  Refusal,
  type ScannedDirectory,
  type StateRewrite,
} from "./runtime/index.js";

/** The result of `restoreDirectory`. */
export type RestoreMade = NewClusterMade & { readonly backup: BackupSummary };

function promised<T>(body: () => Task<T>): Promise<T> {
  return new Promise((done, failed) => {
    runTask(body, (error, result) => {
      if (error !== null) failed(error);
      else done(result as T);
    });
  });
}

/**
 * Reports the contents of a stopped node's data directory and any damage, without modifying it. `entries` selects the range of
 * log entries whose data is included.
 */
export function inspectDirectory(
  directory: string,
  entries: { readonly from: number; readonly to: number } | null = null,
): Promise<ScannedDirectory> {
  const disk = createDisk(directory);
  const keeps = (index: number): boolean => entries !== null && index >= entries.from && index <= entries.to;
  return promised(() => lookingAt(disk, () => scanDirectory(disk, keeps)));
}

/** Backs up a stopped node's data directory to a new file. */
export function backUpDirectory(
  directory: string,
  file: string,
  { uncommitted = false }: { readonly uncommitted?: boolean } = {},
): Promise<DirectoryBackup> {
  const { disk, name } = locateFile(file);
  const takenAt = new Date().toISOString();
  return promised(() => backUpOnDisk(createDisk(directory), disk, name, { uncommitted, takenAt }));
}

/** Writes a backup stream, such as the one from `node.backup()`, to a new file and verifies it. */
export function writeBackupFile(file: string, parts: AsyncIterable<Uint8Array>): Promise<BackupSummary> {
  const { disk, name } = locateFile(file);
  const iterator = parts[Symbol.asyncIterator]();
  const next = (done: (error: Error | null, part: IteratorResult<Uint8Array> | null) => void): void => {
    iterator.next().then(
      (part) => done(null, part),
      (error: unknown) => done(error instanceof Error ? error : new Error(String(error)), null),
    );
  };
  return promised(() =>
    writeBackup(disk, name, function* (put) {
      for (;;) {
        const part = yield* call<IteratorResult<Uint8Array>>(next);
        if (part.done === true) return;
        yield* put(part.value);
      }
    }),
  );
}

/** Reads and verifies a backup. Rejects with a `Refusal` if the file is not a backup, or is damaged or incomplete. */
export function checkBackup(file: string): Promise<BackupSummary> {
  const { disk, name } = locateFile(file);
  return promised(() => readBackup(disk, name));
}

/**
 * Restores a backup into a new data directory, as the only member of a new cluster. If `rewrite` is given, it modifies the state
 * first.
 */
export function restoreDirectory<Machine extends StateMachine>(
  file: string,
  directory: string,
  cluster: NewCluster,
  rewrite?: StateRewrite<Machine>,
): Promise<RestoreMade> {
  const { disk, name } = locateFile(file);
  const ports = { clock: createClock(), random: createRandom() };
  return promised(() => restoreBackup(disk, name, createDisk(directory), ports, cluster, rewrite));
}

/** Reports what `recoverDirectory` would keep and lose, without modifying anything. */
export function planRecovery(directory: string, request: RecoveryRequest): Promise<RecoveryPlan> {
  return promised(() => lookForRecovery(createDisk(directory), request));
}

/**
 * Recovers from the permanent loss of a majority. Copies a surviving member's data into the directory `into`, as the only member
 * of a new cluster. If `rewrite` is given, it modifies the state first.
 */
export function recoverDirectory<Machine extends StateMachine>(
  directory: string,
  into: string,
  request: RecoveryRequest,
  rewrite?: StateRewrite<Machine>,
): Promise<RecoveryMade> {
  const ports = { clock: createClock(), random: createRandom() };
  return promised(() => recoverOnDisk(createDisk(directory), createDisk(into), ports, request, rewrite));
}
