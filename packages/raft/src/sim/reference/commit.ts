/** Commitment, and what state machines apply (Raft sections 5.3, 5.4, Figures 2 and 3). */
import type { Index } from "../../core/index.js";
import { isQuorum } from "./quorum.js";
import { refuse } from "./rules.js";
import { type Cluster, checkTerm, configurationOf, type Leadership, ownLeadership, type Server, termState } from "./state.js";
import type { TracedEvent, TraceEntry } from "./trace.js";

export function commitAdvanced(cluster: Cluster, server: Server, { commitIndex, term }: TracedEvent<"commitAdvanced">): void {
  checkTerm(server, term, "commits");
  const { id, log } = server;
  if (commitIndex < server.commitIndex || commitIndex > log.lastIndex)
    refuse(
      "commitRises",
      `${id} moves its commitIndex from ${server.commitIndex} to ${commitIndex}; its log ends at ${log.lastIndex}`,
    );
  const leadership = ownLeadership(cluster, server);
  // Entries up to an installed snapshot are already committed.
  if (commitIndex > server.snapshot.index) {
    if (leadership !== null) commitAsLeader(cluster, server, leadership, commitIndex);
    else commitAsFollower(cluster, server, commitIndex);
  }
  server.commitIndex = commitIndex;
  if (leadership !== null) leadership.commitIndex = Math.max(leadership.commitIndex, commitIndex);
}

function commitAsLeader(cluster: Cluster, server: Server, leadership: Leadership, index: Index): void {
  const { id, term, log } = server;
  if (log.termAt(index) !== term)
    refuse("commitOwnTerm", `${id} is leader of term ${term} and commits ${index}/${log.termAt(index)}`);
  const { acknowledged } = leadership;
  const hasEntry = (voter: string): boolean => (voter === id ? server.durableIndex : (acknowledged.get(voter) ?? 0)) >= index;
  if (!isQuorum(configurationOf(server), hasEntry))
    refuse(
      "commitQuorum",
      `${id} commits ${index}, acknowledged by ${JSON.stringify([...acknowledged])}, durable here up to ${server.durableIndex}`,
    );
  // An old leader may commit late. Leaders elected since must still have the entry.
  for (const later of cluster.lastTermWithLeader > term ? cluster.terms.values() : [])
    if (later.term > term && later.leadership !== null && !later.leadership.log.agrees(index, term))
      refuse(
        "leaderCompleteness",
        `${id} commits ${index}/${term}, which ${later.leadership.id}, leader of term ${later.term}, does not have`,
      );
  noteCommitted(cluster, server, index);
}

/** Adds the leader's log up to `index` to the committed log. Both must agree where they overlap. */
function noteCommitted(cluster: Cluster, server: Server, index: Index): void {
  const { committed } = cluster;
  const { log } = server;
  const common = Math.min(index, committed.lastIndex);
  const known = committed.termAt(common);
  if (known !== null && !log.agrees(common, known))
    refuse("stateMachineSafety", `${server.id} commits ${common}/${log.termAt(common)}, where ${common}/${known} is committed`);
  if (index <= committed.lastIndex) return;
  for (const at of server.configurations)
    if (at.index > committed.lastIndex && at.index <= index) cluster.configurations.push(at);
  committed.appendFrom(log, index);
}

function commitAsFollower(cluster: Cluster, server: Server, index: Index): void {
  const { id, term, log } = server;
  const { leadership } = termState(cluster, term);
  const allowed = server.inboxes.get(term)?.commit ?? 0;
  if (index > allowed)
    refuse("commitAsTold", `${id} commits ${index} in term ${term}, but its leader allowed at most ${allowed}`);
  const own = log.termAt(index);
  if (own === null || leadership === null || !leadership.log.agrees(index, own))
    refuse("commitAsTold", `${id} commits ${index}/${own}, which is not what the leader of term ${term} has there`);
  if (index > cluster.committed.lastIndex || !cluster.committed.agrees(index, own))
    refuse(
      "stateMachineSafety",
      `${id} commits ${index}/${own}; ${cluster.committed.termAt(index) ?? "nothing"} is committed there`,
    );
}

export function apply(cluster: Cluster, server: Server, entry: TraceEntry): void {
  const { id } = server;
  const { index, term } = entry;
  if (index > server.commitIndex) refuse("applyCommitted", `${id} applies ${index}, but has committed ${server.commitIndex}`);
  if (index <= server.lastApplied) refuse("applyInOrder", `${id} applies ${index} after ${server.lastApplied}`);
  if (!cluster.committed.agrees(index, term) || !server.log.agrees(index, term))
    refuse("stateMachineSafety", `${id} applies ${index}/${term}; ${cluster.committed.termAt(index)} is committed there`);
  for (let between = server.lastApplied + 1; between < index; between += 1) skipEntry(cluster, server, between);
  cluster.knownEntries.see(entry);
  server.lastApplied = index;
}

/** A state machine may skip no-ops and configurations, but no command. */
function skipEntry(cluster: Cluster, server: Server, index: Index): void {
  const term = cluster.committed.termAt(index);
  const entryState = term === null ? null : cluster.knownEntries.find(index, term);
  if (entryState === null) return;
  if (entryState.type === "command") refuse("applyInOrder", `${server.id} skips the command at ${index}`);
  entryState.type ??= "skipped";
}
