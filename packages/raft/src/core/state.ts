/**
 * The state of one server, using the names in Raft's Figure 2. The other files are functions over this state, and raft.ts is the
 * entry point.
 */

import type { Arrivals } from "./arrivals.js";
import type { Repair } from "./damaged-log/repair.js";
import type { Preference } from "./election/successors.js";
import type { Transfer } from "./election/transfer.js";
import type { IgnoreReason, RaftEvent } from "./event.js";
import { invariant } from "./invariants.js";
import type { Configuration } from "./membership/configuration.js";
import { decodeConfiguration } from "./membership/configuration-codec.js";
import type { Message, SnapshotContent } from "./message.js";
import { checkOptions, type RaftOptions } from "./options.js";
import type { HeldMessage } from "./outbox.js";
import type { Output, PersistBatch, SnapshotMetadata } from "./output.js";
import type { LeasePromise, LeaseRound } from "./reads/lease.js";
import type { HostMonitor } from "./replication/live-hosts.js";
import { RaftLog } from "./replication/log.js";
import type { Progress } from "./replication/progress.js";
import type { RaftStart } from "./start.js";
import type { Entry, Index, LogPosition, MemberId, Micros, Role, Term } from "./types.js";

/**
 * A configuration and the index of its entry. The index is 0 for the initial configuration, and before any configuration is
 * known.
 */
export interface ConfigurationAt {
  readonly index: Index;
  readonly configuration: Configuration;
}

/** A read that waits for its round of confirmation (dissertation section 6.4). */
export interface PendingRead {
  /** The follower that requested the read, or null for a local read. */
  readonly from: MemberId | null;
  readonly id: number;
  /** commitIndex when the read came in; null until an entry of this term is committed. */
  readIndex: Index | null;
  /** The round that must be confirmed. Null until a round starts after the read arrived. */
  round: number | null;
}

/**
 * Why a leader is awake, if it is (replication/quiescence.ts). *Work* is a command or a read.
 *
 * - `disturbed`: something other than work has happened since the last heartbeat round, such as the election. A round must follow.
 * - `heartbeats`: it sends rounds until enough of them have been idle.
 * - `work`: it quiesces as soon as the work is done.
 * - `steadyWork`: work has followed work within a heartbeat interval, so it waits that long for more.
 * - `quiescent`: it sends nothing until the idle round.
 * - `roused`: it was disturbed while quiescent, and sends a round at the end of this turn.
 */
export type Phase = "disturbed" | "heartbeats" | "work" | "steadyWork" | "quiescent" | "roused";

/** The state that only a leader has (Figure 2, "volatile state on leaders"). */
export class Leadership {
  /** nextIndex, matchIndex and the rest, for every other member; sorted by id. */
  progress: ReadonlyMap<MemberId, Progress>;
  /** The index of this term's no-op, which is the term's first entry. */
  readonly firstIndexOfTerm: Index;
  readonly reads: PendingRead[] = [];
  /** When this server became leader. Session stamps are relative to this time. */
  readonly since: Micros;
  /** Command bytes of this term that are not committed. */
  uncommittedBytes = 0;
  /** When to run the next quorum check. */
  quorumCheckAt: Micros;
  /** The leadership transfer in progress, if any. */
  transfer: Transfer | null = null;
  /** True if the leader is no longer a voter, and is looking for a successor. */
  leaving = false;
  phase: Phase = "disturbed";
  /** The heartbeat rounds since the last activity, and the last index at that time (quiescence.ts). */
  idleRounds = 0;
  idleSince: Index = 0;
  /** When the last heartbeat round was sent to every member, and when the last command or read began. Kept only if the group can quiesce. */
  roundAt: Micros = 0;
  workedAt: Micros = Number.NEGATIVE_INFINITY;
  /** True once a read has asked for this leader's lease. */
  servesLeaseReads = false;
  /** When the group last woke up, or this server became leader. Followers are expected to respond from this time on. */
  awakeSince: Micros;
  /**
   * Check-quorum ignores silence before this time, because this process was paused. It does not imply that any follower is alive.
   */
  excusedUntil: Micros;
  /** Disables lease reads for the rest of the term. Set once TimeoutNow was sent, or if a learner leads. */
  leasesEnded = false;
  /** Rounds of heartbeats that were sent, the oldest first. */
  readonly leaseRounds: LeaseRound[] = [];
  /** The configuration changed: majorities must be counted again. */
  recount = false;
  /** The earliest time at which the rate limit allows the next snapshot chunk, in fractional microseconds. */
  snapshotsFrom = 0;

  constructor({ now, log, options }: RaftState, progress: ReadonlyMap<MemberId, Progress>) {
    this.progress = progress;
    this.firstIndexOfTerm = log.lastIndex + 1;
    this.since = now;
    this.quorumCheckAt = now + options.electionTimeoutMicros;
    this.awakeSince = now;
    this.excusedUntil = now;
  }

  /** Whether the followers were told to quiesce, and have been sent nothing since. */
  get quiescent(): boolean {
    return this.phase === "quiescent" || this.phase === "roused";
  }
}

/** An incoming snapshot. It outlives the sender's term, so that the next leader can resume the transfer. */
export interface Receiving {
  from: MemberId;
  term: Term;
  readonly lastIncludedIndex: Index;
  readonly lastIncludedTerm: Term;
  readonly content: SnapshotContent | null;
  /** The number of bytes passed to the driver so far. */
  offset: number;
  /** The number of chunks that the driver has yet to write. */
  writing: number;
  /** True once the last chunk has been passed to the driver. */
  finishing: boolean;
  /** True if the data so far came from an earlier leader. */
  inherited: boolean;
}

export class RaftState {
  // ---- Figure 2: persistent state ----

  /** Latest term this server has seen. */
  currentTerm: Term;
  /** Candidate that received this server's vote in the current term, or null. */
  votedFor: MemberId | null;
  readonly log: RaftLog;

  // ---- Figure 2: volatile state ----

  /** Highest index known to be committed. Never goes back. */
  commitIndex: Index;
  /** Highest index the state machine reported as applied. */
  lastApplied: Index;
  /** Null unless this server leads. Holds nextIndex and matchIndex for each follower. */
  leadership: Leadership | null = null;

  // ---- Roles and elections (election/) ----

  role: Role = "follower";
  /** The leader that this server follows in the current term, once it has heard from it. A leader follows itself. */
  leaderId: MemberId | null = null;
  /** The known leader of currentTerm. It is kept until the term ends, to detect a second leader. */
  leaderOfTerm: MemberId | null = null;
  /** The votes received so far. Null unless this server is a candidate or pre-candidate. */
  votes: Map<MemberId, boolean> | null = null;
  /** When an election begins unless a leader is heard; unused while leading. */
  electionDeadline: Micros;
  /** When the next heartbeat is due; only while leading. */
  heartbeatDeadline: Micros;
  /** When this server last heard from the current leader. Null if it has not since startup, or since that leader stepped down. */
  leaderHeardAt: Micros | null = null;
  /** The terms that this server has entered since it last knew a leader. */
  leaderlessTerms = 0;
  /** True while the driver has no state machine, so that this server could not serve as leader. */
  campaignsSuspended = false;

  // ---- What the driver provides ----

  readonly id: MemberId;
  readonly options: RaftOptions;
  readonly random: () => number;
  now: Micros;

  // ---- Output to the driver (turn.ts, outbox.ts) ----

  /** The output that the next `take` returns. */
  output: OutputDraft = newOutput();
  readonly persistence: Persistence;
  /** Messages that wait for the disk, in the order in which they were made (outbox.ts). */
  held: HeldMessage[] = [];
  /** Set when a follower may have something to receive. Checked once, at the end of the turn. */
  mustReplicate = false;
  /** Highest index given to the state machine. */
  deliveredIndex: Index;
  /** Command bytes delivered and not yet applied. */
  unappliedBytes = 0;
  /** Set after an invariant violation. The core then ignores all inputs. */
  failed = false;

  // ---- Membership changes (membership/) ----

  /**
   * The known configurations, oldest first, and never empty. The first is the latest compacted configuration, or the initial one.
   */
  configurations: ConfigurationAt[];
  /** The newest configuration that was announced as committed. */
  committedConfigurationIndex: Index;
  /**
   * The index of the latest committed configuration that listed this server and was replaced by a snapshot. Null if there was
   * none.
   */
  forgottenMemberAt: Index | null = null;
  /** The index of the committed configuration that removed this member, until the driver has been notified. */
  removedAt: Index | null = null;
  /**
   * True if a peer reported this member's removal, which its own log may never show. It does not campaign until it is added
   * again.
   */
  dismissed = false;
  /** Set if this server once deleted its log as a former member (membership/tombstone.ts). */
  readonly tombstone: LogPosition | null;

  // ---- Snapshots (snapshot/) ----

  /** The newest snapshot on this node's disk; index 0: none. */
  snapshot: SnapshotMetadata;
  receiving: Receiving | null = null;

  // ---- Forwarded requests (arrivals.ts) ----

  /** The request IDs received from each member, for deduplication. Kept across terms. */
  readonly arrivals = new Map<MemberId, Arrivals>();
  /** The IDs of reads that this follower has forwarded to the leader. */
  readonly forwardedReads = new Set<number>();

  // ---- Linearizable reads and leases (reads/) ----

  /** The read confirmation round. It only increases while the process runs. */
  readRound = 0;
  /** What this follower has promised to a leader that uses leases. */
  leasePromise: LeasePromise | null = null;
  /**
   * No votes are granted before this time, because a lease promised before the restart may still be active (rule: a lease
   * outlives a restart).
   */
  silentUntil: Micros;

  // ---- Leadership transfer (election/successors.ts) ----

  /** The priority that each member announced when it connected. */
  readonly priorities = new Map<MemberId, number>();
  readonly preference: Preference | null;

  // ---- Failure detection ----

  readonly hosts: HostMonitor | null;
  /** The latest sign of life from the leader or, while there is none, from any peer (election/signs-of-life.ts). */
  signOfLifeAt: Micros = Number.NEGATIVE_INFINITY;
  /** The leader's partial data since it last counted as a sign of life. Null after a complete message (election/slow-leader.ts). */
  arrival: { readonly since: Micros; bytes: number; isTrickle: boolean } | null = null;
  /** The leader that this server recently gave up on because its data arrived too slowly, and how often it did. */
  slowLeader: { readonly id: MemberId; readonly attempts: number; readonly until: Micros } | null = null;
  /** The period of early campaigns after the leader's process appears to have exited (leader-gone.ts). */
  leaderGone: { readonly from: Micros; readonly until: Micros } | null = null;

  // ---- Quiescence (replication/quiescence.ts) ----

  /** True on a follower that expects no heartbeats, because the group is idle (quiescence.ts). */
  quiescent = false;
  /** True on a follower that only the loss of its leader's host has woken, until its election timer restarts. */
  wokenByLoss = false;
  /** What the events have last said about heartbeats. */
  announced: "quiescent" | "awake" = "awake";

  // ---- Log repair (damaged-log/) ----

  /** The repair in progress if this server has lost acknowledged entries, otherwise null. */
  repair: Repair | null = null;

  constructor(start: RaftStart) {
    const { hardState, snapshot, now, random } = start;
    this.id = start.id;
    this.options = checkOptions(start.options ?? {});
    this.random = () => toUint32(random());
    this.preference = start.preference ?? null;
    this.hosts = start.hosts ?? null;
    this.tombstone = start.tombstone ?? null;
    this.currentTerm = hardState.currentTerm;
    this.votedFor = hardState.votedFor;
    this.log = new RaftLog(start.logStart, start.entries);
    // Everything in a snapshot is committed. The stored commit index is trusted only up to the end of the log.
    this.commitIndex = Math.max(snapshot.lastIncludedIndex, Math.min(hardState.commitIndex, this.log.lastIndex));
    this.lastApplied = snapshot.lastIncludedIndex;
    this.deliveredIndex = snapshot.lastIncludedIndex;
    this.configurations = configurationsIn(start);
    this.committedConfigurationIndex = this.configurations.findLast(({ index }) => index <= this.commitIndex)?.index ?? 0;
    this.snapshot = snapshot;
    this.now = now;
    this.electionDeadline = now;
    this.heartbeatDeadline = now;
    this.silentUntil = now;
    this.persistence = new Persistence(this.log.lastIndex + 1);
    if (start.logReset === true) this.persistence.logStart = { position: start.logStart, keepSuffix: false };
  }
}

/** Scales a fraction to 32 bits. The two ranges that `RaftStart.random` allows share only 0, which means the same in both. */
function toUint32(drawn: number): number {
  return drawn > 0 && drawn < 1 ? Math.floor(drawn * 2 ** 32) : drawn;
}

/** Tracks what must be written and what is already durable (rule: sync before you speak). */
export class Persistence {
  /** The ticket that the next batch will get. */
  nextTicket = 1;
  /** Batches up to this ticket are durable. */
  completedTicket = 0;
  /** True if the term or vote has changed since the last batch. */
  hardStateDirty = false;
  /** The ticket with which the present term and vote become durable. */
  hardStateTicket = 0;
  /** First entry that no batch has carried yet. */
  unsavedFrom: Index;
  /** The log was restarted after a snapshot since the last batch. */
  logStart: PersistBatch["logStart"] = null;
  /** The last batch that restarted the log. */
  logStartTicket = 0;
  /** If set, the next batch rewrites the whole log on disk, unless the log has been compacted past this index by then. */
  rewriteUpTo: Index | null = null;

  constructor(unsavedFrom: Index) {
    this.unsavedFrom = unsavedFrom;
  }
}

/** The mutable output of the current turn. */
type OutputDraft = { -readonly [Part in keyof Output]: Output[Part] extends readonly (infer Each)[] ? Each[] : Output[Part] };

export function newOutput(): OutputDraft {
  return {
    persist: null,
    messages: [],
    committed: [],
    readsReady: [],
    readsFailed: [],
    proposeRequests: [],
    proposeResponses: [],
    changeResponses: [],
    snapshotReads: [],
    snapshotWrites: [],
    events: [],
    deadline: null,
  };
}

/** The snapshot's configuration and every one in the log above it, committed or not (dissertation section 4.1). */
function configurationsIn({ snapshot, entries }: RaftStart): ConfigurationAt[] {
  const above = entries.filter(({ type, index }) => type === "configuration" && index > snapshot.lastIncludedIndex);
  return [{ index: snapshot.configurationIndex, configuration: snapshot.configuration }, ...above.map(configurationIn)];
}

/** The configuration in an entry of the log. */
export function configurationIn({ index, data }: Entry): ConfigurationAt {
  const configuration = decodeConfiguration(data);
  invariant(configuration !== null, "configurations in the log are valid", `entry ${index}`);
  return { index, configuration };
}

/** The configuration in force: the newest in the log, committed or not (dissertation section 4.1). */
export function configurationOf(state: RaftState): Configuration {
  return latestConfiguration(state).configuration;
}

/** The latest configuration known to be committed, and all later ones. The cluster's actual configuration is one of these. */
export function possibleConfigurations({ configurations, commitIndex }: RaftState): readonly ConfigurationAt[] {
  const committed = configurations.findLastIndex(({ index }) => index <= commitIndex);
  return configurations.slice(Math.max(0, committed));
}

export function latestConfiguration(state: RaftState): ConfigurationAt {
  const newest = state.configurations.at(-1);
  if (newest === undefined) throw new Error("the configuration stack is never empty");
  return newest;
}

/** Whether any retained configuration lists this server. */
export function isListed({ configurations, id }: RaftState): boolean {
  return configurations.some((each) => lists(each, id));
}

export function lists({ configuration }: ConfigurationAt, id: MemberId): boolean {
  return configuration.members.some((member) => member.id === id);
}

export function emit(state: RaftState, event: RaftEvent): void {
  state.output.events.push(event);
}

/** Records that a message was ignored. */
export function ignore(state: RaftState, from: MemberId, message: Message, reason: IgnoreReason): void {
  emit(state, { type: "messageIgnored", from, message: message.type, reason });
}
