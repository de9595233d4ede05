/**
 * Heartbeats (Raft section 5.2), sent periodically and whenever reads need confirmation. They carry no entries, so they are
 * acknowledged without a sync. They do share a connection with entries, which can delay them (election/signs-of-life.ts).
 */

import { askLeader, handleDiskRollback } from "../damaged-log/repair.js";
import { noteLeaderContact } from "../election/role.js";
import type { Heartbeat, HeartbeatResponse } from "../message.js";
import { send } from "../outbox.js";
import { countLeaseResponse, noteLeaseRound, promiseLease, usesLeases } from "../reads/lease.js";
import { confirmReads } from "../reads/read-index.js";
import { ignore, type RaftState } from "../state.js";
import type { MemberId, Micros } from "../types.js";
import { probeAgain } from "./append-entries.js";
import { followCommit } from "./commit.js";
import { withheldUntil } from "./live-hosts.js";
import type { Progress } from "./progress.js";
import { considerQuiescence, entriesSufficeUntil, quiesceAfterWork } from "./quiescence.js";

/** Sends a round, unless entries have replaced it, or the group can quiesce without it. */
export function onHeartbeatDeadline(state: RaftState): void {
  const until = entriesSufficeUntil(state);
  if (until > state.now) state.heartbeatDeadline = until;
  else if (!quiesceAfterWork(state)) broadcastHeartbeat(state, "periodic");
}

/** Sends a round and sets the time of the next. */
export function broadcastHeartbeat(state: RaftState, kind?: "periodic"): void {
  const { leadership } = state;
  if (leadership === null) return;
  state.heartbeatDeadline = nextHeartbeat(state);
  noteLeaseRound(state);
  const leases = usesLeases(state);
  let isComplete = true;
  for (const progress of leadership.progress.values()) {
    const isWithheld = kind === "periodic" && state.now < withheldUntil(state, leadership, progress);
    isComplete &&= !isWithheld;
    if (isWithheld) continue;
    progress.heartbeatSentAt = state.now;
    // Never exceed what the follower is known to hold, because older versions commit this index without checking their log. After
    // a disk rollback, send what the follower used to hold, so that it detects the loss.
    const leaderCommit = Math.min(Math.max(progress.matchIndex, progress.forgotten), state.commitIndex);
    progress.sentCommit = Math.max(progress.sentCommit, leaderCommit);
    send(state, progress.id, { type: "Heartbeat", term: state.currentTerm, leaderCommit, readRound: state.readRound, leases });
  }
  considerQuiescence(state, leadership, isComplete);
}

/** Aligns the heartbeats of groups that share a process, so that they are sent together. */
function nextHeartbeat({ now, options }: RaftState): Micros {
  const { heartbeatIntervalMicros: interval, idleHeartbeatMicros } = options;
  return idleHeartbeatMicros === 0 ? now + interval : now - (now % interval) + interval;
}

/** Handles a heartbeat from the current leader. handlers.ts has checked the term. */
export function handleHeartbeat(state: RaftState, from: MemberId, message: Heartbeat): void {
  // A follower reports only a wake-up that its leader has not caused. A single round, as for a read, is no wake-up at all.
  if (!state.quiescent) state.announced = "awake";
  noteLeaderContact(state, from);
  promiseLease(state, from, message.leases);
  if (message.leaderCommit > state.log.lastIndex) {
    ignore(state, from, message, "beyondLog");
    // This server once acknowledged more entries than it now has.
    handleDiskRollback(state, from, message.leaderCommit);
  } else if (state.log.lastTerm === state.currentTerm) {
    // A log that ends with an entry from this leader is a prefix of the leader's log (Log Matching). Any other log may have been
    // rolled back.
    followCommit(state, message.leaderCommit, message.leaderCommit);
  }
  askLeader(state, from);
  send(state, from, {
    type: "HeartbeatResponse",
    term: state.currentTerm,
    readRound: message.readRound,
    grantsLease: message.leases,
  });
}

export function handleHeartbeatResponse(state: RaftState, progress: Progress, message: HeartbeatResponse): void {
  if (message.readRound > state.readRound) return ignore(state, progress.id, message, "malformed");
  progress.knowsForgotten = true;
  progress.ackedRound = Math.max(progress.ackedRound, message.readRound);
  if (message.grantsLease) countLeaseResponse(state, progress, message.readRound);
  confirmReads(state);
  probeAgain(state, progress);
}
