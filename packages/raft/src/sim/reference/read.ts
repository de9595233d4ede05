/** Linearizable reads without the log (dissertation section 6.4): ReadIndex, with numbered rounds of heartbeats. */
import type { Index } from "../../core/index.js";
import { isQuorum, reachedByQuorum } from "./quorum.js";
import { refuse } from "./rules.js";
import {
  type Cluster,
  configurationOf,
  currentLeadershipOf,
  type Leadership,
  leadershipOf,
  type MessageCheck,
  ownLeadership,
  type ReadArrival,
  type Server,
  termState,
} from "./state.js";
import type { TracedEvent } from "./trace.js";

/** Updates the round that a quorum has confirmed. It never decreases. */
export function confirmRounds(server: Server, leadership: Leadership): void {
  const { id, confirmed, round } = leadership;
  const reached = reachedByQuorum(configurationOf(server), (voter) => (voter === id ? round : (confirmed.get(voter) ?? 0)));
  leadership.confirmedRound = Math.max(leadership.confirmedRound, reached);
}

function captureArrival(cluster: Cluster, server: Server): ReadArrival {
  const round = ownLeadership(cluster, server)?.round ?? 0;
  return { term: server.term, round, committed: cluster.committed.lastIndex };
}

export function read(cluster: Cluster, server: Server, id: number): void {
  server.reads.set(id, captureArrival(cluster, server));
}

/**
 * Pending reads end with their term. A read requested in this turn may belong to a term whose event has not been recorded yet.
 */
export function forgetReads({ turnTerm, reads, readResponses, readRequests }: Server): void {
  for (const [id, arrival] of reads) if (arrival.term < turnTerm) reads.delete(id);
  for (const [id, response] of readResponses) if (response.term < turnTerm) readResponses.delete(id);
  for (const [key, { arrival }] of readRequests) if (arrival.term < turnTerm) readRequests.delete(key);
}

/** Whether the leader may serve this read with `readIndex`. */
function checkConfirmed(leadership: Leadership, arrival: ReadArrival, readIndex: Index, label: string): void {
  const { id, server, confirmedRound } = leadership;
  // A leader that is the sole voter needs no confirmation.
  const isSoleVoter = isQuorum(configurationOf(server), (voter) => voter === id);
  checkOwnTerm(leadership, readIndex, label);
  if (!isSoleVoter && confirmedRound <= arrival.round)
    refuse(
      "readRound",
      `${label} was requested after round ${arrival.round} began, but a quorum has only confirmed round ${confirmedRound}`,
    );
  checkFresh(arrival, readIndex, label);
}

function checkOwnTerm({ id, first, commitIndex }: Leadership, readIndex: Index, label: string): void {
  if (readIndex < first || readIndex > commitIndex)
    refuse(
      "readOwnTerm",
      `${label}: ${id} returns read index ${readIndex}, but its own entries begin at ${first} and it has committed ${commitIndex}`,
    );
}

function checkFresh({ committed }: ReadArrival, readIndex: Index, label: string): void {
  if (readIndex < committed)
    refuse("readFresh", `${label} is served at ${readIndex}, but ${committed} was committed before the request`);
}

/**
 * Checks a lease read. The model cannot see time, so it checks what the lease is meant to guarantee: the leader has led
 * throughout, and knows of every committed entry.
 */
function checkLease(leadership: Leadership | null, arrival: ReadArrival, readIndex: Index, label: string): void {
  if (leadership === null) refuse("readLease", `${label} is served from a lease by a server that is not the leader`);
  const { timeoutNowTargets } = leadership;
  checkOwnTerm(leadership, readIndex, label);
  if (timeoutNowTargets.size > 0)
    refuse(
      "readLease",
      `${label} is served from a lease, but leadership was being transferred to ${[...timeoutNowTargets].join(", ")}`,
    );
  checkFresh(arrival, readIndex, label);
}

export function readConfirmed(cluster: Cluster, server: Server, { id, readIndex, lease }: TracedEvent<"readConfirmed">): void {
  const label = `read ${id} on ${server.id}`;
  const arrival = server.reads.get(id);
  if (arrival === undefined) refuse("readAnswer", `${label} is confirmed, but nobody requested it`);
  const response = server.readResponses.get(id);
  if (lease) {
    checkLease(ownLeadership(cluster, server), arrival, readIndex, label);
  } else if (response === undefined) {
    const leadership = ownLeadership(cluster, server);
    if (leadership === null || arrival.term !== server.term)
      refuse("readAnswer", `${label} is confirmed, but no leader has responded to it`);
    checkConfirmed(leadership, arrival, readIndex, label);
  } else {
    if (!response.readIndexes.includes(readIndex))
      refuse("readAnswer", `${label} is confirmed at ${readIndex}, but the leader returned ${response.readIndexes.join(", ")}`);
    checkFresh(arrival, readIndex, label);
    termState(cluster, response.term).leadership?.sentReadIndexes.delete(`${server.id}/${id}`);
  }
  server.reads.delete(id);
  server.readResponses.delete(id);
}

// ---- Reads that a follower forwards to the leader ----

export const receiveReadRequest: MessageCheck<"ReadIndexRequest"> = (cluster, server, from, { requestId }) => {
  const key = `${from}/${requestId}`;
  const before = server.readRequests.get(key);
  // A duplicate counts from the first arrival. Requests of an earlier term have ended with it.
  if (before?.arrival.term === server.term) before.pending += 1;
  else server.readRequests.set(key, { arrival: captureArrival(cluster, server), pending: 1 });
};

export const sendReadResponse: MessageCheck<"ReadIndexResponse"> = (cluster, server, to, { term, requestId, readIndex }) => {
  const key = `${to}/${requestId}`;
  const request = server.readRequests.get(key);
  if (readIndex !== null) {
    const leadership = currentLeadershipOf(cluster, term, server);
    if (request?.arrival.term !== term)
      refuse("readAnswer", `${server.id} responds to read ${requestId} of ${to} in term ${term} without a request`);
    checkConfirmed(leadership, request.arrival, readIndex, `read ${requestId} of ${to}`);
    leadership.sentReadIndexes.getOrInsert(key, []).push(readIndex);
  }
  if (request === undefined) return;
  request.pending -= 1;
  if (request.pending === 0) server.readRequests.delete(key);
};

export const receiveReadResponse: MessageCheck<"ReadIndexResponse"> = (cluster, server, from, { term, requestId, readIndex }) => {
  if (readIndex === null) return;
  const sent = leadershipOf(cluster, term, from).sentReadIndexes.get(`${server.id}/${requestId}`);
  // Anything else is a late duplicate of a response that was already used.
  if (sent?.includes(readIndex) !== true) return;
  const received = server.readResponses.get(requestId);
  if (received?.term === term) received.readIndexes.push(readIndex);
  else server.readResponses.set(requestId, { term, readIndexes: [readIndex] });
};
