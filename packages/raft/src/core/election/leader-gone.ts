/**
 * Detects from transport events that the leader's process has exited.
 *
 * A refused connection is only a hint, because a firewall can cause it too. It shortens the wait before a *pre-vote* and lets
 * this follower grant pre-votes, so it has no effect unless a quorum sees the same hint. Promised leases still hold.
 *
 * A handshake with a higher boot counter is proof that the old process has exited, which also ends its lease.
 */

import { isVoter } from "../membership/quorum.js";
import { boundByLease, campaignsFrom } from "../reads/lease.js";
import { configurationOf, emit, type RaftState } from "../state.js";
import type { MemberId, Micros } from "../types.js";
import { deferral } from "./role.js";

/** The connection to this member was lost, and reconnecting was refused. */
export function peerRefused(state: RaftState, id: MemberId): void {
  if (state.role !== "follower" || state.leaderId !== id) return;
  const held = boundByLease(state, state.id) !== null;
  emit(state, { type: "leaderRefused", leader: id, term: state.currentTerm, held });
  campaignEarly(state, held ? campaignsFrom(state) : state.now);
}

/** This member's handshake shows that it has restarted. */
export function peerRestarted(state: RaftState, id: MemberId): void {
  const hadPromise = state.leasePromise?.to === id && state.now < state.leasePromise.until;
  if (state.leasePromise?.to === id) state.leasePromise = null;
  if (state.role !== "follower" || state.leaderId !== id) return;
  emit(state, { type: "leaderRestarted", leader: id, term: state.currentTerm, hadPromise });
  // Leases promised to an earlier leader, or before this node's own restart, still hold.
  campaignEarly(state, Math.max(state.now, campaignsFrom(state)));
}

/**
 * A voter has reconnected, so a pre-vote request to it was probably lost. Retry soon, because after a partition every server may
 * be waiting for its election timer.
 */
export function voterReachable(state: RaftState, id: MemberId): void {
  const { leaderGone, role } = state;
  if (role !== "preCandidate" || !isVoter(configurationOf(state), id)) return;
  // Connections that open together trigger only one early campaign.
  if (leaderGone !== null && state.now < leaderGone.until) return;
  const earliest = Math.max(state.now, campaignsFrom(state));
  campaignEarly(state, earliest);
}

/** Campaigns early, until a leader is heard or an election timeout has passed. After that, the hint is assumed to be wrong. */
function campaignEarly(state: RaftState, from: Micros): void {
  state.leaderHeardAt = null;
  state.leaderGone = { from, until: from + state.options.electionTimeoutMicros };
  // Learners do not campaign on a timer, and a voter with priority 0 defers to the others.
  if (state.options.priority === 0 || !isVoter(configurationOf(state), state.id)) return;
  // The delay is random, so that one candidate usually wins before the next one starts.
  const wait = Math.floor((state.random() / 2 ** 32) * state.options.heartbeatIntervalMicros);
  state.electionDeadline = Math.min(state.electionDeadline, from + wait + deferral(state, state.options.heartbeatIntervalMicros));
}
