/**
 * The state of the reference model: Figure 2 of the paper for every server, and what has happened in each term.
 *
 * A message is checked against what its sender was in the *term of the message*, because it may be sent, and arrive, when the
 * sender is in a later term. So votes, leaders' logs, acknowledgements and heartbeat rounds are kept by term (`TermState`). What
 * a server may do because of messages it has received is kept by server and term (`Inbox`), until the server restarts.
 */
import type { Index, LogPosition, MemberId, Role, Term } from "../../core/index.js";
import { KnownEntries } from "./known-entries.js";
import { createRanges, type Ranges } from "./ranges.js";
import type { Repair } from "./repair.js";
import { refuse } from "./rules.js";
import { TermLog } from "./term-log.js";
import type { MessageOf, TraceConfiguration, TraceMessage } from "./trace.js";

export interface ConfigurationAt {
  /** The index of the configuration's entry, or 0 for the initial configuration. */
  readonly index: Index;
  readonly configuration: TraceConfiguration;
}

/** What a server has received in one term since it started. */
export interface Inbox {
  /** Candidates that asked for a vote, with the last entry of their logs. */
  readonly candidates: Map<MemberId, LogPosition>;
  /** Pre-candidates, each with its last entry and whether its log was ever up to date. */
  readonly preCandidates: Map<MemberId, { readonly last: LogPosition; wasUpToDate: boolean }>;
  /** The servers that granted it a vote, and those that granted a pre-vote. */
  readonly votes: Set<MemberId>;
  readonly preVotes: Set<MemberId>;
  /** The indexes of the leader's entries that have arrived. */
  readonly entries: Ranges;
  /** For each prevLogIndex, the last entry index of every request that had it. */
  readonly requests: Map<Index, Index[]>;
  /** The highest commit index that a message allowed. */
  commit: Index;
  /** The newest heartbeat round that it has received, or 0. */
  round: number;
  /** Whether the leader has told this server to campaign. */
  receivedTimeoutNow: boolean;
}

/** The leader of a term, as other servers see it. Its messages from that term remain valid in later terms. */
export interface Leadership {
  readonly id: MemberId;
  /** The server as it was when it was elected. After a restart it no longer leads. */
  readonly server: Server;
  /** The index of the first entry of its own term. */
  readonly first: Index;
  /** Its log at the election, and what it has appended since. */
  readonly log: TermLog;
  commitIndex: Index;
  /** The newest stamp in its own session entries, and the index of that entry. */
  stamp: number;
  stampedIndex: Index;
  /** How far each follower has acknowledged, according to the responses that it received. */
  readonly acknowledged: Map<MemberId, Index>;
  /** The newest heartbeat round that was sent, the newest that each follower has confirmed, and the newest that a quorum has. */
  round: number;
  readonly confirmed: Map<MemberId, number>;
  confirmedRound: number;
  /** Its unused responses to followers' reads, by requester/requestId. A duplicated request has two. */
  readonly sentReadIndexes: Map<string, Index[]>;
  /** The members to which it has sent TimeoutNow. */
  readonly timeoutNowTargets: Set<MemberId>;
}

/** The state when a read was requested. */
export interface ReadArrival {
  readonly term: Term;
  /** The newest heartbeat round that the server had sent as leader, or 0. */
  readonly round: number;
  /** The highest index that was committed anywhere. */
  readonly committed: Index;
}

export interface TermState {
  readonly term: Term;
  /** The votes cast in this term, followed by the subsets that are durable and that have been sent. */
  readonly votes: Map<MemberId, MemberId>;
  readonly durableVotes: Map<MemberId, MemberId>;
  readonly sentVotes: Set<MemberId>;
  /** Candidates, with the last entry of their logs, and those that have asked for votes. */
  readonly campaigns: Map<MemberId, LogPosition>;
  readonly sentVoteRequests: Set<MemberId>;
  /** The candidates that received TimeoutNow from the leader of the previous term. */
  readonly transferCandidates: Set<MemberId>;
  /** This term's pre-candidates with their last entries, and the pre-votes granted for this term as voter>candidate. */
  readonly preCampaigns: Map<MemberId, LogPosition[]>;
  readonly sentPreVotes: Set<string>;
  leadership: Leadership | null;
  /** The highest index that each server has acknowledged, and the newest round that it has responded to. */
  readonly sentAcks: Map<MemberId, Index>;
  readonly sentRounds: Map<MemberId, number>;
}

/** The chunks received for one snapshot content, from any leader. */
export interface IncomingSnapshot {
  readonly end: LogPosition;
  /** The bytes that have arrived, counted from 1, and their total once the last chunk has arrived. */
  readonly bytes: Ranges;
  length: number | null;
}

export interface Batch {
  /** Whether the batch says that part of the log is lost. */
  readonly recovering: boolean;
  readonly ticket: number;
  readonly term: Term;
  readonly votedFor: MemberId | null;
  /** The durable index once this batch completes. It decreases if entries are truncated in the meantime. */
  covers: Index;
  /** The last entry of each term in the batch. */
  readonly ends: readonly LogPosition[];
}

export interface Server {
  readonly id: MemberId;
  /** Whether it has ever started, and whether it runs now. */
  hasStarted: boolean;
  up: boolean;
  // ---- Figure 2 ----
  term: Term;
  votedFor: MemberId | null;
  role: Role;
  log: TermLog;
  commitIndex: Index;
  lastApplied: Index;
  /** The configurations in its log, and the one before. The last one is in force. */
  configurations: ConfigurationAt[];
  /** The newest snapshot on its disk. */
  snapshot: LogPosition;
  // ---- The disk ----
  diskTerm: Term;
  diskVote: MemberId | null;
  /** How far the log is durable, and how far it was submitted to the disk. */
  durableIndex: Index;
  submittedIndex: Index;
  batches: Batch[];
  lastTicket: number;
  /** The repair in progress, if part of the log is lost, and whether the disk has the recovering flag. */
  repair: Repair | null;
  diskRecovering: boolean;
  /** A completed repair that is not durable yet, and that a crash may undo. */
  repaired: Repair | null;
  /** Set if it has deleted its log as a former member. */
  tombstone: LogPosition | null;
  /** Whether it had each requested entry, by requester/requestId. */
  readonly hadRequestedEntry: Map<string, boolean>;
  /** The highest entry of each term that was ever durable here. */
  everDurable: Map<Term, Index>;
  // ---- What it may do since its last start, and what it must do in this turn ----
  /** The highest term in a received message, other than a pre-vote request. */
  highestSeenTerm: Term;
  /** It must enter this term before it sends anything. */
  requiredTerm: Term;
  inboxes: Map<Term, Inbox>;
  /** The snapshots being received, by content, and the last entry of the one that is complete. */
  incomingSnapshots: Map<string, IncomingSnapshot>;
  completeSnapshot: LogPosition | null;
  /** Local reads, the leader's responses to them, and other servers' reads with the number of responses still allowed. */
  reads: Map<number, ReadArrival>;
  readResponses: Map<number, { readonly term: Term; readonly readIndexes: Index[] }>;
  readRequests: Map<string, { readonly arrival: ReadArrival; pending: number }>;
  /** The configuration that the node has reported to be in force. */
  reportedConfigurationIndex: Index;
  /** The server's term when its current turn began. */
  turnTerm: Term;
  /** In this turn, it has entered a new term, must campaign, or must write a new log start. */
  termIsNew: boolean;
  mustCampaign: boolean;
  mustWriteLogStart: boolean;
}

export interface Cluster {
  readonly servers: Map<MemberId, Server>;
  readonly terms: Map<Term, TermState>;
  /** Members whose disk was lost permanently. */
  readonly wiped: Set<MemberId>;
  /** Every server has left the terms below this one, so they are forgotten. */
  oldestTerm: Term;
  /** The highest index that was committed in a forgotten term. */
  oldestCommit: Index;
  /** The newest term that had a leader. */
  lastTermWithLeader: Term;
  readonly knownEntries: KnownEntries;
  /** The committed log and its configurations. */
  readonly committed: TermLog;
  readonly configurations: ConfigurationAt[];
}

/** Checks a message that `server` sends to a peer or receives from it. */
export type MessageCheck<Type extends TraceMessage["type"]> = (
  cluster: Cluster,
  server: Server,
  peer: MemberId,
  message: MessageOf<Type>,
) => void;

const LOG_ORIGIN: LogPosition = { index: 0, term: 0 };
const EMPTY_CONFIGURATION: TraceConfiguration = { voters: [], votersOutgoing: [], learners: [] };

export function createCluster(): Cluster {
  return {
    servers: new Map(),
    terms: new Map(),
    wiped: new Set(),
    oldestTerm: 0,
    oldestCommit: 0,
    lastTermWithLeader: 0,
    knownEntries: new KnownEntries(),
    committed: new TermLog(LOG_ORIGIN),
    configurations: [],
  };
}

export function createServer(id: MemberId): Server {
  return {
    id,
    hasStarted: false,
    up: false,
    term: 0,
    votedFor: null,
    role: "follower",
    log: new TermLog(LOG_ORIGIN),
    commitIndex: 0,
    lastApplied: 0,
    configurations: [{ index: 0, configuration: EMPTY_CONFIGURATION }],
    snapshot: LOG_ORIGIN,
    diskTerm: 0,
    diskVote: null,
    durableIndex: 0,
    submittedIndex: 0,
    batches: [],
    lastTicket: 0,
    repair: null,
    diskRecovering: false,
    repaired: null,
    tombstone: null,
    hadRequestedEntry: new Map(),
    everDurable: new Map(),
    highestSeenTerm: 0,
    requiredTerm: 0,
    inboxes: new Map(),
    incomingSnapshots: new Map(),
    completeSnapshot: null,
    reads: new Map(),
    readResponses: new Map(),
    readRequests: new Map(),
    reportedConfigurationIndex: 0,
    turnTerm: 0,
    termIsNew: false,
    mustCampaign: false,
    mustWriteLogStart: false,
  };
}

export function serverOf(cluster: Cluster, id: MemberId): Server {
  let server = cluster.servers.get(id);
  if (server === undefined) {
    server = createServer(id);
    cluster.servers.set(id, server);
  }
  return server;
}

export function termState(cluster: Cluster, term: Term): TermState {
  let state = cluster.terms.get(term);
  if (state === undefined) {
    state = {
      term,
      votes: new Map(),
      durableVotes: new Map(),
      sentVotes: new Set(),
      campaigns: new Map(),
      sentVoteRequests: new Set(),
      transferCandidates: new Set(),
      preCampaigns: new Map(),
      sentPreVotes: new Set(),
      leadership: null,
      sentAcks: new Map(),
      sentRounds: new Map(),
    };
    cluster.terms.set(term, state);
  }
  return state;
}

export function inboxOf(server: Server, term: Term): Inbox {
  let inbox = server.inboxes.get(term);
  if (inbox === undefined) {
    inbox = {
      candidates: new Map(),
      preCandidates: new Map(),
      votes: new Set(),
      preVotes: new Set(),
      entries: createRanges(),
      requests: new Map(),
      commit: 0,
      round: 0,
      receivedTimeoutNow: false,
    };
    server.inboxes.set(term, inbox);
  }
  return inbox;
}

/** This member's leadership in this term. Refuses the step if the member did not lead that term. */
export function leadershipOf(cluster: Cluster, term: Term, id: MemberId): Leadership {
  const { leadership } = termState(cluster, term);
  if (leadership?.id !== id)
    refuse("onlyTheLeader", `${id} acts as leader of term ${term}, which ${leadership?.id ?? "nobody"} leads`);
  return leadership;
}

/**
 * Like `leadershipOf`, but for an outgoing message. A server that has restarted since its election no longer counts as leader.
 */
export function currentLeadershipOf(cluster: Cluster, term: Term, server: Server): Leadership {
  const leadership = leadershipOf(cluster, term, server.id);
  if (leadership.server !== server)
    refuse("onlyTheLeader", `${server.id} acts as leader of term ${term}, but has restarted since it was elected`);
  return leadership;
}

/** The leadership that a server holds now, or null. */
export function ownLeadership(cluster: Cluster, server: Server): Leadership | null {
  if (server.role !== "leader") return null;
  const { leadership } = termState(cluster, server.term);
  return leadership?.server === server ? leadership : null;
}

export function configurationOf(server: Server): TraceConfiguration {
  return server.configurations.at(-1)?.configuration ?? EMPTY_CONFIGURATION;
}

/** Whether the candidate's last entry has a later term, or the same term and at least the same index (Raft 5.4.1). */
export function isUpToDate(candidate: LogPosition, voter: LogPosition): boolean {
  return candidate.term > voter.term || (candidate.term === voter.term && candidate.index >= voter.index);
}

/** A server acts in its current term. */
export function checkTerm(server: Server, term: Term, action: string): void {
  if (term !== server.term) refuse("termRises", `${server.id} ${action} in term ${term}, but is in ${server.term}`);
}

export const samePosition = (left: LogPosition, right: LogPosition): boolean =>
  left.index === right.index && left.term === right.term;

export const show = ({ index, term }: LogPosition): string => `${index}/${term}`;

/**
 * Forgets entries that every server has compacted, and terms that every server has left. Configurations are few and are kept,
 * because a server with a corrupt snapshot restarts from an older one whose configuration must be checked.
 */
export function forgetOld(cluster: Cluster): void {
  const servers = [...cluster.servers.values()];
  const horizon = Math.min(cluster.committed.lastIndex, ...servers.map(({ log }) => log.start.index));
  if (horizon > cluster.knownEntries.horizon) {
    cluster.knownEntries.forget(horizon);
    cluster.committed.compact(horizon);
  }
  const oldest = Math.min(...servers.map(({ diskTerm }) => diskTerm));
  if (oldest <= cluster.oldestTerm) return;
  cluster.oldestTerm = oldest;
  for (const { term, leadership } of cluster.terms.values()) {
    if (term >= oldest) continue;
    cluster.oldestCommit = Math.max(cluster.oldestCommit, leadership?.commitIndex ?? 0);
    cluster.terms.delete(term);
    for (const { inboxes } of servers) inboxes.delete(term);
  }
}
