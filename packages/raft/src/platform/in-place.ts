/**
 * Recovery in place, for a data directory that cannot be replaced: it is a mount point, or it can be reached only while its replica
 * runs, as in a pod. The new member is written to a subdirectory, and the next start swaps its files with the old ones. The old
 * files are marked with `do-not-start` first, and the marker is moved last, so no node starts on a mixture. An interrupted swap
 * continues at the next start.
 */
import { closeSync, existsSync, fsyncSync, mkdirSync, openSync, readFileSync, renameSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { encodeUtf8 } from "../core/utf8.js";
import { replaceFile } from "../runtime/log/replace-file.js";
import {
  planRecovery,
  type RecoveryMade,
  type RecoveryPlan,
  type RecoveryRequest,
  recoverDirectory,
} from "../runtime/offline/recover.js";
import { Refusal } from "../runtime/offline/refusal.js";
import type { StateRewrite } from "../runtime/offline/rewrite.js";
import { type ScannedDirectory, scanDirectory } from "../runtime/offline/scan-directory.js";
import { overriding } from "../runtime/overriding.js";
import { type Disk, DiskError } from "../runtime/ports.js";
import { BLOCK_PATH, writeBlock } from "../runtime/process/block.js";
import { runTask, type Task } from "../runtime/task.js";
import { createClock } from "./clock.js";
import { lockDirectory } from "./directory-lock.js";
import { createDisk } from "./disk.js";
import { createRandom } from "./random.js";

const BUILDING = "new-cluster.tmp";
const COMPLETE = "new-cluster";
/** Records where the old log ended. It is removed when the swap begins, after which there is no way back. */
const OLD_END = "old-end";
/** The identity is last, so the swap of the others is unfinished as long as the new identity is waiting. */
const NODE_FILES = ["log", "snapshots", "identity"];

/** A stopped or partitioned member cannot see that the quorum has returned, so an unchanged log proves less with every minute. */
const MAX_AGE_MS = 15 * 60_000;

/** @internal Reports what `prepareRecovery` would keep and lose. A replica may be running in the directory. */
export async function planRecoveryInPlace(
  directory: string,
  requestFor: (found: ScannedDirectory) => RecoveryRequest,
): Promise<{ readonly request: RecoveryRequest; readonly plan: RecoveryPlan; readonly member: ScannedDirectory["owner"] }> {
  const found = await scan(directory);
  const request = requestFor(found);
  return { request, plan: planRecovery(found, request), member: found.owner };
}

/** @internal Writes the new member for `finishRecovery`. The old files are only read, so a replica may be running on them. */
export async function prepareRecovery(
  directory: string,
  request: RecoveryRequest,
  rewrite?: StateRewrite,
): Promise<RecoveryMade> {
  const has = (...path: string[]): boolean => existsSync(join(directory, ...path));
  if (has(COMPLETE) && has(BLOCK_PATH) && !has(COMPLETE, OLD_END))
    throw new Refusal(`${directory} is in the middle of a recovery: start its member, which finishes that recovery`);
  discard(directory);
  // The end is read first, so that an entry that arrives during the copy invalidates the copy.
  const end = endText(await scan(directory));
  const target = createDisk(join(directory, BUILDING));
  const ports = { clock: createClock(), random: createRandom() };
  const made = await promised(() => recoverDirectory(readOnly(createDisk(directory)), target, ports, request, rewrite));
  await promised(() => replaceFile(target, OLD_END, encodeUtf8(end) ?? new Uint8Array(0)));
  mkdirSync(join(directory, BUILDING, "snapshots"), { recursive: true });
  move(directory, BUILDING, COMPLETE);
  return { ...made, unmarked: null };
}

/**
 * @internal Swaps in a prepared member, and keeps the old files in the subdirectory `previous`. Resolves with null if none is
 * waiting.
 *
 * A log that has changed since the preparation shows that the old cluster had a leader again. The swap would then lose
 * acknowledged writes and split a working cluster, so the prepared member is discarded. So is one that is too old or
 * incomplete.
 */
export async function finishRecovery(directory: string, previous: string): Promise<"recovered" | "discarded" | "locked" | null> {
  const has = (...path: string[]): boolean => existsSync(join(directory, ...path));
  if (!has(COMPLETE)) return null;
  const lock = await lockDirectory(directory);
  if (lock === null) return "locked";
  try {
    // Another process may have finished the swap before this one got the lock.
    if (!has(COMPLETE)) return null;
    // The marker exists from the first step of a swap to its last.
    const isSwapping = has(BLOCK_PATH);
    if (!isSwapping && !has(COMPLETE, OLD_END)) {
      const wasSwapped = has(previous, BLOCK_PATH) && !NODE_FILES.some((file) => has(COMPLETE, file));
      discard(directory);
      return wasSwapped ? "recovered" : "discarded";
    }
    if (has(COMPLETE, OLD_END)) {
      const path = join(directory, COMPLETE, OLD_END);
      const isUsable =
        NODE_FILES.every((file) => has(COMPLETE, file)) && (isSwapping || Date.now() - statSync(path).mtimeMs < MAX_AGE_MS);
      if (!isUsable || readFileSync(path, "utf8") !== endText(await scan(directory))) {
        discard(directory);
        return "discarded";
      }
      const reason =
        "recovered: these files were replaced by a recovery in place, which the next start finishes if it was interrupted";
      await promised(() => writeBlock(createDisk(directory), reason));
      rmSync(join(directory, previous), { recursive: true, force: true });
      mkdirSync(join(directory, previous));
      move(directory, join(COMPLETE, OLD_END), join(previous, OLD_END));
    }
    mkdirSync(join(directory, previous), { recursive: true });
    // A replica rebuilds this file from the new identity.
    if (has(COMPLETE, "identity") && has("replica")) move(directory, "replica", join(previous, "replica"));
    for (const file of NODE_FILES.filter((each) => has(COMPLETE, each))) {
      if (has(file)) move(directory, file, join(previous, file));
      move(directory, join(COMPLETE, file), file);
    }
    if (has(BLOCK_PATH)) move(directory, BLOCK_PATH, join(previous, BLOCK_PATH));
    discard(directory);
    return "recovered";
  } finally {
    await new Promise<void>((resolve) => lock.release(resolve));
  }
}

/** Renames before it deletes, because a partly deleted member would look like an interrupted swap. */
function discard(directory: string): void {
  const removeBuilding = (): void => rmSync(join(directory, BUILDING), { recursive: true, force: true });
  removeBuilding();
  if (!existsSync(join(directory, COMPLETE))) return;
  move(directory, COMPLETE, BUILDING);
  removeBuilding();
}

function endText({ last }: ScannedDirectory): string {
  return `entry ${last.index} of term ${last.term}\n`;
}

function scan(directory: string): Promise<ScannedDirectory> {
  return promised(() => scanDirectory(readOnly(createDisk(directory))));
}

/** The offline tools neither lock nor mark a directory on a read-only file system. */
function readOnly(disk: Disk): Disk {
  const refusal = new DiskError("EROFS", "write", disk.location, "the directory is only being read");
  return overriding(disk, {
    lock: (done) => done(refusal),
    remove: (_path, done) => done(refusal),
    open: (path, mode, done) => (mode === "read" ? disk.open(path, mode, done) : done(refusal, null)),
  });
}

function promised<T>(body: () => Task<T>): Promise<T> {
  return new Promise((resolve, reject) =>
    runTask(body, (error, result) => (error === null ? resolve(result as T) : reject(error))),
  );
}

/** Renames durably, so that the steps keep their order across a power loss. */
function move(directory: string, from: string, to: string): void {
  renameSync(join(directory, from), join(directory, to));
  if (process.platform === "win32") return;
  for (const path of [from, to]) {
    const descriptor = openSync(join(directory, path, ".."), "r");
    try {
      fsyncSync(descriptor);
    } finally {
      closeSync(descriptor);
    }
  }
}
