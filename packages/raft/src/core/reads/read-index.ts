/**
 * Linearizable reads without a log entry (ReadIndex, dissertation section 6.4):
 *
 * 1. The leader waits until it has committed an entry in its own term, so that its commitIndex is current.
 * 2. It records commitIndex as the read index.
 * 3. A quorum responds to a heartbeat round *started after the read arrived*, which proves that no later leader existed then.
 * 4. The driver waits until the state machine has applied the read index.
 *
 * Rounds are numbered by the leader, never by a client, and numbers are not reused (etcd #20418). All reads of one turn share a
 * round. Pending reads fail when the term ends.
 */

import { quorumValue } from "../membership/quorum.js";
import type { ReadIndexRequest, ReadIndexResponse } from "../message.js";
import { send } from "../outbox.js";
import { configurationOf, emit, ignore, type PendingRead, type RaftState } from "../state.js";
import type { MemberId } from "../types.js";

/** Queues a local read (`from` is null) or a follower's read. `confirmReads` completes it. */
export function addRead(state: RaftState, from: MemberId | null, id: number): "accepted" | "notLeader" | "overloaded" {
  const { leadership } = state;
  if (leadership === null) return "notLeader";
  if (leadership.reads.length >= state.options.maxPendingReads) return "overloaded";
  leadership.reads.push({ from, id, readIndex: null, round: null });
  assignReadIndexes(state);
  return "accepted";
}

/** A read gets its index once an entry of this term is committed; until then it waits. */
export function assignReadIndexes(state: RaftState): void {
  const { leadership } = state;
  if (leadership === null || state.commitIndex < leadership.firstIndexOfTerm) return;
  for (const read of leadership.reads) read.readIndex ??= state.commitIndex;
}

/** Assigns a new round to all reads that have an index but no round. Returns true if heartbeats must be sent. */
export function startReadRound(state: RaftState): boolean {
  const { leadership } = state;
  if (leadership === null) return false;
  let started = false;
  // Reads come in order, so those without a round are at the end.
  for (let position = leadership.reads.length - 1; position >= 0; position -= 1) {
    const read = leadership.reads[position];
    if (read === undefined || read.round !== null) break;
    if (read.readIndex === null) continue;
    read.round = state.readRound + 1;
    started = true;
  }
  if (started) state.readRound += 1;
  return started;
}

/** Completes every read whose round a quorum has confirmed. Responses from learners and non-members do not count. */
export function confirmReads(state: RaftState): void {
  const { leadership } = state;
  if (leadership === null || leadership.reads.length === 0) return;
  const confirmed = quorumValue(configurationOf(state), (id) =>
    id === state.id ? state.readRound : (leadership.progress.get(id)?.ackedRound ?? 0),
  );
  let done = 0;
  for (const read of leadership.reads) {
    if (read.round === null || read.round > confirmed) break;
    respondToRead(state, read);
    done += 1;
  }
  leadership.reads.splice(0, done);
}

function respondToRead(state: RaftState, read: PendingRead): void {
  if (read.readIndex === null) return;
  if (read.from === null) {
    emit(state, { type: "readConfirmed", id: read.id, readIndex: read.readIndex, lease: false });
    state.output.readsReady.push({ id: read.id, index: read.readIndex });
  } else {
    send(state, read.from, { type: "ReadIndexResponse", term: state.currentTerm, requestId: read.id, readIndex: read.readIndex });
  }
}

/** Fails all pending reads after a leader change, so that their callers retry. */
export function failReads(state: RaftState): void {
  for (const read of state.leadership?.reads ?? []) {
    if (read.from === null) state.output.readsFailed.push(read.id);
  }
  if (state.leadership !== null) state.leadership.reads.length = 0;
  state.output.readsFailed.push(...state.forwardedReads);
  state.forwardedReads.clear();
}

/** Forwards a follower's read to the leader. */
export function forwardRead(state: RaftState, id: number): "accepted" | "notLeader" | "overloaded" {
  if (state.leaderId === null || state.leaderId === state.id) return "notLeader";
  if (state.forwardedReads.size >= state.options.maxPendingReads) return "overloaded";
  state.forwardedReads.add(id);
  send(state, state.leaderId, { type: "ReadIndexRequest", term: state.currentTerm, requestId: id });
  return "accepted";
}

export function handleReadIndexRequest(state: RaftState, from: MemberId, { requestId }: ReadIndexRequest): void {
  if (addRead(state, from, requestId) !== "accepted")
    send(state, from, { type: "ReadIndexResponse", term: state.currentTerm, requestId, readIndex: null });
}

/** Accepts a response only from the current term's leader (etcd #21375). Reads sent to any other leader have already failed. */
export function handleReadIndexResponse(state: RaftState, from: MemberId, message: ReadIndexResponse): void {
  if (from !== state.leaderId || !state.forwardedReads.delete(message.requestId))
    return ignore(state, from, message, "unknownRequest");
  if (message.readIndex === null) {
    state.output.readsFailed.push(message.requestId);
    return;
  }
  emit(state, { type: "readConfirmed", id: message.requestId, readIndex: message.readIndex, lease: false });
  state.output.readsReady.push({ id: message.requestId, index: message.readIndex });
}
