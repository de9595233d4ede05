/**
 * The write-ahead log of a process. One sequence of segments holds the entries and hard state of all its groups, so one write and
 * one fdatasync make a batch durable. Writes that arrive during a sync form the next batch. Only one write or sync is in flight
 * at a time, so only the last batch can be unsynced.
 *
 * Nothing is modified in place. Obsolete segments are removed whole, oldest first.
 */

import { invariant } from "../../core/invariants.js";
import type { PersistBatch } from "../../core/output.js";
import { type HardState, type Index, type LogPosition, type Micros, NO_POSITION } from "../../core/types.js";
import { type Clock, type Disk, DiskError, type TimerHandle } from "../ports.js";
import { asError, OneByOne, perform, runTask, type Task } from "../task.js";
import { type BatchSlot, batchBytes, encodeBatch, type GroupWrite } from "./batch.js";
import { type CarriedGroup, CarryForward } from "./carry-forward.js";
import { addRuns } from "./entry-runs.js";
import { FullSegments, type Segment } from "./full-segments.js";
import type { GroupLog, GroupLogHandler, RecoveredGroup } from "./group-log.js";
import { LogPurge } from "./log-purge.js";
import type { Owner } from "./owner-block.js";
import { readBack } from "./read-back.js";
import { aligned, SECTOR_BYTES } from "./record.js";
import { recoveredFrom } from "./recovery.js";
import { renameDurably } from "./replace-file.js";
import { EMPTY_BOUNDS, type GroupBounds, LOG_FOLDER } from "./segment.js";
import { SPARE_PATH, SpareSegment } from "./spare-segment.js";
import {
  type ActiveSegment,
  boundsAfter,
  headerAt,
  inBatches,
  type LogEnd,
  recordedBounds,
  type WrittenSegment,
  writeMultiSegment,
  writeSegment,
} from "./write-segments.js";

/** A batch is closed at this size; a single write of a group may make it larger. */
const MAX_BATCH_BYTES = 8 * 1024 * 1024;
/** Estimates for that limit: an entry's header, padding and listing in the end record, and a write's hard state. */
const ENTRY_OVERHEAD_BYTES = 96;
const WRITE_OVERHEAD_BYTES = 256;
/** The buffer in which batches are encoded grows in steps of this size. */
const SCRATCH_STEP_BYTES = 1024 * 1024;
/** The delay before retrying a write that failed on a full disk. */
const RETRY_MICROS = 500_000;
/** How often `recover` and `erase` check whether the last writes of its groups have finished. */
const POLL_MICROS = 5000;
/** See `#nextSize`. */
const FIRST_BYTES = 256 * 1024;
const GROWTH = 4;
/** The segment size of a small log. Each new segment costs two syncs, so smaller ones would slow down writes. */
const SMALL_BYTES = 2 * 1024 * 1024;
/** A segment that lasts this long need not be any larger, because its two syncs no longer matter. */
const SEGMENT_MICROS = 2_000_000;
/** However slowly a log grows, each segment is at least this share of it, which bounds the number of files. */
const MIN_SEGMENT_SHARE = 1 / 64;

export interface LogCounters {
  syncs: number;
  batches: number;
  entries: number;
  bytes: number;
}

/**
 * What the log's only writer is doing. A write, or a shrink, is in flight from leaving `idle` until it returns there or fails.
 *
 *     idle <-> writing <-> awaitingSegment
 *                 |    <-> awaitingSpace
 *                 v
 *               failed
 *
 * - `writing`: a batch is being written and synced. One that exceeds a segment creates its own segments in this state.
 * - `awaitingSegment`: the write waits until the spare segment has become the active one.
 * - `awaitingSpace`: the disk is full, and a timer repeats the last step. Closing the log in this state fails the write.
 * - `failed`: nothing is ever written again.
 *
 * Closing is not a state of the writer: it still finishes its write and stores the commit indexes, but ignores the queue.
 */
type WriterState = "idle" | "writing" | "awaitingSegment" | "awaitingSpace" | "failed";

interface GroupState extends CarriedGroup {
  hardState: HardState;
  start: LogPosition;
  last: LogPosition;
  handler: GroupLogHandler | null;
  /** The log start recorded in the active segment's header. Entries up to it may be removed. */
  recordedStart: Index;
  /** The latest ticket reported to the handler. */
  reported: number;
  /** Everything that the group needs is durable in this segment and later ones. */
  beginsIn: number;
  /** See `GroupLog.commitAtClose`. */
  finalCommit: Index;
}

interface QueuedWrite {
  readonly group: number;
  readonly batch: GroupWrite["batch"] & Pick<PersistBatch, "ticket">;
  readonly since: Micros;
}

export interface LogOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly owner: Owner;
  readonly segmentBytes: number;
  /** True if the log may hold groups that the caller does not know in advance. Default false. */
  readonly manyGroups?: boolean;
  /** Lets the groups that run in one pass share a write. Without it, the first batch is written at once. */
  readonly passes?: { atEnd(callback: () => void): void } | null | undefined;
  /** A stopped group keeps `bytes` of the log from being removed, because its entries cannot be read. */
  readonly onPinned?: ((group: number, bytes: number, why: string) => void) | undefined;
}

export class WriteAheadLog {
  readonly #options: LogOptions;
  readonly #disk: Disk;
  readonly #groups = new Map<number, GroupState>();
  readonly #full: FullSegments;
  readonly counters: LogCounters = { syncs: 0, batches: 0, entries: 0, bytes: 0 };
  #active: ActiveSegment | null = null;
  #activeSince: Micros = 0;
  /** The rate at which the previous segment was written. */
  #bytesPerMicro = Number.POSITIVE_INFINITY;
  #nextId: number;
  #sequence: number;
  #checksum: number;

  readonly #queue: QueuedWrite[] = [];
  /** The batches in the write that is in flight. */
  #writing: readonly QueuedWrite[] = [];
  #state: WriterState = "idle";
  /** Set in the state `awaitingSpace`. */
  #retryTimer: TimerHandle | null = null;
  #progressedAt: Micros = 0;
  /** True if the write in flight has run out of space, which every group was told. */
  #wasOutOfSpace = false;
  /** True if a shrink is queued, ahead of the batches. */
  #mustShrink = false;
  /** Null until `close` is called. */
  #onClosed: (() => void) | null = null;
  readonly #carryForward: CarryForward;
  /** The groups that `recover` is reading. Carrying them forward would release the segments that it reads. */
  #beingRecovered: readonly number[] = [];
  readonly #spare: SpareSegment;
  /** Serializes preparing the spare segment and starting a segment, which use the same temporary name. */
  readonly #segmentWork = new OneByOne();
  /** The size of the latest batch. */
  #batchBytes = 0;
  #scratch = new Uint8Array(64 * 1024);
  /** `PurgedLog` describes these two. */
  #changes = 0;
  #rewrittenIn = 0;
  readonly purge = new LogPurge({
    changes: () => this.#changes,
    rewrittenIn: () => this.#rewrittenIn,
    waitWhile: (condition) => this.#waitWhile(condition),
    watchQueue: () => {
      const before = new Set([...this.#writing, ...this.#queue]);
      return () => [...this.#writing, ...this.#queue].some((write) => before.has(write));
    },
    endSegment: () => this.#endSegment(),
    holders: (through) => {
      const sealed = this.#full.all.filter(({ id }) => id <= through);
      return [...new Set(sealed.flatMap((each) => [...each.highest.keys()].filter((group) => this.#holds(group, each))))];
    },
    moveEntries: (groups) => this.#moveEntries(groups),
    removeObsolete: () => this.#removeAllObsolete(),
  });

  /** `full` lists all existing segments, oldest first. */
  constructor(options: LogOptions, { id, sequence, checksum, groups }: LogEnd, full: readonly Segment[]) {
    this.#options = options;
    this.#disk = options.disk;
    this.#spare = new SpareSegment(options.disk, options.clock, () => {
      if (this.#state === "awaitingSegment") this.#progressedAt = options.clock.now();
    });
    this.#full = new FullSegments(
      options.disk,
      full,
      ({ path, size }) => this.#spare.reuse(path, size <= Math.max(SMALL_BYTES, this.#nextSize)),
      (group, segment) => this.#needs(group, segment),
    );
    this.#carryForward = new CarryForward(options, {
      bytes: () => this.#bytes,
      isClosing: () => this.#isClosing,
      stopped: (group) => this.#stopped(group),
      segmentsOf: (needing) => this.#full.all.filter((segment) => needing.some((group) => this.#needs(group, segment))),
      enqueue: (group, batch) => void this.#queue.push(this.#ownWrite(group, batch)),
    });
    this.#nextId = id;
    this.#sequence = sequence;
    this.#checksum = checksum;
    for (const [group, bounds] of groups) this.#group(group, bounds);
  }

  /**
   * Starts this process's first segment, or several if necessary. `contents` is the data to rewrite, because it was unsynced or
   * salvaged. `groups` holds the resulting bounds.
   */
  *begin(contents: readonly (readonly GroupWrite[])[], groups: ReadonlyMap<number, GroupBounds>): Task<void> {
    const batches = contents.flatMap((writes) => this.#inBatches(writes));
    const needed = batches.reduce((sum, writes) => sum + batchBytes(writes), 0);
    if (needed > this.#options.segmentBytes && batches.length > 1) yield* this.#beginMultiSegment(batches);
    else yield* this.#beginSegment(needed, batches);
    for (const [group, bounds] of groups) setBounds(this.#group(group), bounds);
  }

  /** Sets aside this many of the oldest segments, which are no longer read. */
  quarantine(count: number): Task<void> {
    return this.#full.quarantine(count);
  }

  /** The view of one group. */
  forGroup(group: number, handler: GroupLogHandler): GroupLog {
    const state = this.#group(group);
    state.handler = handler;
    state.reported = 0;
    const isOwn = (write: QueuedWrite): boolean => write.group === group;
    const oldest = (): Micros | null => (this.#writing.find(isOwn) ?? this.#queue.find(isOwn))?.since ?? null;
    const oldestOfAll = (): Micros | null => (this.#writing[0] ?? this.#queue[0])?.since ?? null;
    const isUnreleased = (segment: Segment): boolean => this.#holds(group, segment);
    const bytesOnDisk = (): number => (this.#options.manyGroups === true ? this.#full.bytesFrom(isUnreleased) : this.#bytes);
    const progressedAt = (): Micros => this.#progressedAt;
    return {
      append: (batch) => {
        this.#queue.push({ group, batch, since: this.#options.clock.now() });
        const { passes } = this.#options;
        if (passes == null) this.#pump();
        else passes.atEnd(this.#pump);
      },
      release: (position) => {
        if (position.index > state.start.index) state.start = position;
      },
      shrink: () => this.#prepareToShrink(),
      commitAtClose: (index) => {
        state.finalCommit = index;
      },
      get bytesOnDisk() {
        return bytesOnDisk();
      },
      get oldestUnfinishedSince() {
        return oldest();
      },
      get oldestOfAllSince() {
        return oldestOfAll();
      },
      get progressedAt() {
        return progressedAt();
      },
    };
  }

  /** Detaches a group's handler. Its data stays in the log. */
  leave(group: number): void {
    const state = this.#groups.get(group);
    if (state !== undefined) state.handler = null;
  }

  /**
   * Reads the logs of groups that have left, as a restart would find them. Only one call may be in progress. It throws once
   * `isCancelled`, because it may be waiting for a write that a full disk holds up.
   */
  *recover(groups: readonly number[], isCancelled: () => boolean): Task<ReadonlyMap<number, RecoveredGroup | Error>> {
    this.#beingRecovered = groups;
    try {
      // A write that was queued before its group left still changes the log, and its ticket must not reach the next handler.
      yield* this.#awaitWrites(groups, isCancelled);
      const bounds = new Map(groups.map((group) => [group, finalBounds(this.#group(group))]));
      const active = this.#active === null ? [] : [this.#active];
      const segments = [...this.#full.all, ...active].filter((each) => groups.some((group) => this.#holds(group, each)));
      const read = yield* readBack(this.#disk, segments, bounds, () => this.#pause(0, isCancelled));
      return new Map(
        Array.from(bounds, ([group, { hardState, start }]): [number, RecoveredGroup | Error] => {
          const entries = read.get(group);
          if (entries === undefined || entries instanceof Error) return [group, asError(entries)];
          return [group, recoveredFrom({ hardState, start, entries, broken: false })];
        }),
      );
    } finally {
      this.#beingRecovered = [];
    }
  }

  /**
   * Durably empties the logs of groups that have left, and keeps their terms and votes. With `recovering`, each is marked as having lost
   * entries. See `recover` for `isCancelled`.
   */
  *erase(groups: readonly number[], recovering: boolean, isCancelled: () => boolean): Task<void> {
    // A queued write may hold a later term or vote.
    yield* this.#awaitWrites(groups, isCancelled);
    for (const group of groups) {
      const state = this.#group(group);
      invariant(state.handler === null, "only a closed group is deleted", `group ${group} uses the log`);
      state.finalCommit = 0;
      const hardState = {
        currentTerm: state.hardState.currentTerm,
        votedFor: state.hardState.votedFor,
        commitIndex: 0,
        recovering,
      };
      this.#queue.push(this.#ownWrite(group, { hardState, logStart: { position: NO_POSITION, keepSuffix: false }, entries: [] }));
    }
    this.#pump();
    yield* this.#awaitWrites(groups, isCancelled);
    for (const segment of [...this.#full.all, this.#active]) for (const group of groups) segment?.highest.delete(group);
    this.#removeObsolete();
  }

  *#awaitWrites(groups: readonly number[], isCancelled: () => boolean): Task<void> {
    while (groups.some((group) => this.#hasWrites(group))) yield* this.#pause(POLL_MICROS, isCancelled);
  }

  *#pause(micros: Micros, isCancelled: () => boolean): Task<void> {
    const { clock } = this.#options;
    yield* perform((resume) => clock.setTimer(clock.now() + micros, () => resume(null)));
    if (isCancelled()) throw new Error("the process was closed");
  }

  /** Permanently removes a group. The next segment header omits it, and its entries no longer keep segments alive. */
  forget(group: number): void {
    this.#groups.delete(group);
    this.#changes += 1;
    const others = this.#queue.filter((waiting) => waiting.group !== group);
    this.#queue.splice(0, this.#queue.length, ...others);
  }

  #group(group: number, { hardState, start, last }: GroupBounds = EMPTY_BOUNDS): GroupState {
    const initial = {
      hardState,
      start,
      last,
      handler: null,
      recordedStart: 0,
      reported: 0,
      beginsIn: 0,
      finalCommit: 0,
      unreadableAt: 0,
    };
    const state = this.#groups.get(group) ?? initial;
    this.#groups.set(group, state);
    return state;
  }

  // ---- Writing ----

  get #isInFlight(): boolean {
    return this.#state !== "idle" && this.#state !== "failed";
  }

  #enter(state: WriterState): void {
    if (this.#state !== "failed") this.#state = state;
  }

  /**
   * Recovery treats damage in any batch but the last as corruption, so two unsynced batches would turn a crash into a damaged log.
   * A violation fails the log and returns false, because an exception in a disk callback would crash the process.
   */
  #beginWrite(): boolean {
    try {
      invariant(this.#state === "idle", "one log write is in flight", this.#state);
    } catch (violation) {
      this.#fail(asDiskError(asError(violation)));
      return false;
    }
    this.#enter("writing");
    return true;
  }

  readonly #pump = (): void => {
    if (this.#state !== "idle" || this.#isClosing) return;
    if (this.#mustShrink) return this.#shrink();
    if (this.#queue.length > 0) this.#write(this.#takeBatch());
  };

  #write(taken: readonly QueuedWrite[]): void {
    if (!this.#beginWrite()) return;
    this.#writing = taken;
    const needed = batchBytes(taken);
    const active = this.#active;
    if (needed > this.#options.segmentBytes && this.#inBatches(taken).length > 1) {
      this.#writeMultiSegment(taken);
    } else if (active === null || active.position + needed > active.size) {
      this.#switchSegment(needed, () => this.#writeBatch(taken, needed));
    } else {
      this.#writeBatch(taken, needed);
    }
  }

  #takeBatch(): readonly QueuedWrite[] {
    const max = Math.min(MAX_BATCH_BYTES, this.#options.segmentBytes / 2);
    let bytes = 0;
    let count = 0;
    for (const { batch } of this.#queue) {
      const size = batch.entries.reduce(
        (sum, item) => sum + (item.type === "lost" ? 0 : item.data.length) + ENTRY_OVERHEAD_BYTES,
        WRITE_OVERHEAD_BYTES,
      );
      if (count > 0 && bytes + size > max) break;
      bytes += size;
      count += 1;
    }
    return this.#queue.splice(0, count);
  }

  #writeBatch(waiting: readonly QueuedWrite[], needed: number): void {
    const active = this.#active;
    if (active === null) return;
    const taken = this.#withoutRemovedGroups(waiting);
    if (taken.length === 0) return this.#finished(taken, active.id);
    if (this.#scratch.length < needed) this.#scratch = new Uint8Array(aligned(needed, SCRATCH_STEP_BYTES));
    const bytes = this.#scratch.subarray(0, needed);
    bytes.fill(0);
    const written = encodeBatch(bytes, active.position, this.#slotIn(active.id), taken);
    this.#sequence = written.nextSequence;
    this.#checksum = written.checksum;
    addRuns(active.runs, written.runs);
    for (const { group, batch } of taken) this.#updateBounds(group, batch, active.highest);
    this.#writeAndSync(active, bytes.subarray(0, written.length), taken);
  }

  #slotIn(segment: number): BatchSlot {
    // At most one batch is in flight.
    return { segment, sequence: this.#sequence, durableThrough: this.#sequence - 1, prevChecksum: this.#checksum };
  }

  /**
   * Drops writes of groups that were removed while waiting for a segment. The new header omits them, so there is no log to append
   * to.
   */
  #withoutRemovedGroups(waiting: readonly QueuedWrite[]): readonly QueuedWrite[] {
    return waiting.filter(({ group }) => this.#groups.has(group));
  }

  /** Writes data that does not fit in one segment to several, which are committed atomically. */
  #writeMultiSegment(waiting: readonly QueuedWrite[]): void {
    const taken = this.#withoutRemovedGroups(waiting);
    const first = this.#nextId;
    if (taken.length === 0) return this.#finished(taken, first);
    const batches = this.#inBatches(taken);
    runTask(
      () => this.#beginMultiSegment(batches),
      (error) => {
        const active = this.#active;
        if (error === null && active !== null) {
          for (const { group, batch } of this.#withoutRemovedGroups(taken)) this.#updateBounds(group, batch, active.highest);
          this.#count(batchBytes(taken));
          this.#finished(taken, first);
          this.#removeObsolete();
        } else {
          this.#retryOrFail(error, () => this.#writeMultiSegment(taken));
        }
      },
    );
  }

  #updateBounds(group: number, batch: GroupWrite["batch"], highest: Map<number, Index>): void {
    const state = this.#group(group);
    const after = boundsAfter(state, batch);
    if (after.last.index !== state.last.index || after.last.term !== state.last.term || after.start.index !== state.start.index)
      this.#changes += 1;
    setBounds(state, after);
    const last = batch.entries.at(-1);
    if (last === undefined) return;
    highest.set(group, Math.max(highest.get(group) ?? 0, last.index));
    this.counters.entries += batch.entries.length;
  }

  #writeAndSync(active: ActiveSegment, bytes: Uint8Array, taken: readonly QueuedWrite[]): void {
    active.file.write(active.position, bytes, (writeError) => {
      // Retry later with the same bytes at the same position, which overwrites any partial write.
      if (writeError !== null) return this.#retryOrFail(writeError, () => this.#writeAndSync(active, bytes, taken));
      active.file.sync((syncError) => {
        // A write to a directory that is gone must not be acknowledged, because no restart would find it.
        const lost = this.#disk.checkLock?.() ?? null;
        if (lost !== null) return this.#fail(lost);
        // Never retry, because the kernel may have dropped the pages and would report the next sync as a success (rule: a failed
        // sync is final).
        if (syncError !== null) return this.#fail(syncError);
        active.position = aligned(active.position + bytes.length, SECTOR_BYTES);
        this.#count(bytes.length);
        this.#finished(taken, active.id);
      });
    });
  }

  #count(bytes: number): void {
    this.counters.syncs += 1;
    this.counters.batches += 1;
    this.counters.bytes += bytes;
    this.#batchBytes = bytes;
  }

  #finished(taken: readonly QueuedWrite[], segment: number): void {
    if (this.#queue.length > 0) this.#progressedAt = this.#options.clock.now();
    this.#writing = [];
    this.#enter("idle");
    if (this.#wasOutOfSpace) for (const { handler } of this.#groups.values()) handler?.onSpace?.();
    this.#wasOutOfSpace = false;
    // Start the next write before reporting this one, so that the disk does not wait for the handlers.
    this.#pump();
    const newest = new Map<number, number>();
    for (const { group, batch } of taken) {
      newest.set(group, batch.ticket);
      const state = this.#groups.get(group);
      // The group's log was rewritten in full, so it needs no earlier segment.
      if (state !== undefined && batch.logStart?.keepSuffix === false) state.beginsIn = segment;
      if (batch.logStart !== null && batch.entries.length > 0) this.#rewrittenIn = this.#active?.id ?? segment;
    }
    for (const [group, ticket] of newest) {
      const state = this.#groups.get(group);
      if (state === undefined || ticket <= state.reported) continue;
      state.reported = ticket;
      state.handler?.onDurable(ticket);
    }
    this.#settleClosing();
    const active = this.#active;
    if (active === null) return;
    this.#spare.keepUp(active.position / active.size, this.#batchBytes);
    if (this.#spare.isDue) this.#prepare();
  }

  #fail(error: DiskError): void {
    if (this.#state === "failed") return;
    this.#enter("failed");
    this.#stopRetrying();
    for (const { handler } of this.#groups.values()) handler?.onError(error, true);
    this.#settleClosing();
  }

  /** Retries the write if it failed only for lack of space (rule: no space is not a failure). */
  #retryOrFail(cause: Error | null, again: () => void): void {
    const error = asDiskError(cause);
    if (error.code !== "ENOSPC") return this.#fail(error);
    for (const { handler } of this.#groups.values()) handler?.onError(error, false);
    if (this.#isClosing) return this.#fail(error);
    const { clock } = this.#options;
    this.#enter("awaitingSpace");
    this.#wasOutOfSpace = true;
    this.#retryTimer = clock.setTimer(clock.now() + RETRY_MICROS, () => {
      this.#retryTimer = null;
      this.#enter("writing");
      again();
    });
  }

  #stopRetrying(): void {
    if (this.#retryTimer !== null) this.#options.clock.clearTimer(this.#retryTimer);
    this.#retryTimer = null;
  }

  // ---- Segments ----

  #switchSegment(needed: number, then: () => void, size = this.#nextSize): void {
    this.#enter("awaitingSegment");
    this.#spare.hurry();
    this.#segmentWork.run(
      () => this.#beginSegment(needed, [], size),
      (error) => {
        this.#enter("writing");
        if (error !== null) return this.#retryOrFail(error, () => this.#switchSegment(needed, then, size));
        this.#progressedAt = this.#options.clock.now();
        then();
        this.#removeObsolete();
      },
    );
  }

  /** Writes go on in the active segment until the next one is ready. If the disk has no room for it, the log does not shrink. */
  #prepareToShrink(prepared?: (error: Error | null) => void): void {
    if (this.#state === "failed" || this.#isClosing) return;
    const spare = this.#spare;
    const size = this.#shrunkSize;
    spare.hurry();
    this.#segmentWork.run(
      function* () {
        yield* spare.dropAbove(size);
        yield* spare.prepare(size);
      },
      (error) => {
        this.#mustShrink ||= error === null;
        this.#pump();
        prepared?.(error);
      },
    );
  }

  get #shrunkSize(): number {
    return Math.min(this.#nextSize, SMALL_BYTES);
  }

  /** Only a segment header records the released positions, so a log that is no longer written would never act on them. */
  #shrink(): void {
    this.#mustShrink = false;
    if (this.#beginWrite()) this.#switchSegment(0, () => this.#finished([], this.#nextId), this.#shrunkSize);
  }

  #inBatches(writes: readonly GroupWrite[]): readonly (readonly GroupWrite[])[] {
    return inBatches(writes, Math.min(MAX_BATCH_BYTES, this.#options.segmentBytes / 4));
  }

  *#beginMultiSegment(batches: readonly (readonly GroupWrite[])[]): Task<void> {
    yield* this.#activate(yield* writeMultiSegment(this.#options, this.#end(), batches));
  }

  /** A segment is renamed only once it is fully durable, so it takes effect atomically. */
  *#beginSegment(needed: number, contents: readonly (readonly GroupWrite[])[], wanted = this.#nextSize): Task<void> {
    const { owner } = this.#options;
    const from = this.#end();
    const { file, size } = yield* this.#spare.take(headerAt(from, owner).length + needed, wanted);
    let written: WrittenSegment;
    try {
      written = yield* writeSegment(file, owner, from, [...contents], size, true);
      yield* renameDurably(this.#disk, SPARE_PATH, written.segment.path);
    } catch (error) {
      // Use a new file for the next attempt, because this one's content on disk is unknown after a failed sync.
      yield* this.#spare.giveUp(file);
      throw error;
    }
    yield* this.#activate([written]);
  }

  #end(): LogEnd {
    const groups = new Map([...this.#groups].map(([group, state]) => [group, recordedBounds(state)]));
    return { id: this.#nextId, sequence: this.#sequence, checksum: this.#checksum, groups };
  }

  /** Continues the log in the last of these segments. The others are full. */
  *#activate(written: readonly WrittenSegment[]): Task<void> {
    const before = this.#active;
    const newest = written.at(-1);
    if (newest === undefined) throw new Error("there is nothing to write");
    const { segment, from, end } = newest;
    const now = this.#options.clock.now();
    if (before !== null) {
      this.#bytesPerMicro = before.position / Math.max(1, now - this.#activeSince);
      yield* perform((done) => before.file.close(done));
      this.#full.add([before]);
    }
    this.#full.add(written.slice(0, -1).map((each) => each.segment));
    this.#active = segment;
    this.#activeSince = now;
    this.#nextId = end.id;
    this.#sequence = end.sequence;
    this.#checksum = end.checksum;
    for (const [group, bounds] of from.groups) {
      const state = this.#groups.get(group);
      // A group that was removed in the meantime must not be added back.
      if (state !== undefined) state.recordedStart = recordedBounds(bounds).start.index;
    }
  }

  get #bytes(): number {
    return this.#full.bytes + (this.#active?.size ?? 0);
  }

  /**
   * Segments start small after each startup and then grow. Otherwise frequent restarts would fill the disk with zeros. Until the
   * log is as large as `segmentBytes`, a segment is at most a quarter of it, so that a small log is not mostly preallocated space.
   */
  get #nextSize(): number {
    const { segmentBytes } = this.#options;
    if (this.#active === null) return Math.min(segmentBytes, FIRST_BYTES);
    const bytes = this.#bytes;
    // Powers of two keep the sizes stable, so that obsolete segments can be recycled.
    let size = bytes >= segmentBytes ? segmentBytes : SMALL_BYTES;
    while (2 * size <= bytes / 4) size *= 2;
    return Math.min(segmentBytes, GROWTH * this.#active.size, Math.max(size, this.#active.size), this.#sufficientSize);
  }

  /**
   * Allocating or removing a large file delays the log's syncs, and a trim discards what was preallocated, so only a log that is
   * written quickly gets large segments. So does a shared log, whose headers list every group.
   */
  get #sufficientSize(): number {
    const { segmentBytes, manyGroups } = this.#options;
    if (manyGroups === true) return segmentBytes;
    const wanted = Math.max(this.#bytesPerMicro * SEGMENT_MICROS, this.#bytes * MIN_SEGMENT_SHARE);
    let size = SMALL_BYTES;
    while (size < Math.min(wanted, segmentBytes)) size *= 2;
    return size;
  }

  /** Prepares the next segment before the current one is full. */
  #prepare(): void {
    if (this.#segmentWork.isBusy || this.#state === "failed" || this.#isClosing) return;
    this.#segmentWork.run(
      () => this.#spare.prepare(this.#nextSize),
      () => undefined,
    );
  }

  #removeObsolete(): void {
    for (const segment of this.#full.all)
      for (const group of segment.runs.keys()) if (!this.#holds(group, segment)) segment.runs.delete(group);
    this.#full.purge(
      () => this.#isClosing,
      () => {
        this.#settleClosing();
        if (this.#isClosing) return;
        this.#moveEntries(this.#full.pinning());
        for (const { handler } of this.#groups.values()) handler?.onSegment?.();
      },
    );
  }

  /** Has the entries of these groups rewritten at the end of the log. */
  #moveEntries(groups: readonly number[]): void {
    for (const group of groups) this.#groups.get(group)?.handler?.onPinning?.();
    this.#carryForward.start(groups, () => (this.#isClosing ? this.#settleClosing() : this.#pump()));
  }

  /** The state of a group that is not running, and whose entries are all in full segments. Null for any other group. */
  #stopped(group: number): GroupState | null {
    const state = this.#groups.get(group);
    if (state === undefined || state.handler !== null || this.#active?.highest.has(group) === true) return null;
    return this.#hasWrites(group) || this.#beingRecovered.includes(group) ? null : state;
  }

  #hasWrites(group: number): boolean {
    const isOwn = (write: QueuedWrite): boolean => write.group === group;
    return this.#writing.some(isOwn) || this.#queue.some(isOwn);
  }

  /** A write on behalf of a stopped group. Ticket 0 is never reported. */
  #ownWrite(group: number, batch: GroupWrite["batch"]): QueuedWrite {
    return { group, batch: { ticket: 0, ...batch }, since: this.#options.clock.now() };
  }

  /** Whether a group would miss entries without this segment. */
  #needs(group: number, segment: Segment): boolean {
    const state = this.#groups.get(group);
    return state !== undefined && (segment.highest.get(group) ?? 0) > state.recordedStart && segment.id >= state.beginsIn;
  }

  /** Whether a segment has entries that a group has not released. It may need the segment for longer, until a header records that. */
  #holds(group: number, segment: Segment): boolean {
    return this.#needs(group, segment) && (segment.highest.get(group) ?? 0) > this.#group(group).start.index;
  }

  // ---- Purging: log-purge.ts describes these ----

  /** Pauses at least once, so the log is still writable when this returns. */
  *#waitWhile(condition: () => boolean): Task<void> {
    do {
      yield* this.#pause(POLL_MICROS, () => this.#isClosing || this.#state === "failed");
      if (this.#state === "awaitingSpace") throw new Error("the disk is full");
    } while (condition());
  }

  *#endSegment(): Task<number> {
    yield* this.#waitWhile(() => false);
    const ended = this.#nextId - 1;
    yield* perform((prepared) => this.#prepareToShrink(prepared));
    yield* this.#waitWhile(() => this.#mustShrink || this.#state === "awaitingSegment");
    return ended;
  }

  *#removeAllObsolete(): Task<number> {
    yield* this.#waitWhile(() => this.#full.isBusy);
    this.#removeObsolete();
    yield* this.#waitWhile(() => this.#full.isBusy);
    const oldest = this.#full.all[0]?.id ?? this.#nextId - 1;
    // This also waits until a recycled file that has become the spare is filled with zeros.
    yield* perform((done) => this.#segmentWork.run(() => this.#spare.dropRecycled(), done));
    return oldest;
  }

  // ---- Closing ----

  get #isClosing(): boolean {
    return this.#onClosed !== null;
  }

  /** Waits for the write in flight without reporting it, stores the final commit indexes, and closes the files. */
  close(done: () => void): void {
    for (const state of this.#groups.values()) state.handler = null;
    if (this.#state === "awaitingSpace") {
      this.#stopRetrying();
      // No batch may follow the one that was not written.
      this.#enter("failed");
    }
    this.#onClosed = done;
    this.#settleClosing();
  }

  #finalCommits(): readonly QueuedWrite[] {
    if (this.#state === "failed" || this.#active === null) return [];
    const writes = [...this.#groups].flatMap(([group, { hardState, finalCommit: commitIndex }]) =>
      commitIndex > hardState.commitIndex && hardState.recovering !== true
        ? this.#ownWrite(group, { hardState: { ...hardState, commitIndex }, logStart: null, entries: [] })
        : [],
    );
    return writes.length > 0 && this.#disk.checkLock?.() == null ? writes : [];
  }

  #settleClosing(): void {
    const done = this.#onClosed;
    if (done === null || this.#isInFlight || this.#full.isBusy || this.#carryForward.isReading) return;
    const commits = this.#finalCommits();
    if (commits.length > 0) return this.#write(commits);
    this.#onClosed = () => undefined;
    const active = this.#active;
    const spare = this.#spare;
    spare.stop();
    this.#active = null;
    // Wait for any work on the spare segment.
    this.#segmentWork.run(
      function* () {
        if (active !== null) yield* perform((closed) => active.file.close(() => closed(null)));
        yield* spare.close();
      },
      () => done(),
    );
  }
}

/** After a log is erased, its new entries lie below the start that the active segment's header records, and are still needed. */
function setBounds(state: GroupState, { hardState, start, last }: GroupBounds): void {
  state.hardState = hardState;
  state.start = start;
  state.last = last;
  state.recordedStart = Math.min(state.recordedStart, start.index);
}

/** The bounds of a group that has left, with the commit index that closing the log would store. */
function finalBounds(state: GroupState): GroupBounds {
  const { hardState, start, last } = recordedBounds(state);
  return { hardState: { ...hardState, commitIndex: Math.max(hardState.commitIndex, state.finalCommit) }, start, last };
}

function asDiskError(error: Error | null): DiskError {
  return error instanceof DiskError ? error : new DiskError("OTHER", "write", LOG_FOLDER, error?.message ?? "unknown");
}
