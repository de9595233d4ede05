/**
 * Timers and end-of-turn processing. A turn produces one heartbeat round for all its reads, one message per follower, and one
 * batch for the disk.
 */
import { onElectionTimeout } from "./election/campaign.js";
import { checkQuorum } from "./election/check-quorum.js";
import { endTransfer } from "./election/transfer.js";
import { checkIndexes } from "./invariants.js";
import { announceCommitted, settleMembership } from "./membership/membership.js";
import type { PersistBatch } from "./output.js";
import { confirmReads, startReadRound } from "./reads/read-index.js";
import { replicate } from "./replication/append-entries.js";
import { hasCommitted, takeCommitted } from "./replication/commit.js";
import { broadcastHeartbeat, onHeartbeatDeadline } from "./replication/heartbeat.js";
import { excusesLeader, nextRoundAt } from "./replication/live-hosts.js";
import { mustResume, noteWork, quiesceAfterWork } from "./replication/quiescence.js";
import { nextChunkAt, scheduleChunks } from "./snapshot/sending.js";
import { dropPartial } from "./snapshot/snapshot.js";
import type { RaftState } from "./state.js";
import type { HardState, Micros } from "./types.js";

/** Fires the timers that are due: elections, heartbeats, check-quorum, transfer timeouts and snapshot chunks. */
export function fireTimers(state: RaftState, now: Micros): void {
  if (state.role !== "leader") {
    if (now >= state.electionDeadline && !excusesLeader(state)) onElectionTimeout(state);
    return;
  }
  if (state.leadership !== null && now >= state.leadership.quorumCheckAt) checkQuorum(state);
  if (state.now >= (state.leadership?.transfer?.endsAt ?? Number.POSITIVE_INFINITY)) endTransfer(state, "timedOut");
  if (state.leadership !== null && now >= nextRoundAt(state, state.leadership)) onHeartbeatDeadline(state);
  scheduleChunks(state);
}

/** When something is due next. */
function deadlineOf(state: RaftState): Micros {
  const { leadership } = state;
  if (leadership === null) return state.electionDeadline;
  const heartbeat = nextRoundAt(state, leadership);
  const { quorumCheckAt, transfer } = leadership;
  return Math.min(heartbeat, quorumCheckAt, transfer?.endsAt ?? heartbeat, nextChunkAt(leadership) ?? heartbeat);
}

/** Performs the work deferred by this turn's inputs, in dependency order, and adds the results to the output. */
export function finishTurn(state: RaftState): void {
  settleMembership(state);
  dropPartial(state);
  const hasReads = startReadRound(state);
  if (hasReads || state.persistence.unsavedFrom <= state.log.lastIndex) noteWork(state);
  if (hasReads) {
    broadcastHeartbeat(state);
    confirmReads(state);
  }
  if (mustResume(state)) broadcastHeartbeat(state);
  quiesceAfterWork(state);
  if (state.mustReplicate) {
    state.mustReplicate = false;
    replicate(state);
  }
  state.output.persist = takeBatch(state);
  state.output.committed = takeCommitted(state);
  announceCommitted(state);
  checkIndexes(state);
  state.output.deadline = deadlineOf(state);
}

/** Whether ending the turn would produce anything other than a deadline. */
export function hasOutput(state: RaftState): boolean {
  return state.output.events.length > 0 || hasWork(state);
}

/** Whether ending the turn would produce anything other than a deadline and events. */
export function hasWork(state: RaftState): boolean {
  const { output, persistence, log, failed } = state;
  // After a failure, pending writes are abandoned and only events remain.
  if (failed) return false;
  return (
    output.messages.length > 0 ||
    state.mustReplicate ||
    persistence.hardStateDirty ||
    persistence.rewriteUpTo !== null ||
    persistence.unsavedFrom <= log.lastIndex ||
    output.readsReady.length > 0 ||
    output.readsFailed.length > 0 ||
    output.proposeRequests.length > 0 ||
    output.proposeResponses.length > 0 ||
    output.changeResponses.length > 0 ||
    output.snapshotReads.length > 0 ||
    output.snapshotWrites.length > 0 ||
    hasCommitted(state)
  );
}

/** Everything that must become durable with this turn, as one batch; null when there is nothing. */
function takeBatch(state: RaftState): PersistBatch | null {
  const { persistence, log } = state;
  const { rewriteUpTo } = persistence;
  persistence.rewriteUpTo = null;
  if (rewriteUpTo !== null && log.start.index <= rewriteUpTo) {
    persistence.logStart = { position: log.start, keepSuffix: false };
    persistence.unsavedFrom = log.firstIndex;
  }
  const hasEntries = persistence.unsavedFrom <= log.lastIndex;
  if (!persistence.hardStateDirty && !hasEntries && persistence.logStart === null) return null;
  const { currentTerm, votedFor, commitIndex } = state;
  const hardState: HardState = { currentTerm, votedFor, commitIndex };
  const batch: PersistBatch = {
    ticket: persistence.nextTicket,
    hardState: state.repair === null ? hardState : { ...hardState, recovering: true },
    hardStateChanged: persistence.hardStateDirty,
    logStart: persistence.logStart,
    entries: hasEntries ? log.slice(persistence.unsavedFrom, Number.MAX_SAFE_INTEGER, Number.MAX_SAFE_INTEGER) : [],
  };
  if (persistence.logStart !== null) persistence.logStartTicket = persistence.nextTicket;
  persistence.nextTicket += 1;
  persistence.hardStateDirty = false;
  persistence.logStart = null;
  persistence.unsavedFrom = log.lastIndex + 1;
  return batch;
}
