/** Reads the store's records in the order of writing, while the store continues to write, compact and sweep. */
import { RecordCursor, type RecordLog, type Slab } from "../mvcc/records.js";

/** What a watch reads from the store. */
export interface History {
  readonly records: RecordLog;
  /** The revision of the last complete command. Records above it belong to one that is still being applied. */
  readonly currentRevision: number;
  /** The oldest revision whose events can all be read. -1: nothing was compacted. */
  readonly compactedRevision: number;
}

/** Notified after each applied batch and after a snapshot restore. A restore passes a new `history`, which may be far ahead. */
export interface HistoryObserver {
  changed(history: History): void;
}

/**
 * A position in the history that moves forward. It remembers its slab. If sweeping has replaced that, it finds the next record by
 * revision.
 */
export class HistoryReader {
  /** Points to the record that `next` found. */
  readonly cursor = new RecordCursor();
  private readonly probe = new RecordCursor();
  private slab: Slab | null = null;
  private slabIndex = 0;
  private offset = 0;
  /** The next record is the first one at or after this revision. */
  private revision = 0;
  private sub = 0;

  seek(revision: number): void {
    this.revision = revision;
    this.sub = 0;
    this.slab = null;
  }

  /** False: no more records now. */
  next(history: History): boolean {
    const { cursor } = this;
    const { records, currentRevision, compactedRevision } = history;
    if (this.slab === null || records.slabAt(this.slabIndex) !== this.slab) this.find(records);
    for (;;) {
      const { slab, offset } = this;
      if (slab === null) return false;
      if (offset === slab.used) {
        const following = records.slabAt(this.slabIndex + 1);
        if (following === undefined) return false;
        this.enter(following, this.slabIndex + 1);
        continue;
      }
      cursor.moveTo(slab, offset / 8);
      if (cursor.modRevision > currentRevision) return false;
      this.offset = offset + cursor.size;
      this.revision = cursor.modRevision;
      this.sub = cursor.sub + 1;
      // The visible events must not depend on the progress of sweeping.
      if (!cursor.isDead(compactedRevision)) return true;
    }
  }

  /** Undoes the last `next`. The cursor stays where it is. */
  back(): void {
    this.offset -= this.cursor.size;
    this.sub = this.cursor.sub;
  }

  private enter(slab: Slab, slabIndex: number): void {
    this.slab = slab;
    this.slabIndex = slabIndex;
    this.offset = 0;
  }

  private find(records: RecordLog): void {
    let low = 0;
    let high = records.slabCount - 1;
    // The last slab that begins with a record before the wanted one, or the first of all.
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if (this.isBefore(records.slabAt(middle), 0)) low = middle;
      else high = middle - 1;
    }
    const slab = records.slabAt(low);
    this.slab = null;
    if (slab === undefined) return;
    this.enter(slab, low);
    while (this.offset < slab.used && this.isBefore(slab, this.offset)) this.offset += this.probe.size;
  }

  private isBefore(slab: Slab | undefined, offset: number): boolean {
    if (slab === undefined) return false;
    const { probe, revision } = this;
    probe.moveTo(slab, offset / 8);
    return probe.modRevision < revision || (probe.modRevision === revision && probe.sub < this.sub);
  }
}
