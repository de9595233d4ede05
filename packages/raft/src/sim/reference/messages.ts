/**
 * Which check applies to which message. A sent message is checked against the sender's state in the term of the message; a
 * received one must have been sent. The types make sure that no message is missing.
 */
import type { MemberId, MessageType } from "../../core/index.js";
import {
  receivePreVoteResponse,
  receiveRequestPreVote,
  receiveRequestVote,
  receiveTimeoutNow,
  receiveVoteResponse,
  sendPreVoteResponse,
  sendRequestPreVote,
  sendRequestVote,
  sendTimeoutNow,
  sendVoteResponse,
} from "./election.js";
import { receiveReadRequest, receiveReadResponse, sendReadResponse } from "./read.js";
import { receiveEntryStatusRequest, receiveEntryStatusResponse, sendEntryStatusResponse } from "./repair.js";
import {
  receiveAppendEntries,
  receiveAppendResponse,
  receiveHeartbeat,
  receiveHeartbeatResponse,
  receiveQuiesce,
  sendAppendEntries,
  sendAppendResponse,
  sendHeartbeat,
  sendHeartbeatResponse,
  sendQuiesce,
} from "./replication.js";
import { refuse } from "./rules.js";
import { receiveInstallSnapshot, receiveSnapshotResponse, sendInstallSnapshot, sendSnapshotResponse } from "./snapshot.js";
import { type Cluster, type MessageCheck, type Server, termState } from "./state.js";
import type { TraceMessage } from "./trace.js";

type MessageChecks = { readonly [Type in MessageType]: MessageCheck<Type> };

/** For requests that assert nothing, and responses that the requester verifies itself. */
const noCheck = (): void => {};

const sendProposeResponse: MessageCheck<"ProposeResponse"> = (cluster, server, _to, { refusal, firstIndex, entryTerm }) => {
  if (refusal !== null || entryTerm < cluster.oldestTerm) return;
  const { leadership } = termState(cluster, entryTerm);
  if (leadership?.id !== server.id || firstIndex < leadership.first || firstIndex > leadership.log.lastIndex)
    refuse("forwarded", `${server.id} reports that it appended commands at ${firstIndex}/${entryTerm}, but has not`);
};

const sendChangeResponse: MessageCheck<"ChangeResponse"> = (cluster, server, _to, { refusal, index, entryTerm }) => {
  if (refusal !== null || entryTerm < cluster.oldestTerm) return;
  const { leadership } = termState(cluster, entryTerm);
  if (leadership?.id !== server.id || index <= leadership.first || index > leadership.log.lastIndex)
    refuse("forwarded", `${server.id} reports that it appended a configuration at ${index}/${entryTerm}, but has not`);
};

const SENT: MessageChecks = {
  RequestPreVote: sendRequestPreVote,
  RequestPreVoteResponse: sendPreVoteResponse,
  RequestVote: sendRequestVote,
  RequestVoteResponse: sendVoteResponse,
  AppendEntries: sendAppendEntries,
  AppendEntriesResponse: sendAppendResponse,
  Heartbeat: sendHeartbeat,
  HeartbeatResponse: sendHeartbeatResponse,
  Quiesce: sendQuiesce,
  InstallSnapshot: sendInstallSnapshot,
  InstallSnapshotResponse: sendSnapshotResponse,
  ReadIndexRequest: noCheck,
  ReadIndexResponse: sendReadResponse,
  ProposeRequest: noCheck,
  ProposeResponse: sendProposeResponse,
  ChangeRequest: noCheck,
  ChangeResponse: sendChangeResponse,
  TimeoutNow: sendTimeoutNow,
  TransferRequest: noCheck,
  TransferResponse: noCheck,
  EntryStatusRequest: noCheck,
  EntryStatusResponse: sendEntryStatusResponse,
};

const RECEIVED: MessageChecks = {
  RequestPreVote: receiveRequestPreVote,
  RequestPreVoteResponse: receivePreVoteResponse,
  RequestVote: receiveRequestVote,
  RequestVoteResponse: receiveVoteResponse,
  AppendEntries: receiveAppendEntries,
  AppendEntriesResponse: receiveAppendResponse,
  Heartbeat: receiveHeartbeat,
  HeartbeatResponse: receiveHeartbeatResponse,
  Quiesce: receiveQuiesce,
  InstallSnapshot: receiveInstallSnapshot,
  InstallSnapshotResponse: receiveSnapshotResponse,
  ReadIndexRequest: receiveReadRequest,
  ReadIndexResponse: receiveReadResponse,
  ProposeRequest: noCheck,
  ProposeResponse: noCheck,
  ChangeRequest: noCheck,
  ChangeResponse: noCheck,
  TimeoutNow: receiveTimeoutNow,
  TransferRequest: noCheck,
  TransferResponse: noCheck,
  EntryStatusRequest: receiveEntryStatusRequest,
  EntryStatusResponse: receiveEntryStatusResponse,
};

/**
 * Messages that are still processed when their term is stale, because their sender may be lagging. Other stale messages have no
 * effect and are not checked.
 */
const VALID_IN_LATER_TERMS: ReadonlySet<MessageType> = new Set([
  "RequestPreVote",
  "RequestPreVoteResponse",
  "ReadIndexRequest",
  "EntryStatusRequest",
]);

/**
 * Messages whose higher term the receiver need not adopt. It may ignore a vote request while it has a leader (dissertation
 * 4.2.3), and may respond to a request for a lost entry in its old term. A pre-vote changes no state (9.6), and client requests
 * are not part of Raft.
 */
const KEEPS_TERM: ReadonlySet<MessageType> = new Set([
  "RequestPreVote",
  "RequestVote",
  "ReadIndexRequest",
  "ReadIndexResponse",
  "ProposeRequest",
  "ProposeResponse",
  "ChangeRequest",
  "ChangeResponse",
  "TransferRequest",
  "TransferResponse",
  "EntryStatusRequest",
]);

/** True if every server has left the message's term. No server will act on the message, and the model has forgotten that term. */
function isForgotten(cluster: Cluster, message: TraceMessage): boolean {
  if (message.type === "ReadIndexRequest") return false;
  const term = message.type === "RequestPreVoteResponse" ? message.proposedTerm : message.term;
  return term < cluster.oldestTerm;
}

export function send(cluster: Cluster, server: Server, to: MemberId, message: TraceMessage): void {
  const { id, term, diskTerm, requiredTerm } = server;
  if (message.term > diskTerm)
    refuse("termIsDurable", `${id} sends ${message.type} in term ${message.term}, but only ${diskTerm} is durable`);
  if (term < requiredTerm)
    refuse("higherTermDeposes", `${id} has received term ${requiredTerm}, but still sends messages in term ${term}`);
  if (isForgotten(cluster, message)) return;
  const check = SENT[message.type] as (cluster: Cluster, server: Server, peer: MemberId, message: TraceMessage) => void;
  check(cluster, server, to, message);
}

export function receive(cluster: Cluster, server: Server, from: MemberId, message: TraceMessage): void {
  if (from === server.id) refuse("networkInvents", `${from} receives a message from itself`);
  const { type, term } = message;
  if (type !== "RequestPreVote") server.highestSeenTerm = Math.max(server.highestSeenTerm, term);
  const isGrantedPreVote = type === "RequestPreVoteResponse" && message.voteGranted;
  if (!KEEPS_TERM.has(type) && !isGrantedPreVote) server.requiredTerm = Math.max(server.requiredTerm, term);
  if (isForgotten(cluster, message) || (term < server.term && !VALID_IN_LATER_TERMS.has(type))) return;
  const check = RECEIVED[type] as (cluster: Cluster, server: Server, peer: MemberId, message: TraceMessage) => void;
  check(cluster, server, from, message);
}
