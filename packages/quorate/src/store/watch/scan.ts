/**
 * One pass over the history on behalf of many watchers. It collects the events of a few revisions, encodes them once per group of
 * watchers with the same interest, delivers them, and continues. Watchers join only between revisions, so they never see a
 * partial revision.
 */
import { keyFromBytes } from "../../protocol/keys.js";
import { RecordCursor } from "../mvcc/records.js";
import type { Steps } from "../steps.js";
import { previousVersion } from "./event-writer.js";
import { type History, HistoryReader } from "./history.js";
import { WaitingList } from "./waiting-list.js";
import type { PlacedWatcher } from "./watcher.js";
import { type WatcherGroup, WatcherIndex } from "./watcher-index.js";

export interface ScanLimits {
  /** How much one step may do: records read, plus `WATCHER_WORK` for each watcher that gets events or moves. */
  readonly stepWork: number;
  /** A batch ends with the revision in which it exceeds one of these. */
  readonly batchEvents: number;
  readonly batchBytes: number;
  /** The limit for the events of one revision, over all watchers. */
  readonly revisionBytes: number;
}

/** Steps take a few milliseconds. The limit for memory is far more than a client can handle. */
export const SCAN_LIMITS: ScanLimits = { stepWork: 8192, batchEvents: 1000, batchBytes: 1 << 20, revisionBytes: 1 << 27 };
const WATCHER_WORK = 20;

export class Scan {
  private readonly active = new WatcherIndex();
  private waiting = new WaitingList();
  /** Watchers that want to begin at a revision which this pass has already passed. */
  private nextPass = new WaitingList();
  private readonly reader = new HistoryReader();
  private readonly replaced = new RecordCursor();
  private readonly limits: ScanLimits;
  private history: History | null = null;
  /** Everything below this revision was delivered to all active watchers. */
  private given = 1;
  /** Everything below this revision was collected. */
  private reading = 1;
  /** Some events of `reading` were collected too. */
  private midway = false;
  /** Groups with collected events, and the size of these. */
  private touched: WatcherGroup[] = [];
  private events = 0;
  private bytes = 0;
  private delivery: Steps<void> | null = null;
  private left = 0;

  constructor(limits: ScanLimits) {
    this.limits = limits;
  }

  /** Whether any watcher needs this scan. */
  get isEmpty(): boolean {
    return (
      this.active.size === 0 &&
      this.waiting.first === Number.POSITIVE_INFINITY &&
      this.nextPass.first === Number.POSITIVE_INFINITY
    );
  }

  /** The first revision at which a watcher can still join this pass. */
  get joinableFrom(): number {
    return this.midway ? this.reading + 1 : this.reading;
  }

  /** Whether a watcher of this scan has received everything up to `revision`. */
  hasGiven(watcher: PlacedWatcher, revision: number): boolean {
    return (
      this.given > revision && (watcher.owner === this.active || (watcher.owner === this.waiting && watcher.next <= revision + 1))
    );
  }

  /** Adds a watcher that is in no scan, starting at its `next`. */
  admit(watcher: PlacedWatcher): void {
    const atHand = watcher.next === this.given && this.given === this.joinableFrom && this.delivery === null;
    const owner = atHand ? this.active : watcher.next >= this.joinableFrom ? this.waiting : this.nextPass;
    watcher.owner = owner;
    owner.add(watcher);
  }

  /** Removes active watchers and sets their `next`, as many as one step may move. */
  *release(): Generator<PlacedWatcher, void, void> {
    let left = this.limits.stepWork;
    for (const watcher of this.active.take()) {
      watcher.next = this.given;
      watcher.owner = null;
      yield watcher;
      left -= WATCHER_WORK;
      if (left <= 0) return;
    }
  }

  /** Reads and delivers one step's worth of events. Returns false if nothing is left to deliver. */
  step(history: History): boolean {
    if (history !== this.history) this.turnTo(history);
    this.left = this.limits.stepWork;
    while (this.left > 0) {
      if (this.delivery?.next().done === false) return true;
      this.delivery = null;
      if (this.collect(history)) continue;
      if (this.touched.length > 0 && !this.midway) this.delivery = this.delivering();
      else if (!this.midway && this.reading > history.currentRevision) {
        this.given = this.reading;
        return false;
      }
    }
    return true;
  }

  /** Without active watchers, nothing needs to be read before the revision at which the next one joins. */
  skip(history: History): void {
    if (this.active.size > 0 || this.delivery !== null) return;
    if (this.waiting.first === Number.POSITIVE_INFINITY) [this.waiting, this.nextPass] = [this.nextPass, this.waiting];
    const target = Math.min(this.waiting.first, Math.max(this.reading, history.currentRevision + 1));
    this.forget();
    if (target !== this.reading || this.midway) this.reader.seek(target);
    this.reading = target;
    this.given = target;
    this.midway = false;
  }

  /** Switches to the first history, or to a new one after a restore. Undelivered events are read again from it. */
  private turnTo(history: History): void {
    this.history = history;
    if (this.delivery === null) {
      this.forget();
      this.reading = this.given;
      this.midway = false;
    }
    this.reader.seek(this.reading);
  }

  /** Returns false if the collected events must be delivered now, or if there are no more records. */
  private collect(history: History): boolean {
    if (this.isCompacted(history)) return false;
    this.skip(history);
    const { reader } = this;
    while (this.left > 0) {
      if (!reader.next(history)) {
        this.reading = Math.max(this.reading, history.currentRevision + 1);
        this.midway = false;
        return this.touched.length === 0 && !this.join(history.currentRevision);
      }
      const { modRevision } = reader.cursor;
      if (!this.midway || modRevision !== this.reading) {
        this.reading = modRevision;
        this.midway = false;
        const full = this.events >= this.limits.batchEvents || this.bytes >= this.limits.batchBytes;
        if (this.touched.length > 0 && (full || this.waiting.first <= modRevision)) {
          reader.back();
          return false;
        }
        if (!this.join(modRevision)) {
          reader.back();
          return true;
        }
        this.midway = true;
      }
      this.left -= 1;
      this.collectRecord(history);
    }
    return true;
  }

  /**
   * Activates the watchers that wait for this revision or an earlier one. No events are pending, so theirs start at this
   * revision. Returns false if there are more watchers than one step may move.
   */
  private join(revision: number): boolean {
    if (this.touched.length === 0) this.given = Math.max(this.given, Math.min(this.reading, revision + 1));
    while (this.waiting.first <= revision) {
      for (const watcher of this.waiting.take()) {
        watcher.owner = this.active;
        this.active.add(watcher);
        this.left -= WATCHER_WORK;
        if (this.left <= 0) return this.waiting.first > revision;
      }
    }
    return true;
  }

  private collectRecord(history: History): void {
    const { cursor } = this.reader;
    this.active.each(keyOf(cursor), (group) => {
      const { puts, deletes, previous } = group.interest;
      if (cursor.isTombstone ? !deletes : !puts) return;
      if (group.events === null) this.touched.push(group);
      const events = group.collect();
      const before = events.bytes;
      events.add(cursor, previous ? previousVersion(history, cursor, this.replaced) : null);
      this.bytes += events.bytes - before;
      this.events += 1;
    });
    while (this.bytes > this.limits.revisionBytes) this.refuseLargest();
  }

  /** Cancels the watchers that would receive the most events of a revision that does not fit in memory. */
  private refuseLargest(): void {
    let largest: WatcherGroup | null = null;
    for (const group of this.touched) if ((group.events?.bytes ?? 0) > (largest?.events?.bytes ?? 0)) largest = group;
    if (largest === null) throw new Error("events were counted for nobody");
    this.bytes -= largest.events?.bytes ?? 0;
    largest.events = null;
    this.touched = this.touched.filter((group) => group !== largest);
    for (const watcher of [...largest.members]) {
      watcher.end();
      watcher.listener.tooLarge(this.reading);
    }
  }

  /** Delivers what was collected. */
  private *delivering(): Steps<void> {
    const { touched, reading } = this;
    this.touched = [];
    this.events = 0;
    this.bytes = 0;
    for (const group of touched) {
      const batch = { revision: reading - 1, chunks: group.events?.finish() ?? [] };
      group.events = null;
      for (const watcher of group.members) {
        if (this.left <= 0) yield;
        this.left -= WATCHER_WORK;
        if (watcher.over || watcher.listener.events(batch)) continue;
        this.active.delete(watcher);
        watcher.owner = null;
        watcher.next = this.given;
      }
    }
    this.given = reading;
  }

  /**
   * Cancels watchers that need compacted events. Returns true if events must be delivered first, or if there are too many
   * watchers for one step.
   */
  private isCompacted({ compactedRevision }: History): boolean {
    if (this.reading < compactedRevision) {
      if (this.touched.length > 0 && !this.midway) return true;
      this.forget();
      this.midway = false;
      if (!this.lose(this.active, () => this.active.size > 0, compactedRevision)) return true;
    }
    return [this.waiting, this.nextPass].some(
      (list) => !this.lose(list, () => list.first < compactedRevision, compactedRevision),
    );
  }

  /** Returns false if watchers remain for the next step. */
  private lose(from: WatcherIndex | WaitingList, isLost: () => boolean, compactedRevision: number): boolean {
    while (isLost()) {
      for (const watcher of from.take()) {
        watcher.owner = null;
        watcher.over = true;
        watcher.listener.compacted(compactedRevision);
        this.left -= WATCHER_WORK;
        if (this.left <= 0) return !isLost();
      }
    }
    return true;
  }

  private forget(): void {
    for (const group of this.touched) group.events = null;
    this.touched = [];
    this.events = 0;
    this.bytes = 0;
  }
}

/** A body begins with the key: tag, length, bytes. */
function keyOf({ bytes, bodyStart }: RecordCursor): string {
  let at = bodyStart + 1;
  let length = 0;
  for (let shift = 0; ; shift += 7) {
    const byte = bytes[at] ?? 0;
    at += 1;
    length |= (byte & 0x7f) << shift;
    if (byte < 0x80) return keyFromBytes(bytes, at, at + length);
  }
}
