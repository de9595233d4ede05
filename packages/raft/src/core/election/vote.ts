/** Whether this server votes for a candidate (Raft Figure 2 and section 5.4.1), or would (pre-vote, dissertation section 9.6). */
import type { VoteRefusal } from "../event.js";
import { invariant } from "../invariants.js";
import { isBehindTombstone } from "../membership/tombstone.js";
import type { RequestPreVote, RequestVote } from "../message.js";
import { send } from "../outbox.js";
import { boundByLease } from "../reads/lease.js";
import { isQuiescentUnder, probeLeader } from "../replication/quiescence.js";
import { configurationOf, emit, type RaftState } from "../state.js";
import type { MemberId } from "../types.js";
import { becomeFollower, endQuiescence, markHardStateDirty, resetElectionTimer } from "./role.js";

/** A vote or pre-vote request. For a pre-vote, `term` is the term in which the candidate would campaign. */
interface Ballot extends Omit<RequestVote, "type"> {
  readonly kind: "vote" | "preVote";
  readonly candidate: MemberId;
}

/** The reason to refuse the candidate, or null to grant the vote. Has no side effects. */
function refusalOfVote(state: RaftState, ballot: Ballot): VoteRefusal | null {
  const { kind, candidate, term, lastLogIndex, lastLogTerm, leadershipTransfer } = ballot;
  // A pre-vote is about a term that has not begun.
  if (kind === "vote" ? term < state.currentTerm : term <= state.currentTerm) return "staleTerm";
  // For a vote, `ignoresRequestVote` already checked for a live leader before this server adopted the higher term. The lease is
  // checked again, because a promise holds across terms and another message may have raised the term.
  const bound =
    kind === "preVote" ? leaderStickiness(state, candidate) : leadershipTransfer ? null : boundByLease(state, candidate);
  if (bound !== null) return bound;
  // A damaged log cannot show whether the candidate has every entry that this server helped to commit.
  if (state.repair !== null) return "recovering";
  // A server without a configuration never votes. Any other server may vote for a candidate outside its configuration
  // (dissertation section 4.1).
  if (configurationOf(state).voters.length === 0) return "noConfiguration";
  // The same holds for a returning member, whose log may so far show only an obsolete configuration.
  if (isBehindTombstone(state)) return "noConfiguration";
  // A repeated request from the same candidate is granted again, because the first response may have been lost.
  if (kind === "vote" && state.votedFor !== null && state.votedFor !== candidate) return "votedForOther";
  return state.log.isUpToDate(lastLogIndex, lastLogTerm) ? null : "logNotUpToDate";
}

/**
 * Leader stickiness (dissertation section 4.2.3). A server that leads, or has heard from its leader within the minimum election
 * timeout, neither votes nor adopts the new term. A partitioned or removed server therefore cannot depose a healthy leader.
 * Requests from the leader itself are exempt, because a server that asks for votes no longer leads.
 */
export function leaderStickiness(state: RaftState, candidate: MemberId): "leaderAlive" | "justStarted" | "leasePromised" | null {
  if (state.role === "leader") return "leaderAlive";
  const bound = boundByLease(state, candidate);
  if (bound !== null) return bound;
  if (state.leaderId === null || state.leaderId === candidate || state.leaderHeardAt === null) return null;
  if (isQuiescentUnder(state, state.leaderId)) return "leaderAlive";
  const aliveAt = Math.max(state.leaderHeardAt, state.signOfLifeAt);
  return state.now - aliveAt < state.options.electionTimeoutMicros ? "leaderAlive" : null;
}

/** Changes neither the term nor the vote, and normally not the election timer. Returns the reason for a refusal, or null. */
export function handleRequestPreVote(state: RaftState, from: MemberId, message: RequestPreVote): VoteRefusal | null {
  const { proposedTerm } = message;
  // The leader of a quiescent group is asking for votes, so it no longer leads. It may not win, so restart the election timer.
  if (isQuiescentUnder(state, from)) endQuiescence(state);
  if (proposedTerm > state.currentTerm) probeLeader(state);
  const refusal = refusalOfVote(state, {
    ...message,
    kind: "preVote",
    candidate: from,
    term: proposedTerm,
    leadershipTransfer: false,
  });
  if (refusal !== null) emit(state, { type: "voteRefused", candidate: from, term: proposedTerm, reason: refusal, preVote: true });
  // Respond even to a candidate in a lower term. Unless it learns the higher term, two servers can wait for each other forever.
  send(state, from, {
    type: "RequestPreVoteResponse",
    term: state.currentTerm,
    proposedTerm,
    voteGranted: refusal === null,
  });
  // After a leader failure, give the first candidate time to win. The delay is bounded, because that candidate may be unable to
  // win.
  if (refusal === null && state.leaderGone !== null && state.now < state.leaderGone.until) resetElectionTimer(state);
  return refusal;
}

/** True if a request with a higher term must be ignored because a leader is alive. The reason is emitted as an event. */
export function ignoresRequestVote(state: RaftState, from: MemberId, message: RequestVote): boolean {
  if (message.leadershipTransfer || message.term <= state.currentTerm) return false;
  const reason = leaderStickiness(state, from);
  if (reason === null) return false;
  emit(state, { type: "voteRefused", candidate: from, term: message.term, reason, preVote: false });
  return true;
}

/** handlers.ts has already adopted the request's term if it was higher. */
export function handleRequestVote(state: RaftState, from: MemberId, message: RequestVote): void {
  const refusal = refusalOfVote(state, { ...message, kind: "vote", candidate: from });
  if (refusal === null) grantVote(state, from);
  else emit(state, { type: "voteRefused", candidate: from, term: message.term, reason: refusal, preVote: false });
  send(state, from, { type: "RequestVoteResponse", term: state.currentTerm, voteGranted: refusal === null });
}

function grantVote(state: RaftState, candidate: MemberId): void {
  // A pre-candidate has not voted yet, so it abandons its campaign. A candidate or leader has already voted for itself.
  if (state.role === "preCandidate") becomeFollower(state, state.currentTerm, null, "voted for another candidate");
  invariant(state.role === "follower", "only a follower votes", state.role);
  if (state.votedFor === null) {
    state.votedFor = candidate;
    markHardStateDirty(state);
    emit(state, { type: "voteCast", candidate, term: state.currentTerm });
  }
  resetElectionTimer(state);
}
