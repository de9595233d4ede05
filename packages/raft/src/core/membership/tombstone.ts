/**
 * A former member that has deleted its log may return under its old ID. It keeps its term and vote, and a *tombstone*: the end of the log
 * of a leader that had committed its removal, taken after the member's last acknowledgement. That log had every entry that the member
 * may have helped to commit.
 *
 * A returning member first receives a prefix of the log, which may list it as a voter, even the only one. Until its durable log is as up
 * to date as the tombstone, it therefore neither votes, nor campaigns, nor reports that it lacks an entry.
 *
 * This needs no state, and unlike a repair (damaged-log/repair.ts) cannot outlast a promotion: the entry that adds the member again
 * follows the tombstone, and a learner is promoted only once it has that entry.
 */
import type { RaftState } from "../state.js";
import type { LogPosition } from "../types.js";

/** Whether a log that ends at `end` is less up to date than one that ends at `other` (Raft section 5.4.1). */
export function isBehind(end: LogPosition, other: LogPosition): boolean {
  return end.term < other.term || (end.term === other.term && end.index < other.index);
}

export function isBehindTombstone({ tombstone, log }: RaftState): boolean {
  return tombstone !== null && isBehind({ index: log.durableIndex, term: log.termAt(log.durableIndex) ?? 0 }, tombstone);
}
