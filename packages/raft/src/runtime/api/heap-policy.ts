/**
 * Decides when the JavaScript heap is too full for the node's own copies of a state (docs/guides/memory.md). A reading never decides
 * what a committed entry does, and never refuses a command.
 *
 * Neither figure of a reading suffices alone. `used` is current, but includes garbage. `live` does not, but is as old as the last
 * major collection. Work is therefore only given up if both are high.
 *
 * The node emits and logs its warning at most every ten minutes, and only while it has a leader. While a follower restores a
 * snapshot without its old state, a leader that shuts down chooses another successor, and a transfer that names it times out.
 */
import type { HeapReading } from "../ports.js";

/** These are shares of the limit. Below the first, the heap holds three copies of everything in it. */
const AMPLE = 1 / 3;
const WARN_FROM = 0.75;
const WARN_UNTIL = 0.7;
/** Above this share, V8 aborts the process if several collections in a row leave it little time to run. */
const TIGHT = 0.8;
/** Higher than `TIGHT`, because a failed migration costs more than reads that wait. */
const MIGRATION_PEAK = 0.9;
/** Giving up a smaller copy would not save the process, however full the application has made the heap. */
const NEGLIGIBLE = 0.02;
/** The heap that one byte of a snapshot is assumed to take at most, until a collection has measured it. */
const MAX_EXPANSION = 8;

export function isAmple({ used, limit }: HeapReading): boolean {
  return used < AMPLE * limit;
}

export function isNearlyFull({ live, limit }: HeapReading, wasNearlyFull: boolean): boolean {
  return live >= (wasNearlyFull ? WARN_UNTIL : WARN_FROM) * limit;
}

export interface RestoreProgress {
  /** The live data when the restore began. */
  readonly liveBefore: number;
  /** The snapshot's bytes so far, and how many of them came after the last major collection. */
  readonly bytes: number;
  readonly unmeasured: number;
}

/**
 * Whether a restore needs the old state's memory. A machine that decodes everything at the end shows no growth, so the snapshot's size
 * counts too. Dropping the state only then would be too late, because a collection that is already running still keeps it.
 */
export function mustDropState({ used, live, limit }: HeapReading, { liveBefore, bytes, unmeasured }: RestoreProgress): boolean {
  const needed = Math.max(liveBefore + bytes, Math.min(used, live + unmeasured * MAX_EXPANSION));
  return bytes * MAX_EXPANSION > NEGLIGIBLE * limit && needed > TIGHT * limit;
}

/** What is known of the heap that a migration will take, in bytes. */
export interface MigrationDemand {
  /** At least this much is needed for the state and its copies alone. */
  readonly own: number;
  /** The live data at a major collection during the migration, plus what was still to be copied then. 0 before the first. */
  readonly measured: number;
}

export function mustAbandonMigration({ used, limit }: HeapReading, { own, measured }: MigrationDemand): boolean {
  if (own > MIGRATION_PEAK * limit) return true;
  // A collection keeps what became garbage while it ran, so wait for the next one for as long as that is safe.
  return own > NEGLIGIBLE * limit && measured > MIGRATION_PEAK * limit && used > TIGHT * limit;
}

export function mebibytes(bytes: number): string {
  return `${Math.round(bytes / 2 ** 20)} MiB`;
}
