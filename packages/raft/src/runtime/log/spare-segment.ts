/**
 * Preallocates the next segment. The file is filled with zeros and synced in advance, under a temporary name.
 *
 * An obsolete segment is recycled if one is available. Removing one file and allocating another can stall some file systems for a
 * tenth of a second, which delays every sync.
 */

import type { Clock, Disk, DiskFile } from "../ports.js";
import { call, perform, type Task } from "../task.js";
import { Throttle } from "../throttle.js";
import { ifThere, sizeOf } from "./read.js";
import { aligned, SECTOR_BYTES } from "./record.js";
import { createEmpty, remove } from "./replace-file.js";
import { LOG_FOLDER } from "./segment.js";

export const SPARE_PATH = `${LOG_FOLDER}/prepared.tmp`;
const RECYCLED_PATH = `${LOG_FOLDER}/used.tmp`;
/** The log's syncs queue behind the sync of a slice, so slices are small enough to take no longer than a log sync. */
const SLICE_BYTES = 128 * 1024;
/** Larger slices are used when the log is already waiting for the segment, because only the total time matters then. */
const URGENT_SLICE_BYTES = 2 * 1024 * 1024;

/** The spare should be ready when this fraction of the current segment has been written. */
const READY_FRACTION = 7 / 8;
/** Zero filling delays the log's syncs, so it gets a fifth of the disk's time unless it falls behind. */
const PAUSE_FACTOR = 4;

interface Spare {
  readonly file: DiskFile;
  readonly size: number;
}

export class SpareSegment {
  readonly #disk: Disk;
  #spare: Spare | null = null;
  /** True if an obsolete segment is waiting at RECYCLED_PATH to be overwritten. */
  #hasRecycled = false;

  readonly #throttle: Throttle;
  /** True if the current segment is full. */
  #isUrgent = false;
  /** The fraction of the current segment that has been written. */
  #usedRatio = 0;
  /** The size of the log's latest batch. A slice of that size takes no longer than the log's own syncs. */
  #batchBytes = 0;
  /** The current or last fill: the file size, the bytes done, and `#usedRatio` when it started. */
  #filling = { size: 0, at: 0, firstPart: 0 };
  /** Reused, because V8 starts a major collection whenever buffers have grown by some tens of megabytes. */
  #zeros = new Uint8Array(0);
  #isStopped = false;
  readonly #onSlice: (() => void) | undefined;

  /** `onSlice` is called whenever a slice of zeros is durable. */
  constructor(disk: Disk, clock: Clock, onSlice?: () => void) {
    this.#onSlice = onSlice;
    this.#disk = disk;
    this.#throttle = new Throttle(clock, PAUSE_FACTOR, () => this.#bytesBehind >= URGENT_SLICE_BYTES);
  }

  /**
   * True if there is no spare, and either the current segment is more than half full or an obsolete one is waiting to be
   * recycled. Recycling can start at any time, because it takes no extra space.
   */
  get isDue(): boolean {
    return this.#spare === null && (this.#usedRatio > 1 / 2 || this.#hasRecycled);
  }

  /**
   * Reports how much of the current segment has been written. Zero filling keeps pace, because catching up at the end would delay
   * commands.
   */
  keepUp(usedRatio: number, batchBytes = 0): void {
    this.#usedRatio = usedRatio;
    this.#batchBytes = batchBytes;
    if (this.#bytesBehind >= URGENT_SLICE_BYTES) this.#throttle.hurry();
  }

  /** How many bytes the zero filling is behind schedule. */
  get #bytesBehind(): number {
    const { size, at, firstPart } = this.#filling;
    if (this.#isUrgent || Math.max(this.#usedRatio, firstPart) >= READY_FRACTION) return URGENT_SLICE_BYTES;
    return (size * (this.#usedRatio - firstPart)) / (READY_FRACTION - firstPart) - at;
  }

  /** Stops throttling, because the segment is needed now. */
  hurry(): void {
    this.#isUrgent = true;
    this.#throttle.hurry();
  }

  /** Abandons the preparation, because no further segment is needed. */
  stop(): void {
    this.#isStopped = true;
    this.#throttle.hurry();
  }

  /**
   * Removes a segment, or renames it for recycling if its size `fits` the next one. The change is durable when this returns, and
   * only then may the file be overwritten.
   */
  *reuse(path: string, fits = true): Task<void> {
    // If the file is missing, an earlier rename could not be synced. A later sync would prove nothing (rule: a failed sync is
    // final).
    const isKept =
      fits && !this.#hasRecycled && (yield* ifThere(perform((done) => this.#disk.rename(path, RECYCLED_PATH, done)))) !== null;
    if (!isKept) yield* remove(this.#disk, path);
    yield* perform((done) => this.#disk.syncDirectory(LOG_FOLDER, done));
    if (isKept) this.#hasRecycled = true;
  }

  /** Durably removes the obsolete segment that is waiting to be recycled. A failed `reuse` can have left one too. */
  *dropRecycled(): Task<void> {
    this.#hasRecycled = false;
    yield* remove(this.#disk, RECYCLED_PATH);
    yield* perform((done) => this.#disk.syncDirectory(LOG_FOLDER, done));
  }

  /** Prepares the spare, unless it is ready. A failure is reported when the spare is taken. */
  *prepare(size: number): Task<void> {
    this.#spare ??= yield* this.#fillWithZeros(size);
  }

  /** Discards a spare that is larger than `size`. */
  *dropAbove(size: number): Task<void> {
    const spare = this.#spare;
    if (spare === null || spare.size <= size) return;
    this.#spare = null;
    yield* this.giveUp(spare.file);
  }

  /** Passes ownership of the spare to the caller. If it is smaller than `needed`, it is recreated with at least `size` bytes. */
  *take(needed: number, size: number): Task<Spare> {
    let spare = this.#spare;
    this.#spare = null;
    if (spare === null || spare.size < needed) {
      const { file } = spare ?? {};
      if (file !== undefined) yield* perform((done) => file.close(done));
      this.#isUrgent = true;
      spare = yield* this.#fillWithZeros(Math.max(size, aligned(needed, SECTOR_BYTES)));
    }
    this.#isUrgent = false;
    return spare;
  }

  /** Writes and syncs zeros in slices, with pauses in between, so that the log's syncs rarely have to wait. */
  *#fillWithZeros(size: number): Task<Spare> {
    const file = (yield* this.#takeRecycled(size)) ?? (yield* createEmpty(this.#disk, SPARE_PATH));
    try {
      this.#filling = { size, at: 0, firstPart: this.#usedRatio };
      this.#throttle.begin();
      for (let at = 0, end = 0; at < size; at = end) {
        const wanted = Math.max(SLICE_BYTES, this.#bytesBehind, this.#batchBytes);
        const slice = Math.min(aligned(wanted, SLICE_BYTES), URGENT_SLICE_BYTES);
        end = Math.min(size, at + slice);
        this.#filling.at = end;
        if (this.#zeros.length < end - at) this.#zeros = new Uint8Array(end - at);
        yield* perform((done) => file.write(at, this.#zeros.subarray(0, end - at), done, true));
        yield* perform((done) => file.sync(done));
        this.#onSlice?.();
        yield* perform((done) => this.#throttle.rest(() => done(null)));
        if (this.#isStopped) throw new Error("the spare segment is no longer needed");
      }
      return { file, size };
    } catch (error) {
      yield* this.giveUp(file);
      throw error;
    }
  }

  /**
   * Opens the recycled file, which may be smaller than `size` and is then extended. Null if there is none, or if it is larger.
   */
  *#takeRecycled(size: number): Task<DiskFile | null> {
    if (!this.#hasRecycled) return null;
    yield* ifThere(perform((done) => this.#disk.rename(RECYCLED_PATH, SPARE_PATH, done)));
    this.#hasRecycled = false;
    const file = yield* ifThere(call<DiskFile>((done) => this.#disk.open(SPARE_PATH, "write", done)));
    if (file === null || (yield* sizeOf(file)) <= size) return file;
    yield* perform((done) => file.close(done));
    return null;
  }

  /** Discards the file, because its content on disk is unknown after a failed write or sync. */
  *giveUp(file: DiskFile): Task<void> {
    yield* perform((done) => file.close(() => this.#disk.remove(SPARE_PATH, () => done(null))));
  }

  *close(): Task<void> {
    const spare = this.#spare;
    this.#spare = null;
    if (spare !== null) yield* perform((closed) => spare.file.close(() => closed(null)));
    for (const path of [SPARE_PATH, RECYCLED_PATH]) yield* perform((removed) => this.#disk.remove(path, () => removed(null)));
  }
}
