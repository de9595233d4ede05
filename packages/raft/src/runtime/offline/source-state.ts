/** Extracts the state to carry over from an old data directory: its latest intact snapshot and the entries after it. */
import { type Entry, type Index, type LogPosition, NO_POSITION, type Term } from "../../core/types.js";
import { clusterIdOf } from "../cluster-id.js";
import { eachChunk, positionOf } from "../group/snapshots/snapshot-file.js";
import type { Owner } from "../log/owner-block.js";
import { listFolder } from "../log/read.js";
import type { Disk, Random } from "../ports.js";
import { readBlock } from "../process/block.js";
import type { Task } from "../task.js";
import type { SourceState } from "./fresh-directory.js";
import { PREPARED, SWAP_MARKER } from "./in-place-decisions.js";
import { Refusal } from "./refusal.js";
import { newestIntact, type ScannedDirectory } from "./scan-directory.js";

/** Describes the single-member cluster that a restore or recovery creates. */
export interface NewCluster {
  /** The name of the only member. */
  readonly name: string;
  /** The `host:port` at which peers will reach the member. */
  readonly address: string;
  /** The cluster token. It must give the new cluster a different ID from the old one. */
  readonly token: string;
}

/** The first member of a new cluster. */
export interface NewClusterMade extends Owner {
  /** The position of the configuration entry that makes this node the only member. The log is committed up to this entry. */
  readonly end: LogPosition;
}

export function newOwner({ name, token }: NewCluster, random: Random): Owner {
  const incarnation = (BigInt(random.nextUint32()) << 32n) | BigInt(random.nextUint32());
  return { clusterId: clusterIdOf([name], token), name, incarnation };
}

/** Throws a Refusal during the swap of a recovery in place, when the directory may hold some files of each member. */
export function* checkNotSwapping(disk: Disk): Task<void> {
  if ((yield* readBlock(disk))?.reason === SWAP_MARKER && (yield* listFolder(disk, "")).includes(PREPARED))
    throw new Refusal(`${disk.location} is in the middle of a recovery: start its member, which finishes that recovery`);
}

/** Throws a Refusal if the directory has several groups, or if no intact snapshot covers the start of its log. */
export function checkSource(found: ScannedDirectory): void {
  if (found.otherGroups.length > 0)
    throw new Refusal(
      `${found.location} holds ${found.otherGroups.length + 1} groups, but this command would keep only the first. To back up each group, call its node.backup() while the process is running`,
    );
  if (baseOf(found).index < found.start.index)
    throw new Refusal(
      `${found.location}: the log starts after index ${found.start.index}, but no intact snapshot reaches that index, so ` +
        "earlier entries are lost. Use the directory of another member, or a backup",
    );
}

/**
 * Returns the first unreadable index after the snapshot, or null if there is none. The index can lie just past the end of the
 * log, if the last batch is unreadable.
 */
export function firstUnreadable(found: ScannedDirectory): Index | null {
  const base = baseOf(found);
  let index = base.index + 1;
  if (base.index < found.start.index) return index;
  if (logFollows(found, base) === false) return found.endIsLost ? index : null;
  for (const entry of found.entries) {
    if (entry.index < index) continue;
    if (entry.index !== index || entry.type === null) return index;
    index += 1;
  }
  return index <= endOf(found) || found.endIsLost ? index : null;
}

/** The position of the latest intact snapshot, after which the entries to carry over start. */
function baseOf(found: ScannedDirectory): LogPosition {
  const snapshot = newestIntact(found.snapshots);
  return snapshot === null ? NO_POSITION : positionOf(snapshot);
}

/**
 * The last index of the snapshot and the entries that follow it. A log that conflicts with the snapshot is ignored, because a
 * snapshot may be newer than the log.
 */
export function endOf(found: ScannedDirectory): Index {
  const base = baseOf(found);
  return logFollows(found, base) === false ? base.index : Math.max(base.index, found.last.index);
}

/**
 * The readable entries after the latest intact snapshot that are in doubt, because lost records may have overwritten them or they
 * may conflict with the snapshot.
 */
export function unsureOf(found: ScannedDirectory): ScannedDirectory["unsure"] {
  const base = baseOf(found);
  if (logFollows(found, base) === null) return { first: base.index + 1, last: found.last.index };
  return found.unsure !== null && found.unsure.last > base.index ? found.unsure : null;
}

/**
 * Whether the log continues from the snapshot. If the entry at the snapshot's index is missing or may have been overwritten, the
 * terms cannot be compared. The result is then true if later entries are known to be committed, and otherwise null (unknown).
 */
function logFollows({ start, entries, last, unsure, hardState }: ScannedDirectory, base: LogPosition): boolean | null {
  if (base.index === 0) return start.index === 0;
  const term = start.index === base.index ? start.term : entries.find(({ index }) => index === base.index)?.term;
  if (term === base.term) return true;
  const isKnown = term !== undefined && (unsure === null || base.index < unsure.first || base.index > unsure.last);
  if (isKnown || start.index > base.index || last.index <= base.index) return false;
  return hardState.commitIndex > base.index ? true : null;
}

/**
 * Collects the state up to index `upTo`, and throws a Refusal if part of it is unreadable. `found` must include the data of all
 * entries.
 */
export function stateOf(disk: Disk, found: ScannedDirectory, upTo: Index): SourceState {
  const base = baseOf(found);
  const snapshot = newestIntact(found.snapshots);
  const entries: Entry[] = [];
  let last = base;
  const follows = logFollows(found, base) !== false;
  for (const { index, term, type, data } of follows ? found.entries : []) {
    if (index <= base.index || index > upTo) continue;
    if (index !== last.index + 1 || type === null || data === null) break;
    entries.push({ index, term, type, data });
    last = { index, term };
  }
  const wanted = follows || base.index === 0 ? upTo : base.index;
  if (last.index < wanted)
    throw new Refusal(
      `${found.location}: entry ${last.index + 1} cannot be read, but entries up to ${wanted} are needed: run quorate log verify, and see docs/guides/disaster.md`,
    );
  let term: Term = Math.max(found.hardState.currentTerm, base.term, last.term);
  for (const entry of found.entries) term = Math.max(term, entry.term);
  return {
    snapshot: snapshot === null ? null : { position: base, body: (each) => eachChunk(disk, snapshot.path, each) },
    entries,
    last,
    term,
  };
}
