/**
 * The log's only writer. It takes the queued writes of all groups as one batch, and makes that durable with one write and one fdatasync.
 * Writes that arrive in the meantime form the next batch.
 *
 * 1. Only one batch is in flight, so only the last batch can be unsynced.
 * 2. A write is reported as durable only after its sync has succeeded.
 * 3. A full disk is retried. Any other error is final, and nothing is written after it.
 *
 * Every commit passes through `pump`, `write`, `#writeBatch`, `#writeAndSync` and `#finished`, so avoid allocating in them.
 */
import { invariant } from "../../core/invariants.js";
import type { Index, Micros } from "../../core/types.js";
import { DiskError, type TimerHandle } from "../ports.js";
import { asError, runTask, type Task } from "../task.js";
import { batchBytes, type GroupWrite } from "./batch.js";
import type { GroupTable } from "./group-table.js";
import type { LogOptions } from "./log-options.js";
import { aligned, SECTOR_BYTES } from "./record.js";
import { LOG_FOLDER } from "./segment.js";
import type { SegmentChain } from "./segment-chain.js";
import type { QueuedWrite, WriteQueue } from "./write-queue.js";
import { type ActiveSegment, inBatches } from "./write-segments.js";

/** A batch is closed at this size; a single write of a group may make it larger. */
const MAX_BATCH_BYTES = 8 * 1024 * 1024;
/** The buffer in which batches are encoded grows in steps of this size. */
const SCRATCH_STEP_BYTES = 1024 * 1024;
/** The delay before retrying a write that failed on a full disk. */
const RETRY_MICROS = 500_000;

/** The public `status().log` copies these. For a new one, also update that type, and the fallback in ../group/status/status.ts. */
export interface LogCounters {
  syncs: number;
  batches: number;
  entries: number;
  bytes: number;
}

/**
 * What the writer is doing. A write, or a shrink, is in flight from leaving `idle` until it returns there or fails.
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

/** How the parts that use the disk cooperate with log-closer.ts. */
export interface Closing {
  /** Once this is true, they start no further work. */
  hasBegun(): boolean;
  /** They call this whenever their work has ended, because the closer may be waiting for it. */
  proceed(): void;
}

interface Parts {
  readonly groups: GroupTable;
  readonly queue: WriteQueue;
  readonly segments: SegmentChain;
  readonly closing: Closing;
  /** A segment has been started. Its header may have made older ones obsolete. */
  readonly onSegment: () => void;
}

export class LogWriter {
  readonly counters: LogCounters = { syncs: 0, batches: 0, entries: 0, bytes: 0 };
  readonly #options: LogOptions;
  readonly #groups: GroupTable;
  readonly #queue: WriteQueue;
  readonly #segments: SegmentChain;
  readonly #closing: Closing;
  readonly #onSegment: () => void;

  #state: WriterState = "idle";
  /** Set in the state `awaitingSpace`. */
  #retryTimer: TimerHandle | null = null;
  /** True if the write in flight has run out of space, which every group was told. */
  #wasOutOfSpace = false;
  /** True if a shrink is queued, ahead of the batches. */
  #mustShrink = false;
  #progressedAt: Micros = 0;
  /** The size of the latest batch. */
  #batchBytes = 0;
  #scratch = new Uint8Array(64 * 1024);

  constructor(options: LogOptions, { groups, queue, segments, closing, onSegment }: Parts) {
    this.#options = options;
    this.#groups = groups;
    this.#queue = queue;
    this.#segments = segments;
    this.#closing = closing;
    this.#onSegment = onSegment;
  }

  get state(): WriterState {
    return this.#state;
  }

  get isInFlight(): boolean {
    return this.#state !== "idle" && this.#state !== "failed";
  }

  /** True if the log has failed or is closing, so that queued writes will never be written. */
  get isStopped(): boolean {
    return this.#state === "failed" || this.#closing.hasBegun();
  }

  /** True while a shrink is queued, or any segment is being started. */
  get isSwitchingSegment(): boolean {
    return this.#mustShrink || this.#state === "awaitingSegment";
  }

  /** See `GroupLog.progressedAt`. */
  get progressedAt(): Micros {
    return this.#progressedAt;
  }

  /** Filling the spare segment counts as progress only if a write is waiting for it. */
  noteSpareProgress(): void {
    if (this.#state === "awaitingSegment") this.#progressedAt = this.#options.clock.now();
  }

  /** Starts this process's first segment with these contents, or several if necessary. It must finish before any write. */
  *begin(contents: readonly (readonly GroupWrite[])[]): Task<void> {
    const batches = contents.flatMap((writes) => this.#inBatches(writes));
    const needed = batches.reduce((sum, writes) => sum + batchBytes(writes), 0);
    if (needed > this.#options.segmentBytes && batches.length > 1) yield* this.#segments.startSeveral(batches);
    else yield* this.#segments.start(needed, batches, this.#segments.nextSize);
  }

  // ---- Writing a batch ----

  /** Starts the next write, unless one is in flight. */
  readonly pump = (): void => {
    if (this.#state !== "idle" || this.#closing.hasBegun()) return;
    if (this.#mustShrink) return this.#shrink();
    if (this.#queue.hasWaiting) this.write(this.#queue.take(Math.min(MAX_BATCH_BYTES, this.#options.segmentBytes / 2)));
  };

  /** Writes one batch. The writer must be idle. */
  write(taken: readonly QueuedWrite[]): void {
    if (!this.#beginWrite()) return;
    this.#queue.inFlight = taken;
    const needed = batchBytes(taken);
    const { active } = this.#segments;
    if (needed > this.#options.segmentBytes && this.#inBatches(taken).length > 1) {
      this.#writeMultiSegment(taken);
    } else if (active === null || active.position + needed > active.size) {
      this.#switchSegment(needed, this.#segments.nextSize, () => this.#writeBatch(taken, needed));
    } else {
      this.#writeBatch(taken, needed);
    }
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

  #enter(state: WriterState): void {
    if (this.#state !== "failed") this.#state = state;
  }

  #writeBatch(waiting: readonly QueuedWrite[], needed: number): void {
    const { active } = this.#segments;
    if (active === null) return;
    const taken = this.#withoutRemovedGroups(waiting);
    if (taken.length === 0) return this.#finished(taken, active.id);
    if (this.#scratch.length < needed) this.#scratch = new Uint8Array(aligned(needed, SCRATCH_STEP_BYTES));
    const bytes = this.#scratch.subarray(0, needed);
    bytes.fill(0);
    const length = this.#segments.encodeNext(active, bytes, taken);
    for (const { group, batch } of taken) this.#updateBounds(group, batch, active.highest);
    this.#writeAndSync(active, bytes.subarray(0, length), taken);
  }

  /**
   * Drops writes of groups that were removed while waiting for a segment. The new header omits them, so there is no log to append
   * to.
   */
  #withoutRemovedGroups(waiting: readonly QueuedWrite[]): readonly QueuedWrite[] {
    return waiting.filter(({ group }) => this.#groups.all.has(group));
  }

  #updateBounds(group: number, batch: GroupWrite["batch"], highest: Map<number, Index>): void {
    this.#groups.noteWrite(group, batch);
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
        const lost = this.#options.disk.checkLock?.() ?? null;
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

  /** The writes are durable, and begin in `segment`. */
  #finished(taken: readonly QueuedWrite[], segment: number): void {
    if (this.#queue.hasWaiting) this.#progressedAt = this.#options.clock.now();
    this.#queue.inFlight = [];
    this.#enter("idle");
    if (this.#wasOutOfSpace) for (const { handler } of this.#groups.all.values()) handler?.onSpace?.();
    this.#wasOutOfSpace = false;
    // Start the next write before reporting this one, so that the disk does not wait for the handlers.
    this.pump();
    this.#groups.reportDurable(taken, segment, this.#segments.active?.id ?? segment);
    this.#closing.proceed();
    const isSpareDue = this.#segments.paceSpare(this.#batchBytes);
    if (isSpareDue && !this.isStopped) this.#segments.prepareSpare();
  }

  // ---- Writes that start a segment ----

  #switchSegment(needed: number, size: number, then: () => void): void {
    this.#enter("awaitingSegment");
    this.#segments.startNext(needed, size, (error) => {
      this.#enter("writing");
      if (error !== null) return this.#retryOrFail(error, () => this.#switchSegment(needed, size, then));
      this.#progressedAt = this.#options.clock.now();
      then();
      this.#onSegment();
    });
  }

  #writeMultiSegment(waiting: readonly QueuedWrite[]): void {
    const taken = this.#withoutRemovedGroups(waiting);
    const first = this.#segments.nextId;
    if (taken.length === 0) return this.#finished(taken, first);
    const batches = this.#inBatches(taken);
    runTask(
      () => this.#segments.startSeveral(batches),
      (error) => {
        const { active } = this.#segments;
        if (error !== null || active === null) return this.#retryOrFail(error, () => this.#writeMultiSegment(taken));
        for (const { group, batch } of this.#withoutRemovedGroups(taken)) this.#updateBounds(group, batch, active.highest);
        this.#count(batchBytes(taken));
        this.#finished(taken, first);
        this.#onSegment();
      },
    );
  }

  #inBatches(writes: readonly GroupWrite[]): readonly (readonly GroupWrite[])[] {
    return inBatches(writes, Math.min(MAX_BATCH_BYTES, this.#options.segmentBytes / 4));
  }

  /** Writes go on in the active segment until the next one is ready. If the disk has no room for it, the log does not shrink. */
  prepareToShrink(prepared?: (error: Error | null) => void): void {
    if (this.isStopped) return;
    this.#segments.prepareSmallSpare((error) => {
      this.#mustShrink ||= error === null;
      this.pump();
      prepared?.(error);
    });
  }

  /** Only a segment header records the released positions, so a log that is no longer written would never act on them. */
  #shrink(): void {
    this.#mustShrink = false;
    if (this.#beginWrite()) this.#switchSegment(0, this.#segments.shrunkSize, () => this.#finished([], this.#segments.nextId));
  }

  // ---- Errors ----

  /** Retries the write if it failed only for lack of space (rule: no space is not a failure). */
  #retryOrFail(cause: Error | null, again: () => void): void {
    const error = asDiskError(cause);
    if (error.code !== "ENOSPC") return this.#fail(error);
    for (const { handler } of this.#groups.all.values()) handler?.onError(error, false);
    if (this.#closing.hasBegun()) return this.#fail(error);
    const { clock } = this.#options;
    this.#enter("awaitingSpace");
    this.#wasOutOfSpace = true;
    this.#retryTimer = clock.setTimer(clock.now() + RETRY_MICROS, () => {
      this.#retryTimer = null;
      this.#enter("writing");
      again();
    });
  }

  /** Gives up a write that is waiting for space, without reporting it. No batch may follow the one that was not written. */
  stopAwaitingSpace(): void {
    if (this.#state === "awaitingSpace") this.#stop();
  }

  #fail(error: DiskError): void {
    if (this.#state === "failed") return;
    this.#stop();
    for (const { handler } of this.#groups.all.values()) handler?.onError(error, true);
    this.#closing.proceed();
  }

  #stop(): void {
    this.#enter("failed");
    if (this.#retryTimer !== null) this.#options.clock.clearTimer(this.#retryTimer);
    this.#retryTimer = null;
  }
}

function asDiskError(error: Error | null): DiskError {
  return error instanceof DiskError ? error : new DiskError("OTHER", "write", LOG_FOLDER, error?.message ?? "unknown");
}
