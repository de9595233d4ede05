/** Backs up a stopped node's data directory, and restores a backup into a new one. */

import { type Entry, type Index, NO_POSITION } from "../../core/types.js";
import { Refusal, refusalOf } from "../api/refusal.js";
import { hexadecimal } from "../cluster-id.js";
import {
  type BackupHead,
  BackupReader,
  type BackupSummary,
  BackupWriter,
  type SavedState,
} from "../group/snapshots/backup-file.js";
import { isShard } from "../host/list/shards.js";
import { GROUP } from "../log/group-log.js";
import type { Owner } from "../log/owner-block.js";
import type { Disk, Ports } from "../ports.js";
import { type Fill, forEachChunk, readBackup, writeBackup } from "../process/backup-io.js";
import type { Task } from "../task.js";
import { createFresh, lockedFresh, type SourceState } from "./fresh-directory.js";
import { rewritten, type StateRewrite } from "./rewrite.js";
import { intactGroupFile, lookingAt, newestIntact, type ScannedDirectory, scanDirectory } from "./scan-directory.js";
import {
  checkNotSwapping,
  checkSource,
  endOf,
  firstUnreadable,
  type NewCluster,
  type NewClusterMade,
  newOwner,
  stateOf,
  unsureOf,
  votesAlone,
  warningOfStaleCopy,
} from "./source-state.js";

/** Options for `backUpDirectory`. */
export interface BackupOptions {
  /** Whether to include entries that are not known to be committed. Required if they may contain acknowledged writes. */
  readonly uncommitted?: boolean | undefined;
  readonly takenAt: string;
  /** The name of one of a host's groups. */
  readonly group?: string | undefined;
  /** See `writeBackup`. */
  readonly nonce?: number;
}

/** The result of `backUpDirectory`. */
export interface DirectoryBackup extends BackupSummary {
  /** The entries that were omitted because they are not known to be committed. */
  readonly leftOut: { readonly first: Index; readonly last: Index } | null;
  /** Set if the backup is valid, but probably out of date, because the host is a former member of the group. */
  readonly warning?: string;
}

/** @internal Writes a backup to a new file, which gets its final name only after it has been synced and verified. */
export function* backUpDirectory(disk: Disk, target: Disk, path: string, options: BackupOptions): Task<DirectoryBackup> {
  return yield* lookingAt(disk, function* () {
    const { owner, state, kind, group, ...remarks } = yield* stateInDirectory(disk, options);
    const fill = encodeBackup({ ...owner, takenAt: options.takenAt, kind, group }, state);
    return { ...(yield* writeBackup(target, path, fill, options.nonce)), ...remarks };
  });
}

export function encodeBackup(source: Omit<BackupHead, "snapshot" | "term">, state: SavedState): Fill {
  return function* (put) {
    const writer = new BackupWriter();
    yield* put(writer.head({ ...source, snapshot: state.snapshot?.position ?? NO_POSITION, term: state.term }));
    if (state.snapshot !== null) yield* state.snapshot.body((bytes) => put(writer.snapshot(bytes)));
    for (const entry of state.entries) yield* put(writer.entry(entry));
    yield* put(writer.end(state.last));
  };
}

/** The state that a backup of a directory contains. The caller holds the lock until it has read the snapshot. */
export function* stateInDirectory(
  disk: Disk,
  options: Pick<BackupOptions, "uncommitted" | "group">,
): Task<
  Pick<DirectoryBackup, "leftOut" | "warning"> & {
    readonly owner: Owner;
    readonly state: SourceState;
    readonly kind: string | undefined;
    /** Only for a shard. */
    readonly group: string | undefined;
  }
> {
  yield* checkNotSwapping(disk);
  const found = yield* scanDirectory(disk, () => true, options.group);
  const committed = Math.max(found.hardState.commitIndex, newestIntact(found.snapshots)?.lastIncludedIndex ?? 0);
  const { uncommitted } = options;
  checkComplete(found, committed, uncommitted === true);
  // The stored commit index lags behind the acknowledged writes, but a sole voter commits every entry that it has.
  const isWhole = uncommitted === true || (firstInDoubt(found) === null && (yield* votesAlone(disk, found)));
  if (!isWhole && uncommitted === undefined) checkNoWriteAfter(found, committed);
  const upTo = isWhole ? endOf(found) : Math.min(endOf(found), committed);
  const state = stateOf(disk, found, upTo);
  const { owner } = found;
  if (owner === null) throw new Refusal(`${disk.location} contains no node data: there is nothing to back up`);
  const leftOut = endOf(found) > state.last.index ? { first: state.last.index + 1, last: endOf(found) } : null;
  const warning = yield* warningOfStaleCopy(disk, found);
  const record = found.group === GROUP ? undefined : (yield* intactGroupFile(disk, found.group))?.record;
  const group = record !== undefined && isShard(record) ? record.name : undefined;
  return { owner, state, kind: record?.kind, group, leftOut, ...(warning === null ? {} : { warning }) };
}

/**
 * Throws a Refusal if the backup would lack a committed or requested entry. A recovering member no longer knows what was
 * committed, so any unreadable entry counts.
 */
function checkComplete(found: ScannedDirectory, committed: Index, uncommitted: boolean): void {
  checkSource(found);
  const unreadable = firstInDoubt(found);
  if (unreadable === null || !(uncommitted || found.hardState.recovering === true || unreadable <= committed)) return;
  throw new Refusal(
    `${found.location}: entry ${unreadable} cannot be read (run quorate log verify for details), so the backup would ` +
      "lack it and all later entries: back up another member. If there is none, " +
      (found.group === GROUP ? "use quorate recover to keep the readable data" : "restore an earlier backup"),
  );
}

function firstInDoubt(found: ScannedDirectory): Index | null {
  return unsureOf(found)?.first ?? firstUnreadable(found);
}

/** Throws a Refusal if the log may have a write after `committed`. Only the caller can choose between losing and including it. */
function checkNoWriteAfter(found: ScannedDirectory, committed: Index): void {
  const unreadable = firstInDoubt(found);
  const last = endOf(found);
  const hasWrite = found.entries.some(
    ({ index, type }) => index > committed && index <= last && (type === "command" || type === "session"),
  );
  if (unreadable === null && !hasWrite) return;
  const omit = "uncommitted: false (--committed-only) to omit";
  const problem =
    unreadable === null
      ? `Use a running member, or pass uncommitted: true (--uncommitted) to include those entries, or ${omit} them`
      : `Entry ${unreadable} cannot be read (run quorate log verify for details), so use another member, or pass ${omit} those entries`;
  throw new Refusal(
    `${found.location}: the entries after ${committed} are not known to be committed, but may contain acknowledged writes. ${problem}`,
    { reason: "missingOption", option: "uncommitted" },
  );
}

/** Restores a backup into an empty or missing directory, as the only member of a new cluster. */
export function* restoreBackup(
  source: Disk,
  path: string,
  target: Disk,
  { clock, random }: Pick<Ports, "clock" | "random">,
  cluster: NewCluster,
  rewrite?: StateRewrite,
): Task<NewClusterMade & { readonly backup: BackupSummary }> {
  const { backup, state: saved } = yield* stateInBackup(source, path);
  const owner = newOwner(cluster, random);
  if (hexadecimal(owner.clusterId) === hexadecimal(backup.head.clusterId))
    throw refusalOf(
      "clusterToken",
      cluster.token,
      `is "${cluster.token}", which would give the new cluster the ID of the old one, so old members could interfere with it: choose another token`,
    );
  const state = yield* rewritten(saved, rewrite);
  const end = yield* lockedFresh(target, () =>
    createFresh(target, clock, { ...owner, address: cluster.address, leases: cluster.leases === true }, state),
  );
  return { ...owner, end, backup };
}

/** Verifies a backup, and returns the state that it contains. */
export function* stateInBackup(
  source: Disk,
  path: string,
): Task<{ readonly backup: BackupSummary; readonly state: SourceState }> {
  const entries: Entry[] = [];
  const backup = yield* readBackup(source, path, { entry: (entry) => entries.push(entry) });
  const { head, last } = backup;
  const snapshot =
    head.snapshot.index === 0
      ? null
      : { position: head.snapshot, body: (each: (bytes: Uint8Array) => Task<void>) => bodyIn(source, path, each) };
  return { backup, state: { snapshot, entries, last, term: head.term } };
}

/** Streams the snapshot body by reading an already verified backup a second time. */
function* bodyIn(source: Disk, path: string, each: (bytes: Uint8Array) => Task<void>): Task<void> {
  const chunks: Uint8Array[] = [];
  const reader = new BackupReader({ snapshot: (chunk) => chunks.push(chunk.slice()) });
  yield* forEachChunk(source, path, function* (bytes) {
    reader.push(bytes);
    for (const chunk of chunks.splice(0)) yield* each(chunk);
  });
}
