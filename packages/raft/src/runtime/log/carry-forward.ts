/**
 * Copies the entries of stopped groups to the end of a shared log. A running group rewrites its entries from memory when they pin old
 * segments. A group that has stopped, for example because it has failed or moved away, cannot, so the log would grow forever.
 * The placeholders of lost entries are copied too, so that the group still comes back as recovering.
 */
import type { Clock, Disk } from "../ports.js";
import { asError, perform, runTask, type Task } from "../task.js";
import type { GroupWrite } from "./batch.js";
import type { Segment } from "./full-segments.js";
import { readBack } from "./read-back.js";
import type { GroupBounds } from "./segment.js";
import { recordedBounds } from "./write-segments.js";

export interface CarriedGroup extends GroupBounds {
  /** The size of the log when this group's entries last failed to be read back. */
  unreadableAt: number;
}

interface Options {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly onPinned?: ((group: number, bytes: number, why: string) => void) | undefined;
}

interface SharedLog {
  bytes(): number;
  isClosing(): boolean;
  /** Null unless the group is not running, and all its entries are in full segments. */
  stopped(group: number): CarriedGroup | null;
  /** The full segments that any of these groups needs, oldest first. */
  segmentsOf(groups: readonly number[]): readonly Segment[];
  enqueue(group: number, batch: GroupWrite["batch"]): void;
}

export class CarryForward {
  readonly #options: Options;
  readonly #log: SharedLog;
  /** The log does not finish closing while segments are being read. */
  isReading = false;

  constructor(options: Options, log: SharedLog) {
    this.#options = options;
    this.#log = log;
  }

  /** Reads the entries of the stopped groups among `pinning`, and queues them. Calls `done` only if it has started a read. */
  start(pinning: readonly number[], done: () => void): void {
    const log = this.#log;
    const groups = new Map<number, GroupBounds>();
    for (const group of pinning) {
      const state = log.stopped(group);
      // An error may pass, so the read is repeated whenever the log has doubled.
      if (state !== null && log.bytes() >= 2 * state.unreadableAt) groups.set(group, recordedBounds(state));
    }
    if (groups.size === 0 || this.isReading) return;
    this.isReading = true;
    const { disk, clock, onPinned } = this.#options;
    const segments = log.segmentsOf([...groups.keys()]);
    const nextTurn = (): Task<void> =>
      perform((resume) => clock.setImmediate(() => resume(log.isClosing() ? new Error("the log was closed") : null)));
    runTask(
      () => readBack(disk, segments, groups, nextTurn),
      (error, read) => {
        this.isReading = false;
        if (log.isClosing()) return done();
        for (const [group, { hardState, start }] of groups) {
          const state = log.stopped(group);
          // Every write replaces the hard state, so this skips a group that has run in the meantime.
          if (state?.hardState !== hardState) continue;
          const entries = read?.get(group) ?? asError(error);
          state.unreadableAt = entries instanceof Error ? log.bytes() : 0;
          if (entries instanceof Error) onPinned?.(group, log.bytes(), entries.message);
          else log.enqueue(group, { hardState, logStart: { position: start, keepSuffix: false }, entries });
        }
        done();
      },
    );
  }
}
