/**
 * Replays the segments at startup, in order, into each group's log.
 *
 * After corruption, whatever is readable is recovered (docs/internals/disk-faults.md). Usually only the content of some
 * entries is lost, and their indexes and terms are known (salvage.ts). Replay then continues with `lost` placeholders. If the
 * identifiers are lost too, the groups' logs are *broken*. No entries are recovered, and replay continues at the next readable
 * position only to find the hard state.
 *
 * The latest term and vote must always be found. If a batch that may have held them is gone, the log is rejected (rule: votes are
 * stored twice).
 */
import { matchAcrossCopies } from "../../core/error-identity.js";
import type { Entry, HardState, Index, LogItem, LogPosition, Term } from "../../core/types.js";
import { isFromScratch, type ReadBatch } from "./batch.js";
import { addRuns, type EntryRuns } from "./entry-runs.js";
import type { Segment } from "./full-segments.js";
import type { RecoveredGroup } from "./group-log.js";
import { type Damaged, LogReader, type SegmentToRead } from "./log-reader.js";
import { foreignOwner, type Owner } from "./owner-block.js";
import { PayloadArena } from "./record.js";
import { REMEDY } from "./remedy.js";
import { EMPTY_BOUNDS, type GroupBounds, type SegmentHeader, segmentPath } from "./segment.js";
import type { LogEnd } from "./write-segments.js";

/** The log is too corrupt to use. The message gives the location, the problem and the remedy. */
export class LogDamage extends Error {
  override readonly name = "LogDamage";
  constructor(where: string, what: string) {
    super(
      `${where} is damaged: ${what}. A member cannot safely run without knowing its votes and acknowledgments, so the log was not opened and nothing was changed. ${REMEDY}`,
    );
  }
}
matchAcrossCopies(LogDamage, "LogDamage");

/** One group's log during replay. Entries before `entries` may be missing, if a later log start covers them. */
export interface ReplayedGroup {
  hardState: HardState;
  start: LogPosition;
  /** Index of `entries[0]`. */
  first: Index;
  entries: LogItem[];
  last: LogPosition;
  /** True if the entries after the start are unknown. They are lost, and may have been acknowledged. */
  broken: boolean;
}

/**
 * The end of the log that is known to be synced, plus the last batch if no marker covers it. That batch may exist only in the
 * page cache.
 */
export interface SyncedLog extends Omit<LogEnd, "id"> {
  readonly unsynced: readonly TakenBatch[];
}

export type TakenBatch = Pick<ReadBatch, "hardStates" | "steps">;

export class LogReplay {
  readonly #owner: Owner;
  readonly #manyGroups: boolean;
  readonly #reader = new LogReader(new PayloadArena(true));
  readonly groups = new Map<number, ReplayedGroup>();
  readonly segments: Segment[] = [];
  /** Descriptions of the corruption found. If there is any, the log must be rewritten, and these segments never read again. */
  readonly damage: string[];
  /** True if an unfinished batch was found and discarded. */
  torn = false;
  /** The last batch, and the state of the log before it. At most one batch can be unsynced. */
  #last: (Omit<SyncedLog, "groups"> & { readonly groups: ReadonlyMap<number, GroupBounds | null> }) | null = null;
  /** True while the groups' logs are unknown, until a segment header gives their bounds. */
  #lost = false;
  /** Groups whose latest hard state may have been lost, unless a later one is found. */
  readonly #unseen = new Set<number>();

  /**
   * `damage` describes what is known to be missing before the first segment. With `manyGroups`, a group may have been created,
   * and have voted, in a batch that is entirely lost. Only a later header, which lists all groups, can rule that out.
   */
  constructor(owner: Owner, damage: readonly string[] = [], manyGroups = false) {
    this.#manyGroups = manyGroups;
    this.#owner = owner;
    this.damage = [...damage];
  }

  /** Takes the next segment, in the order of ids, and yields after each batch. `next` is the following header, null for the last. */
  *add(segment: SegmentToRead, bytes: Uint8Array, next: SegmentHeader | null): Generator<undefined, void> {
    const { header, path } = segment;
    const foreign = foreignOwner(this.#owner, header);
    if (foreign !== null) throw new Error(`${path} ${foreign}. Nothing was changed; check which directory belongs to which node`);
    const readings = this.#reader.read(segment, bytes, next);
    this.#begin(segment);
    const highest = new Map<number, Index>();
    const runs: EntryRuns = new Map();
    this.segments.push({ id: header.id, path: segmentPath(header.id), size: bytes.length, highest, runs });
    for (const reading of readings) {
      if (reading.kind === "batch") {
        const { batch, follows } = reading;
        const groups = new Map([...batch.hardStates.keys()].map((group) => [group, this.#boundsOf(group)]));
        this.#last = { sequence: follows.sequence, checksum: follows.prevChecksum ?? 0, groups, unsynced: [batch] };
        this.#take(batch, path, highest);
        addRuns(runs, batch.runs);
      } else if (reading.kind === "torn") this.torn = true;
      else if (reading.kind === "damaged") this.#applySalvaged(reading, path, highest);
      else throw new LogDamage(reading.finding.place, reading.finding.what);
      yield;
    }
  }

  /** The first segment's header initializes the state. Later headers are checked against the replay so far. */
  #begin({ header, path }: SegmentToRead): void {
    const isFirst = this.segments.length === 0;
    for (const [group, bounds] of header.groups) {
      const replayed = this.#group(group);
      // Take the log's bounds from the header, because the records that produced them are unavailable.
      if (isFirst || replayed.broken) {
        const { start, last } = bounds;
        Object.assign(replayed, { start, last, first: last.index + 1, entries: [], broken: false });
      }
      if (
        bounds.last.index !== replayed.last.index ||
        bounds.last.term !== replayed.last.term ||
        bounds.hardState.currentTerm < replayed.hardState.currentTerm
      ) {
        throw new LogDamage(
          path,
          `it begins after entry ${bounds.last.index} of term ${bounds.last.term}, but the log before it ends with ${replayed.last.index} of term ${replayed.last.term}`,
        );
      }
      this.#noteHardState(group, bounds.hardState);
      if (bounds.start.index > replayed.start.index) replayed.start = bounds.start;
      // One quiet group can keep many segments alive, whose other entries must not all be in memory at once.
      dropReleased(replayed);
    }
    this.#lost = false;
    // A header names every group there is: one that it leaves out was removed.
    for (const group of this.groups.keys()) if (!header.groups.has(group)) this.#forget(group);
  }

  /** The following data is unreadable, and may have changed any group's log, vote or term. */
  #markGap(): void {
    this.#lost = true;
    for (const [group, replayed] of this.groups) {
      markBroken(replayed);
      this.#unseen.add(group);
    }
  }

  #forget(group: number): void {
    this.groups.delete(group);
    this.#unseen.delete(group);
  }

  #noteHardState(group: number, hardState: HardState): void {
    this.#group(group).hardState = hardState;
    this.#unseen.delete(group);
  }

  #group(group: number): ReplayedGroup {
    const known = this.groups.get(group);
    if (known !== undefined) return known;
    const { hardState, start, last } = EMPTY_BOUNDS;
    const fresh = { hardState, start, first: 1, entries: [], last, broken: this.#lost };
    this.groups.set(group, fresh);
    return fresh;
  }

  /** Applies what was salvaged from an unreadable batch. */
  #applySalvaged({ finding: { place }, what, left, isFollowed }: Damaged, path: string, highest: Map<number, Index>): void {
    const { hardStates, steps, isComplete } = left;
    if (!isFollowed)
      throw new LogDamage(place, `${what}; it may have held the latest vote, and no other copy of the vote is readable`);
    this.damage.push(`${place}: ${what}${isComplete ? "" : ", and some of its contents are unknown"}`);
    if (!isComplete) this.#markGap();
    if (hardStates !== null) this.#take({ hardStates, steps: isComplete ? steps : [] }, path, highest);
  }

  #take({ hardStates, steps }: TakenBatch, path: string, highest: Map<number, Index>): void {
    for (const { group, item, logStart } of steps) {
      const replayed = this.#group(group);
      if (item === undefined) {
        restartLog(replayed, logStart.position, logStart.keepSuffix);
        // The entries of an erased log would otherwise keep their segments alive, because they are above its new start.
        if (isFromScratch(logStart)) for (const segment of this.segments) segment.highest.delete(group);
        continue;
      }
      if (!replayed.broken) appendEntry(replayed, item, path);
      highest.set(group, Math.max(highest.get(group) ?? 0, item.index));
    }
    for (const [group, hardState] of hardStates) {
      const replayed = this.#group(group);
      if (hardState.currentTerm < replayed.hardState.currentTerm)
        throw new LogDamage(path, `the term decreases from ${replayed.hardState.currentTerm} to ${hardState.currentTerm}`);
      if (replayed.last.term > hardState.currentTerm)
        throw new LogDamage(
          path,
          `an entry has term ${replayed.last.term}, which is higher than the current term ${hardState.currentTerm}`,
        );
      this.#noteHardState(group, hardState);
    }
  }

  /** The sequence number after the last record. */
  get nextSequence(): number {
    return this.#reader.nextSequence;
  }

  #boundsOf(group: number): GroupBounds | null {
    const replayed = this.groups.get(group);
    return replayed === undefined ? null : { hardState: replayed.hardState, start: replayed.start, last: replayed.last };
  }

  #synced(): SyncedLog {
    const { durableThrough, nextSequence: sequence, checksum } = this.#reader;
    const last = durableThrough < sequence - 1 ? this.#last : null;
    const groups = new Map<number, GroupBounds>();
    for (const group of this.groups.keys()) {
      const bounds = last?.groups.has(group) === true ? last.groups.get(group) : this.#boundsOf(group);
      if (bounds != null) groups.set(group, bounds);
    }
    return { ...(last ?? { sequence, checksum: checksum ?? 0, unsynced: [] }), groups };
  }

  /** Called after the last segment. Throws if too little was recovered to continue. */
  finish(): SyncedLog {
    if (this.#unseen.size > 0)
      throw new LogDamage(
        "the log",
        `${this.damage.join("; ")}; the lost records may have held the latest vote of group ${[...this.#unseen].join(", ")}`,
      );
    if (this.#lost && this.#manyGroups)
      throw new LogDamage(
        "the log",
        `${this.damage.join("; ")}; the lost records may have created a group that is otherwise unknown`,
      );
    const synced = this.#synced();
    for (const [group, replayed] of this.groups) {
      const missing = finishGroup(replayed);
      if (missing !== null) this.damage.push(`group ${group} ${missing}`);
    }
    return synced;
  }
}

type StoredLog = Pick<ReplayedGroup, "hardState" | "start" | "broken"> & { readonly entries: readonly LogItem[] };

/** The log with which a group starts. If any of it was lost, the member is recovering, and does not vote until it is repaired. */
export function recoveredFrom({ hardState, start, entries, broken }: StoredLog): RecoveredGroup {
  const firstLost = entries.findIndex(({ type }) => type === "lost");
  const whole = entries.slice(0, firstLost === -1 ? entries.length : firstLost) as Entry[];
  if (firstLost === -1 && !broken && hardState.recovering !== true) return { hardState, start, entries: whole };
  const remaining = firstLost === -1 || broken ? null : entries.slice(firstLost);
  // The stored commit index refers to the old log. It must not mark the entries that replace the lost ones as committed.
  const commitIndex = Math.min(hardState.commitIndex, start.index + whole.length);
  return { hardState: { ...hardState, commitIndex, recovering: true }, start, entries: whole, recovering: { remaining } };
}

function markBroken(group: ReplayedGroup): void {
  group.broken = true;
  group.entries = [];
  group.first = group.start.index + 1;
  group.last = group.start;
}

function restartLog(group: ReplayedGroup, position: LogPosition, keepSuffix: boolean): void {
  group.start = position;
  if (group.broken) {
    markBroken(group);
    group.broken = keepSuffix;
    return;
  }
  if (keepSuffix && group.last.index >= position.index) {
    if (position.index >= group.first) group.entries.splice(0, position.index - group.first + 1);
    group.first = Math.max(group.first, position.index + 1);
    if (group.last.index === position.index) group.last = position;
    return;
  }
  group.entries = [];
  group.first = position.index + 1;
  group.last = position;
}

/** An entry replaces any entry at its index, and removes all later ones. */
function appendEntry(group: ReplayedGroup, entry: LogItem, path: string): void {
  const { index } = entry;
  if (index <= group.start.index || index > group.last.index + 1) {
    throw new LogDamage(
      path,
      `entry ${index} is out of sequence: the log covers ${group.start.index + 1} to ${group.last.index}`,
    );
  }
  if (index < group.first) {
    group.entries = [];
    group.first = index;
  } else if (index <= group.last.index) {
    group.entries.length = index - group.first;
  }
  const before: Term = termBefore(group, index);
  if (entry.term < before)
    throw new LogDamage(path, `entry ${index} has term ${entry.term}, but the previous entry has term ${before}`);
  group.entries.push(entry);
  group.last = { index, term: entry.term };
}

/** The term of the entry before `index`, 0 when it is not known here. */
function termBefore(group: ReplayedGroup, index: Index): Term {
  if (index - 1 === group.start.index) return group.start.term;
  return group.entries[index - 1 - group.first]?.term ?? 0;
}

/**
 * Drops the entries that an intact, durable snapshot covers, whether or not they are corrupt. The log may end before the
 * snapshot, or conflict with it (rule: a snapshot may be newer than the log). Returns true if the log now differs from the one on
 * disk.
 */
export function coverWithSnapshot(group: ReplayedGroup, position: LogPosition): boolean {
  if (group.broken || position.index <= group.start.index || !group.entries.some(({ type }) => type === "lost")) return false;
  restartLog(group, position, group.entries[position.index - group.first]?.term === position.term);
  return true;
}

/**
 * Abandons an irreparable group's entries, keeping only its vote and the fact that the rest is lost. Returns false if that was
 * already done.
 */
export function giveUpLog(group: ReplayedGroup): boolean {
  const hadMore = group.entries.length > 0 || group.hardState.recovering !== true;
  markBroken(group);
  return hadMore;
}

function dropReleased(replayed: ReplayedGroup): void {
  const { start } = replayed;
  if (replayed.first > start.index) return;
  replayed.entries.splice(0, start.index - replayed.first + 1);
  replayed.first = start.index + 1;
}

/** Checks that no entry after the start is missing. Otherwise marks the log as broken, and describes what is missing. */
function finishGroup(replayed: ReplayedGroup): string | null {
  const { start } = replayed;
  dropReleased(replayed);
  if (replayed.last.index < start.index) {
    replayed.entries = [];
    replayed.first = start.index + 1;
    replayed.last = start;
  }
  if (replayed.first !== start.index + 1 || replayed.last.index !== start.index + replayed.entries.length) {
    const missing = `needs the entries from index ${start.index + 1}, but the log has only ${replayed.first} to ${replayed.last.index}`;
    markBroken(replayed);
    return missing;
  }
  return null;
}
