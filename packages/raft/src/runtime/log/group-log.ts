/** The log as the driver sees it: one group's view of the write-ahead log, which all groups of a process share (one file, one sync). */
import type { PersistBatch } from "../../core/output.js";
import type { Entry, HardState, LogItem, LogPosition, Micros } from "../../core/types.js";
import type { DiskError } from "../ports.js";

/** The group of a node that is alone in its process, and the first one of a process with many. */
export const GROUP = 0;

/** What a group finds after a start. */
export interface RecoveredGroup {
  readonly hardState: HardState;
  /** The position before the first entry: entries begin at `start.index + 1`. Its term is known. */
  readonly start: LogPosition;
  readonly entries: readonly Entry[];
  /** Present when this member may have acknowledged more than `entries`: it must be repaired before it votes. */
  readonly recovering?: RecoveringLog;
}

/** What is known of the part of a log that was lost (docs/internals/corruption-repair.md). */
export interface RecoveringLog {
  /** What followed `entries`, first an entry that is lost, then lost and whole ones to the end. Null: not known. */
  readonly remaining: readonly LogItem[] | null;
}

/** The durable log of one group. */
export interface GroupLog {
  /**
   * Queues a batch, and reports it through `onDurable`. With `mayBlock`, a fast disk may be synced on the main thread, so that a follower
   * reads, syncs and acknowledges an entry in one wake-up. A server does not allow this, because it serves clients during the sync.
   */
  append(batch: PersistBatch, mayBlock?: boolean): void;
  /** Entries at or below `position` are no longer needed (a durable snapshot covers them). Frees whole segments, later. */
  release(position: LogPosition): void;
  /** Since when the oldest batch that is not durable yet has been waiting; null when there is none. */
  readonly oldestUnfinishedSince: Micros | null;
}

/** Reports of the log to a group's driver. May come before `append` returns. */
export interface GroupLogHandler {
  /** Every batch up to and including this ticket is durable. */
  onDurable(ticket: number): void;
  /**
   * The log can't go on. `fatal`: a sync failed or a write could not be undone; the node must fail (rule: a failed sync is final). Not fatal: no
   * space (rule: no space is not a failure); nothing of the batch is in the log, and it is tried again when space returns: `onDurable` comes then.
   */
  onError(error: DiskError, fatal: boolean): void;
  /** Old entries of this group keep much of the log: they are to be written again (a batch with a `logStart` that keeps nothing). */
  onPinning?(): void;
}
