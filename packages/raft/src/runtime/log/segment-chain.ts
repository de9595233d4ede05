/**
 * The log's files: the full segments, the active one that batches are appended to, and the spare that will follow it. It also keeps
 * the sequence number and checksum that link each batch to the one before.
 *
 * A segment becomes active only once its header and its name are durable. The writer decides when to start one, and never does so
 * while a batch is unsynced, because the header declares everything before it durable.
 */
import { OneByOne, perform, type Task } from "../task.js";
import { encodeBatch, type GroupWrite } from "./batch.js";
import { addRuns } from "./entry-runs.js";
import { FullSegments, type Segment } from "./full-segments.js";
import type { GroupTable } from "./group-table.js";
import type { LogOptions } from "./log-options.js";
import { renameDurably } from "./replace-file.js";
import { SegmentSizer, SMALL_BYTES } from "./segment-sizer.js";
import { SPARE_PATH, SpareSegment } from "./spare-segment.js";
import {
  type ActiveSegment,
  headerAt,
  type LogEnd,
  type WrittenSegment,
  writeMultiSegment,
  writeSegment,
} from "./write-segments.js";

type Batches = readonly (readonly GroupWrite[])[];
type Done = (error: Error | null) => void;

export class SegmentChain {
  readonly full: FullSegments;
  readonly #options: LogOptions;
  readonly #groups: GroupTable;
  readonly #sizer: SegmentSizer;
  readonly #spare: SpareSegment;
  /** Serializes preparing the spare segment and starting a segment, which use the same temporary name. */
  readonly #spareWork = new OneByOne();
  #active: ActiveSegment | null = null;
  #nextId: number;
  #sequence: number;
  #checksum: number;

  /** `full` lists all existing segments, oldest first. `onSlice` is called whenever more of the spare is ready. */
  constructor(options: LogOptions, groups: GroupTable, end: LogEnd, full: readonly Segment[], onSlice: () => void) {
    this.#options = options;
    this.#groups = groups;
    this.#sizer = new SegmentSizer(options);
    this.#spare = new SpareSegment(options.disk, options.clock, onSlice);
    this.full = new FullSegments(
      options.disk,
      full,
      ({ path, size }) => this.#spare.reuse(path, size <= Math.max(SMALL_BYTES, this.nextSize)),
      (group, segment) => groups.needs(group, segment),
    );
    this.#nextId = end.id;
    this.#sequence = end.sequence;
    this.#checksum = end.checksum;
  }

  /** Null before the first segment has been started, and after `close`. */
  get active(): ActiveSegment | null {
    return this.#active;
  }

  /** The full segments and the active one, oldest first. */
  get all(): readonly Segment[] {
    return this.#active === null ? this.full.all : [...this.full.all, this.#active];
  }

  get bytes(): number {
    return this.full.bytes + (this.#active?.size ?? 0);
  }

  get nextId(): number {
    return this.#nextId;
  }

  get nextSize(): number {
    return this.#sizer.next(this.#active?.size, this.bytes);
  }

  /** The size of the next segment if the log is to shrink. */
  get shrunkSize(): number {
    return Math.min(this.nextSize, SMALL_BYTES);
  }

  /** Encodes the active segment's next batch into `bytes`, and returns its length. The caller must write it, or fail the log. */
  encodeNext(active: ActiveSegment, bytes: Uint8Array, writes: readonly GroupWrite[]): number {
    // At most one batch is in flight.
    const slot = {
      segment: active.id,
      sequence: this.#sequence,
      durableThrough: this.#sequence - 1,
      prevChecksum: this.#checksum,
    };
    const written = encodeBatch(bytes, active.position, slot, writes);
    this.#sequence = written.nextSequence;
    this.#checksum = written.checksum;
    addRuns(active.runs, written.runs);
    return written.length;
  }

  // ---- Starting segments ----

  /** Starts an empty segment with space for at least `needed` bytes, once any work on the spare has finished. */
  startNext(needed: number, size: number, done: Done): void {
    this.#spare.hurry();
    this.#spareWork.run(() => this.start(needed, [], size), done);
  }

  /**
   * Turns the spare into the active segment. It is renamed only once it is fully durable, so it takes effect atomically. Only startup
   * may call this directly, because nothing else uses the spare then.
   */
  *start(needed: number, contents: Batches, wanted: number): Task<void> {
    const { disk, owner } = this.#options;
    const from = this.#end();
    const { file, size } = yield* this.#spare.take(headerAt(from, owner).length + needed, wanted);
    let written: WrittenSegment;
    try {
      written = yield* writeSegment(file, owner, from, [...contents], size, true);
      yield* renameDurably(disk, SPARE_PATH, written.segment.path);
    } catch (error) {
      // Use a new file for the next attempt, because this one's content on disk is unknown after a failed sync.
      yield* this.#spare.giveUp(file);
      throw error;
    }
    yield* this.#activate([written]);
  }

  /** Writes batches that do not fit in one segment to several, which are committed atomically. */
  *startSeveral(batches: Batches): Task<void> {
    yield* this.#activate(yield* writeMultiSegment(this.#options, this.#end(), batches));
  }

  #end(): LogEnd {
    return { id: this.#nextId, sequence: this.#sequence, checksum: this.#checksum, groups: this.#groups.forHeader() };
  }

  /** Continues the log in the last of these segments. The others are full. */
  *#activate(written: readonly WrittenSegment[]): Task<void> {
    const before = this.#active;
    const newest = written.at(-1);
    if (newest === undefined) throw new Error("there is nothing to write");
    const { segment, from, end } = newest;
    const now = this.#options.clock.now();
    if (before !== null) {
      this.#sizer.segmentEnded(now, before.position);
      yield* perform((done) => before.file.close(done));
      this.full.add([before]);
    }
    this.full.add(written.slice(0, -1).map((each) => each.segment));
    this.#active = segment;
    this.#sizer.segmentStarted(now);
    this.#nextId = end.id;
    this.#sequence = end.sequence;
    this.#checksum = end.checksum;
    this.#groups.noteHeader(from.groups);
  }

  // ---- The spare ----

  /** Tells the spare how full the active segment is, and how large the latest batch was. Returns whether it should be prepared now. */
  paceSpare(batchBytes: number): boolean {
    const active = this.#active;
    if (active === null) return false;
    this.#spare.keepUp(active.position / active.size, batchBytes);
    return this.#spare.isDue && !this.#spareWork.isBusy;
  }

  /** Prepares the next segment before the active one is full. */
  prepareSpare(): void {
    this.#spareWork.run(
      () => this.#spare.prepare(this.nextSize),
      () => undefined,
    );
  }

  /** Prepares a spare of `shrunkSize` without throttling, and discards a larger one. */
  prepareSmallSpare(done: Done): void {
    const spare = this.#spare;
    const size = this.shrunkSize;
    spare.hurry();
    this.#spareWork.run(function* () {
      yield* spare.dropAbove(size);
      yield* spare.prepare(size);
    }, done);
  }

  /** Removes the segment that waits to be recycled. This also waits until one that has become the spare is filled with zeros. */
  dropRecycled(done: Done): void {
    this.#spareWork.run(() => this.#spare.dropRecycled(), done);
  }

  /** Closes the files, once any work on the spare has stopped. */
  close(done: () => void): void {
    const active = this.#active;
    const spare = this.#spare;
    spare.stop();
    this.#active = null;
    this.#spareWork.run(
      function* () {
        if (active !== null) yield* perform((closed) => active.file.close(() => closed(null)));
        yield* spare.close();
      },
      () => done(),
    );
  }
}
