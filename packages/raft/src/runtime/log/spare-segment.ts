/**
 * The file of the next segment: filled with zeros and synced before it is needed, under a name that does not count.
 *
 * It is made of a segment that nobody needs any more, if there is one. To remove one file and find room for another keeps some file
 * systems busy for a tenth of a second, and every sync waits for them.
 */
import { Pace } from "../pace.js";
import type { Clock, Disk, DiskFile } from "../ports.js";
import { call, perform, type Task } from "../task.js";
import { ifThere, sizeOf } from "./read.js";
import { aligned, SECTOR_BYTES } from "./record.js";
import { createAnew, remove } from "./replace-file.js";
import { LOG_FOLDER } from "./segment.js";

export const SPARE_PATH = `${LOG_FOLDER}/prepared.tmp`;
const USED_PATH = `${LOG_FOLDER}/used.tmp`;
/** The log's own syncs wait for the one of a slice, which takes as long as theirs if it is as small. */
const SLICE_BYTES = 128 * 1024;
/** When the log waits for the segment, all of it counts. */
const URGENT_SLICE_BYTES = 2 * 1024 * 1024;

/** The zeros are to be ready when this part of the present segment is written. */
const READY_PART = 7 / 8;
/** The log's own syncs wait behind the zeros, so these get a fifth of the disk's time unless they fall behind. */
const REST_FACTOR = 4;

interface Spare {
  readonly file: DiskFile;
  readonly size: number;
}

export class SpareSegment {
  readonly #disk: Disk;
  #spare: Spare | null = null;
  /** A segment that nobody needs any more is under USED_PATH, and may be overwritten. */
  #hasUsed = false;

  readonly #pace: Pace;
  /** The present segment is full. */
  #isUrgent = false;
  /** The part of the present segment that is written. */
  #usedPart = 0;
  /** The file that is or was last filled: its size, how much of it is done, and `#usedPart` when that began. */
  #filling = { size: 0, at: 0, firstPart: 0 };
  #isStopped = false;

  constructor(disk: Disk, clock: Clock) {
    this.#disk = disk;
    this.#pace = new Pace(clock, REST_FACTOR, () => this.#bytesBehind >= URGENT_SLICE_BYTES);
  }

  /** A segment that nobody needs any more waits to be made ready. */
  get canReuse(): boolean {
    return this.#spare === null && this.#hasUsed;
  }

  /** This part of the present segment is written. The zeros keep pace with it, because catching up at the end would delay commands. */
  keepUp(usedPart: number): void {
    this.#usedPart = usedPart;
    if (this.#bytesBehind >= URGENT_SLICE_BYTES) this.#pace.hurry();
  }

  /** How many more zeros should have been written by now. */
  get #bytesBehind(): number {
    const { size, at, firstPart } = this.#filling;
    if (this.#isUrgent || Math.max(this.#usedPart, firstPart) >= READY_PART) return URGENT_SLICE_BYTES;
    return (size * (this.#usedPart - firstPart)) / (READY_PART - firstPart) - at;
  }

  /** It is needed now. */
  hurry(): void {
    this.#isUrgent = true;
    this.#pace.hurry();
  }

  /** Nobody needs another one: what is being prepared is given up. */
  stop(): void {
    this.#isStopped = true;
    this.#pace.hurry();
  }

  /** Removes a segment, or keeps its file for the next one. It is gone durably when this returns: only then may it be overwritten. */
  *reuse(path: string): Task<void> {
    // Not there: it was renamed before, and that could not be synced. The next sync proves nothing of it (rule: a failed sync is final).
    const isKept = !this.#hasUsed && (yield* ifThere(perform((done) => this.#disk.rename(path, USED_PATH, done)))) !== null;
    if (!isKept) yield* remove(this.#disk, path);
    yield* perform((done) => this.#disk.syncDirectory(LOG_FOLDER, done));
    if (isKept) this.#hasUsed = true;
  }

  /** Does nothing if it is there already. A failure shows when it is needed. */
  *prepare(size: number): Task<void> {
    this.#spare ??= yield* this.#fillWithZeros(size);
  }

  /** The taker's from now on. One that is too small is made again, with at least `size` bytes. */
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

  /** Zeros, synced slice by slice with rests between them, so that the log's own syncs seldom wait for them. */
  *#fillWithZeros(size: number): Task<Spare> {
    const file = (yield* this.#takeUsed(size)) ?? (yield* createAnew(this.#disk, SPARE_PATH));
    try {
      const zeros = new Uint8Array(Math.min(URGENT_SLICE_BYTES, size));
      this.#filling = { size, at: 0, firstPart: this.#usedPart };
      this.#pace.begin();
      for (let at = 0, end = 0; at < size; at = end) {
        const slice = Math.max(SLICE_BYTES, Math.min(aligned(this.#bytesBehind, SLICE_BYTES), URGENT_SLICE_BYTES));
        end = Math.min(size, at + slice);
        this.#filling.at = end;
        yield* perform((done) => file.write(at, zeros.subarray(0, end - at), done, true));
        yield* perform((done) => file.sync(done));
        yield* perform((done) => this.#pace.rest(() => done(null)));
        if (this.#isStopped) throw new Error("nobody needs another segment");
      }
      return { file, size };
    } catch (error) {
      yield* this.giveUp(file);
      throw error;
    }
  }

  /** One that is smaller grows. Null: there is none, or it is larger. */
  *#takeUsed(size: number): Task<DiskFile | null> {
    if (!this.#hasUsed) return null;
    yield* ifThere(perform((done) => this.#disk.rename(USED_PATH, SPARE_PATH, done)));
    this.#hasUsed = false;
    const file = yield* ifThere(call<DiskFile>((done) => this.#disk.open(SPARE_PATH, "write", done)));
    if (file === null || (yield* sizeOf(file)) <= size) return file;
    yield* perform((done) => file.close(done));
    return null;
  }

  /** After a failed write or sync nobody can say what of it is on the disk. */
  *giveUp(file: DiskFile): Task<void> {
    yield* perform((done) => file.close(() => this.#disk.remove(SPARE_PATH, () => done(null))));
  }

  *close(): Task<void> {
    const spare = this.#spare;
    this.#spare = null;
    if (spare !== null) yield* perform((closed) => spare.file.close(() => closed(null)));
    for (const path of [SPARE_PATH, USED_PATH]) yield* perform((removed) => this.#disk.remove(path, () => removed(null)));
  }
}
