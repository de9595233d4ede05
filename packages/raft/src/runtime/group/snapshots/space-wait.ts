/**
 * Holds back optional snapshots after one has failed, until the volume has space for another. Each attempt that cannot fit fills
 * the volume for a moment, so the log and other programs on it get ENOSPC.
 *
 * The first attempt is never held back, and a rare one is made regardless, because only writing a state shows that it has shrunk.
 */
import type { Micros } from "../../../core/types.js";
import type { Clock } from "../../ports.js";
import type { LogBudgets } from "../shared/log-budget.js";
import type { SnapshotParts, Snapshotter } from "./snapshot-context.js";

const MAX_WAIT_MICROS: Micros = 600_000_000;
const POLL_MICROS: Micros = 250_000;
/** All groups of a host can be waiting. Together, they take at most 1,000 readings per second. */
const POLL_MICROS_PER_GROUP: Micros = 1000;

interface Parts {
  readonly files: Pick<SnapshotParts["files"], "freeBytes">;
  readonly group: { readonly clock: Clock; readonly hostProcess: { readonly logBudgets: LogBudgets | null } };
}
type Work = Pick<Snapshotter, "neededBytes">;

export class SpaceWait {
  readonly #parts: Parts;
  readonly #work: Work;
  #until: Micros = 0;
  #pollAt: Micros = 0;
  /** The last reading. It is infinite if the disk does not report its free space. */
  #freeBytes = 0;

  constructor(parts: Parts, work: Work) {
    this.#parts = parts;
    this.#work = work;
  }

  attemptEnded(hasFailed: boolean): void {
    this.#until = hasFailed ? this.#parts.group.clock.now() + MAX_WAIT_MICROS : 0;
    if (hasFailed) this.#poll();
  }

  /** Call this repeatedly while a snapshot is due, because it also refreshes the reading. */
  allowsAttempt(): boolean {
    const now = this.#parts.group.clock.now();
    if (now >= this.#until) return true;
    if (now >= this.#pollAt) this.#poll();
    return this.#freeBytes >= this.#work.neededBytes;
  }

  #poll(): void {
    const { files, group } = this.#parts;
    this.#pollAt = Number.POSITIVE_INFINITY;
    files.freeBytes((bytes) => {
      this.#freeBytes = bytes ?? Number.POSITIVE_INFINITY;
      const groups = group.hostProcess.logBudgets?.segments.holderCount ?? 1;
      this.#pollAt = group.clock.now() + Math.max(POLL_MICROS, groups * POLL_MICROS_PER_GROUP);
    });
  }
}
