/**
 * Dispatches incoming messages. The term is checked first (Raft Figure 2, "Rules for Servers"), and then a table selects the
 * handler by role and message type.
 */

import { isFirstArrival } from "./arrivals.js";
import { handleEntryStatusRequest, handleEntryStatusResponse } from "./damaged-log/repair.js";
import {
  campaignAsLearner,
  handleRequestPreVoteResponse,
  handleRequestVoteResponse,
  handleTimeoutNow,
} from "./election/campaign.js";
import { becomeFollower } from "./election/role.js";
import { isStepDown } from "./election/step-down-notice.js";
import { handleTransferRequest, handleTransferResponse } from "./election/transfer.js";
import { handleRequestPreVote, handleRequestVote, ignoresRequestVote, leaderStickiness } from "./election/vote.js";
import { STEP_DOWN } from "./event.js";
import { handleChangeRequest } from "./membership/membership.js";
import type { ChangeRequest, Message, MessageType, ProposeRequest, TransferRequest } from "./message.js";
import { send } from "./outbox.js";
import { handleReadIndexRequest, handleReadIndexResponse } from "./reads/read-index.js";
import { handleAppendEntries, handleAppendEntriesResponse, refuseEntries } from "./replication/append-entries.js";
import { handleHeartbeat, handleHeartbeatResponse } from "./replication/heartbeat.js";
import { handleStepDown } from "./replication/live-hosts.js";
import { handleProposeRequest } from "./replication/log-append.js";
import { isAbsent, type Progress } from "./replication/progress.js";
import { handleQuiesce, isRoutine, resetIdle } from "./replication/quiescence.js";
import { handleInstallSnapshotResponse } from "./snapshot/sending.js";
import { handleInstallSnapshot, respondToChunk } from "./snapshot/snapshot.js";
import { ignore, type RaftState } from "./state.js";
import type { MemberId, Role } from "./types.js";

type Cell<M extends Message> = (state: RaftState, from: MemberId, message: M) => void;
type Row = { readonly [Type in MessageType]: Cell<Extract<Message, { readonly type: Type }>> };

/** Ignores a response to a request that this role does not send. */
const notAsked: Cell<Message> = (state, from, message) => ignore(state, from, message, "wrongRole");

/**
 * Wraps a leader's response handler. It accepts responses only from replication targets, and records that the sender is alive.
 */
function fromPeer<M extends Message>(handle: (state: RaftState, progress: Progress, message: M) => void): Cell<M> {
  return (state, from, message) => {
    const progress = state.leadership?.progress.get(from);
    if (progress === undefined) return ignore(state, from, message, "notMember");
    // The response may be older than the loss, so the member must respond again before a quiescent leader counts on it.
    // If its host is up, the response is only late, and the next one would be too (replication/live-hosts.ts).
    if (isAbsent(progress) && state.hosts?.heardAt(from) == null) resetIdle(state);
    progress.lastContact = state.now;
    progress.unreachable = false;
    progress.unansweredRounds = 0;
    handle(state, progress, message);
  };
}

/** Ensures that forwarded commands, membership changes and transfer requests are executed at most once. */
function onFirstArrival<M extends ProposeRequest | ChangeRequest | TransferRequest>(handle: Cell<M>): Cell<M> {
  return (state, from, message) => {
    if (isFirstArrival(state.arrivals, from, message.requestId)) handle(state, from, message);
    else ignore(state, from, message, "repeated");
  };
}

/** The default handlers, which a role's own row can override. */
const everyRole: Row = {
  RequestPreVote: (state, from, message) => {
    if (handleRequestPreVote(state, from, message) === "logNotUpToDate") campaignAsLearner(state, message);
  },
  RequestVote: handleRequestVote,
  // A leader can receive these only from a second leader in the same term, which the handlers report as an election safety
  // violation.
  AppendEntries: handleAppendEntries,
  Heartbeat: handleHeartbeat,
  Quiesce: handleQuiesce,
  InstallSnapshot: handleInstallSnapshot,
  // Only the leader serves these requests. Other roles refuse them.
  ReadIndexRequest: handleReadIndexRequest,
  ReadIndexResponse: (state, from, message) =>
    from === state.leaderId && isStepDown(message) ? handleStepDown(state) : handleReadIndexResponse(state, from, message),
  ProposeRequest: onFirstArrival(handleProposeRequest),
  ChangeRequest: onFirstArrival(handleChangeRequest),
  TransferRequest: onFirstArrival(handleTransferRequest),
  // The driver matches responses to its requests, and ignores unknown ones.
  ProposeResponse: (state, _from, message) => state.output.proposeResponses.push(message),
  ChangeResponse: (state, _from, message) => state.output.changeResponses.push(message),
  TransferResponse: handleTransferResponse,
  EntryStatusRequest: handleEntryStatusRequest,
  EntryStatusResponse: handleEntryStatusResponse,
  RequestPreVoteResponse: notAsked,
  RequestVoteResponse: notAsked,
  AppendEntriesResponse: notAsked,
  HeartbeatResponse: notAsked,
  InstallSnapshotResponse: notAsked,
  TimeoutNow: notAsked,
};

/** What each role does with each message. */
export const TABLE: { readonly [R in Role]: Row } = {
  follower: { ...everyRole, TimeoutNow: handleTimeoutNow },
  preCandidate: { ...everyRole, RequestPreVoteResponse: handleRequestPreVoteResponse },
  candidate: { ...everyRole, RequestVoteResponse: handleRequestVoteResponse },
  leader: {
    ...everyRole,
    AppendEntriesResponse: fromPeer(handleAppendEntriesResponse),
    HeartbeatResponse: fromPeer(handleHeartbeatResponse),
    InstallSnapshotResponse: fromPeer(handleInstallSnapshotResponse),
    ReadIndexResponse: notAsked,
  },
};

export function receive(state: RaftState, from: MemberId, message: Message): void {
  if (from === state.id) return ignore(state, from, message, "malformed");
  if (message.term > state.currentTerm && !takeHigherTerm(state, from, message)) return;
  if (message.term < state.currentTerm && !HANDLED_IN_LATER_TERMS.includes(message.type))
    return refuseLowerTerm(state, from, message);
  if (!isRoutine(message)) resetIdle(state);
  (TABLE[state.role][message.type] as Cell<Message>)(state, from, message);
}

/** Requests forwarded on behalf of clients. They do not propagate terms, because that would bypass leader stickiness. */
const FOR_CLIENTS: readonly MessageType[] = [
  "ReadIndexRequest",
  "ProposeRequest",
  "ProposeResponse",
  "ChangeRequest",
  "ChangeResponse",
  "TransferRequest",
  "TransferResponse",
];

/**
 * These are handled even if their term is stale. They either remain valid, as a log entry does, or their handler sends a refusal.
 */
const HANDLED_IN_LATER_TERMS: readonly MessageType[] = [
  ...FOR_CLIENTS,
  "RequestPreVote",
  "RequestPreVoteResponse",
  "RequestVote",
  "EntryStatusRequest",
  "EntryStatusResponse",
];

/** Adopts a higher term where appropriate. Returns false if the message must be dropped. */
function takeHigherTerm(state: RaftState, from: MemberId, message: Message): boolean {
  const { type, term } = message;
  // A pre-vote is about an election that has not begun.
  if (FOR_CLIENTS.includes(type) || type === "ReadIndexResponse" || type === "RequestPreVote") return true;
  if (type === "RequestPreVoteResponse") {
    if (!message.voteGranted) becomeFollower(state, term, null, STEP_DOWN.peerAhead);
  } else if (type === "RequestVote") {
    if (ignoresRequestVote(state, from, message)) return false;
    becomeFollower(state, term, null, STEP_DOWN.voteRequested);
  } else if (type === "EntryStatusRequest") {
    // Adopting the term makes a report of lacking the entry conclusive, but must not disrupt a live leader.
    if (leaderStickiness(state, from) === null) becomeFollower(state, term, null, STEP_DOWN.entryRequested);
  } else becomeFollower(state, term, null, STEP_DOWN.higherTerm);
  return true;
}

/** Handles a message from an earlier term. If its sender still acts as leader, it is told the current term. */
function refuseLowerTerm(state: RaftState, from: MemberId, message: Message): void {
  const term = state.currentTerm;
  if (message.type === "AppendEntries") refuseEntries(state, from, message.prevLogIndex);
  else if (message.type === "Heartbeat") send(state, from, { type: "HeartbeatResponse", term, readRound: 0, grantsLease: false });
  else if (message.type === "InstallSnapshot") respondToChunk(state, from, message, "rejected", 0);
  ignore(state, from, message, "staleTerm");
}
