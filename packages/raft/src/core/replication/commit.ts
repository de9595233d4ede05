/**
 * Committing entries (Raft sections 5.3 and 5.4.2). A leader counts replicas only for entries from its own term, which commit
 * older entries indirectly. An older entry can be on a majority and still be overwritten by a later leader (Figure 8). The leader
 * counts itself only once its own copy is durable.
 */
import { invariant } from "../invariants.js";
import { quorumValue } from "../membership/quorum.js";
import { assignReadIndexes } from "../reads/read-index.js";
import { configurationOf, emit, type RaftState } from "../state.js";
import type { Entry, Index } from "../types.js";

/** Called when a matchIndex, the leader's durable index or the configuration has changed. */
export function advanceCommit(state: RaftState): void {
  const { leadership, log } = state;
  if (leadership === null) return;
  const candidate = quorumValue(configurationOf(state), (id) =>
    id === state.id ? log.durableIndex : (leadership.progress.get(id)?.matchIndex ?? 0),
  );
  if (candidate <= state.commitIndex) return;
  if (log.termAt(candidate) !== state.currentTerm) return;
  for (let index = Math.max(state.commitIndex + 1, leadership.firstIndexOfTerm); index <= candidate; index += 1) {
    leadership.uncommittedBytes -= log.bytesAt(index);
  }
  setCommitIndex(state, candidate);
  assignReadIndexes(state);
}

/** A follower learns of the commit index: min(leaderCommit, index of the last entry known to be the leader's). */
export function followCommit(state: RaftState, leaderCommit: Index, lastVerified: Index): void {
  const commitIndex = Math.min(leaderCommit, lastVerified);
  if (commitIndex > state.commitIndex) setCommitIndex(state, commitIndex);
}

function setCommitIndex(state: RaftState, commitIndex: Index): void {
  invariant(commitIndex > state.commitIndex, "commitIndex never decreases", () => `${state.commitIndex} to ${commitIndex}`);
  invariant(commitIndex <= state.log.lastIndex, "commit <= last", () => `${commitIndex} > ${state.log.lastIndex}`);
  state.commitIndex = commitIndex;
  state.mustReplicate = true;
  emit(state, { type: "commitAdvanced", commitIndex, term: state.currentTerm });
}

/**
 * The next entries to apply. They must be locally durable as well as committed, so that a snapshot never covers entries missing
 * from this disk.
 */
export function takeCommitted(state: RaftState): Entry[] {
  const { options, log, deliveredIndex } = state;
  const upTo = deliverableIndex(state);
  if (upTo <= deliveredIndex) return [];
  const entries = log.slice(deliveredIndex + 1, options.maxUnappliedBytes, upTo - deliveredIndex);
  state.deliveredIndex += entries.length;
  for (const entry of entries) state.unappliedBytes += entry.data.length;
  return entries;
}

/** The highest index that may be delivered to the state machine now. */
function deliverableIndex({ options, log, commitIndex, deliveredIndex, lastApplied, unappliedBytes }: RaftState): Index {
  if (unappliedBytes >= options.maxUnappliedBytes) return deliveredIndex;
  return Math.min(commitIndex, log.durableIndex, lastApplied + options.maxUnappliedEntries);
}

/** Whether `takeCommitted` would return any entries. */
export function hasCommitted(state: RaftState): boolean {
  return deliverableIndex(state) > state.deliveredIndex;
}

/** The state machine applied everything up to `index`. */
export function recordApplied(state: RaftState, index: Index): void {
  invariant(index <= state.deliveredIndex, "applied <= delivered", () => `${index} > ${state.deliveredIndex}`);
  // A received snapshot may overtake a report.
  if (index < state.lastApplied && index > state.snapshot.lastIncludedIndex)
    emit(state, { type: "appliedOutOfOrder", index, lastApplied: state.lastApplied });
  // Fast path: usually everything delivered has been applied.
  if (index === state.deliveredIndex) state.unappliedBytes = 0;
  else
    for (let applied = state.lastApplied + 1; applied <= index; applied += 1) state.unappliedBytes -= state.log.bytesAt(applied);
  if (index > state.lastApplied) state.lastApplied = index;
  state.log.pack(index);
}
