/** What a directory has to give to a new one: its newest whole snapshot, and the entries after it up to some index. */
import { type Entry, type Index, type LogPosition, NO_POSITION, type Term } from "../../core/types.js";
import { clusterIdOf } from "../cluster-id.js";
import { eachChunk, positionOf } from "../group/snapshots/snapshot-file.js";
import type { Owner } from "../log/owner-block.js";
import type { Disk, Random } from "../ports.js";
import type { BroughtState } from "./fresh-directory.js";
import { Refusal } from "./refusal.js";
import { newestWhole, type ScannedDirectory } from "./scan-directory.js";

/** The cluster that begins with one member. */
export interface NewCluster {
  /** Of its only member. */
  readonly name: string;
  /** host:port on which peers will reach it. */
  readonly address: string;
  /** Mixed into the cluster's id, so that it is another one than the old cluster's. */
  readonly token: string;
}

/** The first member of a new cluster. */
export interface NewClusterMade extends Owner {
  /** Of the entry that makes the new member the only one; everything up to it is committed. */
  readonly end: LogPosition;
}

export function newOwner({ name, token }: NewCluster, random: Random): Owner {
  const incarnation = (BigInt(random.nextUint32()) << 32n) | BigInt(random.nextUint32());
  return { clusterId: clusterIdOf([name], token), name, incarnation };
}

/** Throws a Refusal where the state can't be made from what is here, or not all of it. */
export function checkSource(found: ScannedDirectory): void {
  if (found.otherGroups.length > 0)
    throw new Refusal(
      `${found.location} holds ${found.otherGroups.length + 1} groups, and what is made of it would hold the first one only. While its process runs, node.backup() of each group gives a backup of that one`,
    );
  if (baseOf(found).index < found.start.index)
    throw new Refusal(
      `${found.location}: the log goes on after ${found.start.index}, and no whole snapshot reaches so far: its beginning is lost. Use the directory of another member, or a backup`,
    );
}

/** The first index above the snapshot that can't be read, perhaps in a last batch beyond the end of the log. Null: all can. */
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

/** Where the entries that can be brought begin: after the newest whole snapshot. */
function baseOf(found: ScannedDirectory): LogPosition {
  const snapshot = newestWhole(found.snapshots);
  return snapshot === null ? NO_POSITION : positionOf(snapshot);
}

/** Where the entries after the newest whole snapshot end. A log that contradicts it does not count (rule: a snapshot may be newer than the log). */
export function endOf(found: ScannedDirectory): Index {
  const base = baseOf(found);
  return logFollows(found, base) === false ? base.index : Math.max(base.index, found.last.index);
}

/** Entries above the newest whole snapshot that can be read, and may have been replaced by others, or contradict the snapshot. */
export function unsureOf(found: ScannedDirectory): ScannedDirectory["unsure"] {
  const base = baseOf(found);
  if (logFollows(found, base) === null) return { first: base.index + 1, last: found.last.index };
  return found.unsure !== null && found.unsure.last > base.index ? found.unsure : null;
}

/**
 * Whether the log goes on where the snapshot ends. Where the entry there is lost, name and all, or may not be the last one that stood
 * there, this is so if later ones are known to be committed; otherwise nobody can tell: null.
 */
function logFollows({ start, entries, last, unsure, hardState }: ScannedDirectory, base: LogPosition): boolean | null {
  if (base.index === 0) return start.index === 0;
  const term = start.index === base.index ? start.term : entries.find(({ index }) => index === base.index)?.term;
  if (term === base.term) return true;
  const isKnown = term !== undefined && (unsure === null || base.index < unsure.first || base.index > unsure.last);
  if (isKnown || start.index > base.index || last.index <= base.index) return false;
  return hardState.commitIndex > base.index ? true : null;
}

/** Throws a Refusal where something of it can't be read. `found` was scanned with the content of all entries. */
export function stateOf(disk: Disk, found: ScannedDirectory, upTo: Index): BroughtState {
  const base = baseOf(found);
  const snapshot = newestWhole(found.snapshots);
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
      `${found.location}: entry ${last.index + 1} can't be read, of ${wanted} that are wanted: see quorate log verify, and docs/guides/disaster.md for what can be done`,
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
