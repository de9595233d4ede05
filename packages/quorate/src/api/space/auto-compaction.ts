/**
 * Automatic compaction of history, in etcd's two modes (server/etcdserver/api/v3compactor). Only the leader compacts, but every
 * member runs the schedule, so that a new leader continues where the previous one left off.
 */

export type AutoCompaction =
  | { readonly mode: "periodic"; readonly periodMs: number }
  | { readonly mode: "revision"; readonly revisions: number };

export interface CompactionSchedule {
  /** The revision to compact to now, or null. Returned again until `done` is called. */
  due(nowMs: number, revision: number): number | null;
  done(nowMs: number, revision: number): void;
  /** The highest revision that is known to be outside the configured retention. Compacting beyond it is early. */
  expired(revision: number): number;
}

const HOUR_MS = 3_600_000;
/** How many times the revision is sampled per period, or per hour if the period is longer. */
const NOTES = 10;
const REVISION_INTERVAL_MS = 300_000;

export function scheduleOf(settings: AutoCompaction, nowMs: number): CompactionSchedule {
  return settings.mode === "periodic"
    ? new PeriodicSchedule(settings.periodMs, nowMs)
    : new RevisionSchedule(settings.revisions, nowMs);
}

/**
 * Keeps the history of the last period. Compacts for the first time after one period, then once per period, and at least once an
 * hour.
 */
class PeriodicSchedule implements CompactionSchedule {
  readonly #periodMs: number;
  readonly #intervalMs: number;
  /** The revisions of the last period, one for each tenth of the interval. */
  readonly #notes: number[] = [];
  #nextNoteAt: number;
  #nextCompactionAt: number;
  #compacted = 0;

  constructor(periodMs: number, nowMs: number) {
    this.#periodMs = periodMs;
    this.#intervalMs = Math.min(periodMs, HOUR_MS);
    this.#nextNoteAt = nowMs;
    this.#nextCompactionAt = nowMs + periodMs;
  }

  due(nowMs: number, revision: number): number | null {
    if (nowMs >= this.#nextNoteAt) {
      const stepMs = this.#intervalMs / NOTES;
      this.#notes.push(revision);
      if (this.#notes.length > this.#periodMs / stepMs + 1) this.#notes.shift();
      this.#nextNoteAt = nowMs + stepMs;
    }
    const oldest = this.#notes[0] ?? 0;
    return nowMs >= this.#nextCompactionAt && oldest > this.#compacted ? oldest : null;
  }

  done(nowMs: number, revision: number): void {
    this.#compacted = revision;
    this.#nextCompactionAt = nowMs + this.#intervalMs;
  }

  expired(): number {
    const coversPeriod = this.#notes.length > this.#periodMs / (this.#intervalMs / NOTES);
    return coversPeriod ? (this.#notes[0] ?? 0) : 0;
  }
}

/** Keeps a number of revisions. Checks every five minutes. */
class RevisionSchedule implements CompactionSchedule {
  readonly #revisions: number;
  #nextAt: number;
  #compacted = 0;

  constructor(revisions: number, nowMs: number) {
    this.#revisions = revisions;
    this.#nextAt = nowMs + REVISION_INTERVAL_MS;
  }

  due(nowMs: number, revision: number): number | null {
    const wanted = revision - this.#revisions;
    return nowMs >= this.#nextAt && wanted > this.#compacted ? wanted : null;
  }

  done(nowMs: number, revision: number): void {
    this.#compacted = revision;
    this.#nextAt = nowMs + REVISION_INTERVAL_MS;
  }

  expired(revision: number): number {
    return revision - this.#revisions;
  }
}
