/** What a data directory holds, and everything that is wrong with it. Works where no node would start, and changes nothing. */
import { DecodeError } from "../../core/bytes.js";
import type { Configuration } from "../../core/membership/configuration.js";
import { decodeConfiguration } from "../../core/membership/configuration-codec.js";
import type { SnapshotMetadata } from "../../core/output.js";
import type { HardState, Index, LogPosition } from "../../core/types.js";
import { positionIn, SNAPSHOT_FOLDER, verifyFile } from "../group/snapshots/snapshot-file.js";
import type { Finding } from "../log/finding.js";
import { foreignOwner, type Owner } from "../log/owner-block.js";
import { ifThere, listFolder, readWhole, sizeOf, withFile } from "../log/read.js";
import { BLOCK_BYTES } from "../log/record.js";
import { type Disk, DiskError } from "../ports.js";
import { readBlock } from "../process/block.js";
import type { FounderRecord } from "../process/founding.js";
import { type Identity, readIdentity } from "../process/identity.js";
import { call, perform, type Task } from "../task.js";
import type { FoundEntry } from "./found-log.js";
import { type FoundSegment, scanLog } from "./scan-log.js";

/** A snapshot's file. */
export interface FoundSnapshot {
  readonly path: string;
  /** By its name. */
  readonly lastIncludedIndex: number;
  readonly lastIncludedTerm: number;
  /** Of the file. */
  readonly bytes: number;
  /** Null: it is not whole. */
  readonly metadata: SnapshotMetadata | null;
}

/** A configuration in the log or in a snapshot. */
export interface FoundConfiguration {
  /** Of its entry; 0: the founding one, which no entry holds. */
  readonly index: Index;
  readonly configuration: Configuration;
}

/** What a data directory holds, and what is wrong with it. */
export interface ScannedDirectory {
  readonly location: string;
  /** Null when it can't be read; then `owner` is what the other files say. */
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
  /** In the order of their indexes; the last one is in force. */
  readonly configurations: readonly FoundConfiguration[];
  readonly findings: readonly Finding[];
  /** Groups that share this log with the first one; nothing is said of them. */
  readonly otherGroups: readonly number[];
  /** These can be read, and may have been replaced by entries that can't. */
  readonly unsure: { readonly first: Index; readonly last: Index } | null;
  /** Entries above the last one may be lost. */
  readonly endIsLost: boolean;
  /** Why no node may start here, where somebody wrote that down. */
  readonly blocked: string | null;
}

/** `keeps`: of which entries the content is wanted; that of configurations is read in any case. */
export function* scanDirectory(disk: Disk, keeps: (index: Index) => boolean = () => false): Task<ScannedDirectory> {
  const findings: Finding[] = [];
  const damaged = (place: string, what: string): void => void findings.push({ degree: "damage", place, what });
  const identity = yield* lookAtIdentity(disk, damaged);
  const scanned = yield* scanLog(disk, identity, keeps);
  const { log, segments, owner, otherGroups } = scanned;
  findings.push(...scanned.findings);
  for (const group of otherGroups) findings.push({ degree: "note", place: "log", what: `also holds group ${group}` });
  const snapshots = yield* scanSnapshots(disk, owner, findings);
  if (identity === null && segments.length > 0)
    damaged("identity", "it can't be read, and there is a log: nobody can say how this node voted");
  if (identity !== null && identity.boot > 0 && segments.length === 0)
    damaged("log", `the node was started ${identity.boot} times, and its log is gone`);
  const { entries, start, last, hardState, unsure } = log;
  const newest = newestWhole(snapshots);
  const reached = newest?.lastIncludedIndex ?? 0;
  if (reached < start.index) {
    const before = newest === null ? "no snapshot is whole" : `the newest whole snapshot ends at ${reached}`;
    damaged("snapshots", `the log goes on after ${start.index}, and ${before}: what came before is nowhere`);
  }
  // Whole by its checksums, and yet less than it has acknowledged (docs/internals/corruption-repair.md).
  const isRecovering = hardState.recovering === true;
  const lost = entries.filter(({ index, type }) => type === null && index > reached);
  if (isRecovering)
    findings.push({
      degree: "damage",
      place: "the log",
      what: `this member has lost entries that it may have acknowledged${lost.length === 0 ? ", and which is not known" : ""}; it waits to be repaired by the others`,
      lost: lost.map(({ index, term }) => ({ index, term })),
    });
  const block = yield* readBlock(disk);
  const configurations = configurationsOf(newest, entries, damaged);
  return {
    location: disk.location,
    identity,
    owner,
    founders: identity?.founders ?? [],
    hardState,
    start,
    last,
    entries,
    segments,
    snapshots,
    configurations,
    findings,
    otherGroups,
    unsure,
    endIsLost: scanned.endIsLost || (isRecovering && lost.length === 0),
    blocked: block?.reason ?? null,
  };
}

/** Notes what is damaged. */
type Damaged = (place: string, what: string) => void;

function* lookAtIdentity(disk: Disk, damaged: Damaged): Task<Identity | null> {
  const bytes = yield* ifThere(readWhole(disk, "identity", 2 * BLOCK_BYTES));
  if (bytes === null) return null;
  const copiesDiffer =
    bytes.length < 2 * BLOCK_BYTES || bytes.some((byte, at) => at < BLOCK_BYTES && byte !== bytes[at + BLOCK_BYTES]);
  try {
    const identity = yield* readIdentity(disk);
    if (copiesDiffer) damaged("identity", "one of its two copies is damaged; a start uses the other");
    return identity;
  } catch (error) {
    if (error instanceof DiskError || !(error instanceof Error) || !error.message.includes("damaged in both copies")) throw error;
    damaged("identity", "both its copies are damaged: nobody can say whose directory this is");
    return null;
  }
}

export function newestWhole(snapshots: readonly FoundSnapshot[]): FoundSnapshot | null {
  return snapshots.find(({ metadata }) => metadata !== null) ?? null;
}

/** Newest first. `owner` null: it is not asked whose they are. */
function* scanSnapshots(disk: Disk, owner: Owner | null, findings: Finding[]): Task<readonly FoundSnapshot[]> {
  const snapshots: FoundSnapshot[] = [];
  for (const name of yield* listFolder(disk, SNAPSHOT_FOLDER)) {
    const place = `${SNAPSHOT_FOLDER}/${name}`;
    if (name.endsWith(".tmp"))
      findings.push({ degree: "note", place, what: "a snapshot that was never finished; a start removes it" });
    else if (name.endsWith(".damaged"))
      findings.push({ degree: "note", place, what: "was found damaged at an earlier start, and put aside" });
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
    if (configuration === null) damaged(path, `entry ${index} is no possible configuration`);
    else found.push({ index, configuration });
  }
  return found;
}

/** Looks at a directory that exists, with the lock that keeps nodes out; where that can't be had because nothing can be written, without. */
export function* lookingAt<T>(disk: Disk, body: () => Task<T>): Task<T> {
  // Taking the lock makes a directory that is missing.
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
