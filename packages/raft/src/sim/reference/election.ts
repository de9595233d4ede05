/** Terms, roles and votes (Raft sections 5.1, 5.2, 5.4.1; dissertation 9.6). */
import type { LogPosition } from "../../core/index.js";
import { isQuorum, isVoter } from "./quorum.js";
import { forgetReads } from "./read.js";
import { checkNotRecovering } from "./repair.js";
import { refuse } from "./rules.js";
import {
  type Cluster,
  checkTerm,
  configurationOf,
  currentLeadershipOf,
  forgetOld,
  inboxOf,
  isUpToDate,
  leadershipOf,
  type MessageCheck,
  type Server,
  samePosition,
  show,
  type TermState,
  termState,
} from "./state.js";
import type { MessageOf, TracedEvent } from "./trace.js";

const lastOf = (message: MessageOf<"RequestVote" | "RequestPreVote">): LogPosition => ({
  index: message.lastLogIndex,
  term: message.lastLogTerm,
});

// ---- State changes ----

export function termChanged(cluster: Cluster, server: Server, { term, previous }: TracedEvent<"termChanged">): void {
  if (previous !== server.term || term <= previous)
    refuse("termRises", `${server.id} goes from term ${previous} to ${term}, but was in ${server.term}`);
  if (term > server.highestSeenTerm) {
    if (term !== previous + 1)
      refuse("termHasReason", `${server.id} enters term ${term} without having received a message with that term`);
    // A recovering server may start a new term to ask about lost entries, without campaigning.
    server.mustCampaign = server.repair === null;
  }
  forgetReads(server);
  server.term = term;
  server.votedFor = null;
  server.termIsNew = true;
  forgetOld(cluster);
}

export function roleChanged(cluster: Cluster, server: Server, event: TracedEvent<"roleChanged">): void {
  const { role, previous, term } = event;
  checkTerm(server, term, `is ${role}`);
  if (role !== "follower") checkNotRecovering(server, `is ${role} in term ${term}`);
  if (previous !== server.role) refuse("roleFollows", `${server.id} reports that it was ${previous}, but it was ${server.role}`);
  const state = termState(cluster, term);
  if (role === "leader") becomeLeader(cluster, server, state);
  else if (role !== "follower" && previous === "leader") refuse("roleFollows", `leader ${server.id} becomes ${role}`);
  else if (role === "candidate") beginCampaign(server, state);
  else if (role === "preCandidate") beginPreVote(server, state);
  server.role = role;
}

function beginPreVote({ id, log }: Server, { preCampaigns }: TermState): void {
  const ends = preCampaigns.getOrInsert(id, []);
  if (!ends.some((end) => samePosition(end, log.last))) ends.push(log.last);
}

function beginCampaign(server: Server, state: TermState): void {
  const { id, term } = server;
  if (!server.termIsNew || state.campaigns.has(id) || state.votes.has(id))
    refuse("campaign", `${id} campaigns in term ${term}, which it had entered before`);
  const { preVotes } = inboxOf(server, term);
  if (server.role === "follower" && server.inboxes.get(term - 1)?.receivedTimeoutNow === true) state.transferCandidates.add(id);
  if (server.role === "preCandidate" && !isQuorum(configurationOf(server), (voter) => voter === id || preVotes.has(voter)))
    refuse("preVote", `${id} campaigns in term ${term} with the pre-votes of ${[...preVotes].join(", ") || "nobody"}`);
  state.campaigns.set(id, server.log.last);
  server.mustCampaign = false;
}

function becomeLeader(cluster: Cluster, server: Server, state: TermState): void {
  const { id, term, log } = server;
  if (server.role !== "candidate" || !state.campaigns.has(id))
    refuse("roleFollows", `${id} is leader of term ${term} without a campaign`);
  if (state.leadership !== null) refuse("electionSafety", `${state.leadership.id} and ${id} are both leaders of term ${term}`);
  const { votes } = inboxOf(server, term);
  const ownVote = server.diskTerm === term && server.diskVote === id;
  if (!isQuorum(configurationOf(server), (voter) => (voter === id ? ownVote : votes.has(voter))))
    refuse("electionQuorum", `${id} is leader of term ${term} with the votes of ${[...votes].join(", ") || "nobody"}`);
  let committed = cluster.oldestCommit;
  for (const earlier of cluster.terms.values())
    if (earlier.term < term) committed = Math.max(committed, earlier.leadership?.commitIndex ?? 0);
  const committedTerm = cluster.committed.termAt(committed);
  if (committedTerm !== null && !log.agrees(committed, committedTerm))
    refuse(
      "leaderCompleteness",
      `${id} is leader of term ${term}, but ${committed}/${committedTerm}, which is committed, is not in its log`,
    );
  cluster.lastTermWithLeader = Math.max(cluster.lastTermWithLeader, term);
  state.leadership = {
    id,
    server: server,
    first: log.lastIndex + 1,
    log: log.copy(),
    commitIndex: server.commitIndex,
    stamp: 0,
    stampedIndex: 0,
    acknowledged: new Map(),
    round: 0,
    confirmed: new Map(),
    confirmedRound: 0,
    sentReadIndexes: new Map(),
    timeoutNowTargets: new Set(),
  };
}

export function voteCast(cluster: Cluster, server: Server, { candidate, term }: TracedEvent<"voteCast">): void {
  checkTerm(server, term, "votes");
  const state = termState(cluster, term);
  const before = state.votes.get(server.id);
  if (before === candidate) return;
  checkNotRecovering(server, `votes for ${candidate} in term ${term}`);
  if (before !== undefined) refuse("oneVote", `${server.id} votes for ${before} and for ${candidate} in term ${term}`);
  if (candidate === server.id) {
    if (!state.campaigns.has(server.id)) refuse("campaign", `${server.id} votes for itself in term ${term} without a campaign`);
  } else {
    const last = inboxOf(server, term).candidates.get(candidate);
    if (last === undefined) refuse("voteAnswers", `${server.id} votes for ${candidate}, which sent no request in term ${term}`);
    if (!isUpToDate(last, server.log.last))
      refuse(
        "upToDate",
        `${server.id}, whose log ends at ${show(server.log.last)}, votes for ${candidate}, whose log ends at ${show(last)}`,
      );
  }
  state.votes.set(server.id, candidate);
  server.votedFor = candidate;
}

// ---- Outgoing messages ----

export const sendRequestPreVote: MessageCheck<"RequestPreVote"> = (cluster, server, _to, message) => {
  const { preCampaigns } = termState(cluster, message.term);
  const logs = preCampaigns.get(server.id) ?? [];
  const last = lastOf(message);
  const known = logs.some((end) => samePosition(end, last));
  // A waiting pre-candidate may ask again after a snapshot has moved the end of its log, without another event.
  const isRetry = server.role === "preCandidate" && server.term === message.term && samePosition(server.log.last, last);
  if (!known && isRetry) preCampaigns.set(server.id, [...logs, last]);
  if (message.proposedTerm !== message.term + 1 || !(known || isRetry))
    refuse(
      "preVote",
      `${server.id} requests pre-votes in term ${message.proposedTerm} with ${show(last)}, which was never the end of its log`,
    );
};

export const sendPreVoteResponse: MessageCheck<"RequestPreVoteResponse"> = (cluster, server, to, message) => {
  if (!message.voteGranted) return;
  checkNotRecovering(server, `grants ${to} a pre-vote in term ${message.proposedTerm}`);
  const request = server.inboxes.get(message.proposedTerm)?.preCandidates.get(to);
  if (request === undefined)
    refuse("preVote", `${server.id} grants ${to} a pre-vote in term ${message.proposedTerm} without a request`);
  if (!request.wasUpToDate)
    refuse("upToDate", `${server.id} grants a pre-vote to ${to}, whose log ends at ${show(request.last)}, before its own`);
  termState(cluster, message.proposedTerm).sentPreVotes.add(`${server.id}>${to}`);
};

export const sendRequestVote: MessageCheck<"RequestVote"> = (cluster, server, _to, message) => {
  const state = termState(cluster, message.term);
  const end = state.campaigns.get(server.id);
  if (end === undefined || !samePosition(end, lastOf(message)))
    refuse(
      "voteRequest",
      `${server.id} requests votes in term ${message.term} with ${show(lastOf(message))}, which is not the log it campaigned with`,
    );
  if (state.durableVotes.get(server.id) !== server.id)
    refuse("voteIsDurable", `${server.id} requests votes in term ${message.term} before its own is durable`);
  if (message.leadershipTransfer && !state.transferCandidates.has(server.id))
    refuse("transfer", `${server.id} claims a leadership transfer in term ${message.term}, but no leader started one`);
  state.sentVoteRequests.add(server.id);
};

/** The leader tells a member to campaign. */
export const sendTimeoutNow: MessageCheck<"TimeoutNow"> = (cluster, server, to, { term }) => {
  const leadership = currentLeadershipOf(cluster, term, server);
  const { log, acknowledged, timeoutNowTargets } = leadership;
  if (!isVoter(configurationOf(server), to))
    refuse("transfer", `${server.id} transfers leadership in term ${term} to ${to}, which is not a voter`);
  if ((acknowledged.get(to) ?? 0) < log.lastIndex)
    refuse(
      "transfer",
      `${server.id} transfers leadership in term ${term} to ${to}, which has acknowledged only ${acknowledged.get(to) ?? 0} of ${log.lastIndex}`,
    );
  timeoutNowTargets.add(to);
};

export const sendVoteResponse: MessageCheck<"RequestVoteResponse"> = (cluster, server, to, message) => {
  if (!message.voteGranted) return;
  checkNotRecovering(server, `votes for ${to} in term ${message.term}`);
  const state = termState(cluster, message.term);
  const cast = state.votes.get(server.id);
  if (cast !== to)
    refuse("oneVote", `${server.id} sends ${to} a vote in term ${message.term}, but has voted for ${cast ?? "nobody"}`);
  if (state.durableVotes.get(server.id) !== to)
    refuse("voteIsDurable", `${server.id} grants ${to} its vote in term ${message.term} before it is durable`);
  state.sentVotes.add(server.id);
};

// ---- Incoming messages ----

export const receiveTimeoutNow: MessageCheck<"TimeoutNow"> = (cluster, server, from, { term }) => {
  if (!leadershipOf(cluster, term, from).timeoutNowTargets.has(server.id))
    refuse("networkInvents", `${server.id} receives a leadership transfer in term ${term} that ${from} never sent`);
  inboxOf(server, term).receivedTimeoutNow = true;
};

export const receiveRequestPreVote: MessageCheck<"RequestPreVote"> = (cluster, server, from, message) => {
  const logs = termState(cluster, message.term).preCampaigns.get(from) ?? [];
  const last = lastOf(message);
  if (message.proposedTerm !== message.term + 1 || !logs.some((end) => samePosition(end, last)))
    refuse("networkInvents", `${server.id} receives a RequestPreVote with ${show(last)} that ${from} never sent`);
  const { preCandidates } = inboxOf(server, message.proposedTerm);
  const wasUpToDate = isUpToDate(last, server.log.last) || preCandidates.get(from)?.wasUpToDate === true;
  preCandidates.set(from, { last, wasUpToDate });
};

/** The voter's log has changed, so a candidate that was behind may be up to date now. */
export function updatePreVotes(server: Server): void {
  for (const { preCandidates } of server.inboxes.values())
    for (const request of preCandidates.values()) request.wasUpToDate ||= isUpToDate(request.last, server.log.last);
}

export const receivePreVoteResponse: MessageCheck<"RequestPreVoteResponse"> = (cluster, server, from, message) => {
  if (!message.voteGranted || message.proposedTerm <= server.term) return;
  if (!termState(cluster, message.proposedTerm).sentPreVotes.has(`${from}>${server.id}`))
    refuse("networkInvents", `${server.id} receives a pre-vote for term ${message.proposedTerm} that ${from} never sent`);
  inboxOf(server, message.proposedTerm).preVotes.add(from);
};

export const receiveRequestVote: MessageCheck<"RequestVote"> = (cluster, server, from, message) => {
  const { sentVoteRequests, campaigns } = termState(cluster, message.term);
  const end = sentVoteRequests.has(from) ? campaigns.get(from) : undefined;
  if (end === undefined || !samePosition(end, lastOf(message)))
    refuse("networkInvents", `${server.id} receives a RequestVote with ${show(lastOf(message))} that ${from} never sent`);
  inboxOf(server, message.term).candidates.set(from, end);
};

export const receiveVoteResponse: MessageCheck<"RequestVoteResponse"> = (cluster, server, from, message) => {
  if (!message.voteGranted) return;
  const state = termState(cluster, message.term);
  if (!state.sentVotes.has(from) || state.votes.get(from) !== server.id)
    refuse("networkInvents", `${server.id} receives a vote in term ${message.term} that ${from} never sent it`);
  inboxOf(server, message.term).votes.add(from);
};
