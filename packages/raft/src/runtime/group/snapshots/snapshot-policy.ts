/**
 * Decides when a node takes a snapshot, and how fast it writes one. Every decision is a pure function of the limits and an
 * observation of the node, and snapshot-work.ts carries it out. These are the rules:
 *
 * 1. A snapshot is due when the log since the last one reaches a limit. While that log is smaller than the last snapshot,
 *    replaying it is cheaper than rewriting the state, so `snapshotLogBytes` does not count, and a large state allows more entries.
 * 2. A batch ends at the entry that makes a snapshot due, so that all nodes take theirs at the same index, and a new leader can
 *    resume a transfer.
 * 3. An applied barrier (`StateMachine.logBarrier`) makes a snapshot due, and the log is then compacted up to it. After a failure,
 *    it waits for an election timeout, so that a full disk is not retried for every entry.
 * 4. One snapshot is written at a time. A request needs one that covers every applied entry, so it cannot share one in progress.
 * 5. An on-disk state machine syncs its own storage instead of writing a file. That waits, within a bound, while a file is written
 *    or sent to a follower, because a newer snapshot would restart the transfer.
 * 6. A large snapshot is throttled, unless something waits for it or the log outgrows it.
 * 7. Voters take turns at a large snapshot, or every possible quorum would be slow at once. They need no messages: each knows its
 *    rank from the configuration, and estimates the same duration from the size. A poor estimate only makes the turns overlap.
 * 8. A large snapshot waits, within a bound, for the last part of a migration. It would save a state that is about to be replaced,
 *    and slow down the migration, for which every command is waiting.
 * 9. A snapshot is also due when the log *on disk* exceeds a slack plus a multiple of the last snapshot. Every batch takes at least
 *    4 KiB, so commands that arrive one at a time would fill gigabytes before rule 1 applies. Members differ in their batches, so
 *    these *early* snapshots are an exception to rule 2.
 * 10. A shard's snapshot is mostly a copy of its pages, which costs far less than replaying commands, and a restart replays all shards.
 *    It is therefore also due after a number of commands that is proportional to the shard's size. It waits for no turn, because
 *    every page that changes meanwhile is kept twice. For the same reason, each shard has an interval of its own, or all of them
 *    would be due together under an even load, and slow each other down.
 *
 * The limits of rule 1 are `snapshotLogEntries`, `snapshotLogBytes` and `maxSnapshotLogBytes`. A state is large from 16 MiB for
 * rules 1 and 8, and from 8 MiB for rules 6 and 7. Outside a host, rule 6 applies from 1 MiB. Rules 6 and 7 do not apply if
 * `snapshotLogBytes` is below 16 MiB. The golden scripts in test/runtime/snapshot-policy show each rule.
 */
import type { Entry, Index, Micros } from "../../../core/types.js";
import type { NodeOptions } from "../../api/options.js";
import { MAX_WAITS } from "./follower-retention.js";

const MEBIBYTE = 1024 * 1024;
/** Snapshots below this size are cheap enough to write at any frequency. */
const LARGE_BYTES = 16 * MEBIBYTE;
/** With a large state, the log may grow to this multiple of `snapshotLogEntries`. This bounds the replay at startup. */
const LARGE_ENTRIES_FACTOR = 10;
/** Rule 10 writes about this many bytes of snapshots for each command. */
const SHARD_BYTES_PER_COMMAND = 512;
/** Spreads the fixed cost of a small shard's snapshot. */
const MIN_SHARD_COMMANDS = 10_000;
/** A shard's own interval is shorter by up to this fraction. */
const SHARD_SPREAD = 1 / 4;
const GOLDEN_RATIO = 1.618034;
/** During a migration, the log may grow to this multiple of its usual size, which leaves space for a whole new state. */
const MIGRATION_FACTOR = 4;
/** If the log outgrows the snapshot's progress by this much, several chunks are written together, up to this many bytes. */
const BEHIND_BYTES = MEBIBYTE;
const MAX_TOGETHER_BYTES = 4 * MEBIBYTE;
/** Snapshots are throttled from this expected size, because a few megabytes without pauses delay commands by tens of milliseconds. */
const THROTTLED_BYTES = MEBIBYTE;
/** The threshold is higher on a host, whose groups may wait for each other's snapshots to keep the shared log within its budget. */
const THROTTLED_ON_HOST_BYTES = 8 * MEBIBYTE;
/** Voters do not take turns at smaller snapshots. */
const STAGGERED_BYTES = 8 * MEBIBYTE;
/** A cautious estimate of how fast a throttled snapshot is written: 8 MB per second. */
const BYTES_PER_MICRO = 8;
const MAX_TURN_MICROS = 30_000_000;
/** A throttled snapshot pauses this many times as long as it works. */
export const PAUSE_FACTOR = 3;
/** The wait after a file could not be written, for example on a full disk, before an optional snapshot is tried again. */
export const RETRY_MICROS: Micros = 10_000_000;
/** Keeps a tiny state from taking a snapshot for every segment. */
const SLACK_BYTES = 8 * MEBIBYTE;
/** An early snapshot is stored twice, so this is the smallest multiple at which it writes less than the log that it frees. */
const LOG_MULTIPLE = 3;
/** A state up to this size is cheap enough to keep a log of only its own size while it is idle, or if the free space is unknown. */
const MAX_FRUGAL_STATE_BYTES = 64 * MEBIBYTE;

export type Limits = Pick<NodeOptions, "snapshotLogEntries" | "snapshotLogBytes" | "maxSnapshotLogBytes" | "electionTimeoutMs">;

export type DiskLimits = Pick<NodeOptions, "snapshotLogBytes" | "maxTrailingBytes" | "segmentBytes">;
export type Load = "idle" | "steady" | "busy";

/** The progress of the snapshot file that is being written. */
export interface Writing {
  /** The size of the previous snapshot, and the estimated size of this one. */
  readonly previousBytes: number;
  readonly expectedBytes: number;
  /** Every byte is written, and then read back. */
  readonly writtenBytes: number;
  readonly verifiedBytes: number;
  /** True if a follower, a request or a shutdown is waiting for it. */
  readonly isUrgent: boolean;
}

export interface Observation {
  readonly isOnDisk: boolean;
  readonly isOnHost: boolean;
  /** Whether rule 10 applies. It does not if the options ask for a long log. */
  readonly isShard: boolean;
  /** The number of the group, which is the same on every member. */
  readonly group: number;
  readonly logStart: Index;
  readonly applied: Index;
  /** 0 if there is none, as for every on-disk state machine. */
  readonly barrier: Index;
  /** Whether some parts of a versioned machine's migration have been applied, but not the last. */
  readonly isMigrating: boolean;
  /** The newest snapshot, and the size of its file. An on-disk state machine's own checkpoint has no file. */
  readonly snapshotIndex: Index;
  readonly snapshotBytes: number;
  /** The log that has been applied since the latest snapshot began. An entry counts as the commands that share it. */
  readonly entries: number;
  readonly bytes: number;
  readonly writing: Writing | null;
  /** Whether an on-disk state machine is syncing, and whether its snapshot is being sent. */
  readonly isSyncing: boolean;
  readonly isSending: boolean;
  /** The time since a snapshot last failed, or infinity. */
  readonly sinceFailure: Micros;
}

/** What to do after entries were applied. `hurry` ends the current pause of a throttled snapshot. */
export function decide(limits: Limits, seen: Observation): "nothing" | "take" | "sync" | "hurry" {
  if (seen.writing !== null && !seen.isOnDisk) return isBehind(limits, seen, seen.writing) ? "hurry" : "nothing";
  if (seen.isSyncing || seen.applied <= seen.snapshotIndex) return "nothing";
  if (!isDue(limits, seen) && !isDueForBarrier(limits, seen)) return "nothing";
  if (!seen.isOnDisk) return "take";
  const isOverdue = seen.entries >= MAX_WAITS * limits.snapshotLogEntries || seen.bytes >= MAX_WAITS * limits.snapshotLogBytes;
  return isOverdue || (seen.writing === null && !seen.isSending) ? "sync" : "nothing";
}

/**
 * The size of the log on disk beyond which an early snapshot is due. `volumeBytes` is the size at which the log would fill the volume,
 * or null if that is unknown. The snapshot must fit too, and half of the rest is left for the writes that arrive meanwhile.
 */
export function maxLogOnDisk(limits: DiskLimits, snapshotBytes: number, load: Load, volumeBytes: number | null): number {
  const isFrugal = snapshotBytes <= MAX_FRUGAL_STATE_BYTES && (load === "idle" || volumeBytes === null);
  const wanted = (load === "busy" ? busySlack(limits) : SLACK_BYTES) + (isFrugal ? 1 : LOG_MULTIPLE) * snapshotBytes;
  if (volumeBytes === null) return wanted;
  return Math.max(Math.min(wanted, (volumeBytes - snapshotBytes) / 2), minLogOnDisk(snapshotBytes));
}

/** A shorter log is never worth an early snapshot, however full the volume is. */
export function minLogOnDisk(snapshotBytes: number): number {
  return SLACK_BYTES + snapshotBytes / LOG_MULTIPLE;
}

/**
 * The same limit for the log of a host, given the size of all its snapshots. The slack is larger, so that rarely written groups
 * can first rewrite their few entries (log/full-segments.ts), which is cheaper than a snapshot of each.
 */
export function maxSharedLogOnDisk(limits: DiskLimits, snapshotBytes: number): number {
  return 2 * busySlack(limits) + LOG_MULTIPLE * snapshotBytes;
}

/** Rule 1 keeps a log of full batches below this size, so early snapshots do not lower the peak throughput. */
function busySlack({ snapshotLogBytes, maxTrailingBytes, segmentBytes }: DiskLimits): number {
  return Math.max(SLACK_BYTES, 2 * (snapshotLogBytes + maxTrailingBytes + segmentBytes));
}

/** The size of the log at which an early snapshot that became due at `dueBytes` stops waiting and pausing. */
export function overdueLogOnDisk(dueBytes: number, snapshotBytes: number, freeBytes: number | null): number {
  // A log that fills the volume leaves no space for the snapshot that would shorten it.
  const isNearlyFull = freeBytes !== null && freeBytes < 2 * (snapshotBytes + SLACK_BYTES);
  return isNearlyFull ? 0 : 1.5 * dueBytes;
}

/** How to serve a request for a snapshot file. After `wait`, the request is decided again when the current snapshot ends. */
export function decideRequest({ writing, snapshotIndex, snapshotBytes, applied }: Observation): "reuse" | "wait" | "take" {
  if (writing !== null) return "wait";
  return snapshotIndex >= applied && snapshotBytes > 0 ? "reuse" : "take";
}

/** How many of these upcoming entries form the next batch. While a snapshot is overdue, batches are not split. */
export function countUntilDue<Upcoming extends Pick<Entry, "data">>(
  limits: Limits,
  seen: Observation,
  upcoming: readonly Upcoming[],
  commandsIn: (entry: Upcoming) => number = () => 1,
): number {
  if (seen.isOnDisk || isDue(limits, seen)) return upcoming.length;
  // Any of these entries may be the last part of a migration.
  const afterward = seen.isMigrating ? { ...seen, isMigrating: false } : seen;
  let { entries, bytes } = seen;
  let count = 0;
  for (const entry of upcoming) {
    count += 1;
    entries += commandsIn(entry);
    bytes += entry.data.length;
    if (isDue(limits, afterward, entries, bytes)) break;
  }
  return count;
}

/** Whether the log still has entries up to a barrier that the newest snapshot covers. */
export function mustCompactToBarrier({ barrier, logStart, snapshotIndex }: Observation): boolean {
  return barrier > logStart && barrier <= snapshotIndex;
}

/** Whether the snapshot in progress pauses between chunks. */
export function isThrottled(limits: Limits, seen: Observation): boolean {
  return seen.writing !== null && !seen.writing.isUrgent && !isBehind(limits, seen, seen.writing);
}

/** Whether another chunk follows at once, after `togetherBytes` have been written without yielding to the event loop. */
export function writesMore(logBytes: number, { writtenBytes }: Writing, togetherBytes: number): boolean {
  return togetherBytes < MAX_TOGETHER_BYTES && logBytes >= writtenBytes + BEHIND_BYTES;
}

/** The duration of one voter's turn, or null while the snapshot is not known to be large. */
export function turnMicros({ previousBytes, expectedBytes, writtenBytes }: Writing): Micros | null {
  if (Math.max(previousBytes, writtenBytes) < STAGGERED_BYTES) return null;
  return Math.min(Math.ceil(Math.max(expectedBytes, writtenBytes) / BYTES_PER_MICRO), MAX_TURN_MICROS);
}

/**
 * Whether a voter may still wait for its turn. `share` is the fraction of the voters that go first. It may spend the same fraction
 * of the allowed log growth on waiting, so that its snapshot still finishes before the next one is due.
 */
export function mayWait(limits: Limits, seen: Observation, share: number): boolean {
  if (share <= 0 || seen.isShard || seen.writing?.isUrgent !== false) return false;
  if (maxLogGrowth(limits) < LARGE_BYTES || seen.barrier > seen.snapshotIndex) return false;
  const bytes = seen.bytes / share;
  return bytes < maxLogGrowth(limits) && !isDue(limits, seen, seen.entries / share, bytes);
}

function isDue(limits: Limits, seen: Observation, entries = seen.entries, bytes = seen.bytes): boolean {
  if (seen.isShard && entries >= shardInterval(seen)) return true;
  if (entries < limits.snapshotLogEntries && bytes < maxLogGrowth(limits)) return false;
  const stateBytes = seen.isOnDisk ? 0 : seen.snapshotBytes;
  if (seen.isMigrating && stateBytes + bytes >= LARGE_BYTES)
    return bytes >= Math.min(MIGRATION_FACTOR * Math.max(stateBytes, limits.snapshotLogBytes), limits.maxSnapshotLogBytes);
  if (bytes >= Math.min(stateBytes, limits.maxSnapshotLogBytes)) return true;
  return entries >= limits.snapshotLogEntries * (stateBytes >= LARGE_BYTES ? LARGE_ENTRIES_FACTOR : 1);
}

/** In commands. Multiples of the golden ratio spread consecutive numbers evenly, however many there are. */
function shardInterval({ group, snapshotBytes }: Observation): number {
  const longest = Math.max(MIN_SHARD_COMMANDS, snapshotBytes / SHARD_BYTES_PER_COMMAND);
  return longest * (1 - SHARD_SPREAD * ((group * GOLDEN_RATIO) % 1));
}

function isDueForBarrier(limits: Limits, { barrier, snapshotIndex, applied, sinceFailure }: Observation): boolean {
  return barrier > snapshotIndex && barrier <= applied && sinceFailure >= limits.electionTimeoutMs * 1000;
}

/**
 * A snapshot should finish before the log grows by its limit, because the captured state stays in memory alongside all new data
 * until then. A node with a small limit has no memory to spare for throttling.
 */
function isBehind(
  limits: Limits,
  { bytes, isOnHost }: Observation,
  { expectedBytes, writtenBytes, verifiedBytes }: Writing,
): boolean {
  const workBytes = 2 * expectedBytes;
  if (expectedBytes < (isOnHost ? THROTTLED_ON_HOST_BYTES : THROTTLED_BYTES) || maxLogGrowth(limits) < LARGE_BYTES) return true;
  return bytes * workBytes > Math.min(writtenBytes + verifiedBytes, workBytes) * maxLogGrowth(limits);
}

function maxLogGrowth({ snapshotLogBytes, maxSnapshotLogBytes }: Limits): number {
  return Math.min(snapshotLogBytes, maxSnapshotLogBytes);
}
