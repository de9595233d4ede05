/**
 * The write-ahead log of a process. One sequence of segments holds the entries and hard state of all its groups, so one write and
 * one fdatasync make a batch durable. Nothing is modified in place. Obsolete segments are removed whole, oldest first.
 *
 * This class connects the parts, and has no state of its own. Each part depends only on those listed before it:
 *
 * - write-queue.ts: the writes that are not yet durable.
 * - group-table.ts: each group's bounds and handler, and the segments that it needs.
 * - segment-chain.ts: the files, whose sizes come from segment-sizer.ts.
 * - log-writer.ts: writes and syncs one batch at a time.
 * - carry-forward.ts and log-cleaner.ts: move old entries, and remove obsolete segments.
 * - log-purge.ts: removes superseded entries on request.
 * - log-closer.ts: waits for the others, and closes the files.
 *
 * Simulations replay by the order of disk operations, timers and callbacks, so changing that order changes every recorded run.
 */
import { invariant } from "../../core/invariants.js";
import { NO_POSITION } from "../../core/types.js";
import { asError, type Task } from "../task.js";
import type { GroupWrite } from "./batch.js";
import { CarryForward } from "./carry-forward.js";
import type { Segment } from "./full-segments.js";
import type { GroupLog, GroupLogHandler, RecoveredGroup } from "./group-log.js";
import { type GroupState, GroupTable } from "./group-table.js";
import { LogCleaner } from "./log-cleaner.js";
import { LogCloser } from "./log-closer.js";
import type { LogOptions } from "./log-options.js";
import { LogPurge } from "./log-purge.js";
import { type Closing, type LogCounters, LogWriter } from "./log-writer.js";
import { POLL_MICROS, pause } from "./pause.js";
import { readBack } from "./read-back.js";
import { recoveredFrom } from "./recovery.js";
import type { GroupBounds } from "./segment.js";
import { SegmentChain } from "./segment-chain.js";
import { ownWrite, WriteQueue } from "./write-queue.js";
import { type LogEnd, recordedBounds } from "./write-segments.js";

export class WriteAheadLog {
  readonly purge: LogPurge;
  readonly #options: LogOptions;
  readonly #queue = new WriteQueue();
  readonly #groups: GroupTable;
  readonly #segments: SegmentChain;
  readonly #writer: LogWriter;
  readonly #carryForward: CarryForward;
  readonly #cleaner: LogCleaner;
  readonly #closer: LogCloser;

  /** `full` lists all existing segments, oldest first. */
  constructor(options: LogOptions, end: LogEnd, full: readonly Segment[]) {
    const queue = this.#queue;
    const groups = new GroupTable(end.groups);
    const segments = new SegmentChain(options, groups, end, full, () => this.#writer.noteSpareProgress());
    const closing: Closing = { hasBegun: () => this.#closer.hasBegun, proceed: () => this.#closer.proceed() };
    const writer = new LogWriter(options, { groups, queue, segments, closing, onSegment: () => this.#cleaner.removeObsolete() });
    const carryForward = new CarryForward(options, { groups, queue, segments, closing });
    const cleaner = new LogCleaner({ groups, full: segments.full, carryForward, writer, closing });
    this.purge = new LogPurge(options.clock, { groups, queue, segments, writer, cleaner });
    this.#closer = new LogCloser(options, { groups, segments, writer, cleaner });
    this.#options = options;
    this.#groups = groups;
    this.#segments = segments;
    this.#writer = writer;
    this.#carryForward = carryForward;
    this.#cleaner = cleaner;
  }

  get counters(): LogCounters {
    return this.#writer.counters;
  }

  /**
   * Starts this process's first segment, or several if necessary. `contents` is the data to rewrite, because it was unsynced or
   * salvaged. `groups` holds the resulting bounds.
   */
  *begin(contents: readonly (readonly GroupWrite[])[], groups: ReadonlyMap<number, GroupBounds>): Task<void> {
    yield* this.#writer.begin(contents);
    for (const [group, bounds] of groups) this.#groups.setBounds(group, bounds);
  }

  /** Sets aside this many of the oldest segments, which are no longer read. */
  quarantine(count: number): Task<void> {
    return this.#segments.full.quarantine(count);
  }

  /** The view of one group. */
  forGroup(group: number, handler: GroupLogHandler): GroupLog {
    const options = this.#options;
    const queue = this.#queue;
    const segments = this.#segments;
    const writer = this.#writer;
    const state = this.#groups.ensure(group);
    state.handler = handler;
    state.reported = 0;
    const isUnreleased = (segment: Segment): boolean => this.#groups.holds(group, segment);
    return {
      append: (batch) => {
        queue.add({ group, batch, since: options.clock.now() });
        if (options.passes == null) writer.pump();
        else options.passes.atEnd(writer.pump);
      },
      release: (position) => {
        if (position.index > state.start.index) state.start = position;
      },
      shrink: () => writer.prepareToShrink(),
      commitAtClose: (index) => {
        state.finalCommit = index;
      },
      get bytesOnDisk() {
        return options.manyGroups === true ? segments.full.bytesFrom(isUnreleased) : segments.bytes;
      },
      get oldestUnfinishedSince() {
        return queue.oldestOf(group)?.since ?? null;
      },
      get oldestOfAllSince() {
        return queue.oldest?.since ?? null;
      },
      get progressedAt() {
        return writer.progressedAt;
      },
    };
  }

  /** Detaches a group's handler. Its data stays in the log. */
  leave(group: number): void {
    const state = this.#groups.all.get(group);
    if (state !== undefined) state.handler = null;
  }

  /**
   * Reads the logs of groups that have left, as a restart would find them. Only one call may be in progress. It throws once
   * `isCancelled`, because it may be waiting for a write that a full disk holds up.
   */
  recover(groups: readonly number[], isCancelled: () => boolean): Task<ReadonlyMap<number, RecoveredGroup | Error>> {
    return this.#carryForward.exempting(groups, this.#read(groups, isCancelled));
  }

  *#read(groups: readonly number[], isCancelled: () => boolean): Task<ReadonlyMap<number, RecoveredGroup | Error>> {
    const { disk, clock } = this.#options;
    // A write that was queued before its group left still changes the log, and its ticket must not reach the next handler.
    yield* this.#awaitWrites(groups, isCancelled);
    const bounds = new Map(groups.map((group) => [group, finalBounds(this.#groups.ensure(group))]));
    const segments = this.#segments.all.filter((each) => groups.some((group) => this.#groups.holds(group, each)));
    const read = yield* readBack(disk, segments, bounds, () => pause(clock, 0, isCancelled));
    return new Map(
      Array.from(bounds, ([group, { hardState, start }]): [number, RecoveredGroup | Error] => {
        const entries = read.get(group);
        if (entries === undefined || entries instanceof Error) return [group, asError(entries)];
        return [group, recoveredFrom({ hardState, start, entries, broken: false })];
      }),
    );
  }

  /**
   * Durably empties the logs of groups that have left, and keeps their terms and votes. With `recovering`, each is marked as having lost
   * entries. See `recover` for `isCancelled`.
   */
  *erase(groups: readonly number[], recovering: boolean, isCancelled: () => boolean): Task<void> {
    // A queued write may hold a later term or vote.
    yield* this.#awaitWrites(groups, isCancelled);
    for (const group of groups) {
      const state = this.#groups.ensure(group);
      invariant(state.handler === null, "only a closed group is deleted", `group ${group} uses the log`);
      state.finalCommit = 0;
      const hardState = {
        currentTerm: state.hardState.currentTerm,
        votedFor: state.hardState.votedFor,
        commitIndex: 0,
        recovering,
      };
      const logStart = { position: NO_POSITION, keepSuffix: false };
      this.#queue.add(ownWrite(this.#options.clock, group, { hardState, logStart, entries: [] }));
    }
    this.#writer.pump();
    yield* this.#awaitWrites(groups, isCancelled);
    for (const segment of this.#segments.all) for (const group of groups) segment.highest.delete(group);
    this.#cleaner.removeObsolete();
  }

  *#awaitWrites(groups: readonly number[], isCancelled: () => boolean): Task<void> {
    while (groups.some((group) => this.#queue.hasUnfinished(group))) yield* pause(this.#options.clock, POLL_MICROS, isCancelled);
  }

  /** Permanently removes a group. The next segment header omits it, and its entries no longer keep segments alive. */
  forget(group: number): void {
    this.#groups.remove(group);
    this.#queue.drop(group);
  }

  /** Waits for the write in flight without reporting it, stores the final commit indexes, and closes the files. */
  close(done: () => void): void {
    this.#closer.close(done);
  }
}

/** The bounds of a group that has left, with the commit index that closing the log would store. */
function finalBounds(state: GroupState): GroupBounds {
  const { hardState, start, last } = recordedBounds(state);
  return { hardState: { ...hardState, commitIndex: Math.max(hardState.commitIndex, state.finalCommit) }, start, last };
}
