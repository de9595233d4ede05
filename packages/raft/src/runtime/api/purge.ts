/** The public types of `purge`. ../process/purge implements it. */
import type { AbortSignalLike } from "./node.js";

/** Options for `purge`. */
export interface PurgeOptions {
  /** There is no default, because the time depends on the size of the states. The members continue after a timeout or an abort. */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignalLike;
}

/** The result of `purge`. */
export interface PurgeResult {
  /** The names of the members that have taken part, sorted. */
  readonly members: readonly string[];
  /** The places that may still hold superseded data. Backups and the file system's free blocks are never listed. */
  readonly outOfReach: readonly OutOfReach[];
}

/** A place that `purge` could not clean. */
export interface OutOfReach {
  /** The member's name. */
  readonly member: string;
  /**
   * - `member`: it is down, or could not rewrite its log.
   * - `replica`: it has failed, has no leader, is busy, or has left its group without deleting its data yet.
   * - `file`: it was set aside after damage or a recovery, and only an operator deletes it.
   * - `database`: the storage of an on-disk state machine.
   * - `session`: stored results, which an open session keeps of its latest commands, and a `defineMachine` machine of calls with a `key`.
   */
  readonly kind: "member" | "replica" | "file" | "database" | "session";
  /** What is left, and how to remove it. */
  readonly message: string;
}
