/**
 * A marker file that prevents nodes from starting in a data directory, because the directory is incomplete, is a copy, or its
 * cluster was recovered elsewhere. The file gives the reason as text, and an operator can remove it to override the block.
 */
import { decodeUtf8, encodeUtf8 } from "../../core/utf8.js";
import { StructuredError } from "../api/structured-error.js";
import { ifThere, readWhole } from "../log/read.js";
import { replaceFile } from "../log/replace-file.js";
import type { Disk } from "../ports.js";
import { perform, runTask, type Task } from "../task.js";

/** The file that keeps a node from starting in a directory. */
export const BLOCK_PATH = "do-not-start";

/** If the marker starts with this word, the directory is incomplete and may be replaced. */
const UNFINISHED = "unfinished";

/** Returns null if there is no marker. */
export function* readBlock(disk: Disk): Task<{ readonly reason: string; readonly unfinished: boolean } | null> {
  const bytes = yield* ifThere(readWhole(disk, BLOCK_PATH));
  if (bytes === null) return null;
  const reason = (decodeUtf8(bytes) ?? "").trim();
  return { reason, unfinished: reason.startsWith(UNFINISHED) };
}

/** Throws if the directory has a marker. */
export function* checkNotBlocked(disk: Disk): Task<void> {
  const block = yield* readBlock(disk);
  if (block === null) return;
  const message = `${disk.location} must not be started (${block.reason}), according to its file ${BLOCK_PATH}. Nothing was changed`;
  throw new StructuredError(message, { reason: "directoryBlocked" });
}

/** Durable when it returns. */
export function* writeBlock(disk: Disk, reason: string): Task<void> {
  yield* replaceFile(disk, BLOCK_PATH, encodeUtf8(`${reason}\n`) ?? new Uint8Array(0));
}

/**
 * Marks a directory that has been running at the same time as its original, and returns the reason to stop. The marker keeps the
 * stale copy from taking the original's place during a later restart or partition.
 */
export function blockCopy(disk: Disk, evidence: string, done: (reason: string) => void): void {
  const reason = `another process has the same identity (${evidence}). Move this directory aside to join as a new member, or, for a single in-memory state machine, run \`quorate recover\` on it to fork the cluster (docs/guides/data-directories.md)`;
  runTask(
    () => writeBlock(disk, `copy: ${reason}`),
    () => done(`${disk.location} is a copy of a member's data directory: ${reason}`),
  );
}

export function* blockUnfinished(disk: Disk, what: string): Task<void> {
  yield* writeBlock(disk, `${UNFINISHED}: ${what}`);
}

/** Durably removes the marker, so that a node may start here. */
export function* removeBlock(disk: Disk): Task<void> {
  yield* perform((done) => disk.remove(BLOCK_PATH, done));
  yield* perform((done) => disk.syncDirectory("", done));
}
