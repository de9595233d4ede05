/**
 * Durability rules: what a server must have written before it sends a message, and what must survive a restart (Raft Figure 2).
 */
import type { LogPosition } from "../../core/index.js";
import { addConfiguration, checkSnapshotConfiguration, configurationAt } from "./membership.js";
import { sameConfiguration } from "./quorum.js";
import { beginRepair } from "./repair.js";
import { refuse } from "./rules.js";
import { checkCommitted } from "./snapshot.js";
import { type Cluster, createServer, type Server, serverOf, show, termState } from "./state.js";
import { TermLog } from "./term-log.js";
import { checkTombstone, hasDeletedLog } from "./tombstone.js";
import type { PersistRecord, StartRecord, StopRecord, TracedEvent, TraceEntry } from "./trace.js";

// ---- Batches ----

/** A batch is submitted to the disk. It must hold the server's persistent state, except for what earlier batches hold. */
export function persist(cluster: Cluster, server: Server, record: PersistRecord): void {
  const { id, log } = server;
  const { ticket, currentTerm, votedFor, commitIndex, logStart, entries } = record;
  if (ticket <= server.lastTicket) refuse("batchIsState", `${id} writes batch ${ticket} after ${server.lastTicket}`);
  if (currentTerm !== server.term || votedFor !== server.votedFor || commitIndex > server.commitIndex)
    refuse(
      "batchIsState",
      `${id} writes term ${currentTerm}, vote ${votedFor}, commit ${commitIndex}; it is in ${server.term}, has voted for ${server.votedFor}, has committed ${server.commitIndex}`,
    );
  const recovering = record.recovering === true;
  if (recovering !== (server.repair !== null))
    refuse("batchIsState", `${id} writes that it is ${recovering ? "recovering" : "repaired"}, but is not`);
  if (logStart === null ? server.mustWriteLogStart : logStart.index > log.start.index)
    refuse(
      "batchIsState",
      `${id} writes that its log begins after ${logStart?.index ?? "the same position"}; it begins after ${show(log.start)}`,
    );
  const first = entries[0]?.index ?? log.lastIndex + 1;
  const last = first + entries.length - 1;
  // A log reset without `keepSuffix` discards everything written before.
  const kept = logStart?.keepSuffix === false ? Math.min(server.submittedIndex, logStart.index) : server.submittedIndex;
  if (first > kept + 1 || last !== log.lastIndex)
    refuse(
      "batchIsState",
      `${id} writes entries ${first}..${last}; its log ends at ${log.lastIndex}, and up to ${kept} is written`,
    );
  const ends: LogPosition[] = [];
  for (const [offset, entry] of entries.entries()) {
    if (entry.index !== first + offset || log.termAt(entry.index) !== entry.term)
      refuse("batchIsState", `${id} writes entry ${show(entry)}, where its log has term ${log.termAt(first + offset)}`);
    cluster.knownEntries.see(entry);
    checkStamp(cluster, server, entry);
    // A rewritten log may start before the snapshot, but configurations are known only from the snapshot on.
    const isKnown =
      entry.index <= (server.configurations[0]?.index ?? 0) || server.configurations.some((at) => at.index === entry.index);
    if (entry.type === "configuration" && !isKnown)
      refuse("configurationInLog", `${id} has configuration ${entry.index} in its log, but does not report it`);
    if (ends.at(-1)?.term === entry.term) ends.pop();
    ends.push({ index: entry.index, term: entry.term });
  }
  server.lastTicket = ticket;
  server.submittedIndex = log.lastIndex;
  server.mustWriteLogStart = false;
  server.batches.push({ ticket, term: currentTerm, votedFor, recovering, covers: log.lastIndex, ends });
}

/**
 * Within a term, the stamps in a leader's own entries never decrease. Old entries that are rewritten to free segments were
 * checked earlier.
 */
function checkStamp(cluster: Cluster, server: Server, { index, term, stamp }: TraceEntry): void {
  const { leadership } = termState(cluster, term);
  if (stamp === undefined || leadership?.server !== server || index <= leadership.stampedIndex) return;
  if (stamp < leadership.stamp)
    refuse("clusterTime", `${server.id} stamps entry ${index} with ${stamp}, after one with ${leadership.stamp}`);
  leadership.stamp = stamp;
  leadership.stampedIndex = index;
}

export function persisted(cluster: Cluster, server: Server, ticket: number): void {
  if (ticket > server.lastTicket)
    refuse("durableInOrder", `${server.id} treats batch ${ticket} as durable, but has written at most ${server.lastTicket}`);
  while ((server.batches[0]?.ticket ?? ticket + 1) <= ticket) {
    const batch = server.batches.shift();
    if (batch === undefined) break;
    server.durableIndex = Math.max(server.durableIndex, batch.covers);
    server.diskRecovering = batch.recovering;
    if (!batch.recovering) server.repaired = null;
    noteDurable(cluster, server, batch.term, batch.votedFor, batch.ends);
  }
}

function noteDurable(cluster: Cluster, server: Server, term: number, votedFor: string | null, ends: Iterable<LogPosition>): void {
  server.diskTerm = term;
  server.diskVote = votedFor;
  if (votedFor !== null) termState(cluster, term).durableVotes.set(server.id, votedFor);
  for (const end of ends) server.everDurable.set(end.term, Math.max(server.everDurable.get(end.term) ?? 0, end.index));
}

/** What the node itself reports as durable. */
export function entriesDurable(server: Server, { durableIndex }: TracedEvent<"entriesDurable">): void {
  if (durableIndex > server.durableIndex)
    refuse(
      "durableInOrder",
      `${server.id} treats its log as durable up to ${durableIndex}, but it is durable only up to ${server.durableIndex}`,
    );
}

// ---- Start and stop ----

export function stop(cluster: Cluster, record: StopRecord): void {
  const server = cluster.servers.get(record.node);
  if (server?.up === true) server.up = false;
  else if (server?.hasStarted !== true || record.forGood !== true)
    refuse("onlyWhileRunning", `${record.node} stops, but is not running`);
  if (record.forGood !== true) return;
  cluster.servers.delete(record.node);
  cluster.wiped.add(record.node);
}

export function start(cluster: Cluster, record: StartRecord): void {
  if (cluster.wiped.has(record.node)) refuse("onlyWhileRunning", `${record.node} starts although its disk was lost permanently`);
  const server = serverOf(cluster, record.node);
  if (server.up) refuse("onlyWhileRunning", `${record.node} starts, but is already running`);
  const log = logOf(cluster, record);
  checkTombstone(cluster, server, record);
  if (server.hasStarted) {
    checkHardState(cluster, server, record);
    checkLog(cluster, server, record, log);
    const hasReportedRecovered = server.batches.some(({ recovering }) => !recovering);
    if (server.diskRecovering && !hasReportedRecovered && record.recovering !== true && !hasDeletedLog(server, record))
      refuse("restartKeeps", `${record.node} restarts without a repair, but its log was not repaired`);
  } else checkFresh(cluster, record);
  restoreServer(cluster, record, log, server);
}

/** A cluster that is restored from a backup begins with a committed log, which none of its leaders created. */
export function startFromBackup(cluster: Cluster, record: StartRecord): void {
  if (cluster.configurations.length === 0) adoptHistory(cluster, record);
  restoreServer(cluster, record, logOf(cluster, record), serverOf(cluster, record.node));
}

function adoptHistory(cluster: Cluster, record: StartRecord): void {
  const { committed, knownEntries } = cluster;
  cluster.configurations.push({ index: record.snapshot.configurationIndex, configuration: record.snapshot.configuration });
  committed.restart(record.logStart);
  knownEntries.forget(record.logStart.index);
  for (const { index, term } of record.entries) {
    knownEntries.make(index, term, committed.lastTerm);
    committed.append(index, term);
  }
  cluster.oldestCommit = committed.lastIndex;
}

function logOf(cluster: Cluster, { node, logStart, entries, snapshot }: StartRecord): TermLog {
  if (logStart.index === 0 && logStart.term !== 0) refuse("logMatching", `the log of ${node} begins after ${show(logStart)}`);
  const log = new TermLog(logStart);
  for (const entry of entries) {
    if (entry.index !== log.lastIndex + 1) refuse("restartKeeps", `the log of ${node} has ${entry.index} after ${log.lastIndex}`);
    const entryState = cluster.knownEntries.see(entry);
    if (entryState !== null && entryState.previousTerm !== log.lastTerm)
      refuse(
        "logMatching",
        `the log of ${node} has ${show(entry)} after ${show(log.last)}, but that entry was created after one of term ${entryState.previousTerm}`,
      );
    log.append(entry.index, entry.term);
  }
  const { lastIncludedIndex, lastIncludedTerm } = snapshot;
  if (log.termAt(lastIncludedIndex) !== lastIncludedTerm)
    refuse("snapshotCommitted", `${node} starts with snapshot ${lastIncludedIndex}/${lastIncludedTerm}, which is not in its log`);
  return log;
}

function checkFresh(cluster: Cluster, record: StartRecord): void {
  const { node, currentTerm, votedFor, commitIndex, snapshot, entries, logStart } = record;
  const { configuration, configurationIndex, lastIncludedIndex } = snapshot;
  const [bootstrap] = cluster.configurations;
  const numbers = [currentTerm, commitIndex, lastIncludedIndex, configurationIndex, entries.length, logStart.index];
  if (votedFor !== null || numbers.some((number) => number !== 0))
    refuse("freshStart", `${node} starts for the first time and already has state`);
  if (configuration.voters.length === 0) return;
  if (bootstrap === undefined) cluster.configurations.push({ index: 0, configuration });
  else if (bootstrap.index === 0 && !sameConfiguration(bootstrap.configuration, configuration))
    refuse("freshStart", `${node} starts with an initial configuration that differs from the others'`);
}

/** The restored term must have been durable or submitted to the disk, and the restored vote must be the one cast in that term. */
function checkHardState(cluster: Cluster, server: Server, record: StartRecord): void {
  const { id, diskTerm, term, snapshot } = server;
  const { currentTerm, votedFor, commitIndex } = record;
  if (currentTerm < diskTerm) refuse("restartKeeps", `${id} restarts in term ${currentTerm}, but ${diskTerm} was durable`);
  if (currentTerm > term) refuse("restartInventsNothing", `${id} restarts in term ${currentTerm}, but was only in ${term}`);
  const state = termState(cluster, currentTerm);
  const durable = state.durableVotes.get(id);
  if (durable !== undefined && votedFor !== durable)
    refuse(
      "restartKeeps",
      `${id} restarts with a vote for ${votedFor ?? "nobody"} in term ${currentTerm}, but its vote for ${durable} was durable`,
    );
  if (votedFor !== null && votedFor !== state.votes.get(id))
    refuse("restartInventsNothing", `${id} restarts with a vote for ${votedFor} in term ${currentTerm}, which it has not cast`);
  const max = Math.max(server.commitIndex, snapshot.index, record.snapshot.lastIncludedIndex);
  if (commitIndex > max) refuse("restartInventsNothing", `${id} restarts with commit ${commitIndex}, but had committed ${max}`);
}

/** Durable entries must survive, unless a snapshot covers them. A snapshot that conflicts with the log discards the whole log. */
function checkLog(cluster: Cluster, server: Server, record: StartRecord, log: TermLog): void {
  const { snapshot, logStart, recovering } = record;
  const end = { index: snapshot.lastIncludedIndex, term: snapshot.lastIncludedTerm };
  checkCommitted(cluster, logStart, `${server.id} starts with a log after ${show(logStart)}`);
  checkCommitted(cluster, end, `${server.id} starts with a snapshot`);
  if (end.index > 0) checkSnapshotConfiguration(configurationAt(cluster.configurations, end.index), snapshot, server.id);
  const { durableIndex } = server;
  // The server knows that its disk has lost something.
  if (durableIndex <= end.index || recovering === true || hasDeletedLog(server, record)) return;
  if (end.index >= server.log.start.index && server.log.termAt(end.index) !== end.term) return;
  const durableTerm = server.log.termAt(durableIndex);
  if (durableTerm !== null && log.termAt(durableIndex) !== durableTerm)
    refuse(
      "restartKeeps",
      `${server.id} restarts with a log that ends at ${show(log.last)}, but ${durableIndex}/${durableTerm} was durable`,
    );
}

function restoreServer(cluster: Cluster, record: StartRecord, log: TermLog, before: Server): void {
  const { currentTerm, votedFor, snapshot, entries } = record;
  // Votes and campaigns that existed only in memory never happened.
  for (const state of cluster.terms.values()) {
    if (state.term < currentTerm || (state.term === currentTerm && votedFor !== null)) continue;
    state.votes.delete(record.node);
    state.campaigns.delete(record.node);
  }
  const at: LogPosition = { index: snapshot.lastIncludedIndex, term: snapshot.lastIncludedTerm };
  const server: Server = {
    ...createServer(record.node),
    hasStarted: true,
    up: true,
    term: currentTerm,
    turnTerm: currentTerm,
    votedFor,
    log,
    // The stored commit index was true when it was written. It counts as far as the log reaches.
    commitIndex: Math.max(at.index, Math.min(record.commitIndex, log.lastIndex)),
    lastApplied: at.index,
    configurations: [],
    snapshot: at,
    durableIndex: log.lastIndex,
    submittedIndex: log.lastIndex,
    repair: record.recovering === true ? beginRepair(before, currentTerm) : null,
    diskRecovering: record.recovering === true,
    tombstone: record.tombstone ?? null,
  };
  cluster.servers.set(record.node, server);
  addConfiguration(cluster, server, { index: snapshot.configurationIndex, configuration: snapshot.configuration });
  for (const { index, configuration } of entries)
    if (configuration !== undefined && index > at.index) addConfiguration(cluster, server, { index, configuration });
  server.reportedConfigurationIndex = server.configurations.at(-1)?.index ?? 0;
  noteDurable(cluster, server, currentTerm, votedFor, log.ends());
}
