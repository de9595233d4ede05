/**
 * The reference model states what Raft is, in one place and separate from the core. It was written from the paper ("In Search of
 * an Understandable Consensus Algorithm", extended version) and Ongaro's dissertation. It reads what the nodes of a cluster did,
 * step by step (trace.ts), and accepts or refuses each step.
 *
 * **Raft, as this folder states it.** Some servers keep copies of one log. Each entry is identified by its index and by the term
 * of the leader that created it. Index and term identify the entry and everything before it.
 *
 * - *Time is divided into terms* (election.ts). A server's term only grows. In each term a server casts at most one vote, to a
 *   candidate whose log is at least as up to date as its own, and never forgets it. The candidate with the votes of a quorum is
 *   the only leader of that term.
 * - *The leader owns the log* (replication.ts). It only appends. The others append its entries if the entry before agrees, and
 *   truncate what differs. What they acknowledge is durable, and equals the leader's log.
 * - *What a quorum holds is committed* (commit.ts). The leader counts acknowledgements for entries of its own term, and
 *   everything before them is committed with them. Because of the voting rule, every later leader has all committed entries. So
 *   no committed entry is ever lost, and all state machines apply the same commands in the same order.
 * - *Nothing durable is forgotten* (durability.ts). A server may stop at any moment, and comes back with everything that its disk
 *   had reported as durable.
 * - *The members are in the log too* (membership.ts, quorum.ts). The newest configuration is in force as soon as it is appended.
 * - *A disk may lose data* (repair.ts). Then its server takes no part in elections until it has recovered everything that it may
 *   have helped to commit.
 * - *A snapshot stands for the committed log before it* (snapshot.ts), and is sent to servers that are far behind.
 * - *Reads need no entry* (read.ts). A leader that hears from a quorum after a read was requested was still the leader at that
 *   time.
 *
 * rules.ts has every rule in one sentence, with the section it comes from. state.ts has the state: Figure 2 for each server, and
 * what happened in each term. From the trace, the model takes only the contents of messages and batches, and the node's report of
 * what it did. Whether the node *could* do that is worked out here: who has which votes, what a quorum holds, which configuration
 * is in force.
 *
 * The model does not see time. So it knows nothing of timeouts, leases and liveness. The events of one turn of a node come out
 * together, so the model may assume that a message was received slightly before the node read it.
 */
import { apply, commitAdvanced } from "./commit.js";
import { entriesDurable, persist, persisted, start, startFromBackup, stop } from "./durability.js";
import { roleChanged, termChanged, voteCast } from "./election.js";
import { configurationChanged } from "./membership.js";
import { receive, send } from "./messages.js";
import { read, readConfirmed } from "./read.js";
import { recovered } from "./repair.js";
import { entriesAppended, entriesRestored, logTruncated } from "./replication.js";
import { RuleViolation, refuse } from "./rules.js";
import { logCompacted, snapshot, snapshotInstalled } from "./snapshot.js";
import { type Cluster, createCluster, type Server, termState } from "./state.js";
import type { EventRecord, StartRecord, TraceRecord } from "./trace.js";

/** A small Raft model, written from the paper, that follows a trace and reports the first step that Raft does not allow. */
export class Reference {
  readonly #cluster = createCluster();
  #accepted = 0;
  #refusal: string | null = null;

  /** How many records were accepted. */
  get accepted(): number {
    return this.#accepted;
  }

  /**
   * How many entries and terms the model retains. It forgets entries that every server has compacted, and terms that every server
   * has left.
   */
  get remembered(): { readonly entries: number; readonly terms: number } {
    return { entries: this.#cluster.knownEntries.size, terms: this.#cluster.terms.size };
  }

  /**
   * Returns null if Raft allows the step. Otherwise returns the reason, with the rule and its source. After a refusal, every call
   * returns that refusal.
   */
  accept(record: TraceRecord): string | null {
    return this.#check(checkRecord, record);
  }

  /** @internal Like `accept`, for the first start of a node that has the log of a backup. */
  acceptRestored(record: StartRecord): string | null {
    return this.#check(startFromBackup, record);
  }

  #check<Step extends TraceRecord>(check: (cluster: Cluster, record: Step) => void, record: Step): string | null {
    if (this.#refusal !== null) return this.#refusal;
    try {
      check(this.#cluster, record);
      this.#accepted += 1;
    } catch (error) {
      if (!(error instanceof RuleViolation)) throw error;
      this.#refusal = error.message;
    }
    return this.#refusal;
  }
}

function checkRecord(cluster: Cluster, record: TraceRecord): void {
  if (record.type === "start") return start(cluster, record);
  if (record.type === "stop") return stop(cluster, record);
  const server = cluster.servers.get(record.node);
  if (server?.up !== true) refuse("onlyWhileRunning", `${record.node} has a ${record.type} record, but is not running`);
  switch (record.type) {
    case "send":
      checkEndOfTurn(cluster, server);
      return send(cluster, server, record.to, record.message);
    case "receive":
      checkEndOfTurn(cluster, server);
      return receive(cluster, server, record.from, record.message);
    case "persist":
      checkEndOfTurn(cluster, server);
      return persist(cluster, server, record);
    case "persisted":
      checkEndOfTurn(cluster, server);
      return persisted(cluster, server, record.ticket);
    case "snapshot":
      checkEndOfTurn(cluster, server);
      return snapshot(cluster, server, record);
    case "read":
      checkEndOfTurn(cluster, server);
      return read(cluster, server, record.id);
    case "apply":
      checkEndOfTurn(cluster, server);
      return apply(cluster, server, record.entry);
    default:
      return checkEvent(cluster, server, record);
  }
}

function checkEvent(cluster: Cluster, server: Server, event: EventRecord): void {
  switch (event.type) {
    case "termChanged":
      return termChanged(cluster, server, event);
    case "roleChanged":
      return roleChanged(cluster, server, event);
    case "voteCast":
      return voteCast(cluster, server, event);
    case "entriesAppended":
      return entriesAppended(cluster, server, event);
    case "entriesRestored":
      return entriesRestored(cluster, server, event);
    case "logTruncated":
      return logTruncated(cluster, server, event);
    case "entriesDurable":
      return entriesDurable(server, event);
    case "commitAdvanced":
      return commitAdvanced(cluster, server, event);
    case "configurationChanged":
      return configurationChanged(cluster, server, event);
    case "readConfirmed":
      return readConfirmed(cluster, server, event);
    case "snapshotInstalled":
      return snapshotInstalled(cluster, server, event);
    case "logCompacted":
      return logCompacted(cluster, server, event);
    case "recovered":
      return recovered(cluster, server, event);
    case "invariantViolated":
      return refuse("ownAlarm", `${server.id}: ${event.invariant}: ${event.detail}`);
  }
}

/** Checks, at the end of a turn's events, that every action that they require has been taken. */
function checkEndOfTurn(cluster: Cluster, server: Server): void {
  const { id, term, role, configurations } = server;
  const newest = configurations.at(-1)?.index ?? 0;
  if (server.reportedConfigurationIndex !== newest)
    refuse(
      "configurationInLog",
      `${id} has configuration ${newest} in its log, but reports ${server.reportedConfigurationIndex}`,
    );
  if (!server.termIsNew) return;
  server.termIsNew = false;
  server.turnTerm = term;
  if (server.mustCampaign) refuse("termHasReason", `${id} raises its term to ${term}, but does not campaign`);
  const state = termState(cluster, term);
  if ((role === "leader" && state.leadership?.server !== server) || (role === "candidate" && !state.campaigns.has(id)))
    refuse("higherTermDeposes", `${id} enters term ${term} and is still ${role}`);
}
