/**
 * Copies the entries of stopped groups to the end of a shared log. A running group rewrites its entries from memory when they pin old
 * segments. A group that has stopped, for example because it has failed or moved away, cannot, so the log would grow forever.
 * The placeholders of lost entries are copied too, so that the group still comes back as recovering.
 */
import { asError, perform, runTask, type Task } from "../task.js";
import type { GroupState, GroupTable } from "./group-table.js";
import type { LogOptions } from "./log-options.js";
import type { Closing } from "./log-writer.js";
import { readBack } from "./read-back.js";
import type { GroupBounds } from "./segment.js";
import type { SegmentChain } from "./segment-chain.js";
import { ownWrite, type WriteQueue } from "./write-queue.js";
import { recordedBounds } from "./write-segments.js";

interface Parts {
  readonly groups: GroupTable;
  readonly queue: WriteQueue;
  readonly segments: SegmentChain;
  readonly closing: Closing;
}

export class CarryForward {
  readonly #options: LogOptions;
  readonly #parts: Parts;
  #exempt: readonly number[] = [];
  /** The log does not finish closing while segments are being read. */
  isReading = false;

  constructor(options: LogOptions, parts: Parts) {
    this.#options = options;
    this.#parts = parts;
  }

  /** Runs a task that reads these groups' entries. Carrying them forward meanwhile would release the segments that it reads. */
  *exempting<T>(groups: readonly number[], task: Task<T>): Task<T> {
    this.#exempt = groups;
    try {
      return yield* task;
    } finally {
      this.#exempt = [];
    }
  }

  /** Reads the entries of the stopped groups among `pinning`, and queues them. Calls `done` only if it has started a read. */
  start(pinning: readonly number[], done: () => void): void {
    const { groups, queue, segments, closing } = this.#parts;
    const carried = new Map<number, GroupBounds>();
    for (const group of pinning) {
      const state = this.#stopped(group);
      // An error may pass, so the read is repeated whenever the log has doubled.
      if (state !== null && segments.bytes >= 2 * state.unreadableAt) carried.set(group, recordedBounds(state));
    }
    if (carried.size === 0 || this.isReading) return;
    this.isReading = true;
    const { disk, clock, onPinned } = this.#options;
    const needed = segments.full.all.filter((segment) => carried.keys().some((group) => groups.needs(group, segment)));
    const nextTurn = (): Task<void> =>
      perform((resume) => clock.setImmediate(() => resume(closing.hasBegun() ? new Error("the log was closed") : null)));
    runTask(
      () => readBack(disk, needed, carried, nextTurn),
      (error, read) => {
        this.isReading = false;
        if (closing.hasBegun()) return done();
        for (const [group, { hardState, start }] of carried) {
          const state = this.#stopped(group);
          // Every write replaces the hard state, so this skips a group that has run in the meantime.
          if (state?.hardState !== hardState) continue;
          const entries = read?.get(group) ?? asError(error);
          state.unreadableAt = entries instanceof Error ? segments.bytes : 0;
          if (entries instanceof Error) onPinned?.(group, segments.bytes, entries.message);
          else queue.add(ownWrite(clock, group, { hardState, logStart: { position: start, keepSuffix: false }, entries }));
        }
        done();
      },
    );
  }

  /** The state of a group that is not running, and whose entries are all in full segments. Null for any other group. */
  #stopped(group: number): GroupState | null {
    const { groups, queue, segments } = this.#parts;
    const state = groups.all.get(group);
    if (state === undefined || state.handler !== null || segments.active?.highest.has(group) === true) return null;
    return queue.hasUnfinished(group) || this.#exempt.includes(group) ? null : state;
  }
}
