/**
 * The groups' writes that are not yet durable. They leave the queue in the order in which they arrived, and count as unfinished until
 * the writer has synced them.
 */
import type { PersistBatch } from "../../core/output.js";
import type { Micros } from "../../core/types.js";
import type { Clock } from "../ports.js";
import type { GroupWrite } from "./batch.js";

/** Estimates for the size of a batch: an entry's header, padding and listing in the end record, and a write's hard state. */
const ENTRY_OVERHEAD_BYTES = 96;
const WRITE_OVERHEAD_BYTES = 256;

export interface QueuedWrite {
  readonly group: number;
  readonly batch: GroupWrite["batch"] & Pick<PersistBatch, "ticket">;
  readonly since: Micros;
}

/** A write that the log makes on behalf of a stopped group. Ticket 0 is never reported. */
export function ownWrite(clock: Clock, group: number, batch: GroupWrite["batch"]): QueuedWrite {
  return { group, batch: { ticket: 0, ...batch }, since: clock.now() };
}

export class WriteQueue {
  #waiting: QueuedWrite[] = [];
  /** The writes of the batch that is in flight. Only the writer sets it. */
  inFlight: readonly QueuedWrite[] = [];

  get hasWaiting(): boolean {
    return this.#waiting.length > 0;
  }

  /** The oldest unfinished write of any group. */
  get oldest(): QueuedWrite | undefined {
    return this.inFlight[0] ?? this.#waiting[0];
  }

  /** The oldest unfinished write of one group. */
  oldestOf(group: number): QueuedWrite | undefined {
    for (const write of this.inFlight) if (write.group === group) return write;
    for (const write of this.#waiting) if (write.group === group) return write;
    return undefined;
  }

  hasUnfinished(group: number): boolean {
    return this.oldestOf(group) !== undefined;
  }

  /** Returns a function that reports whether any write that is unfinished now still is. */
  watch(): () => boolean {
    const before = new Set([...this.inFlight, ...this.#waiting]);
    return () => [...this.inFlight, ...this.#waiting].some((write) => before.has(write));
  }

  add(write: QueuedWrite): void {
    this.#waiting.push(write);
  }

  /** Removes the oldest waiting writes that fit in `maxBytes`, and at least one. */
  take(maxBytes: number): readonly QueuedWrite[] {
    let bytes = 0;
    let count = 0;
    for (const { batch } of this.#waiting) {
      const size = batch.entries.reduce(
        (sum, item) => sum + (item.type === "lost" ? 0 : item.data.length) + ENTRY_OVERHEAD_BYTES,
        WRITE_OVERHEAD_BYTES,
      );
      if (count > 0 && bytes + size > maxBytes) break;
      bytes += size;
      count += 1;
    }
    return this.#waiting.splice(0, count);
  }

  /** Drops a group's waiting writes. */
  drop(group: number): void {
    this.#waiting = this.#waiting.filter((write) => write.group !== group);
  }
}
