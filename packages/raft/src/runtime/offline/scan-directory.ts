/** Reports the contents of a data directory and all damage. It is read-only, and works even if a node could not start there. */

import { DecodeError } from "../../core/bytes.js";
import type { Configuration } from "../../core/membership/configuration.js";
import { decodeConfiguration } from "../../core/membership/configuration-codec.js";
import type { SnapshotMetadata } from "../../core/output.js";
import { type HardState, type Index, type LogPosition, NO_POSITION } from "../../core/types.js";
import { refusalOf } from "../api/refusal.js";
import { positionIn, positionOf, verifyFile } from "../group/snapshots/snapshot-file.js";
import { ON_DISK_MARKER } from "../group/snapshots/snapshot-store.js";
import { shardFinder } from "../host/backups/manifest.js";
import { isEmptied, readGroupFile, type StoredTombstone } from "../host/lifecycle/group-files.js";
import { type Degree, type Finding, worstOf } from "../log/finding.js";
import { GROUP } from "../log/group-log.js";
import { foreignOwner, type Owner } from "../log/owner-block.js";
import { ifThere, listFolder, readWhole, sizeOf, withFile } from "../log/read.js";
import { BLOCK_BYTES } from "../log/record.js";
import { type Disk, DiskError } from "../ports.js";
import { readBlock } from "../process/block.js";
import { folderOf, GROUPS_FOLDER, listGroups, snapshotFolderOf } from "../process/group-folders.js";
import { DamagedIdentity, type Identity, readIdentity } from "../process/identity.js";
import { call, perform, type Task } from "../task.js";
import type { FounderRecord } from "../wire/notes.js";
import type { FoundEntry, FoundLog } from "./found-log.js";
import { type FoundSegment, scanLog } from "./scan-log.js";

/** A snapshot file. */
export interface FoundSnapshot {
  readonly path: string;
  /** The index and term are taken from the file name. */
  readonly lastIncludedIndex: number;
  readonly lastIncludedTerm: number;
  /** The size of the file. */
  readonly bytes: number;
  /** Null if the file is damaged. */
  readonly metadata: SnapshotMetadata | null;
}

/** A configuration in the log or in a snapshot. */
export interface FoundConfiguration {
  /** The index of the configuration entry, or 0 for the initial configuration, which has no entry. */
  readonly index: Index;
  readonly configuration: Configuration;
}

/** One of a host's groups. */
export interface FoundGroup {
  /** If the file with the name is damaged, `#` and the ID. */
  readonly name: string;
  readonly id: number;
  /** The end of this host's copy. Its index is 0 if the host has no data of the group. */
  readonly last: LogPosition;
  readonly onDisk: boolean;
  /** True if the group has left this host, which keeps only a tombstone. */
  readonly isDeleted: boolean;
  /** The severity of the worst problem in the group's own entries and snapshots. */
  readonly verdict: Degree;
}

/** The contents of a data directory, and the problems found in it. */
export interface ScannedDirectory {
  readonly location: string;
  /** Null if the identity file is unreadable. `owner` is then taken from the log. */
  readonly identity: Identity | null;
  readonly owner: Owner | null;
  readonly founders: readonly FounderRecord[];
  readonly hardState: HardState;
  /** The position before the first entry of the log. */
  readonly start: LogPosition;
  readonly last: LogPosition;
  readonly entries: readonly FoundEntry[];
  readonly segments: readonly FoundSegment[];
  /** Newest first. */
  readonly snapshots: readonly FoundSnapshot[];
  /** In index order. The last configuration is the current one. */
  readonly configurations: readonly FoundConfiguration[];
  readonly findings: readonly Finding[];
  /** The group whose log and snapshots are described. It is 0 unless one of a host's groups was selected. */
  readonly group: number;
  /** Whether the node has recorded that its state machine is on disk, which releases before 0.8.0 did not. */
  readonly onDisk: boolean;
  /** @internal True even for a host that has never run a group. */
  readonly isHost: boolean;
  /** The groups that have run on a host, unless one was selected. Their problems are in `findings`. */
  readonly groups: readonly FoundGroup[];
  /** The IDs of the other groups in the log, including those that were recently removed. */
  readonly otherGroups: readonly number[];
  /** The range of readable entries that unreadable records may have overwritten. */
  readonly unsure: { readonly first: Index; readonly last: Index } | null;
  /** Whether entries after `last` may have been lost. */
  readonly endIsLost: boolean;
  /** If the directory has a `do-not-start` marker, the reason recorded in it. */
  readonly blocked: string | null;
}

/**
 * Scans a data directory. `keeps` selects the entries whose data is loaded. Configuration entries are always loaded. `name`
 * selects one of a host's groups, or the shard of an object.
 */
export function* scanDirectory(
  disk: Disk,
  keeps: (index: Index) => boolean = () => false,
  name?: string,
): Task<ScannedDirectory> {
  const findings: Finding[] = [];
  const damaged = (place: string, what: string): void => void findings.push({ degree: "damage", place, what });
  const identity = yield* inspectIdentity(disk, damaged);
  const { names, tombstones } = yield* scanGroupFiles(disk, damaged);
  const held = Array.from(names, ([id, each]) => ({ id, name: each }));
  const group = name === undefined ? GROUP : (held.findLast((each) => each.name === name) ?? shardFinder(held)(name))?.id;
  if (group === undefined)
    throw refusalOf(
      "group",
      name,
      `is ${JSON.stringify(name)}, but ${disk.location} has no such group: list its groups with quorate log verify, or use the directory of one of the group's members`,
    );
  if (isEmptied(tombstones.get(group)))
    throw refusalOf(
      "group",
      name,
      `is ${JSON.stringify(name)}, but that group has left the host of ${disk.location}, which has deleted its copy: use the directory of one of the group's members, which were then ${tombstones
        .get(group)
        ?.configuration.members.map((member) => member.name)
        .join(", ")}`,
    );
  const scanned = yield* scanLog(disk, identity, keeps, group);
  const { log, logOf, segments, owner, otherGroups } = scanned;
  findings.push(...scanned.findings);
  if (identity === null && segments.length > 0)
    damaged("identity", "it cannot be read, although a log exists: this node's votes are unknown");
  if (identity !== null && identity.boot > 0 && segments.length === 0)
    damaged("log", `the node was started ${identity.boot} times, but its log is missing`);
  const contents = yield* scanGroup(disk, owner, group, log, findings);
  const groups: FoundGroup[] = [];
  for (const [id, each] of group === GROUP ? names : []) {
    // What an interrupted deletion has left is never read again.
    if (isEmptied(tombstones.get(id))) {
      groups.push({ name: each, id, last: NO_POSITION, onDisk: false, isDeleted: true, verdict: worstOf([]) });
      continue;
    }
    const own = [...logOf(id).findings()];
    const { last, snapshots, onDisk } = yield* scanGroup(disk, owner, id, logOf(id), own);
    const newest = newestIntact(snapshots);
    const end = newest !== null && newest.lastIncludedIndex > last.index ? positionOf(newest) : last;
    groups.push({ name: each, id, last: end, onDisk, isDeleted: false, verdict: worstOf(own) });
    for (const finding of own) findings.push({ ...finding, place: `group ${JSON.stringify(each)}, ${finding.place}` });
  }
  for (const id of otherGroups)
    if (id !== GROUP && !names.has(id)) findings.push({ degree: "note", place: "log", what: `also holds group ${id}` });
  const blocked = (yield* readBlock(disk))?.reason ?? null;
  const founders = identity?.founders ?? [];
  return {
    location: disk.location,
    identity,
    owner,
    founders,
    ...contents,
    segments,
    findings,
    group,
    isHost: otherGroups.length > 0 || (yield* listFolder(disk, "")).includes(GROUPS_FOLDER),
    groups,
    otherGroups,
    blocked,
  };
}

function* scanGroupFiles(disk: Disk, damaged: Damaged) {
  const tombstones = new Map<number, StoredTombstone | null>();
  const names = new Map<number, string>();
  for (const id of yield* listGroups(disk)) {
    const file = yield* intactGroupFile(disk, id);
    names.set(id, file?.record.name ?? `#${id}`);
    if (file !== null) tombstones.set(id, file.tombstone);
    else damaged(`${folderOf(id)}.group`, `the group's name cannot be read, so it is listed as "#${id}"`);
  }
  return { names, tombstones };
}

/** Returns null for a damaged file, which must prevent neither a scan nor a backup. */
export function* intactGroupFile(disk: Disk, group: number) {
  try {
    return yield* readGroupFile(disk, group);
  } catch (error) {
    if (error instanceof DiskError) throw error;
    return null;
  }
}

/** Checks one group's snapshots against its log. */
function* scanGroup(disk: Disk, owner: Owner | null, group: number, log: FoundLog, findings: Finding[]) {
  const damaged = (place: string, what: string): void => void findings.push({ degree: "damage", place, what });
  const folder = snapshotFolderOf(group);
  const files = yield* listFolder(disk, folder);
  const snapshots = yield* scanSnapshots(disk, owner, folder, files, findings);
  const onDisk = files.includes(ON_DISK_MARKER);
  const { entries, start, last, hardState, unsure } = log;
  const newest = newestIntact(snapshots);
  const reached = newest?.lastIncludedIndex ?? 0;
  if (reached < start.index && !onDisk) {
    const before = newest === null ? "there is no intact snapshot" : `the newest intact snapshot ends at ${reached}`;
    const unless =
      ", unless the state machine is on disk. In that case, start the node once with this release, which records that";
    const isExplained = snapshots.some(({ lastIncludedIndex }) => lastIncludedIndex >= start.index);
    damaged(
      folder,
      `the log starts after index ${start.index}, but ${before}: earlier entries are missing${isExplained ? "" : unless}`,
    );
  }
  // A recovering log has valid checksums, but may lack acknowledged entries (docs/internals/disk-faults.md).
  const isRecovering = hardState.recovering === true;
  const lost = entries.filter(({ index, type }) => type === null && index > reached);
  if (isRecovering)
    findings.push({
      degree: "damage",
      place: "the log",
      what: `this member has lost entries that it may have acknowledged${lost.length === 0 ? ", in an unknown range" : ""}; it is waiting for the other members to repair it`,
      lost: lost.map(({ index, term }) => ({ index, term })),
    });
  const configurations = configurationsOf(newest, entries, damaged);
  const endIsLost = log.endIsLost || (isRecovering && lost.length === 0);
  return { hardState, start, last, entries, snapshots, configurations, unsure, endIsLost, onDisk };
}

/** Records a finding of damage. */
type Damaged = (place: string, what: string) => void;

function* inspectIdentity(disk: Disk, damaged: Damaged): Task<Identity | null> {
  const bytes = yield* ifThere(readWhole(disk, "identity", 2 * BLOCK_BYTES));
  if (bytes === null) return null;
  const copiesDiffer =
    bytes.length < 2 * BLOCK_BYTES || bytes.some((byte, at) => at < BLOCK_BYTES && byte !== bytes[at + BLOCK_BYTES]);
  try {
    const identity = yield* readIdentity(disk);
    if (copiesDiffer) damaged("identity", "one of its two copies is damaged; the node uses the other at startup");
    return identity;
  } catch (error) {
    if (!(error instanceof DamagedIdentity)) throw error;
    damaged("identity", "both copies are damaged: the owner of this directory is unknown");
    return null;
  }
}

export function newestIntact(snapshots: readonly FoundSnapshot[]): FoundSnapshot | null {
  return snapshots.find(({ metadata }) => metadata !== null) ?? null;
}

/** Returns the snapshots, newest first. If `owner` is null, their ownership is not checked. */
function* scanSnapshots(
  disk: Disk,
  owner: Owner | null,
  folder: string,
  files: readonly string[],
  findings: Finding[],
): Task<readonly FoundSnapshot[]> {
  const snapshots: FoundSnapshot[] = [];
  for (const name of files) {
    const place = `${folder}/${name}`;
    if (name.endsWith(".tmp")) findings.push({ degree: "note", place, what: "an incomplete snapshot; it is removed at startup" });
    else if (name.endsWith(".damaged"))
      findings.push({ degree: "note", place, what: "was found damaged at an earlier startup, and was put aside" });
    const position = positionIn(name);
    if (position === null) continue;
    const verified = yield* verifyFile(disk, { position, path: place, table: null }, (is) => {
      const foreign = owner === null ? null : foreignOwner(owner, is);
      if (foreign !== null) throw new DecodeError(foreign);
    });
    snapshots.unshift({
      path: place,
      lastIncludedIndex: position.index,
      lastIncludedTerm: position.term,
      bytes: yield* withFile(disk, place, sizeOf),
      metadata: verified.ok ? verified.metadata : null,
    });
    if (!verified.ok) findings.push({ degree: "damage", place, what: `it ${verified.reason}` });
  }
  return snapshots;
}

function configurationsOf(
  newest: FoundSnapshot | null,
  entries: readonly FoundEntry[],
  damaged: Damaged,
): readonly FoundConfiguration[] {
  const found: FoundConfiguration[] = [];
  const base = newest?.metadata ?? null;
  if (base !== null) found.push({ index: base.configurationIndex, configuration: base.configuration });
  for (const { index, type, data, path } of entries) {
    if (type !== "configuration" || data === null || index <= (found[0]?.index ?? 0)) continue;
    const configuration = decodeConfiguration(data);
    if (configuration === null) damaged(path, `entry ${index} is not a valid configuration`);
    else found.push({ index, configuration });
  }
  return found;
}

/**
 * Runs `body` while holding the lock of an existing directory, so that no node can start there. If the directory is read-only,
 * `body` runs without the lock.
 */
export function* lookingAt<T>(disk: Disk, body: () => Task<T>): Task<T> {
  // List the directory first to fail if it is missing, because taking the lock would create it.
  yield* call<readonly string[]>((done) => disk.list("", done));
  let locked = true;
  try {
    yield* perform((done) => disk.lock(done));
  } catch (error) {
    if (!(error instanceof DiskError) || (error.code !== "EROFS" && error.code !== "EACCES")) throw error;
    locked = false;
  }
  try {
    return yield* body();
  } finally {
    if (locked) yield* perform((done) => disk.unlock(() => done(null)));
  }
}
