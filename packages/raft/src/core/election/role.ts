/** The transitions between the four roles and between terms (Raft section 5.1, Figure 4), and the election timer. */
import { invariant } from "../invariants.js";
import { failReads } from "../reads/read-index.js";
import { emit, type RaftState } from "../state.js";
import type { MemberId, Micros, Role, Term } from "../types.js";
import { noteLeaderLost } from "./slow-leader.js";
import { announceStepDown } from "./step-down-notice.js";
import { endTransfer } from "./transfer.js";

/**
 * A server with priority 0 waits this many extra election timeouts. It must campaign eventually, because its log may be the only
 * one that can win.
 */
const LAST_RESORT_TIMEOUTS = 4;
/**
 * Votes that queue behind other groups' data may never arrive within one election timeout. While the links are busy, each failed
 * election therefore lengthens the next, up to this factor.
 */
const MAX_BACKOFF = 5;

/** Draws a random wait of [1, 2) election timeouts, so that servers rarely campaign at the same time (section 5.2). */
export function resetElectionTimer(state: RaftState): void {
  const { electionTimeoutMicros: base, heartbeatIntervalMicros: short, priority } = state.options;
  const chance = state.random() / 2 ** 32;
  const { leaderGone } = state;
  const isCongested = state.leaderlessTerms > 1 && state.now - state.signOfLifeAt < 2 * base;
  const backoff = isCongested ? Math.min(state.leaderlessTerms, MAX_BACKOFF) : 1;
  state.quiescent = false;
  state.wokenByLoss = false;
  // The leader is known to have failed, so retry quickly after a split vote.
  if (leaderGone !== null && state.now < leaderGone.until && priority > 0)
    state.electionDeadline =
      Math.max(state.now, leaderGone.from) + short + Math.floor(chance * 2 * short) + deferral(state, 2 * short);
  else state.electionDeadline = state.now + backoff * (base + Math.floor(chance * base) + deferral(state, base));
  if (priority === 0) state.electionDeadline += backoff * LAST_RESORT_TIMEOUTS * base;
}

/** A server that should lead last campaigns after the others, whose random waits differ by less than `spread`. */
export function deferral({ preference, id }: RaftState, spread: Micros): Micros {
  return preference?.leadsLast(id) === true ? spread : 0;
}

/** Wakes a quiescent follower (quiescence.ts), and restarts its election timer as if it had just heard from the leader. */
export function endQuiescence(state: RaftState): void {
  if (!state.quiescent) return;
  resetElectionTimer(state);
  announce(state, "awake");
}

/** Reports that heartbeats have stopped or resumed. A group that wakes only to replicate entries causes no events. */
export function announce(state: RaftState, type: "quiescent" | "awake"): void {
  if (state.announced !== type) emit(state, { type, term: state.currentTerm });
  state.announced = type;
}

/** Sets the term and vote together. This is the only place where currentTerm changes. */
export function enterTerm(state: RaftState, term: Term, votedFor: MemberId | null): void {
  invariant(term > state.currentTerm, "currentTerm never decreases", `${state.currentTerm} to ${term}`);
  emit(state, { type: "termChanged", term, previous: state.currentTerm });
  state.currentTerm = term;
  state.votedFor = votedFor;
  state.leaderOfTerm = null;
  state.leaderlessTerms += 1;
  markHardStateDirty(state);
}

export function markHardStateDirty(state: RaftState): void {
  state.persistence.hardStateDirty = true;
  state.persistence.hardStateTicket = state.persistence.nextTicket;
}

export function setRole(state: RaftState, role: Role, reason: string): void {
  const previous = state.role;
  state.role = role;
  state.votes = null;
  if (previous === "leader") {
    failReads(state);
    endTransfer(state, "steppedDown");
    for (const id of state.leadership?.progress.keys() ?? []) announceStepDown(state, id);
    state.leadership = null;
  }
  if (previous !== role) emit(state, { type: "roleChanged", role, previous, term: state.currentTerm, reason });
}

export function setLeader(state: RaftState, leader: MemberId | null): void {
  if (state.leaderId === leader) return;
  noteLeaderLost(state);
  state.leaderId = leader;
  failReads(state);
  emit(state, { type: "leaderChanged", leader, term: state.currentTerm });
}

/**
 * Becomes a follower in `term`, which must not be below currentTerm. A vote cast in that term is kept. `leader` is null if the
 * term's leader is unknown.
 */
export function becomeFollower(state: RaftState, term: Term, leader: MemberId | null, reason: string): void {
  const wasFollower = state.role === "follower";
  if (term > state.currentTerm) {
    enterTerm(state, term, null);
    state.leaderHeardAt = null;
    setLeader(state, null);
    // Quiescence needs a known leader whose failure the driver can report, and the new term has none yet.
    endQuiescence(state);
  }
  setRole(state, "follower", reason);
  setLeader(state, leader);
  if (!wasFollower) {
    state.leaderHeardAt = null;
    resetElectionTimer(state);
  }
}

/** Checks Election Safety (Figure 3). The leader is remembered for the whole term, even after this server stops following it. */
export function noteLeaderOfTerm(state: RaftState, leader: MemberId): void {
  const known = state.leaderOfTerm;
  invariant(
    known === null || known === leader,
    "election safety",
    () => `term ${state.currentTerm} is led by ${known} and by ${leader}`,
  );
  state.leaderOfTerm = leader;
  state.leaderlessTerms = 0;
}

/** The current leader was heard: AppendEntries, Heartbeat or InstallSnapshot of the current term. */
export function noteLeaderContact(state: RaftState, leader: MemberId): void {
  noteLeaderOfTerm(state, leader);
  if (state.role !== "follower") becomeFollower(state, state.currentTerm, leader, "heard from the leader of this term");
  else setLeader(state, leader);
  state.leaderGone = null;
  state.dismissed = false;
  state.arrival = null;
  state.leaderHeardAt = state.now;
  resetElectionTimer(state);
}
