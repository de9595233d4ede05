/**
 * Chooses the size of the next segment from the size of the log and the rate at which it grows. The size never exceeds `segmentBytes`,
 * and only affects speed and disk usage: a batch that needs more space gets a larger segment anyway.
 */
import type { Micros } from "../../core/types.js";
import type { LogOptions } from "./log-options.js";

/** See `next`. */
const FIRST_BYTES = 256 * 1024;
const GROWTH = 4;
/** The segment size of a small log. Each new segment costs two syncs, so smaller ones would slow down writes. */
export const SMALL_BYTES = 2 * 1024 * 1024;
/** A segment that lasts this long need not be any larger, because its two syncs no longer matter. */
const SEGMENT_MICROS = 2_000_000;
/** However slowly a log grows, each segment is at least this share of it, which bounds the number of files. */
const MIN_SEGMENT_SHARE = 1 / 64;

export class SegmentSizer {
  readonly #options: LogOptions;
  #activeSince: Micros = 0;
  /** The rate at which the previous segment was written. */
  #bytesPerMicro = Number.POSITIVE_INFINITY;

  constructor(options: LogOptions) {
    this.#options = options;
  }

  segmentStarted(now: Micros): void {
    this.#activeSince = now;
  }

  segmentEnded(now: Micros, writtenBytes: number): void {
    this.#bytesPerMicro = writtenBytes / Math.max(1, now - this.#activeSince);
  }

  /**
   * Segments start small after each startup and then grow. Otherwise frequent restarts would fill the disk with zeros. Until the
   * log is as large as `segmentBytes`, a segment is at most a quarter of it, so that a small log is not mostly preallocated space.
   */
  next(activeBytes: number | undefined, logBytes: number): number {
    const { segmentBytes } = this.#options;
    if (activeBytes === undefined) return Math.min(segmentBytes, FIRST_BYTES);
    // Powers of two keep the sizes stable, so that obsolete segments can be recycled.
    let size = logBytes >= segmentBytes ? segmentBytes : SMALL_BYTES;
    while (2 * size <= logBytes / 4) size *= 2;
    return Math.min(segmentBytes, GROWTH * activeBytes, Math.max(size, activeBytes), this.#sufficient(logBytes));
  }

  /**
   * Allocating or removing a large file delays the log's syncs, and a trim discards what was preallocated, so only a log that is
   * written quickly gets large segments. So does a shared log, whose headers list every group.
   */
  #sufficient(logBytes: number): number {
    const { segmentBytes, manyGroups } = this.#options;
    if (manyGroups === true) return segmentBytes;
    const wanted = Math.max(this.#bytesPerMicro * SEGMENT_MICROS, logBytes * MIN_SEGMENT_SHARE);
    let size = SMALL_BYTES;
    while (size < Math.min(wanted, segmentBytes)) size *= 2;
    return size;
  }
}
