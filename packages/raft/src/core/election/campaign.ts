/**
 * How a server requests votes and becomes leader (Raft section 5.2; dissertation section 9.6). vote.ts decides whether to grant a
 * vote.
 *
 * At most one server leads in a term (Figure 3, Election Safety). Three things ensure this: a server votes once per term
 * (vote.ts), its vote is durable before the response is sent (outbox.ts), and only voters in the current configuration are
 * counted (quorum.ts).
 */

import { onRepairTimeout } from "../damaged-log/repair.js";
import { STEP_DOWN } from "../event.js";
import { invariant } from "../invariants.js";
import { isVoter, replicationTargets, voteOutcome } from "../membership/quorum.js";
import { isBehindTombstone } from "../membership/tombstone.js";
import type { RequestPreVote, RequestPreVoteResponse, RequestVoteResponse, TimeoutNow } from "../message.js";
import { send } from "../outbox.js";
import { boundByLease, campaignsFrom } from "../reads/lease.js";
import { appendAsLeader } from "../replication/log-append.js";
import { newTargets } from "../replication/progress.js";
import { configurationOf, emit, ignore, Leadership, possibleConfigurations, type RaftState } from "../state.js";
import { EMPTY_BYTES, type MemberId } from "../types.js";
import { becomeFollower, enterTerm, noteLeaderOfTerm, resetElectionTimer, setLeader, setRole } from "./role.js";

/** The election timer ran out. */
export function onElectionTimeout(state: RaftState): void {
  emit(state, { type: "electionTimeout", term: state.currentTerm });
  const reason = state.arrival?.isTrickle === true ? "the leader's data arrives too slowly" : "election timeout";
  setLeader(state, null);
  if (state.repair !== null) return onRepairTimeout(state, state.repair);
  if (!mayCampaign(state)) {
    becomeFollower(state, state.currentTerm, null, reason);
    resetElectionTimer(state);
    // A non-voter waits for a leader or a candidate. With quiescence enabled, it backs off to the idle interval so that it costs no
    // CPU time.
    state.electionDeadline += state.options.idleHeartbeatMicros;
    return;
  }
  startPreVote(state, reason);
}

/**
 * Voters may campaign. So may a server removed by an uncommitted configuration, because the others may need its log (dissertation
 * 4.2.2).
 */
export function mayCampaign(state: RaftState): boolean {
  return !isBarred(state) && possibleConfigurations(state).some(({ configuration }) => isVoter(configuration, state.id));
}

function isBarred(state: RaftState): boolean {
  return state.campaignsSuspended || state.dismissed || isBehindTombstone(state);
}

/**
 * Called after this server has refused a pre-vote because its own log is more up to date.
 *
 * A deposed leader can hold the only copy of an entry that promotes a learner. It then needs that learner's vote, which it cannot
 * get once the learner has entries of a later leader, while voters with shorter logs cannot get its own. So the learner campaigns
 * instead. That is as safe as for a removed server: its own vote does not count, and it hands over once its no-op is committed.
 */
export function campaignAsLearner(state: RaftState, { lastLogIndex, lastLogTerm }: RequestPreVote): void {
  const { id, log, commitIndex } = state;
  // Otherwise the candidate lacks a committed entry, so some voter has a better log.
  if (lastLogIndex <= commitIndex || lastLogTerm < (log.termAt(commitIndex) ?? 0)) return;
  if (state.role !== "follower" || mayCampaign(state) || isBarred(state) || state.now < campaignsFrom(state)) return;
  if (!possibleConfigurations(state).some(({ configuration }) => configuration.learners.includes(id))) return;
  setLeader(state, null);
  startPreVote(state, "a candidate with an older log depends on this learner's vote");
}

/** Asks whether an election could be won, before disturbing anyone with a new term. */
function startPreVote(state: RaftState, reason: string): void {
  setRole(state, "preCandidate", reason);
  resetElectionTimer(state);
  state.votes = new Map([[state.id, true]]);
  for (const peer of otherVoters(state)) {
    send(state, peer, {
      type: "RequestPreVote",
      term: state.currentTerm,
      proposedTerm: state.currentTerm + 1,
      lastLogIndex: state.log.lastIndex,
      lastLogTerm: state.log.lastTerm,
    });
  }
  countVotes(state);
}

/** Starts an election (section 5.2). The requests and the candidate's own vote are held until the term and vote are durable. */
export function startElection(state: RaftState, reason: string, leadershipTransfer: boolean): void {
  invariant(state.role !== "leader", "a leader never campaigns", `term ${state.currentTerm}`);
  // A recovering server never campaigns, whatever the trigger, because its log may lack committed entries.
  if (state.repair !== null) return;
  // Campaigning is a vote for oneself, which a promised lease forbids.
  invariant(
    leadershipTransfer || boundByLease(state, state.id) === null,
    "a node does not campaign during a lease that it granted",
    () => `campaigned at ${state.now}, but the lease lasts until ${campaignsFrom(state)}`,
  );
  enterTerm(state, state.currentTerm + 1, state.id);
  setRole(state, "candidate", reason);
  setLeader(state, null);
  resetElectionTimer(state);
  emit(state, { type: "voteCast", candidate: state.id, term: state.currentTerm });
  state.votes = new Map();
  for (const peer of otherVoters(state)) {
    send(state, peer, {
      type: "RequestVote",
      term: state.currentTerm,
      lastLogIndex: state.log.lastIndex,
      lastLogTerm: state.log.lastTerm,
      leadershipTransfer,
    });
  }
}

/**
 * Handles a leadership transfer to this server (dissertation section 3.10). It skips the pre-vote, which would fail because the
 * other voters still hear from the leader.
 */
export function handleTimeoutNow(state: RaftState, from: MemberId, message: TimeoutNow): void {
  if (state.leaderId !== from) return ignore(state, from, message, "notExpected");
  if (state.campaignsSuspended || isBehindTombstone(state)) return ignore(state, from, message, "notExpected");
  // The local configuration may be newer than the one that the leader used to choose this server.
  if (!isVoter(configurationOf(state), state.id)) return ignore(state, from, message, "notVoter");
  startElection(state, "the leader transferred leadership to it", true);
}

/** Called when a batch completed: a candidate's own vote counts from the moment it is durable. */
export function countOwnVote(state: RaftState): void {
  if (state.role !== "candidate" || state.votes?.has(state.id) !== false) return;
  if (state.persistence.hardStateTicket > state.persistence.completedTicket) return;
  state.votes.set(state.id, true);
  countVotes(state);
}

function otherVoters(state: RaftState): readonly MemberId[] {
  const configuration = configurationOf(state);
  return replicationTargets(configuration).filter((id) => id !== state.id && isVoter(configuration, id));
}

/** Tallies the votes of an election or a pre-vote. */
function countVotes(state: RaftState): void {
  if (state.votes === null) return;
  const outcome = voteOutcome(configurationOf(state), state.votes);
  const isElection = state.role === "candidate";
  if (outcome === "won" && isElection) becomeLeader(state);
  else if (outcome === "won") startElection(state, "a quorum granted its pre-vote", false);
  else if (outcome === "lost")
    becomeFollower(state, state.currentTerm, null, isElection ? "a quorum rejected its vote request" : STEP_DOWN.preVoteLost);
}

/**
 * Takes office after winning an election (section 5.2). Committing the no-op commits all earlier entries, and establishes the
 * commit index that reads need (section 8).
 */
function becomeLeader(state: RaftState): void {
  invariant(state.role === "candidate", "only a candidate becomes leader", state.role);
  noteLeaderOfTerm(state, state.id);
  setRole(state, "leader", "a quorum voted for it");
  setLeader(state, state.id);
  state.leadership = new Leadership(state, newTargets(state));
  // A sole voter forgets its promises when it restarts (`mayHavePromised`), so a learner that it has elected cannot rely on them.
  state.leadership.leasesEnded = !mayCampaign(state);
  state.leaderGone = null;
  // The no-op is sent immediately and announces the new leader, so the first heartbeat can wait a full interval.
  state.heartbeatDeadline = state.now + state.options.heartbeatIntervalMicros;
  appendAsLeader(state, "noop", [EMPTY_BYTES]);
}

export function handleRequestPreVoteResponse(state: RaftState, from: MemberId, message: RequestPreVoteResponse): void {
  const { proposedTerm, voteGranted } = message;
  if (proposedTerm !== state.currentTerm + 1) return ignore(state, from, message, "staleResponse");
  emit(state, { type: "voteReceived", voter: from, granted: voteGranted, term: proposedTerm, preVote: true });
  state.votes?.set(from, voteGranted);
  countVotes(state);
}

/** A response of the current term: counted once for each voter. */
export function handleRequestVoteResponse(state: RaftState, from: MemberId, { term, voteGranted }: RequestVoteResponse): void {
  emit(state, { type: "voteReceived", voter: from, granted: voteGranted, term, preVote: false });
  // A granted vote is final. A duplicated or later refusal from the same voter does not revoke it.
  if (state.votes?.get(from) !== true) state.votes?.set(from, voteGranted);
  countVotes(state);
}
