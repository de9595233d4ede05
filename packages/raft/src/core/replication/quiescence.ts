/**
 * Quiescence lets an idle group use no CPU. The leader tells its followers to expect no heartbeats, and both sides stop their
 * timers.
 *
 * The driver monitors each peer process once for all groups, and calls `peerUnreachable` when one goes silent. In case that
 * signal is missed, both sides also wake after a long interval. Safety does not depend on heartbeats. The lease expires, so the
 * next read needs a heartbeat round.
 */

import { noteLeaderContact, resetElectionTimer } from "../election/role.js";
import { isJoint, quorumValue } from "../membership/quorum.js";
import type { Quiesce } from "../message.js";
import { send } from "../outbox.js";
import { campaignsFrom } from "../reads/lease.js";
import { emit, type Leadership, latestConfiguration, type RaftState } from "../state.js";
import type { MemberId } from "../types.js";
import { isAbsent } from "./progress.js";

/** The number of idle heartbeat rounds before a group quiesces. The first may be the round that has just woken the group. */
const IDLE_ROUNDS = 2;
/** A leader that serves lease reads waits longer, because its lease expires without heartbeats. */
const LEASE_IDLE_ROUNDS = 10;
/** The number of idle heartbeat intervals after which a quiescent follower campaigns. */
const TIMEOUT_INTERVALS = 3;

/** True if the members that are not absent form a quorum and have the whole log, and no work is pending. */
function isIdle(state: RaftState, leadership: Leadership): boolean {
  const { log, commitIndex } = state;
  if (commitIndex !== log.lastIndex || log.durableIndex !== log.lastIndex) return false;
  if (leadership.reads.length > 0 || leadership.transfer !== null || leadership.leaving) return false;
  const { index, configuration } = latestConfiguration(state);
  if (index !== state.committedConfigurationIndex || isJoint(configuration) || configuration.staged !== null) return false;
  for (const progress of leadership.progress.values()) {
    if (progress.removalNotice !== null) return false;
    if (!isAbsent(progress) && (progress.matchIndex !== log.lastIndex || progress.sentCommit < commitIndex)) return false;
  }
  // Without a quorum, heartbeats must continue so that check-quorum can depose the leader.
  const isPresent = (id: MemberId): boolean => {
    const progress = leadership.progress.get(id);
    return progress === undefined ? id === state.id : !isAbsent(progress);
  };
  return quorumValue(configuration, (id) => Number(isPresent(id))) === 1;
}

/**
 * True if every member that is not absent has responded since the previous round. A time limit would not do: if the heartbeats
 * of many groups overload a process, every response is late, and the groups would keep each other awake.
 */
function hasRecentContact({ progress, quiescent }: Leadership): boolean {
  // A response from before a quiescent period is too old to count.
  for (const each of progress.values()) if (!isAbsent(each) && (quiescent || each.unansweredRounds > 0)) return false;
  return true;
}

/** Decides after each heartbeat round whether to quiesce. */
export function considerQuiescence(state: RaftState, leadership: Leadership): void {
  const { idleHeartbeatMicros } = state.options;
  if (idleHeartbeatMicros === 0) return;
  const continues = isIdle(state, leadership) && leadership.idleSince === state.log.lastIndex;
  leadership.idleRounds = continues ? leadership.idleRounds + 1 : 0;
  leadership.idleSince = state.log.lastIndex;
  const needed = leadership.servesLeaseReads ? LEASE_IDLE_ROUNDS : IDLE_ROUNDS;
  const mayQuiesce = leadership.idleRounds >= needed && hasRecentContact(leadership);
  for (const progress of leadership.progress.values()) progress.unansweredRounds += 1;
  if (!mayQuiesce) return wake(state, leadership);
  leadership.quiescent = true;
  state.heartbeatDeadline = state.now + idleHeartbeatMicros;
  leadership.quorumCheckAt = Number.MAX_SAFE_INTEGER;
  const { currentTerm: term, log } = state;
  // An absent member may still receive messages, and would campaign if the heartbeats just stopped.
  for (const id of leadership.progress.keys())
    send(state, id, { type: "Quiesce", term, lastLogIndex: log.lastIndex, lastLogTerm: log.lastTerm });
  emit(state, { type: "quiescent", term });
}

/** Ends quiescence. Followers must respond again from now on, or check-quorum deposes the leader. */
function wake(state: RaftState, leadership: Leadership): void {
  if (!leadership.quiescent) return;
  leadership.quiescent = false;
  leadership.awakeSince = state.now;
  leadership.quorumCheckAt = state.now + state.options.electionTimeoutMicros;
  emit(state, { type: "awake", term: state.currentTerm });
}

/** Records activity in this group, which makes the leader resume heartbeats. */
export function resetIdle({ leadership }: RaftState): void {
  if (leadership !== null) leadership.idleRounds = 0;
}

/** Whether a quiescent leader must wake up. Checked on every turn. */
export function mustResume(state: RaftState): boolean {
  const { leadership } = state;
  return leadership?.quiescent === true && (leadership.idleRounds === 0 || !isIdle(state, leadership));
}

/**
 * Handles Quiesce from the current leader. A follower whose log differs stays awake, so its election timer will prompt the
 * leader.
 */
export function handleQuiesce(state: RaftState, from: MemberId, message: Quiesce): void {
  noteLeaderContact(state, from);
  const { log, options, repair, commitIndex } = state;
  if (options.idleHeartbeatMicros === 0 || repair !== null || commitIndex !== log.lastIndex) return;
  if (log.lastIndex !== message.lastLogIndex || log.lastTerm !== message.lastLogTerm) return;
  state.quiescent = true;
  state.electionDeadline = state.now + Math.floor((TIMEOUT_INTERVALS + state.random() / 2 ** 32) * options.idleHeartbeatMicros);
  emit(state, { type: "quiescent", term: state.currentTerm });
}

/** Whether this server is quiescent under `leader`. It assumes that the leader is alive until the driver reports otherwise. */
export function isQuiescentUnder(state: RaftState, leader: MemberId | null): boolean {
  return state.quiescent && leader !== null && state.leaderId === leader;
}

/**
 * Checks on the leader after another member has lost contact with it. A quiescent follower would otherwise refuse votes for a
 * long time. It sends a ReadIndexRequest with the reserved ID 0, which wakes a live leader, and waits a normal election timeout.
 */
export function probeLeader(state: RaftState): void {
  const { leaderId, currentTerm: term, electionDeadline } = state;
  if (leaderId === null || !isQuiescentUnder(state, leaderId)) return;
  resetElectionTimer(state);
  state.quiescent = true;
  state.electionDeadline = Math.min(electionDeadline, state.electionDeadline);
  send(state, leaderId, { type: "ReadIndexRequest", term, requestId: 0 });
}

/**
 * Wakes a follower if it is its leader's process that has gone silent, or whose connection broke. A leader wakes only if it has lost
 * its quorum (`mustResume`).
 */
export function wakeBecauseOf(state: RaftState, id: MemberId): void {
  if (!isQuiescentUnder(state, id)) return;
  resetElectionTimer(state);
  // The driver reports silence only after a full election timeout, so only the random part of the wait remains. The campaign is
  // still delayed if the group quiesced very recently, or if a promised lease outlasts the connection.
  state.electionDeadline = Math.max(state.electionDeadline - state.options.electionTimeoutMicros, campaignsFrom(state));
  emit(state, { type: "awake", term: state.currentTerm });
}
