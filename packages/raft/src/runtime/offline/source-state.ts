/** Extracts the state to carry over from an old data directory: its latest intact snapshot and the entries after it. */

import { isSoleVoter } from "../../core/membership/quorum.js";
import { isBehind } from "../../core/membership/tombstone.js";
import { type Entry, type Index, type LogPosition, NO_POSITION, type Term } from "../../core/types.js";
import { shown } from "../api/given-options.js";
import { NUMERIC_OPTIONS } from "../api/options.js";
import { Refusal, refusalOf } from "../api/refusal.js";
import { clusterIdOf } from "../cluster-id.js";
import { readReplicaFile } from "../discovery/replica-file.js";
import { eachChunk, positionOf } from "../group/snapshots/snapshot-file.js";
import { readGroupFile } from "../host/lifecycle/group-files.js";
import { hasStandIn } from "../host/list/stand-in.js";
import { GROUP } from "../log/group-log.js";
import type { Owner } from "../log/owner-block.js";
import { listFolder } from "../log/read.js";
import { memberId, newIncarnation } from "../member-id.js";
import { type Disk, DiskError, type Random } from "../ports.js";
import { readBlock } from "../process/block.js";
import type { Task } from "../task.js";
import type { SourceState } from "./fresh-directory.js";
import { PREPARED, SWAP_MARKER } from "./in-place-decisions.js";
import { intactGroupFile, newestIntact, type ScannedDirectory } from "./scan-directory.js";

/** Describes the single-member cluster that a restore or recovery creates. */
export interface NewCluster {
  /** The name of the only member. */
  readonly name: string;
  /** The `host:port` at which peers will reach the member. */
  readonly address: string;
  /** The cluster token. It must give the new cluster a different ID from the old one. */
  readonly token: string;
  /** Whether the members will run with the option `leases`, which is part of a cluster's ID. Default false. */
  readonly leases?: boolean;
  /** With `leases`, the members' election timeout, which is then part of the ID too. Default 1,000. */
  readonly electionTimeoutMs?: number;
}

/** The first member of a new cluster. */
export interface NewClusterMade extends Owner {
  /** The position of the configuration entry that makes this node the only member. The log is committed up to this entry. */
  readonly end: LogPosition;
}

export function idOfNewCluster({ name, token, leases, electionTimeoutMs }: NewCluster): Uint8Array {
  if (leases !== true) return clusterIdOf([name], token);
  const [byDefault, min, max] = NUMERIC_OPTIONS.electionTimeoutMs;
  const leaseMs = electionTimeoutMs ?? byDefault;
  if (!Number.isInteger(leaseMs) || leaseMs < min || leaseMs > max)
    throw refusalOf("electionTimeoutMs", leaseMs, `is ${shown(leaseMs)}: it must be a whole number from ${min} to ${max}`);
  return clusterIdOf([name], token, leaseMs);
}

export function newOwner(cluster: NewCluster, random: Random): Owner {
  const incarnation = newIncarnation(random);
  return { clusterId: idOfNewCluster(cluster), name: cluster.name, incarnation };
}

/** Throws a Refusal during the swap of a recovery in place, when the directory may hold some files of each member. */
export function* checkNotSwapping(disk: Disk): Task<void> {
  if ((yield* readBlock(disk))?.reason === SWAP_MARKER && (yield* listFolder(disk, "")).includes(PREPARED))
    throw new Refusal(`${disk.location} is in the middle of a recovery: start its member, which finishes that recovery`);
}

const LOCAL_BACKUP =
  "with the member running, run quorate backup --local or save node.backup({ local: true }), which needs no quorum, and restore that backup (docs/guides/disaster.md)";

/** Throws a Refusal unless the scan is of one group, whose whole state is in the directory. */
export function checkSource(found: ScannedDirectory): void {
  const { location, group, isHost, start, configurations } = found;
  if (group === GROUP && isHost)
    throw new Refusal(
      `${location} belongs to a host, whose groups are restored into new hosts: start it, and save them all with quorate backup --local. If it cannot start, list them with quorate log verify, and save each with quorate backup --group NAME --uncommitted (docs/guides/disaster.md)`,
    );
  if (baseOf(found).index >= start.index) {
    const latest = configurations.at(-1)?.configuration;
    if (group === GROUP || (endOf(found) > 0 && (latest === undefined || !hasStandIn(latest)))) return;
    throw new Refusal(`${location} does not have the data of this group: use the directory of one of its members`);
  }
  if (found.onDisk)
    throw new Refusal(`${location}: the state is in an on-disk state machine, which only your program can read: ${LOCAL_BACKUP}`);
  throw new Refusal(
    `${location}: the log starts after index ${start.index}, but no intact snapshot reaches that index, so earlier entries are lost. ` +
      `Use the directory of another member, or a backup. If the state machine is on disk, its own storage has those entries: ${LOCAL_BACKUP}`,
  );
}

/** A former member keeps its files until a leader lets it delete them. Its log may list it if it missed the move, or is returning. */
export function* warningOfStaleCopy(disk: Disk, found: ScannedDirectory): Task<string | null> {
  const { location, group, owner, configurations } = found;
  if (group === GROUP) return null;
  const isListed = configurations.at(-1)?.configuration.members.some(({ name }) => name === owner?.name) ?? true;
  if (isListed && !(yield* isFormerMember(disk, found))) return null;
  return `${location} belongs to a former member of this group, so its copy lacks everything that was written since the group moved away: back up a current member instead, if there is one`;
}

function* isFormerMember(disk: Disk, found: ScannedDirectory): Task<boolean> {
  const file = yield* intactGroupFile(disk, found.group);
  if (file === null) return false;
  const end = endOf(found) > found.last.index ? baseOf(found) : found.last;
  return file.closedWith !== null || (file.tombstone !== null && isBehind(end, file.tombstone.last));
}

/**
 * Whether the member is the only voter, so that its next start would commit its whole log. If a damaged file leaves that open, the
 * result is false.
 */
export function* votesAlone(disk: Disk, { identity, group, configurations, hardState }: ScannedDirectory): Task<boolean> {
  if (identity === null || hardState.recovering === true) return false;
  const id = memberId(identity.name, identity.incarnation);
  const latest = configurations.at(-1)?.configuration;
  if (latest !== undefined) return isSoleVoter(latest, id);
  // The initial configuration has no entry. It is in the group's file, in discovery's file, or follows from the identity.
  try {
    if (group !== GROUP) return isSoleVoter((yield* readGroupFile(disk, group)).record.founding, id);
    const discovered = (yield* readReplicaFile(disk))?.cluster?.initialVoters ?? [];
    if (discovered.length > 0) return discovered.every(({ name }) => name === identity.name);
  } catch (error) {
    if (error instanceof DiskError) throw error;
    return false;
  }
  return identity.founders.length === 0 && identity.joined === null;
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
