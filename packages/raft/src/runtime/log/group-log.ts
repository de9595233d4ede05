/**
 * One group's view of the write-ahead log, as used by its driver. All groups of a process share the log, and so share its writes
 * and syncs.
 */
import type { PersistBatch } from "../../core/output.js";
import type { Entry, HardState, Index, LogItem, LogPosition, Micros } from "../../core/types.js";
import type { DiskError } from "../ports.js";

/** The number of the only group in a single-group process, and of the first group otherwise. */
export const GROUP = 0;

/** A group's log as recovered at startup. */
export interface RecoveredGroup {
  readonly hardState: HardState;
  /** The position before the first entry: entries begin at `start.index + 1`. Its term is known. */
  readonly start: LogPosition;
  readonly entries: readonly Entry[];
  /** Present if this member may have acknowledged more than `entries`, and so must be repaired before it votes. */
  readonly recovering?: RecoveringLog;
}

/** What is known of the part of a log that was lost (docs/internals/disk-faults.md). */
export interface RecoveringLog {
  /** The lost and intact entries after `entries`, starting with a lost one. Null if they are unknown. */
  readonly remaining: readonly LogItem[] | null;
}

/** The durable log of one group. */
export interface GroupLog {
  /** Queues a batch, and reports it through `onDurable`. */
  append(batch: PersistBatch): void;
  /** Marks the entries up to `position` as covered by a durable snapshot. Segments that become obsolete are removed later. */
  release(position: LogPosition): void;
  /** Starts a small segment now, so that released entries and preallocated space leave the disk without further writes. */
  shrink(): void;
  /** Records that the entries on disk are committed up to `index`. It is written when the whole log closes. */
  commitAtClose?(index: Index): void;
  /** The size of all segments. If other groups share them, only from the oldest with entries that this one has not released. */
  readonly bytesOnDisk: number;
  /** When the oldest batch that is not yet durable was queued. Null if there is none. */
  readonly oldestUnfinishedSince: Micros | null;
  /** The same for the batches of all groups. */
  readonly oldestOfAllSince?: Micros | null;
  /** When the disk last completed work that the queued batches were waiting for. */
  readonly progressedAt?: Micros;
}

/** Callbacks from the log to a group's driver. They may be called before `append` returns. */
export interface GroupLogHandler {
  /** Every batch up to and including this ticket is durable. */
  onDurable(ticket: number): void;
  /**
   * A write or sync has failed. If `fatal`, a sync failed or a write could not be undone, and the node must stop (rule: a failed
   * sync is final). Otherwise the disk is full (rule: no space is not a failure). The batch is then not in the log, and is
   * retried until `onDurable` reports it.
   */
  onError(error: DiskError, fatal: boolean): void;
  /** The disk is no longer full. A group that has nothing to write would otherwise never learn of that. */
  onSpace?(): void;
  /**
   * This group's old entries are pinning much of the log. It should rewrite them, in a batch whose `logStart` keeps no suffix.
   */
  onPinning?(): void;
  /** A segment has been added, and obsolete ones have been removed. */
  onSegment?(): void;
}
