/** Log replication (Raft section 5.3, Figure 2). */
import type { Index, MemberId } from "../../core/index.js";
import { updatePreVotes } from "./election.js";
import { addConfiguration, dropConfigurations } from "./membership.js";
import { addRange, covers } from "./ranges.js";
import { confirmRounds } from "./read.js";
import { ownLogOf } from "./repair.js";
import { refuse } from "./rules.js";
import {
  type Cluster,
  checkTerm,
  currentLeadershipOf,
  inboxOf,
  type Leadership,
  leadershipOf,
  type MessageCheck,
  ownLeadership,
  type Server,
  show,
  type TermState,
  termState,
} from "./state.js";
import type { MessageOf, TracedEvent } from "./trace.js";

// ---- State changes ----

export function entriesAppended(
  cluster: Cluster,
  server: Server,
  { first, last, term: eventTerm }: TracedEvent<"entriesAppended">,
): void {
  checkTerm(server, eventTerm, "appends");
  const { id, term, log } = server;
  const leadership = ownLeadership(cluster, server);
  const rule = leadership === null ? "appendWhatCame" : "leaderAppendOnly";
  if (first !== log.lastIndex + 1 || last < first)
    refuse(rule, `${id} appends ${first}..${last} to a log that ends at ${show(log.last)}`);
  if (leadership !== null) {
    for (let index = first; index <= last; index += 1)
      cluster.knownEntries.make(index, term, index === first ? log.lastTerm : term);
    leadership.log.append(last, term);
    log.append(last, term);
    return;
  }
  const source = sourceOf(cluster, server, first, last);
  if (source === null) refuse(rule, `${id} appends ${first}..${last} in term ${term}, which no leader of that term has sent it`);
  if (!source.log.agrees(log.lastIndex, log.lastTerm))
    refuse(rule, `${id} appends ${first}..${last} after ${show(log.last)}, which is not in the log of ${source.id}`);
  log.appendFrom(source.log, last);
  adoptConfigurations(cluster, server, first, last);
}

/** A recovering server may restore entries from any member, because they were once in its own log. */
export function entriesRestored(
  cluster: Cluster,
  server: Server,
  { first, last, term: eventTerm }: TracedEvent<"entriesRestored">,
): void {
  checkTerm(server, eventTerm, "restores");
  const { id, log } = server;
  const own = ownLogOf(server, last);
  if (own === null || first !== log.lastIndex + 1 || last < first)
    refuse("repairKeeps", `${id} restores ${first}..${last} after ${show(log.last)}, which was not in its earlier log`);
  log.appendFrom(own, last);
  adoptConfigurations(cluster, server, first, last);
}

function adoptConfigurations(cluster: Cluster, server: Server, first: Index, last: Index): void {
  const { log } = server;
  for (let index = first; index <= last; index += 1) {
    const configuration = cluster.knownEntries.find(index, log.termAt(index) ?? 0)?.configuration ?? null;
    if (configuration !== null) addConfiguration(cluster, server, { index, configuration });
  }
}

/** The leader of the server's term, if entries `first` to `last` have arrived from it. */
function sourceOf(cluster: Cluster, server: Server, first: Index, last: Index): Leadership | null {
  return covers(inboxOf(server, server.term).entries, first, last) ? termState(cluster, server.term).leadership : null;
}

export function logTruncated(cluster: Cluster, server: Server, { from, previousLast }: TracedEvent<"logTruncated">): void {
  const { id, term, log, commitIndex } = server;
  if (ownLeadership(cluster, server) !== null)
    refuse("leaderAppendOnly", `${id} is leader of term ${term} and truncates its log from ${from}`);
  if (from <= commitIndex) refuse("committedStays", `${id} truncates its log from ${from}, but has committed ${commitIndex}`);
  const own = log.termAt(from);
  if (previousLast !== log.lastIndex || own === null)
    refuse("truncateConflict", `${id} truncates ${from}..${previousLast} from a log that ends at ${show(log.last)}`);
  if (from <= cluster.committed.lastIndex && cluster.committed.agrees(from, own))
    refuse("committedStays", `${id} truncates its log from ${from}/${own}, which is committed`);
  const source = sourceOf(cluster, server, from, from);
  const leaderTerm = source?.log.termAt(from) ?? null;
  if (source === null || leaderTerm === null || leaderTerm === own || !source.log.agrees(from - 1, log.termAt(from - 1) ?? 0))
    refuse(
      "truncateConflict",
      `${id} truncates its log from ${from}/${own}, where its leader has sent ${leaderTerm ?? "nothing"}`,
    );
  log.truncate(from);
  dropConfigurations(server, from);
  updatePreVotes(server);
  server.durableIndex = Math.min(server.durableIndex, from - 1);
  server.submittedIndex = Math.min(server.submittedIndex, from - 1);
  for (const batch of server.batches) batch.covers = Math.min(batch.covers, from - 1);
}

// ---- AppendEntries and heartbeats ----

/** The message must agree with the log of its term's leader, when it is sent and when it arrives. */
function checkAppendEntries(cluster: Cluster, from: MemberId, message: MessageOf<"AppendEntries">): void {
  const { term, prevLogIndex, prevLogTerm, entries, leaderCommit } = message;
  const { log, commitIndex } = leadershipOf(cluster, term, from);
  if (!log.agrees(prevLogIndex, prevLogTerm))
    refuse("leadersLog", `${from} sends entries after ${prevLogIndex}/${prevLogTerm}, which is not in its log of term ${term}`);
  let index = prevLogIndex;
  for (const entry of entries) {
    index += 1;
    if (entry.index !== index || index > log.lastIndex || !log.agrees(index, entry.term))
      refuse("leadersLog", `${from} sends ${entry.index}/${entry.term}, which is not in its log of term ${term}`);
    cluster.knownEntries.see(entry);
  }
  if (leaderCommit > commitIndex)
    refuse("leaderCommit", `${from} reports that it has committed ${leaderCommit} in term ${term}; it has ${commitIndex}`);
}

export const sendAppendEntries: MessageCheck<"AppendEntries"> = (cluster, server, _to, message) => {
  currentLeadershipOf(cluster, message.term, server);
  checkAppendEntries(cluster, server.id, message);
};

export const receiveAppendEntries: MessageCheck<"AppendEntries"> = (cluster, server, from, message) => {
  checkAppendEntries(cluster, from, message);
  const { prevLogIndex, entries, leaderCommit } = message;
  const inbox = inboxOf(server, message.term);
  const last = prevLogIndex + entries.length;
  addRange(inbox.entries, prevLogIndex + 1, last);
  inbox.commit = Math.max(inbox.commit, Math.min(leaderCommit, last));
  const ends = inbox.requests.getOrInsert(prevLogIndex, []);
  if (!ends.includes(last)) ends.push(last);
};

export const sendHeartbeat: MessageCheck<"Heartbeat"> = (cluster, server, to, message) => {
  const leadership = currentLeadershipOf(cluster, message.term, server);
  const max = Math.min(leadership.commitIndex, leadership.acknowledged.get(to) ?? 0);
  if (message.leaderCommit > max)
    refuse(
      "leaderCommit",
      `${server.id} sends ${to} commit index ${message.leaderCommit}, but only ${max} is committed and acknowledged`,
    );
  leadership.round = Math.max(leadership.round, message.readRound);
};

export const receiveHeartbeat: MessageCheck<"Heartbeat"> = (cluster, server, from, message) => {
  const { round, commitIndex } = leadershipOf(cluster, message.term, from);
  if (message.readRound > round || message.leaderCommit > commitIndex)
    refuse("networkInvents", `${server.id} receives a heartbeat of round ${message.readRound} that ${from} never sent`);
  const inbox = inboxOf(server, message.term);
  inbox.commit = Math.max(inbox.commit, message.leaderCommit);
  inbox.round = Math.max(inbox.round, message.readRound);
};

/** Quiesce also says that the leader's whole log is committed. */
export const receiveQuiesce: MessageCheck<"Quiesce"> = (cluster, server, from, { term, lastLogIndex }) => {
  if (lastLogIndex > leadershipOf(cluster, term, from).commitIndex)
    refuse("networkInvents", `${server.id} receives a commit index of ${lastLogIndex} that ${from} never sent`);
  const inbox = inboxOf(server, term);
  inbox.commit = Math.max(inbox.commit, lastLogIndex);
};

// ---- Acknowledgements ----

export const sendAppendResponse: MessageCheck<"AppendEntriesResponse"> = (cluster, server, _to, message) => {
  const { term, success, prevLogIndex, matchIndex } = message;
  if (!success) return;
  const { id, log } = server;
  const state = termState(cluster, term);
  // Compacted entries are committed and durable, and the model no longer has the request that carried them.
  if (matchIndex > log.start.index) {
    if (server.inboxes.get(term)?.requests.get(prevLogIndex)?.includes(matchIndex) !== true)
      refuse(
        "ackWhatCame",
        `${id} acknowledges ${matchIndex} after ${prevLogIndex} in term ${term}, but did not receive these entries`,
      );
    if (!isLeaderEntryDurable(server, state, matchIndex))
      refuse(
        "ackIsDurable",
        `${id} acknowledges ${matchIndex} in term ${term}, but its log is durable only up to ${server.durableIndex}`,
      );
  }
  state.sentAcks.set(id, Math.max(state.sentAcks.get(id) ?? 0, matchIndex));
};

/**
 * In the current term, the entries must be durable now. In an earlier term, it is enough that they once were: a later leader may
 * have truncated them.
 */
function isLeaderEntryDurable(server: Server, { term, leadership }: TermState, index: Index): boolean {
  const entryTerm = leadership?.log.termAt(index) ?? null;
  if (entryTerm === null) return false;
  if (server.term > term) return (server.everDurable.get(entryTerm) ?? 0) >= index;
  return index <= server.durableIndex && server.log.termAt(index) === entryTerm;
}

export const sendHeartbeatResponse: MessageCheck<"HeartbeatResponse"> = (cluster, server, _to, message) => {
  const { term, readRound } = message;
  // Round 0 means none. It is also used to tell an old leader that its term is over.
  const received = server.inboxes.get(term)?.round ?? 0;
  if (readRound > received)
    refuse("readRound", `${server.id} responds to round ${readRound} of term ${term}, but has received round ${received}`);
  const { sentRounds } = termState(cluster, term);
  sentRounds.set(server.id, Math.max(sentRounds.get(server.id) ?? 0, readRound));
};

/** Followers stop their election timers after this message, so no work may be in flight. */
export const sendQuiesce: MessageCheck<"Quiesce"> = (cluster, server, _to, { term, lastLogIndex }) => {
  const { commitIndex } = currentLeadershipOf(cluster, term, server);
  if (lastLogIndex > commitIndex)
    refuse("leaderCommit", `${server.id} reports a commit index of ${lastLogIndex}, but its own is ${commitIndex}`);
};

export const receiveAppendResponse: MessageCheck<"AppendEntriesResponse"> = (cluster, server, from, message) => {
  if (message.success) receiveAck(cluster, server, from, message.term, message.matchIndex);
};

export function receiveAck(cluster: Cluster, server: Server, from: MemberId, term: number, matchIndex: Index): void {
  const { sentAcks, leadership } = termState(cluster, term);
  if (matchIndex > (sentAcks.get(from) ?? -1))
    refuse("networkInvents", `${server.id} receives an acknowledgement of ${matchIndex} in term ${term} that ${from} never sent`);
  if (leadership?.server !== server) return;
  leadership.acknowledged.set(from, Math.max(leadership.acknowledged.get(from) ?? 0, matchIndex));
}

export const receiveHeartbeatResponse: MessageCheck<"HeartbeatResponse"> = (cluster, server, from, message) => {
  const { sentRounds, leadership } = termState(cluster, message.term);
  if (message.readRound > (sentRounds.get(from) ?? 0))
    refuse("networkInvents", `${server.id} receives a response to round ${message.readRound} that ${from} never sent`);
  if (leadership?.server !== server) return;
  leadership.confirmed.set(from, Math.max(leadership.confirmed.get(from) ?? 0, message.readRound));
  confirmRounds(server, leadership);
};
