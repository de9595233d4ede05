/**
 * Recovery in place, for a data directory that cannot be replaced: it is a mount point, or it can be reached only while its replica
 * runs, as in a pod. The new member is written to a subdirectory, and the next start swaps its files with the old ones.
 *
 * A swap first marks the directory with `do-not-start`, and moves that marker last, so no node starts on a mixture. It commits by
 * moving the file `old-end`. Until then, every start decides again (in-place-decisions.ts). After that, a start continues the swap.
 */
import { decodeUtf8, encodeUtf8 } from "../../core/utf8.js";
import { Refusal } from "../api/refusal.js";
import { SNAPSHOT_FOLDER } from "../group/snapshots/snapshot-file.js";
import type { Owner } from "../log/owner-block.js";
import { ifThere, listFolder, readWhole } from "../log/read.js";
import { remove, replaceFile } from "../log/replace-file.js";
import { overriding } from "../overriding.js";
import { type Disk, type DiskCallback, DiskError, type DiskResult, type Ports } from "../ports.js";
import { BLOCK_PATH, readBlock, removeBlock, writeBlock } from "../process/block.js";
import { call, perform, type Task } from "../task.js";
import {
  CANCELLED,
  decideAtStart,
  endText,
  type FoundRecovery,
  NODE_FILES,
  OLD_END,
  PREPARED,
  type ServerStatus,
  SWAP_MARKER,
  witnessOfLeader,
} from "./in-place-decisions.js";
import { type RecoveryMade, type RecoveryRequest, recoverDirectory } from "./recover.js";
import type { StateRewrite } from "./rewrite.js";
import { type ScannedDirectory, scanDirectory } from "./scan-directory.js";
import { checkNotSwapping } from "./source-state.js";

/** A Disk whose `list` and `rename` also apply to folders, with the further operations that a recovery in place needs. */
export interface TreeDisk extends Disk {
  /** The Disk of a folder, which its `lock` creates. */
  subdirectory(path: string): Disk;
  /** Removes a folder with its content, not atomically. Ignores a missing folder. */
  removeTree(path: string, callback: DiskCallback): void;
  /** The milliseconds since a file was last written, by the wall clock. */
  ageOf(path: string, callback: DiskResult<number>): void;
}

/** Holds a folder while it is written or deleted. Its content is never used. */
const SCRATCH = `${PREPARED}.tmp`;

/** Scans a directory in which a replica may be running. Throws a Refusal if the directory is blocked. */
export function* scanForRecovery(disk: Disk): Task<ScannedDirectory> {
  yield* checkUnmarked(disk);
  return yield* scanDirectory(readOnly(disk));
}

function* checkUnmarked(disk: Disk): Task<void> {
  const block = yield* readBlock(disk);
  if (block === null) return;
  yield* checkNotSwapping(disk);
  throw new Refusal(
    `${disk.location} must not be started (${block.reason}), according to its file ${BLOCK_PATH}, so it cannot be recovered in place`,
  );
}

/** Throws a Refusal if a server shows that the member's cluster works. An earlier preparation is then cancelled too. */
export function* checkLeaderless(disk: Disk, member: Owner, statuses: readonly ServerStatus[]): Task<void> {
  const witness = witnessOfLeader(member, statuses);
  if (witness === undefined) return;
  const earlier = (yield* cancel(disk)) ? ". The recovery that was prepared earlier is now cancelled" : "";
  throw new Refusal(
    `the cluster of ${disk.location} has a leader, so a recovery would split it: ${witness.endpoint} reports one. Check the cluster with quorate status, and the network between its members${earlier}`,
  );
}

/** Writes the new member for `finishRecovery`. The old files are only read, so a replica may be running on them. */
export function* prepareRecovery(
  disk: TreeDisk,
  ports: Pick<Ports, "clock" | "random">,
  request: RecoveryRequest,
  rewrite?: StateRewrite,
): Task<RecoveryMade> {
  // The lock is not held, so a start may be swapping in an earlier preparation. It writes its marker before it commits, and it
  // cannot commit after the cancellation. If there is still no marker then, the earlier preparation is safe to delete.
  yield* checkUnmarked(disk);
  yield* cancel(disk);
  // The end is read first, so that an entry that arrives during the copy invalidates the copy.
  const { last } = yield* scanForRecovery(disk);
  yield* deleteFolder(disk, PREPARED);
  const target = disk.subdirectory(SCRATCH);
  const recovered = yield* recoverDirectory(readOnly(disk), target, ports, request, rewrite);
  yield* perform((done) => target.makeDirectory(SNAPSHOT_FOLDER, done));
  yield* replaceFile(target, OLD_END, encodeUtf8(endText(last)) ?? new Uint8Array(0));
  yield* move(disk, SCRATCH, PREPARED);
  return { ...recovered, unmarked: null };
}

/** Returns false if no recovery was waiting. */
function* cancel(disk: Disk): Task<boolean> {
  if (!(yield* listFolder(disk, PREPARED)).includes(OLD_END)) return false;
  yield* remove(disk, `${PREPARED}/${OLD_END}`);
  yield* perform((done) => disk.syncDirectory(PREPARED, done));
  return true;
}

/** What a start did with a prepared recovery. Null if there is none, or if the directory is blocked. */
export type RecoveryOutcome = "recovered" | { readonly discarded: string } | null;

/**
 * Swaps in a prepared member, and keeps the old files in the subdirectory `previous`. `findObstacle` runs just before the commit, and
 * returns a reason to discard the member instead, or null. The caller holds the lock.
 */
export function* finishRecovery(
  disk: TreeDisk,
  previous: string,
  findObstacle: () => Task<string | null>,
): Task<RecoveryOutcome> {
  if (!(yield* listFolder(disk, "")).includes(PREPARED)) return null;
  // After a kill, a step may be visible but not durable. It must be durable before a later step relies on it.
  for (const folder of [PREPARED, previous, ""]) yield* ifThere(perform((done) => disk.syncDirectory(folder, done)));
  const step = decideAtStart(yield* inspect(disk, previous));
  if (step.kind === "stayBlocked") return null;
  if (step.kind === "discard") return yield* discard(disk, step.reason);
  if (step.kind === "begin") {
    const reason = (yield* findObstacle()) ?? (yield* commit(disk, previous));
    if (reason !== null) return yield* discard(disk, reason);
  }
  yield* swap(disk, previous);
  return "recovered";
}

function* inspect(disk: TreeDisk, previous: string): Task<FoundRecovery> {
  const path = `${PREPARED}/${OLD_END}`;
  const readWaiting = function* (): Task<FoundRecovery["waiting"]> {
    const oldEnd = yield* ifThere(readWhole(disk, path));
    const ageMs = yield* ifThere(call<number>((done) => disk.ageOf(path, done)));
    if (oldEnd === null || ageMs === null) return null;
    return { oldEnd: decodeUtf8(oldEnd) ?? "", ageMs, last: (yield* scanDirectory(readOnly(disk))).last };
  };
  return {
    marker: (yield* readBlock(disk))?.reason ?? null,
    current: yield* listFolder(disk, ""),
    prepared: yield* listFolder(disk, PREPARED),
    previous: yield* listFolder(disk, previous),
    waiting: yield* readWaiting(),
  };
}

/** Returns null, or the reason if the recovery was cancelled at the last moment. */
function* commit(disk: TreeDisk, previous: string): Task<string | null> {
  // The files of an earlier recovery go before the marker is written, because its `old-end` would pass for this one's commit.
  yield* deleteFolder(disk, previous);
  yield* perform((done) => disk.makeDirectory(previous, done));
  yield* writeBlock(disk, SWAP_MARKER);
  return (yield* ifThere(move(disk, `${PREPARED}/${OLD_END}`, `${previous}/${OLD_END}`))) === null ? CANCELLED : null;
}

function* swap(disk: TreeDisk, previous: string): Task<void> {
  const [current, prepared] = [yield* listFolder(disk, ""), yield* listFolder(disk, PREPARED)];
  const retire = function* (file: string): Task<void> {
    if (current.includes(file)) yield* move(disk, file, `${previous}/${file}`);
  };
  yield* perform((done) => disk.makeDirectory(previous, done));
  // A replica rebuilds this file from the new identity.
  if (prepared.includes("identity")) yield* retire("replica");
  for (const file of NODE_FILES.filter((each) => prepared.includes(each))) {
    yield* retire(file);
    yield* move(disk, `${PREPARED}/${file}`, file);
  }
  yield* retire(BLOCK_PATH);
  yield* deleteFolder(disk, PREPARED);
}

/** The marker goes before the folder, because a marker without the folder would block the directory for good. */
function* discard(disk: TreeDisk, reason: string): Task<RecoveryOutcome> {
  yield* ifThere(removeBlock(disk));
  yield* deleteFolder(disk, PREPARED);
  return { discarded: reason };
}

/** Renames before it deletes, because a partly deleted folder would look like an interrupted swap, or lack its marker. */
function* deleteFolder(disk: TreeDisk, folder: string): Task<void> {
  yield* perform((done) => disk.removeTree(SCRATCH, done));
  yield* ifThere(move(disk, folder, SCRATCH));
  yield* perform((done) => disk.removeTree(SCRATCH, done));
}

/** Renames durably, so that the steps keep their order across a power loss. */
function* move(disk: Disk, from: string, to: string): Task<void> {
  yield* perform((done) => disk.rename(from, to, done));
  for (const folder of new Set([to, from].map((path) => path.slice(0, Math.max(0, path.lastIndexOf("/"))))))
    yield* perform((done) => disk.syncDirectory(folder, done));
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
