/**
 * What a start makes of the log: the segments are replayed in order into the log of each group.
 *
 * Of damage, what can be read is given back (docs/internals/corruption-repair.md). Most often that is everything but the content of some
 * entries, whose names are known (salvage.ts): the replay goes on with `lost` in their place, as exact as before. Where not even
 * that is known, the groups' logs are *broken*: nothing above their start is given back, and the replay goes on at the next place
 * that can be read, for the sake of the hard state. The newest vote and term must be found in any case; if a batch that may
 * have held them is gone, the log is refused (rule: votes are stored twice).
 */
import type { HardState, Index, LogItem, LogPosition, Term } from "../../core/types.js";
import type { ReadBatch } from "./batch.js";
import type { Segment } from "./full-segments.js";
import type { LogEnd } from "./joint-segments.js";
import { type Damaged, LogReader, type SegmentToRead } from "./log-reader.js";
import { foreignOwner, type Owner } from "./owner-block.js";
import { PayloadRoom } from "./record.js";
import { REMEDY } from "./remedy.js";
import { EMPTY_BOUNDS, type GroupBounds, type SegmentHeader, segmentPath } from "./segment.js";

/** The log can't be trusted. The message says where, what, and what to do. */
export class LogDamage extends Error {
  override readonly name = "LogDamage";
  constructor(where: string, what: string) {
    super(
      `${where} is damaged: ${what}. A member must not take part when it can't know how it voted or what it promised, so the log is not opened and nothing was changed. ${REMEDY}`,
    );
  }
}

/** One group's log while it is replayed. Entries before `entries` may be missing: those are at or below a later start. */
export interface ReplayedGroup {
  hardState: HardState;
  start: LogPosition;
  /** Index of `entries[0]`. */
  first: Index;
  entries: LogItem[];
  last: LogPosition;
  /** What stands above the start is not known: it was acknowledged, perhaps, and is lost. */
  broken: boolean;
}

/** Where the log stands, as far as it is known to be synced; and the last batch, where nothing says so: it may be in the page cache only. */
export interface SyncedLog extends Omit<LogEnd, "id"> {
  readonly unsynced: readonly TakenBatch[];
}

export type TakenBatch = Pick<ReadBatch, "hardStates" | "steps">;

export class LogReplay {
  readonly #owner: Owner;
  readonly #manyGroups: boolean;
  readonly #reader = new LogReader(new PayloadRoom());
  readonly groups = new Map<number, ReplayedGroup>();
  readonly segments: Segment[] = [];
  /** What is damaged, in words. If anything is, the segments must not be read again: the log is rewritten from what was found. */
  readonly damage: string[];
  /** A batch that was never finished was found and left out. */
  torn = false;
  /** The last batch, and how the log stood before it. Never more than one is unsynced. */
  #last: (Omit<SyncedLog, "groups"> & { readonly groups: ReadonlyMap<number, GroupBounds | null> }) | null = null;
  /** Nothing is known of the groups' logs until a header tells where they stand. */
  #lost = false;
  /** Groups whose newest hard state may be in what was lost, unless a later one is found. */
  readonly #unseen = new Set<number>();

  /**
   * `damage`: what is known to be missing before the first segment. `manyGroups`: a group may have been begun, and have voted, in a
   * batch of which nothing is left; only a later header, which names all groups, says that none has.
   */
  constructor(owner: Owner, damage: readonly string[] = [], manyGroups = false) {
    this.#manyGroups = manyGroups;
    this.#owner = owner;
    this.damage = [...damage];
  }

  /** Takes the next segment, in the order of ids. `next` is the header of the one after it, null for the last. */
  add(segment: SegmentToRead, bytes: Uint8Array, next: SegmentHeader | null): void {
    const { header, path } = segment;
    const foreign = foreignOwner(this.#owner, header);
    if (foreign !== null) throw new Error(`${path} ${foreign}. Nothing was changed; check which directory belongs to which node`);
    const readings = this.#reader.read(segment, bytes, next);
    this.#begin(segment);
    const highest = new Map<number, Index>();
    this.segments.push({ id: header.id, path: segmentPath(header.id), highest });
    for (const reading of readings) {
      if (reading.kind === "batch") {
        const { batch, follows } = reading;
        const groups = new Map([...batch.hardStates.keys()].map((group) => [group, this.#boundsOf(group)]));
        this.#last = { sequence: follows.sequence, checksum: follows.prevChecksum ?? 0, groups, unsynced: [batch] };
        this.#take(batch, path, highest);
      } else if (reading.kind === "torn") this.torn = true;
      else if (reading.kind === "damaged") this.#takeLeft(reading, path, highest);
      else throw new LogDamage(reading.finding.place, reading.finding.what);
    }
  }

  /** The first segment sets the scene; a later one is held to what was found so far. */
  #begin({ header, path }: SegmentToRead): void {
    const isFirst = this.segments.length === 0;
    for (const [group, bounds] of header.groups) {
      const replayed = this.#group(group);
      // Where a log stands, although what made it so can't be read.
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
      this.#see(group, bounds.hardState);
      if (bounds.start.index > replayed.start.index) replayed.start = bounds.start;
    }
    this.#lost = false;
    // A header names every group there is: one that it leaves out was removed.
    for (const group of this.groups.keys()) if (!header.groups.has(group)) this.#forget(group);
  }

  /** What follows here can't be read, and may have changed every log, every vote and every term. */
  #lose(): void {
    this.#lost = true;
    for (const [group, replayed] of this.groups) {
      breakLog(replayed);
      this.#unseen.add(group);
    }
  }

  #forget(group: number): void {
    this.groups.delete(group);
    this.#unseen.delete(group);
  }

  #see(group: number, hardState: HardState): void {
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

  /** What is left of a batch that can't be read. */
  #takeLeft({ finding: { place }, what, left, isFollowed }: Damaged, path: string, highest: Map<number, Index>): void {
    const { hardStates, steps, isComplete } = left;
    if (!isFollowed) throw new LogDamage(place, `${what}, and it may have held the newest vote, of which no copy can be read`);
    this.damage.push(`${place}: ${what}${isComplete ? "" : ", and not all that it held is known"}`);
    if (!isComplete) this.#lose();
    if (hardStates !== null) this.#take({ hardStates, steps: isComplete ? steps : [] }, path, highest);
  }

  #take({ hardStates, steps }: TakenBatch, path: string, highest: Map<number, Index>): void {
    for (const { group, item, logStart } of steps) {
      const replayed = this.#group(group);
      if (item === undefined) {
        restartLog(replayed, logStart.position, logStart.keepSuffix);
        continue;
      }
      if (!replayed.broken) appendEntry(replayed, item, path);
      highest.set(group, Math.max(highest.get(group) ?? 0, item.index));
    }
    for (const [group, hardState] of hardStates) {
      const replayed = this.#group(group);
      if (hardState.currentTerm < replayed.hardState.currentTerm)
        throw new LogDamage(path, `the term goes back from ${replayed.hardState.currentTerm} to ${hardState.currentTerm}`);
      if (replayed.last.term > hardState.currentTerm)
        throw new LogDamage(path, `an entry of term ${replayed.last.term} stands in a log of term ${hardState.currentTerm}`);
      this.#see(group, hardState);
    }
  }

  /** The record after the last one. */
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

  /** All segments were taken. Throws if what is known is not enough to go on. */
  finish(): SyncedLog {
    if (this.#unseen.size > 0)
      throw new LogDamage(
        "the log",
        `${this.damage.join("; ")}; what is lost may have held the newest vote of group ${[...this.#unseen].join(", ")}`,
      );
    if (this.#lost && this.#manyGroups)
      throw new LogDamage("the log", `${this.damage.join("; ")}; a group of which nothing is known may have begun there`);
    const synced = this.#synced();
    for (const [group, replayed] of this.groups) {
      const missing = finishGroup(replayed);
      if (missing !== null) this.damage.push(`group ${group} ${missing}`);
    }
    return synced;
  }
}

function breakLog(group: ReplayedGroup): void {
  group.broken = true;
  group.entries = [];
  group.first = group.start.index + 1;
  group.last = group.start;
}

function restartLog(group: ReplayedGroup, position: LogPosition, keepSuffix: boolean): void {
  group.start = position;
  if (group.broken) {
    breakLog(group);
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

/** An entry replaces what stands at its index and removes all above. */
function appendEntry(group: ReplayedGroup, entry: LogItem, path: string): void {
  const { index } = entry;
  if (index <= group.start.index || index > group.last.index + 1) {
    throw new LogDamage(path, `entry ${index} stands where the log goes from ${group.start.index + 1} to ${group.last.index}`);
  }
  if (index < group.first) {
    group.entries = [];
    group.first = index;
  } else if (index <= group.last.index) {
    group.entries.length = index - group.first;
  }
  const before: Term = termBefore(group, index);
  if (entry.term < before) throw new LogDamage(path, `entry ${index} has term ${entry.term}, the one before it ${before}`);
  group.entries.push(entry);
  group.last = { index, term: entry.term };
}

/** The term of the entry before `index`, 0 when it is not known here. */
function termBefore(group: ReplayedGroup, index: Index): Term {
  if (index - 1 === group.start.index) return group.start.term;
  return group.entries[index - 1 - group.first]?.term ?? 0;
}

/**
 * What a snapshot that is whole and durable stands for need not be in the log, damaged or not. The log may end before it, or not agree with
 * it (rule: a snapshot may be newer than the log). True: the log is not what the disk has any more.
 */
export function coverWithSnapshot(group: ReplayedGroup, position: LogPosition): boolean {
  if (group.broken || position.index <= group.start.index || !group.entries.some(({ type }) => type === "lost")) return false;
  restartLog(group, position, group.entries[position.index - group.first]?.term === position.term);
  return true;
}

/** Nobody can go on with this group: only its vote is carried on, and that the rest is lost. False: so it was already. */
export function giveUpLog(group: ReplayedGroup): boolean {
  const hadMore = group.entries.length > 0 || group.hardState.recovering !== true;
  breakLog(group);
  return hadMore;
}

/** Everything above the start must be there. Null: it is; otherwise what is missing, and the log is broken. */
function finishGroup(replayed: ReplayedGroup): string | null {
  const { start } = replayed;
  if (replayed.first <= start.index) {
    replayed.entries.splice(0, start.index - replayed.first + 1);
    replayed.first = start.index + 1;
  }
  if (replayed.last.index < start.index) {
    replayed.entries = [];
    replayed.first = start.index + 1;
    replayed.last = start;
  }
  if (replayed.first !== start.index + 1 || replayed.last.index !== start.index + replayed.entries.length) {
    const missing = `needs entries from ${start.index + 1} on, and has them only from ${replayed.first} to ${replayed.last.index}`;
    breakLog(replayed);
    return missing;
  }
  return null;
}
