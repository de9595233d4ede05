/**
 * The leader's replication state for one follower (nextIndex and matchIndex in Raft Figure 2), and its flow control.
 *
 * - `probe`: the match point is unknown. The leader sends one AppendEntries at a time until one succeeds.
 * - `replicate`: the match point is known. The leader pipelines entries, within a window of messages and bytes.
 * - `snapshot`: the follower needs compacted entries. The leader sends snapshot chunks one at a time.
 *
 * The three states come from etcd, and the window from dissertation section 10.2.2.
 */

import { replicationTargets } from "../membership/quorum.js";
import type { SnapshotContent } from "../message.js";
import { configurationOf, emit, type RaftState } from "../state.js";
import type { Entry, Index, MemberId, Micros, Term } from "../types.js";

/** An AppendEntries in flight. It is acknowledged when matchIndex reaches `last`. */
export interface Inflight {
  readonly last: Index;
  readonly bytes: number;
  readonly sentAt: Micros;
}

/** Admits two full messages, so that one travels while the other is acknowledged. */
const MIN_BACKLOG_WINDOW = 1.5 * 1024 * 1024;

/** A follower that has ignored more heartbeat rounds than this no longer keeps its group awake. */
const MAX_UNANSWERED_ROUNDS = 10;

/** An outgoing snapshot transfer. Like all progress, it is discarded when the leader's term ends. */
export interface SnapshotTransfer {
  readonly lastIncludedIndex: Index;
  readonly lastIncludedTerm: Term;
  /** Identifies the file that the last chunk was read from. Null before the first chunk. */
  content: SnapshotContent | null;
  /** The offset of the next chunk. */
  offset: number;
  /**
   * What the transfer is waiting for: the rate limit, the driver's read, the follower's response, or a connection. After
   * `refused`, it restarts once an election timeout has passed.
   */
  waiting: "turn" | "read" | "answer" | "connection" | "refused";
  /** When the wait began, and how long to wait before retrying a stalled transfer. */
  since: Micros;
  patience: Micros;
  /** True once the follower has been asked whether the chunk in flight has arrived. */
  isProbed?: boolean;
  /** The offset at which the connection was lost. Null once the follower has responded again. */
  interruptedAt: number | null;
}

/**
 * The catch-up state of a learner awaiting promotion. A round ends when its log reaches `target` (dissertation section 4.2.1).
 */
export interface CatchUp {
  readonly round: number;
  readonly target: Index;
  readonly since: Micros;
  /** True if the learner was close enough at the end of the last round. */
  readonly done: boolean;
}

/** Tracks a removed member, which still receives the log up to its removal so that it learns of it. */
export interface RemovalNotice {
  readonly index: Index;
  readonly since: Micros;
  /** When the member was first sent the commit of its removal. */
  toldAt: Micros | null;
}

/** The leader's state for one other member. A new follower counts as recently heard from (etcd a3afec7). */
export class Progress {
  readonly id: MemberId;
  nextIndex: Index;
  matchIndex: Index = 0;
  state: "probe" | "replicate" | "snapshot" = "probe";
  /** When the outstanding probe was sent, or null if there is none. */
  probeSentAt: Micros | null = null;
  readonly inflight: Inflight[] = [];
  inflightBytes = 0;
  /**
   * Limits the bytes in flight while the follower is sent committed entries. A whole backlog is ready at once, and on a slow link it
   * would hold up the heartbeats that confirm reads. The limit doubles with each round trip, until an acknowledgement is late.
   */
  backlogWindow = MIN_BACKLOG_WINDOW;
  /** The highest leaderCommit this follower was told. */
  sentCommit: Index = 0;
  /** When the follower last responded in this term. */
  lastContact: Micros;
  /** When data was last seen moving to or from the follower (election/signs-of-life.ts). Only check-quorum may use it. */
  signOfLifeAt: Micros = 0;
  /** True if messages to the follower were lost or its connection broke, and it has not responded since. */
  unreachable = false;
  /** The heartbeat rounds since the follower last responded. They are counted only if the group can quiesce. */
  unansweredRounds = 0;
  /**
   * When the follower last asked about lost entries (damaged-log/repair.ts), or -Infinity. A recovering follower asks on every
   * heartbeat.
   */
  recoveringAt: Micros = Number.NEGATIVE_INFINITY;
  /** The send time of the latest round for which the follower promised a lease, or -Infinity. */
  leaseFrom: Micros = Number.NEGATIVE_INFINITY;
  /** The latest read round that the follower has acknowledged. */
  ackedRound = 0;
  /** Whether entries were acknowledged since the last heartbeat response. If not, an append may have been lost. */
  ackedSinceHeartbeat = false;
  /** When entries and a heartbeat were last sent. */
  entriesSentAt: Micros = Number.NEGATIVE_INFINITY;
  heartbeatSentAt: Micros = Number.NEGATIVE_INFINITY;
  snapshot: SnapshotTransfer | null = null;
  /** Null unless the member is awaiting promotion. */
  catchUp: CatchUp | null = null;
  /**
   * After a disk rollback, the highest committed index that the follower had acknowledged. Heartbeats report it until the
   * follower has those entries again. Otherwise 0.
   */
  forgotten: Index = 0;
  /**
   * False until the follower has responded to the report of its rollback. No entries are sent before then, because a refilled log
   * would hide the loss from it.
   */
  knowsForgotten = true;
  /** Set if the member has been removed. */
  removalNotice: RemovalNotice | null = null;

  constructor(id: MemberId, lastIndex: Index, now: Micros) {
    this.id = id;
    this.nextIndex = lastIndex + 1;
    this.lastContact = now;
  }
}

/** The initial progress of every other member, sorted by ID. */
export function newTargets(state: RaftState): Map<MemberId, Progress> {
  const ids = replicationTargets(configurationOf(state)).filter((id) => id !== state.id);
  return new Map(ids.map((id) => [id, new Progress(id, state.log.lastIndex, state.now)]));
}

/** Switches or resets the replication state. Anything in flight is assumed lost. */
export function enterProgress(state: RaftState, progress: Progress, next: Progress["state"], nextIndex: Index): void {
  progress.state = next;
  progress.nextIndex = Math.max(nextIndex, progress.matchIndex + 1);
  progress.probeSentAt = null;
  progress.snapshot = null;
  progress.inflight.length = 0;
  progress.inflightBytes = 0;
  progress.backlogWindow = MIN_BACKLOG_WINDOW;
  emit(state, { type: "progressChanged", peer: progress.id, state: next, nextIndex: progress.nextIndex });
}

/** Adds entries to the in-flight window. */
export function recordSent(progress: Progress, entries: readonly Entry[], now: Micros): void {
  let bytes = 0;
  for (const entry of entries) bytes += entry.data.length;
  progress.nextIndex += entries.length;
  progress.inflight.push({ last: progress.nextIndex - 1, bytes, sentAt: now });
  progress.inflightBytes += bytes;
  progress.entriesSentAt = now;
}

/** Removes the entries up to `matchIndex` from the in-flight window. */
export function recordAcknowledged({ now, options }: RaftState, progress: Progress, matchIndex: Index): void {
  let done = 0;
  for (const sent of progress.inflight) {
    if (sent.last > matchIndex) break;
    progress.inflightBytes -= sent.bytes;
    const isLate = now - sent.sentAt > options.electionTimeoutMicros;
    progress.backlogWindow = isLate
      ? MIN_BACKLOG_WINDOW
      : Math.min(progress.backlogWindow + sent.bytes, options.maxInflightBytes);
    done += 1;
  }
  if (done > 0) progress.inflight.splice(0, done);
}

/**
 * Whether the follower has responded within an election timeout. Followers in a quiescent group are not expected to respond
 * (quiescence.ts).
 */
export function isResponding({ now, options, leadership }: RaftState, progress: Progress): boolean {
  if (progress.unreachable || leadership === null) return false;
  if (now - progress.lastContact < options.electionTimeoutMicros) return true;
  return !isAbsent(progress) && (leadership.quiescent || now - leadership.awakeSince < options.electionTimeoutMicros);
}

/** Whether the group may quiesce without this follower. A replica that has stopped in a live process is only ever silent. */
export function isAbsent({ unreachable, unansweredRounds }: Progress): boolean {
  return unreachable || unansweredRounds > MAX_UNANSWERED_ROUNDS;
}

/** Whether the committed entries that the follower lacks, if any, are already in flight. */
export function isCaughtUp({ commitIndex }: Pick<RaftState, "commitIndex">, { state, matchIndex, nextIndex }: Progress): boolean {
  return matchIndex >= commitIndex || (state === "replicate" && nextIndex > commitIndex);
}
