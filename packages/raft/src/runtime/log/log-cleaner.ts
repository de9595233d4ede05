/**
 * Reclaims the log's space. It removes the segments that no group needs, and then has the groups that pin the oldest one move their
 * entries to the end of the log, so that a later pass can remove that one too. It never removes a segment that a group needs.
 */
import type { CarryForward } from "./carry-forward.js";
import type { FullSegments } from "./full-segments.js";
import type { GroupTable } from "./group-table.js";
import type { Closing, LogWriter } from "./log-writer.js";

interface Parts {
  readonly groups: GroupTable;
  readonly full: FullSegments;
  readonly carryForward: CarryForward;
  readonly writer: LogWriter;
  readonly closing: Closing;
}

export class LogCleaner {
  readonly #parts: Parts;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  /** True while segments are being removed or read. */
  get isBusy(): boolean {
    return this.#parts.full.isBusy || this.#parts.carryForward.isReading;
  }

  removeObsolete(): void {
    const { groups, full, closing } = this.#parts;
    for (const segment of full.all)
      for (const group of segment.runs.keys()) if (!groups.holds(group, segment)) segment.runs.delete(group);
    full.removeObsolete(
      () => closing.hasBegun(),
      () => {
        closing.proceed();
        if (closing.hasBegun()) return;
        this.moveEntries(full.pinning());
        for (const { handler } of groups.all.values()) handler?.onSegment?.();
      },
    );
  }

  /** Has the entries of these groups rewritten at the end of the log. */
  moveEntries(pinning: readonly number[]): void {
    const { groups, carryForward, writer, closing } = this.#parts;
    for (const group of pinning) groups.all.get(group)?.handler?.onPinning?.();
    carryForward.start(pinning, () => (closing.hasBegun() ? closing.proceed() : writer.pump()));
  }
}
