/**
 * Removes the segments that hold superseded entries (../process/purge/scrub.ts). `seal` ends the active segment. Once the groups have
 * released what their snapshots cover, `removeThrough` moves any remaining entries to the end of the log, and removes the sealed segments.
 * It only uses the log's ordinary steps, so a segment that a group needs is never removed.
 */
import type { Clock } from "../ports.js";
import { perform, type Task } from "../task.js";
import type { GroupTable } from "./group-table.js";
import type { LogCleaner } from "./log-cleaner.js";
import type { LogWriter } from "./log-writer.js";
import { POLL_MICROS, pause } from "./pause.js";
import type { SegmentChain } from "./segment-chain.js";
import type { WriteQueue } from "./write-queue.js";

/** A group may be unable to move its entries when it is asked, for example while it copies a snapshot. */
const MAX_ATTEMPTS = 3;
const POLLS_PER_ATTEMPT = 1000;

interface Parts {
  readonly groups: GroupTable;
  readonly queue: WriteQueue;
  readonly segments: SegmentChain;
  readonly writer: LogWriter;
  readonly cleaner: LogCleaner;
}

export class LogPurge {
  readonly #clock: Clock;
  readonly #parts: Parts;

  constructor(clock: Clock, parts: Parts) {
    this.#clock = clock;
    this.#parts = parts;
  }

  /** See `GroupTable.changes`. */
  get changes(): number {
    return this.#parts.groups.changes;
  }

  /** Returns the last segment with anything that was appended before the call. */
  *seal(): Task<number> {
    yield* this.#waitWhile(this.#parts.queue.watch());
    return yield* this.#endSegment();
  }

  /** Throws if one of the segments remains. */
  *removeThrough(sealed: number): Task<void> {
    const { groups, queue, cleaner } = this.#parts;
    yield* this.#waitWhile(queue.watch());
    // A group that has moved its entries since the seal may have taken superseded ones along.
    const through = groups.rewrittenIn > sealed ? yield* this.#endSegment() : sealed;
    for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt += 1) {
      cleaner.moveEntries(this.#holders(through));
      let polls = 0;
      yield* this.#waitWhile(() => polls++ < POLLS_PER_ATTEMPT && this.#holders(through).length > 0);
      yield* this.#endSegment();
      if ((yield* this.#removeObsolete()) > through) return;
    }
    throw new Error(
      this.#holders(through).length > 0
        ? "old log segments hold entries that are damaged, or of a replica that is being repaired"
        : "old log segments cannot be deleted",
    );
  }

  /** The groups that have unreleased entries in the segments up to this one. */
  #holders(through: number): readonly number[] {
    const { groups, segments } = this.#parts;
    const sealed = segments.full.all.filter(({ id }) => id <= through);
    return [...new Set(sealed.flatMap((each) => [...each.highest.keys()].filter((group) => groups.holds(group, each))))];
  }

  /** Starts a new segment, whose header records all releases. Returns the ID of the one before. */
  *#endSegment(): Task<number> {
    const { segments, writer } = this.#parts;
    yield* this.#waitWhile(() => false);
    const ended = segments.nextId - 1;
    yield* perform((prepared) => writer.prepareToShrink(prepared));
    yield* this.#waitWhile(() => writer.isSwitchingSegment);
    return ended;
  }

  /** Removes the obsolete segments, without keeping one for recycling. Returns the ID of the oldest that remains. */
  *#removeObsolete(): Task<number> {
    const { segments, cleaner } = this.#parts;
    yield* this.#waitWhile(() => segments.full.isBusy);
    cleaner.removeObsolete();
    yield* this.#waitWhile(() => segments.full.isBusy);
    const oldest = segments.full.all[0]?.id ?? segments.nextId - 1;
    yield* perform((done) => segments.dropRecycled(done));
    return oldest;
  }

  /** Throws if the log cannot be written. It pauses at least once, so the log is still writable when this returns. */
  *#waitWhile(condition: () => boolean): Task<void> {
    const { writer } = this.#parts;
    do {
      yield* pause(this.#clock, POLL_MICROS, () => writer.isStopped);
      if (writer.state === "awaitingSpace") throw new Error("the disk is full");
    } while (condition());
  }
}
