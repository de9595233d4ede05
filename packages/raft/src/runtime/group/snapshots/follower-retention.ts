/**
 * Decides how much of the log to retain behind a snapshot, for followers that lag slightly. The window is bounded in entries and
 * bytes. A follower that is further behind receives a snapshot, however long it has been down.
 *
 * The log may be retained for longer, up to a separate bound in bytes, for a responsive follower that is catching up. Otherwise a busy
 * cluster with a large state would send a new member snapshots forever, because the entries after each would be gone by the time
 * it was installed.
 */
import { MAX_EXCUSED_TIMEOUTS } from "../../../core/election/signs-of-life.js";
import type { Raft } from "../../../core/raft.js";
import type { Progress } from "../../../core/replication/progress.js";
import type { Index, MemberId, Micros } from "../../../core/types.js";
import { executorOf } from "../../api/executor.js";
import type { NodeOptions } from "../../api/options.js";
import type { SnapshotParts } from "./snapshot-context.js";

type CountedLog = Pick<SnapshotParts, "raft" | "runner">;
type TrailingLimits = Pick<NodeOptions, "trailingEntries" | "maxTrailingBytes">;
type WaitingLimits = TrailingLimits & Pick<NodeOptions, "snapshotLogBytes" | "maxSnapshotLogBytes" | "electionTimeoutMs">;

/** The log retained for followers that are catching up, as a multiple of the usual snapshot interval. */
export const MAX_WAITS = 4;
/** Roughly what an entry costs in memory besides its data. Without it, empty commands would have no bound. */
export const ENTRY_OVERHEAD_BYTES = 32;
/** Restoring a snapshot can block a follower's process, so it may be silent for this many election timeouts. */
const MAX_RESTORE_TIMEOUTS = 60;

/** The approximate memory of the log's entries. */
export function logFootprint(raft: Raft): number {
  return raft.logBytes + (raft.lastLogIndex - raft.logStart.index) * ENTRY_OVERHEAD_BYTES;
}

/** The lowest index, but at least `min`, after which the entries up to `last` fit in `bytes`. */
export function startOfLast(raft: Raft, last: Index, bytes: number, min: Index): Index {
  let index = last;
  for (let left = bytes; index > min; index -= 1) {
    left -= raft.bytesAt(index) + ENTRY_OVERHEAD_BYTES;
    if (left < 0) break;
  }
  return index;
}

function isRecent({ snapshot, lastContact }: Readonly<Progress>, { electionTimeoutMs }: WaitingLimits, now: Micros): boolean {
  return now - lastContact <= (snapshot === null ? MAX_EXCUSED_TIMEOUTS : MAX_RESTORE_TIMEOUTS) * electionTimeoutMs * 1000;
}

/**
 * The index after which connected followers may need entries, or infinity. Without trailing entries to fall back on, this must also
 * cover a follower whose position is not known yet, and one that is only unreachable because its send queue is full.
 */
export function neededByConnected(raft: Raft, limits: WaitingLimits, now: Micros, isConnected: (id: MemberId) => boolean): Index {
  let needed = Number.POSITIVE_INFINITY;
  for (const progress of raft.progress.values()) {
    const { id, matchIndex, snapshot, unreachable } = progress;
    if ((snapshot === null && !isConnected(id)) || (unreachable && !isRecent(progress, limits, now))) continue;
    needed = Math.min(needed, snapshot?.lastIncludedIndex ?? matchIndex);
  }
  return needed;
}

/** Like `compactionPoint`, but also retains the entries that a recently responsive follower still needs. */
export function compactionPointForFollowers(
  log: CountedLog,
  durableIndex: Index,
  limits: WaitingLimits,
  now: Micros,
  stateBytes: number,
): Index {
  const { raft } = log;
  const usual = compactionPoint(log, durableIndex, limits);
  let needed = usual;
  for (const progress of raft.progress.values()) {
    const { matchIndex, snapshot, unreachable } = progress;
    // A snapshot transfer resumes after a reconnect. Any other unreachable follower is not catching up.
    if (unreachable && snapshot === null) continue;
    const from = snapshot?.lastIncludedIndex ?? matchIndex;
    // The follower's position is unknown, or it needs compacted entries and will get the newest snapshot anyway.
    if (from === 0 || from < raft.logStart.index) continue;
    if (isRecent(progress, limits, now)) needed = Math.min(needed, from);
  }
  if (needed === usual) return usual;
  // The log between two snapshots of a large state is as large as the state (snapshot-policy.ts).
  const allowance = Math.max(MAX_WAITS * limits.snapshotLogBytes, Math.min(2 * stateBytes, limits.maxSnapshotLogBytes));
  return Math.min(usual, startOfLast(raft, durableIndex, allowance, needed));
}

/** The index up to which the log may be compacted, once the state up to `durableIndex` is durable. */
export function compactionPoint({ raft, runner }: CountedLog, durableIndex: Index, limits: TrailingLimits): Index {
  const hasSlots = executorOf(runner.machine) !== undefined;
  let [commands, bytes] = [0, 0];
  let index = durableIndex;
  for (; index > raft.logStart.index; index -= 1) {
    commands += hasSlots ? runner.commandsIn(raft.entryAt(index)) : 1;
    bytes += raft.bytesAt(index);
    if (commands > limits.trailingEntries || bytes > limits.maxTrailingBytes) break;
  }
  return index;
}
