/** Log compaction and snapshot installation (Raft section 7, Figure 13). */
import type { Index, LogPosition } from "../../core/index.js";
import { updatePreVotes } from "./election.js";
import { addConfiguration, checkSnapshotConfiguration, configurationAt } from "./membership.js";
import { addRange, covers, createRanges } from "./ranges.js";
import { receiveAck } from "./replication.js";
import { refuse } from "./rules.js";
import {
  type Cluster,
  currentLeadershipOf,
  forgetOld,
  type IncomingSnapshot,
  leadershipOf,
  type MessageCheck,
  type Server,
  samePosition,
  show,
  termState,
} from "./state.js";
import type { SnapshotRecord, TracedEvent } from "./trace.js";

const endOf = (snapshot: { readonly lastIncludedIndex: Index; readonly lastIncludedTerm: number }): LogPosition => ({
  index: snapshot.lastIncludedIndex,
  term: snapshot.lastIncludedTerm,
});

/** Refuses a snapshot whose last entry is not committed. */
export function checkCommitted(cluster: Cluster, end: LogPosition, of: string): void {
  if (end.index > cluster.committed.lastIndex || !cluster.committed.agrees(end.index, end.term))
    refuse("snapshotCommitted", `${of}: ${show(end)} is not committed`);
}

/** A snapshot is durable. The server took it itself from what it had applied, or received it from a leader. */
export function snapshot(cluster: Cluster, server: Server, record: SnapshotRecord): void {
  const end = endOf(record);
  checkCommitted(cluster, end, server.id);
  if (record.received) {
    const wasFullyReceived = server.incomingSnapshots
      .values()
      .some((incoming) => samePosition(incoming.end, end) && isComplete(incoming));
    if (!wasFullyReceived) refuse("snapshotFromLeader", `${server.id} has snapshot ${show(end)}, but never received all of it`);
    for (const [key, incoming] of server.incomingSnapshots)
      if (incoming.end.index <= end.index) server.incomingSnapshots.delete(key);
    server.completeSnapshot = end;
  } else if (end.index > server.lastApplied)
    refuse("snapshotCommitted", `${server.id} takes a snapshot at ${end.index}, but has applied ${server.lastApplied}`);
  if (end.index <= server.snapshot.index) return;
  checkSnapshotConfiguration(configurationAt(cluster.configurations, end.index), record, server.id);
  server.snapshot = end;
}

/** The received snapshot replaces the log up to its end, or the whole log. */
export function snapshotInstalled(cluster: Cluster, server: Server, event: TracedEvent<"snapshotInstalled">): void {
  const { id, log, commitIndex } = server;
  const end = endOf(event);
  if (server.completeSnapshot === null || !samePosition(server.completeSnapshot, end) || end.index <= commitIndex)
    refuse(
      "snapshotFromLeader",
      `${id}, which has committed ${commitIndex}, installs ${show(end)}; what was sent is ${server.completeSnapshot === null ? "nothing" : show(server.completeSnapshot)}`,
    );
  const agrees = log.termAt(end.index) === end.term;
  if (event.keptSuffix !== agrees)
    refuse(
      "snapshotSuffix",
      `${id} ${event.keptSuffix ? "keeps" : "drops"} the log after ${show(end)}, where its own has term ${log.termAt(end.index)}`,
    );
  server.completeSnapshot = null;
  const suffix = agrees ? server.configurations.filter((at) => at.index > end.index) : [];
  server.configurations = [];
  for (const at of [configurationAt(cluster.configurations, end.index), ...suffix])
    if (at !== null) addConfiguration(cluster, server, at);
  if (agrees) log.compact(end.index);
  else {
    log.restart(end);
    for (const batch of server.batches) batch.covers = Math.min(batch.covers, end.index);
  }
  server.durableIndex = agrees ? Math.max(server.durableIndex, end.index) : end.index;
  server.submittedIndex = agrees ? Math.max(server.submittedIndex, end.index) : end.index;
  server.commitIndex = end.index;
  server.lastApplied = Math.max(server.lastApplied, end.index);
  server.mustWriteLogStart = true;
  updatePreVotes(server);
  forgetOld(cluster);
}

export function logCompacted(cluster: Cluster, server: Server, { purgedIndex }: TracedEvent<"logCompacted">): void {
  const { id, log, snapshot: newest } = server;
  if (purgedIndex > newest.index || purgedIndex < log.start.index)
    refuse(
      "compactBelow",
      `${id} compacts its log from ${log.start.index} up to ${purgedIndex}; its snapshot ends at ${newest.index}`,
    );
  log.compact(purgedIndex);
  while ((server.configurations[1]?.index ?? Number.MAX_SAFE_INTEGER) <= purgedIndex) server.configurations.shift();
  for (const [term, index] of server.everDurable) if (index <= purgedIndex) server.everDurable.delete(term);
  for (const { requests } of server.inboxes.values())
    for (const [previous, ends] of requests) if (Math.max(...ends) <= purgedIndex) requests.delete(previous);
  forgetOld(cluster);
}

// ---- Messages ----

export const sendInstallSnapshot: MessageCheck<"InstallSnapshot"> = (cluster, server, _to, message) => {
  currentLeadershipOf(cluster, message.term, server);
  checkCommitted(cluster, endOf(message), `${server.id} sends a snapshot`);
};

export const receiveInstallSnapshot: MessageCheck<"InstallSnapshot"> = (cluster, server, from, message) => {
  leadershipOf(cluster, message.term, from);
  checkCommitted(cluster, endOf(message), `${from} has sent a snapshot`);
  const { term, content, offset, length, done } = message;
  // Chunks from two leaders may be combined only if both leaders have identical snapshots.
  const contentId = content === null ? `of ${from} in ${term}` : `${content.length} ${content.hash}`;
  const key = `${show(endOf(message))} ${contentId}`;
  const incoming: IncomingSnapshot = server.incomingSnapshots.get(key) ?? {
    end: endOf(message),
    bytes: createRanges(),
    length: null,
  };
  server.incomingSnapshots.set(key, incoming);
  addRange(incoming.bytes, offset + 1, offset + length);
  if (done) incoming.length = offset + length;
};

function isComplete({ bytes, length }: IncomingSnapshot): boolean {
  return length !== null && covers(bytes, 1, length);
}

export const sendSnapshotResponse: MessageCheck<"InstallSnapshotResponse"> = (cluster, server, _to, message) => {
  if (message.status !== "installed") return;
  const { id, log, durableIndex, commitIndex } = server;
  const end = endOf(message);
  checkCommitted(cluster, end, `${id} acknowledges a snapshot`);
  const inLog = end.index <= Math.min(durableIndex, commitIndex) && log.agrees(end.index, end.term);
  if (end.index > server.snapshot.index && !inLog)
    refuse(
      "snapshotAck",
      `${id} acknowledges snapshot ${show(end)}; it has ${show(server.snapshot)}, but its log is durable only up to ${durableIndex}`,
    );
  const { sentAcks } = termState(cluster, message.term);
  sentAcks.set(id, Math.max(sentAcks.get(id) ?? 0, end.index));
};

export const receiveSnapshotResponse: MessageCheck<"InstallSnapshotResponse"> = (cluster, server, from, message) => {
  if (message.status === "installed") receiveAck(cluster, server, from, message.term, message.lastIncludedIndex);
};
