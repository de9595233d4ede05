/** The segments before the active one. They are removed whole, oldest first, once no group needs them. */
import type { Index } from "../../core/types.js";
import type { Disk } from "../ports.js";
import { perform, runTask, type Task } from "../task.js";
import type { EntryRuns } from "./entry-runs.js";
import { LOG_FOLDER } from "./segment.js";

export interface Segment {
  readonly id: number;
  readonly path: string;
  /** The size of the file. */
  readonly size: number;
  /** Highest index of an entry in it, by group. */
  readonly highest: Map<number, Index>;
  readonly runs: EntryRuns;
}

/** Groups are asked to rewrite their entries only if the log has more segments than this, and over half of it is obsolete. */
const FEW_SEGMENTS = 8;

export class FullSegments {
  readonly #disk: Disk;
  /** Oldest first. */
  readonly #segments: Segment[];
  readonly #remove: (segment: Segment) => Task<void>;
  readonly #needs: (group: number, segment: Segment) => boolean;
  /** True while segments are being removed. */
  isBusy = false;

  /**
   * `remove` must remove a segment durably. It is retried after a failure, so the file may already be gone. `needs` reports
   * whether a group still needs a segment.
   */
  constructor(
    disk: Disk,
    segments: readonly Segment[],
    remove: (segment: Segment) => Task<void>,
    needs: (group: number, segment: Segment) => boolean,
  ) {
    this.#disk = disk;
    this.#remove = remove;
    this.#segments = [...segments];
    this.#needs = needs;
  }

  add(segments: readonly Segment[]): void {
    this.#segments.push(...segments.map(({ id, path, size, highest, runs }) => ({ id, path, size, highest, runs })));
  }

  get all(): readonly Segment[] {
    return this.#segments;
  }

  get bytes(): number {
    return this.#segments.reduce((sum, { size }) => sum + size, 0);
  }

  /** The size of the oldest segment that `isNeeded`, and of all later ones. */
  bytesFrom(isNeeded: (segment: Segment) => boolean): number {
    return this.#segments.reduce((sum, segment) => (sum > 0 || isNeeded(segment) ? sum + segment.size : 0), 0);
  }

  /** Renames the oldest segments, which are no longer read, so that they are preserved instead of removed. */
  *quarantine(count: number): Task<void> {
    for (const { path } of this.#segments.splice(0, count))
      yield* perform((done) => this.#disk.rename(path, `${path}.aside`, done));
    yield* perform((done) => this.#disk.syncDirectory(LOG_FOLDER, done));
  }

  #groupsThatNeed(segment: Segment): readonly number[] {
    return [...segment.highest.keys()].filter((group) => this.#needs(group, segment));
  }

  /** Removes segments oldest first, and stops at the first one that is needed, so that the remaining log has no gap. */
  removeObsolete(isClosing: () => boolean, done: () => void): void {
    if (this.isBusy) return;
    this.isBusy = true;
    runTask(
      () => this.#removeOldest(isClosing),
      () => {
        // A segment that could not be removed only wastes space, and is retried next time.
        this.isBusy = false;
        done();
      },
    );
  }

  *#removeOldest(isClosing: () => boolean): Task<void> {
    for (let [oldest] = this.#segments; oldest !== undefined; [oldest] = this.#segments) {
      if (isClosing() || this.#groupsThatNeed(oldest).length > 0) return;
      yield* this.#remove(oldest);
      this.#segments.shift();
    }
  }

  /**
   * The groups that keep the oldest segment alive, if rarely written groups are pinning most of the log. They are asked to
   * rewrite their entries.
   */
  pinning(): readonly number[] {
    const [oldest] = this.#segments;
    if (oldest === undefined || this.#segments.length <= FEW_SEGMENTS) return [];
    const inUse = this.#segments.filter((segment) => this.#groupsThatNeed(segment).length * 2 > segment.highest.size);
    return inUse.length * 2 > this.#segments.length ? [] : this.#groupsThatNeed(oldest);
  }
}
