/** Linearizable reads without the log (dissertation section 6.4): ReadIndex, with numbered rounds of heartbeats. */
import type { Index } from "../../core/index.js";
import { isQuorum, reachedByQuorum } from "./quorum.js";
import { refuse } from "./rules.js";
import {
  type AskedRead,
  type Cluster,
  configurationOf,
  currentLeadershipOf,
  type Leadership,
  leadershipOf,
  type MessageCheck,
  ownLeadership,
  type Server,
  termState,
} from "./state.js";
import type { TracedEvent } from "./trace.js";

/** Updates the round that a quorum has confirmed. It never falls. */
export function confirmRounds(server: Server, leadership: Leadership): void {
  const { id, confirmed, round } = leadership;
  const reached = reachedByQuorum(configurationOf(server), (voter) => (voter === id ? round : (confirmed.get(voter) ?? 0)));
  leadership.confirmedRound = Math.max(leadership.confirmedRound, reached);
}

function ask(cluster: Cluster, server: Server): AskedRead {
  const round = ownLeadership(cluster, server)?.round ?? 0;
  return { term: server.term, round, committed: cluster.committed.lastIndex };
}

export function read(cluster: Cluster, server: Server, id: number): void {
  server.reads.set(id, ask(cluster, server));
}

/**
 * Pending reads end with their term. A read requested in this turn may belong to a term whose event has not been recorded yet.
 */
export function forgetReads({ turnTerm, reads, readResponses, readRequests }: Server): void {
  for (const [id, asked] of reads) if (asked.term < turnTerm) reads.delete(id);
  for (const [id, response] of readResponses) if (response.term < turnTerm) readResponses.delete(id);
  for (const [key, { asked }] of readRequests) if (asked.term < turnTerm) readRequests.delete(key);
}

/** Whether the leader may answer this read with `readIndex`. */
function checkConfirmed(leadership: Leadership, asked: AskedRead, readIndex: Index, what: string): void {
  const { id, server, first, commitIndex, confirmedRound } = leadership;
  // A leader that is the sole voter needs no confirmation.
  const alone = isQuorum(configurationOf(server), (voter) => voter === id);
  if (readIndex < first || readIndex > commitIndex)
    refuse(
      "readOwnTerm",
      `${what}: ${id} returns read index ${readIndex}, but its own entries begin at ${first} and it has committed ${commitIndex}`,
    );
  if (!alone && confirmedRound <= asked.round)
    refuse(
      "readRound",
      `${what} was requested after round ${asked.round} began, but a quorum has only confirmed round ${confirmedRound}`,
    );
  checkFresh(asked, readIndex, what);
}

function checkFresh({ committed }: AskedRead, readIndex: Index, what: string): void {
  if (readIndex < committed)
    refuse("readFresh", `${what} is served at ${readIndex}, but ${committed} was committed before the request`);
}

/**
 * Checks a lease read. The model cannot see time, so it checks what the lease is meant to guarantee: the leader has led
 * throughout, and knows of every committed entry.
 */
function checkLease(leadership: Leadership | null, asked: AskedRead, readIndex: Index, what: string): void {
  if (leadership === null) refuse("readLease", `${what} is served from a lease by a server that is not the leader`);
  const { id, first, commitIndex, told } = leadership;
  if (readIndex < first || readIndex > commitIndex)
    refuse(
      "readOwnTerm",
      `${what}: ${id} returns read index ${readIndex}, but its own entries begin at ${first} and it has committed ${commitIndex}`,
    );
  if (told.size > 0)
    refuse("readLease", `${what} is served from a lease, but leadership was being transferred to ${[...told].join(", ")}`);
  checkFresh(asked, readIndex, what);
}

export function readConfirmed(cluster: Cluster, server: Server, { id, readIndex, lease }: TracedEvent<"readConfirmed">): void {
  const what = `read ${id} on ${server.id}`;
  const asked = server.reads.get(id);
  if (asked === undefined) refuse("readAnswer", `${what} is confirmed, but nobody requested it`);
  const response = server.readResponses.get(id);
  if (lease) {
    checkLease(ownLeadership(cluster, server), asked, readIndex, what);
  } else if (response === undefined) {
    const leadership = ownLeadership(cluster, server);
    if (leadership === null || asked.term !== server.term)
      refuse("readAnswer", `${what} is confirmed, but no leader has responded to it`);
    checkConfirmed(leadership, asked, readIndex, what);
  } else {
    if (!response.readIndexes.includes(readIndex))
      refuse("readAnswer", `${what} is confirmed at ${readIndex}, but the leader returned ${response.readIndexes.join(", ")}`);
    checkFresh(asked, readIndex, what);
    termState(cluster, response.term).leadership?.answers.delete(`${server.id}/${id}`);
  }
  server.reads.delete(id);
  server.readResponses.delete(id);
}

// ---- Reads that a follower passes to the leader ----

export const receiveReadRequest: MessageCheck<"ReadIndexRequest"> = (cluster, server, from, { requestId }) => {
  const key = `${from}/${requestId}`;
  const before = server.readRequests.get(key);
  // A duplicate counts from the first arrival. Requests of an earlier term have ended with it.
  if (before?.asked.term === server.term) before.open += 1;
  else server.readRequests.set(key, { asked: ask(cluster, server), open: 1 });
};

export const sendReadResponse: MessageCheck<"ReadIndexResponse"> = (cluster, server, to, { term, requestId, readIndex }) => {
  const key = `${to}/${requestId}`;
  const request = server.readRequests.get(key);
  if (readIndex !== null) {
    const leadership = currentLeadershipOf(cluster, term, server);
    if (request?.asked.term !== term)
      refuse("readAnswer", `${server.id} responds to read ${requestId} of ${to} in term ${term} without a request`);
    checkConfirmed(leadership, request.asked, readIndex, `read ${requestId} of ${to}`);
    leadership.answers.set(key, [...(leadership.answers.get(key) ?? []), readIndex]);
  }
  if (request === undefined) return;
  request.open -= 1;
  if (request.open === 0) server.readRequests.delete(key);
};

export const receiveReadResponse: MessageCheck<"ReadIndexResponse"> = (cluster, server, from, { term, requestId, readIndex }) => {
  if (readIndex === null) return;
  const given = leadershipOf(cluster, term, from).answers.get(`${server.id}/${requestId}`);
  // Anything else is a late duplicate of a response that was already used.
  if (given?.includes(readIndex) !== true) return;
  const received = server.readResponses.get(requestId);
  if (received?.term === term) received.readIndexes.push(readIndex);
  else server.readResponses.set(requestId, { term, readIndexes: [readIndex] });
};
