/**
 * Removes the segments that hold superseded entries (../process/purge/pass.ts). `seal` ends the active segment. Once the groups have
 * released what their snapshots cover, `removeThrough` moves any remaining entries to the end of the log, and removes the sealed segments.
 * It only uses the log's ordinary steps, so a segment that a group needs is never removed.
 */
import type { Task } from "../task.js";

/** A group may be unable to move its entries when it is asked, for example while it copies a snapshot. */
const MAX_ATTEMPTS = 3;
const POLLS_PER_ATTEMPT = 1000;

/** write-ahead-log.ts implements it. */
export interface PurgedLog {
  /** Grows whenever a group's log gains or loses entries, except by a release. */
  changes(): number;
  /** The last segment into which a group's entries were moved. */
  rewrittenIn(): number;
  /** Polls the condition every few milliseconds. Throws if the log cannot be written. */
  waitWhile(condition: () => boolean): Task<void>;
  /** Returns a function that reports whether any write that is queued now is unfinished. */
  watchQueue(): () => boolean;
  /** Starts a new segment, whose header records all releases. Returns the ID of the one before. */
  endSegment(): Task<number>;
  /** The groups that have unreleased entries in the segments up to this one. */
  holders(through: number): readonly number[];
  moveEntries(groups: readonly number[]): void;
  /** Removes the obsolete segments, without keeping one for recycling. Returns the ID of the oldest that remains. */
  removeObsolete(): Task<number>;
}

export class LogPurge {
  readonly #log: PurgedLog;

  constructor(log: PurgedLog) {
    this.#log = log;
  }

  get changes(): number {
    return this.#log.changes();
  }

  /** Returns the last segment with anything that was appended before the call. */
  *seal(): Task<number> {
    yield* this.#log.waitWhile(this.#log.watchQueue());
    return yield* this.#log.endSegment();
  }

  /** Throws if one of the segments remains. */
  *removeThrough(sealed: number): Task<void> {
    const log = this.#log;
    yield* log.waitWhile(log.watchQueue());
    // A group that has moved its entries since the seal may have taken superseded ones along.
    const through = log.rewrittenIn() > sealed ? yield* log.endSegment() : sealed;
    for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt += 1) {
      log.moveEntries(log.holders(through));
      let polls = 0;
      yield* log.waitWhile(() => polls++ < POLLS_PER_ATTEMPT && log.holders(through).length > 0);
      yield* log.endSegment();
      if ((yield* log.removeObsolete()) > through) return;
    }
    throw new Error(
      log.holders(through).length > 0
        ? "old log segments hold entries that are damaged, or of a replica that is being repaired"
        : "old log segments cannot be deleted",
    );
  }
}
