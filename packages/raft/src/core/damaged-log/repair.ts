/**
 * Repairs a log that has lost entries which this server had acknowledged (docs/internals/disk-faults.md; Alagappan et al.,
 * "Protocol-Aware Recovery for Consensus-Based Storage", FAST 2018). The storage layer has ruled out a torn write, and the term
 * and vote are intact. A log that merely conflicts with the leader's is handled by replication/append-entries.ts instead.
 *
 * Until the log is repaired, the server neither votes nor campaigns. Otherwise its vote could elect a candidate that lacks a
 * committed entry held only by this server and a dead one. New acknowledgements count as usual, because the server has those
 * entries. Earlier acknowledgements are harmless, because a server that does not vote cannot elect anyone who lacks the entry.
 *
 * Recovery ends in one of three ways:
 * - *copied*: the index and term of every lost entry are known, and other servers supplied the entries. By Log Matching, an index
 *   and term identify an entry and all its predecessors, so the original log is restored whichever server supplied them.
 * - *discarded*: so many servers report lacking the first lost entry that the rest are not a majority, and they report it in
 *   terms that no earlier leader can write to. Neither that entry nor any later one was, or can be, committed. A server that may
 *   have lost the entry itself never makes this report.
 * - *led*: the durable log matches the current leader's log, up to the leader's last index at the time it was asked.
 *
 * The paper gives no proofs for Raft, so the following arguments are our own.
 *
 * Why *discarded* is safe. Let T be this server's term at its restart, which bounds the terms of its earlier acknowledgements.
 * Only reports from terms above T count. Suppose that the lost entry, or a later one, is committed in term u:
 * - If u <= T, a majority acknowledged the entry in term u, and one of those voters now reports lacking it. Its term is already
 *   above u, so it cannot acknowledge the entry after its report: it had the entry, and lost it. Either a later leader replaced
 *   the entry, which contradicts Leader Completeness, or its disk lost it, in which case it would not have made the report.
 * - If u > T, none of this server's earlier acknowledgements counted toward the commit, so it is an ordinary follower that has
 *   yet to receive the entry.
 *
 * This server does not count itself as lacking the entry, nor a voter that has lost or compacted it (`haveFaulty`). The majority
 * is that of the configuration before the lost entry. A configuration change may be lost too, but the old voters must commit such
 * a change first. In a joint configuration, the reports must rule out a majority of both the old and the new voters.
 *
 * If enough voters lack the entry, but say so only in terms up to T, this server increments its term once, without voting, after
 * an election timeout without a leader. A voter with a live leader does not adopt that term, so its report still does not count.
 *
 * Why *led* is safe. The leader's log covers everything that this server has ever acknowledged: the entries of earlier terms that
 * are or will be committed (Leader Completeness), and those of the current term, which the leader appended before it responded.
 * The request must therefore be from the current term and since the last restart, which is why it carries the boot counter. A
 * snapshot from the leader counts as a match up to its last index.
 *
 * Reads stay safe throughout, because a heartbeat response asserts only that its sender has not voted in a later term.
 */

import { becomeFollower, markHardStateDirty, resetElectionTimer } from "../election/role.js";
import { leaderStickiness } from "../election/vote.js";
import type { Configuration } from "../membership/configuration.js";
import { decodeConfiguration } from "../membership/configuration-codec.js";
import { hasQuorum, replicationTargets } from "../membership/quorum.js";
import { isBehindTombstone } from "../membership/tombstone.js";
import type { EntryStatusRequest, EntryStatusResponse } from "../message.js";
import { send } from "../outbox.js";
import { mayHavePromised, usesLeases } from "../reads/lease.js";
import { extendLog } from "../replication/log-append.js";
import { enterProgress, type Progress } from "../replication/progress.js";
import { configurationOf, emit, ignore, type RaftState } from "../state.js";
import type { Entry, Index, LogItem, LogPosition, LostEntry, MemberId, Micros, Term } from "../types.js";
import { NO_POSITION } from "../types.js";

type Status = EntryStatusResponse["status"];

export class Repair {
  /**
   * The intact and lost entries that follow the usable log. Null if they are unknown, or a leader's entries have replaced them.
   */
  remaining: LogItem[] | null;
  /** True while the lost entries and their successors are still on disk, beyond the end of the usable log. */
  onDisk: boolean;
  readonly startedAt: Micros;
  /** The highest term in which this server can have acknowledged entries before it restarted. */
  readonly promisedTerm: Term;
  readonly firstRequestId: number;
  nextRequestId: number;
  /** Each peer's latest response about the first lost entry, with the term of that response. */
  readonly answers = new Map<MemberId, { readonly status: Status; readonly term: Term }>();
  /** The leader's term and last log index, from a response to a request made since the restart. */
  goal: LogPosition | null = null;
  /** The index up to which this log matches the leader's, and that leader's term. */
  agreed = NO_POSITION;
  askedAt: Micros | null = null;

  constructor({ currentTerm, now }: RaftState, remaining: readonly LogItem[] | null, firstRequestId: number) {
    this.remaining = remaining === null ? null : [...remaining];
    this.onDisk = remaining !== null;
    this.startedAt = now;
    this.promisedTerm = currentTerm;
    this.firstRequestId = firstRequestId;
    this.nextRequestId = firstRequestId;
  }
}

function isLost(item: LogItem): item is LostEntry {
  return item.type === "lost";
}

/** The first entry that is still lost, if its index and term are known. */
function firstLost({ remaining }: Repair): LostEntry | null {
  return remaining?.find(isLost) ?? null;
}

/**
 * Handles a disk rollback: the leader knows of acknowledged entries that this log lacks, although the disk shows no corruption.
 * Votes may have been forgotten too, so recovery can end only by matching the leader's log.
 */
export function handleDiskRollback(state: RaftState, leader: MemberId, acknowledged: Index): void {
  if (state.repair !== null) return;
  emit(state, { type: "diskWentBack", leader, acknowledged, lastIndex: state.log.lastIndex });
  // These request IDs cannot collide with those assigned at startup, which begin above 2^32.
  state.repair = new Repair(state, null, 1 + state.random());
  // This server may have forgotten a vote in this term. Recording a vote for the leader is safe, because it has already won.
  state.votedFor ??= leader;
  markHardStateDirty(state);
}

// ---- Requesting lost entries ----

/** Runs instead of a campaign when no leader has been heard for an election timeout. */
export function onRepairTimeout(state: RaftState, repair: Repair): void {
  resetElectionTimer(state);
  const lost = firstLost(repair);
  // Start a new term, in which the peers' reports of lacking the entry are conclusive.
  if (lost !== null && state.currentTerm <= repair.promisedTerm && isAbsent(state, repair, lost, 0))
    becomeFollower(state, state.currentTerm + 1, null, "a new term is needed to discard a lost entry");
  if (lost !== null) emit(state, { type: "recoveryWaits", ...positionOf(lost), answers: responsesOf(repair) });
  askAllPeers(state, repair);
}

function askAllPeers(state: RaftState, repair: Repair): void {
  const lost = firstLost(repair);
  const asked = new Set(replicationTargets(configurationOf(state)));
  if (lost !== null) for (const id of replicationTargets(configurationBelow(state, repair, lost.index))) asked.add(id);
  for (const id of [...asked].sort()) if (id !== state.id) ask(state, repair, id);
}

/** Queries the leader, once per heartbeat, until this log matches the leader's. */
export function askLeader(state: RaftState, leader: MemberId): void {
  const { repair } = state;
  if (repair === null) return;
  if (repair.askedAt !== null && state.now - repair.askedAt < state.options.heartbeatIntervalMicros) return;
  ask(state, repair, leader);
}

function ask(state: RaftState, repair: Repair, to: MemberId): void {
  repair.askedAt = state.now;
  const { index, term: entryTerm } = firstLost(repair) ?? { index: 0, term: 0 };
  const requestId = repair.nextRequestId;
  repair.nextRequestId += 1;
  const durableIndex = state.log.durableIndex;
  send(state, to, { type: "EntryStatusRequest", term: state.currentTerm, requestId, durableIndex, index, entryTerm });
}

// ---- Responding to a damaged peer ----

/** Another server asks for an entry that it has lost. */
export function handleEntryStatusRequest(state: RaftState, from: MemberId, message: EntryStatusRequest): void {
  const { index, entryTerm, requestId } = message;
  const progress = state.leadership?.progress.get(from);
  if (progress !== undefined) {
    progress.lastContact = state.now;
    progress.recoveringAt = state.now;
    if (message.durableIndex < progress.matchIndex) handleFollowerLoss(state, progress, message.durableIndex);
  }
  const entry = entryOf(state, { index, term: entryTerm });
  const status = entry !== null ? "have" : canRuleOut(state, index) ? "dontHave" : "haveFaulty";
  if (status === "dontHave" && state.leadership === null) {
    // A live leader may still replicate the entry, so its absence here proves nothing.
    const reason = leaderStickiness(state, from);
    if (reason === "leaderAlive" || reason === "leasePromised") return ignore(state, from, message, "leaderAlive");
  }
  send(state, from, {
    type: "EntryStatusResponse",
    term: state.currentTerm,
    requestId,
    index,
    entryTerm,
    status,
    leading: state.leadership !== null,
    lastLogIndex: state.log.lastIndex,
    entry,
  });
}

/**
 * Looks up an entry by index and term, in the log or among the intact entries of a damaged log. The pair identifies the same
 * entry on every server.
 */
function entryOf({ log, repair }: RaftState, { index, term }: LogPosition): Entry | null {
  const entry = log.entryAt(index) ?? repair?.remaining?.find((item) => item.index === index) ?? null;
  return entry === null || isLost(entry) || entry.term !== term ? null : entry;
}

/** A server that may have had the entry, but has lost, compacted or deleted it, must not report that it does not have it. */
function canRuleOut(state: RaftState, index: Index): boolean {
  const { log, repair } = state;
  return repair === null && index > log.start.index && !isBehindTombstone(state);
}

/**
 * Handles a recovering follower that holds less than it acknowledged. `agreed` is the index up to which its log matches the
 * leader's.
 */
function handleFollowerLoss(state: RaftState, progress: Progress, durableIndex: Index, agreed = durableIndex): void {
  emit(state, { type: "followerRecovering", peer: progress.id, matchIndex: progress.matchIndex, durableIndex });
  lowerMatch(state, progress, durableIndex, agreed);
}

/**
 * Compares a follower's reported log with what it has acknowledged. `lastTerm` is the term of its last entry, if known.
 *
 * A rolled-back log may be long enough but end with entries that this leader has replaced. The term reveals this: a follower that
 * acknowledged an entry of the current term cannot end with an entry of an earlier term.
 */
export function reconcileProgress(
  state: RaftState,
  progress: Progress,
  durableIndex: Index,
  lastTerm: Term | null,
  recovering: boolean,
): void {
  const { log, currentTerm, leadership } = state;
  // A later leader has written to that log, and may have truncated entries that this leader never committed.
  if (leadership === null || (lastTerm !== null && lastTerm > currentTerm)) return;
  const isOfEarlierTerm = lastTerm !== null && lastTerm < currentTerm && progress.matchIndex >= leadership.firstIndexOfTerm;
  if (durableIndex < progress.matchIndex || isOfEarlierTerm) {
    // If this leader has the follower's last entry, the logs match up to it (Log Matching). Otherwise nothing is known.
    const agreed = lastTerm === null || log.matches(durableIndex, lastTerm) ? durableIndex : 0;
    if (recovering) handleFollowerLoss(state, progress, durableIndex, agreed);
    else handleFollowerRollback(state, progress, durableIndex, agreed);
  }
  // A follower whose log reaches that index would mistake its own entries for the committed ones.
  if (progress.forgotten <= durableIndex) progress.forgotten = 0;
  if (!recovering) notifyOfRollback(state, progress);
}

/**
 * Handles a follower whose disk was rolled back without its knowledge. It must not vote with that log, so heartbeats tell it
 * which committed entries it has forgotten (heartbeat.ts). Its acknowledgements of uncommitted entries simply stop counting.
 */
function handleFollowerRollback(state: RaftState, progress: Progress, durableIndex: Index, agreed: Index): void {
  const { matchIndex } = progress;
  emit(state, { type: "durableRegressed", peer: progress.id, matchIndex, durableIndex });
  progress.forgotten = Math.max(progress.forgotten, Math.min(matchIndex, state.commitIndex));
  progress.knowsForgotten = progress.forgotten <= durableIndex;
  lowerMatch(state, progress, durableIndex, agreed);
}

/** Notifies the follower without waiting for the next heartbeat, because replication to it is paused until it responds. */
export function notifyOfRollback(state: RaftState, { id, forgotten, matchIndex }: Progress): void {
  if (matchIndex >= forgotten) return;
  const { currentTerm: term, readRound } = state;
  send(state, id, { type: "Heartbeat", term, leaderCommit: forgotten, readRound, leases: usesLeases(state) });
}

/** Discards the follower's acknowledgements above `agreed`. commitIndex is unaffected, because it never decreases. */
function lowerMatch(state: RaftState, progress: Progress, durableIndex: Index, agreed: Index): void {
  progress.matchIndex = agreed;
  progress.sentCommit = 0;
  progress.catchUp = null;
  enterProgress(state, progress, "probe", Math.min(durableIndex, state.log.lastIndex) + 1);
  state.mustReplicate = true;
}

// ---- Evaluating responses ----

export function handleEntryStatusResponse(state: RaftState, from: MemberId, message: EntryStatusResponse): void {
  const { repair } = state;
  // A response to a request from before the restart is stale, because more entries may have been acknowledged since.
  if (repair === null || message.requestId < repair.firstRequestId || message.requestId >= repair.nextRequestId)
    return ignore(state, from, message, "staleResponse");
  if (message.leading && message.term === state.currentTerm && repair.goal?.term !== message.term)
    repair.goal = { index: message.lastLogIndex, term: message.term };
  const lost = firstLost(repair);
  if (lost !== null && message.index === lost.index && message.entryTerm === lost.term) {
    const { entry, status, term } = message;
    // A response from an earlier term proves nothing, because its sender may have received the entry since.
    if (status !== "have" && term === state.currentTerm) repair.answers.set(from, { status, term });
    else if (entry !== null && fill(repair, entry)) continueRepair(state, repair);
    considerDiscarding(state);
  }
  finishIfCaughtUp(state);
}

/** Replaces the lost entry that has the same index and term. */
function fill(repair: Repair, entry: Entry): boolean {
  const { remaining } = repair;
  const position = remaining?.findIndex((item) => isLost(item) && item.index === entry.index && item.term === entry.term) ?? -1;
  if (remaining === null || position === -1) return false;
  if (entry.type === "configuration" && decodeConfiguration(entry.data) === null) return false;
  remaining[position] = entry;
  repair.answers.clear();
  return true;
}

/** Restores the log if every lost entry has been found. Otherwise requests the next one. */
function continueRepair(state: RaftState, repair: Repair): void {
  if (firstLost(repair) === null) restore(state, repair.remaining ?? [], "copied");
  else askAllPeers(state, repair);
}

/** True if so many voters report lacking the entry, in terms above `aboveTerm`, that no majority can have committed it. */
function isAbsent(state: RaftState, repair: Repair, lost: LostEntry, aboveTerm: Term): boolean {
  const configuration = configurationBelow(state, repair, lost.index);
  const { voters, votersOutgoing } = configuration;
  const mayHaveIt = (id: MemberId): boolean => {
    const response = repair.answers.get(id);
    return !(response?.status === "dontHave" && response.term > aboveTerm);
  };
  const isAbsentIn = (set: readonly MemberId[]): boolean =>
    !hasQuorum({ ...configuration, voters: set, votersOutgoing: [] }, mayHaveIt);
  return voters.length > 0 && isAbsentIn(voters) && isAbsentIn(votersOutgoing);
}

/** The configuration before the lost entry. A majority of its voters must commit that entry, and with it all later ones. */
function configurationBelow(state: RaftState, { remaining }: Repair, index: Index): Configuration {
  let configuration = configurationOf(state);
  for (const item of remaining ?? []) {
    if (item.index >= index) break;
    if (item.type === "configuration") configuration = decodeConfiguration(item.data) ?? configuration;
  }
  return configuration;
}

function considerDiscarding(state: RaftState): void {
  const { repair } = state;
  const lost = repair === null ? null : firstLost(repair);
  if (repair === null || lost === null || !isAbsent(state, repair, lost, repair.promisedTerm)) return;
  restore(state, repair.remaining?.filter(({ index }) => index < lost.index) ?? [], "discarded");
}

/**
 * Restores the entries in the batch that clears the recovering flag. After a crash, either both are durable or the corruption is
 * found again.
 */
function restore(state: RaftState, items: readonly LogItem[], how: "copied" | "discarded"): void {
  const entries = items.filter((item): item is Entry => !isLost(item));
  extendLog(state, entries, "entriesRestored");
  end(state, how);
}

function end(state: RaftState, how: "copied" | "discarded" | "led"): void {
  const { repair } = state;
  // A lease promised before the restart may still be active, and the restored entries may be the first sign that leases are
  // enabled (rule: a lease outlives a restart).
  if (repair !== null && mayHavePromised(state)) {
    state.silentUntil = Math.max(state.silentUntil, repair.startedAt + state.options.electionTimeoutMicros);
    // Also drop the hint that the leader has failed, which would trigger an immediate campaign.
    state.leaderGone = null;
    state.electionDeadline = Math.max(state.electionDeadline, state.silentUntil);
  }
  // No rewrite is needed if entries were written at or below the first lost index, because that truncated the log on disk too.
  if (how !== "copied" && repair?.onDisk === true) state.persistence.rewriteUpTo = Number.MAX_SAFE_INTEGER;
  state.repair = null;
  // Votes are held until the cleared recovering flag is durable.
  markHardStateDirty(state);
  emit(state, { type: "recovered", how, lastIndex: state.log.lastIndex });
}

// ---- Under a leader ----

/** Searches the leader's entries for lost ones, before the follower appends them. */
export function takeCopies(state: RaftState, repair: Repair, leader: MemberId, entries: readonly Entry[]): void {
  askLeader(state, leader);
  const found = entries.filter((entry) => fill(repair, entry));
  if (found.length > 0 && firstLost(repair) === null) restore(state, repair.remaining ?? [], "copied");
}

/**
 * The leader has overwritten the entries after the usable log, so recovery can end only by matching the leader's log. `onDisk` is
 * true if the old entries are still on disk.
 */
export function abandonLostEntries(state: RaftState, onDisk = false): void {
  const { repair } = state;
  if (repair === null) return;
  repair.remaining = null;
  repair.onDisk &&= onDisk;
  repair.answers.clear();
}

/** Records that the log matches the current leader's up to `index`, which may end the repair. */
export function recordLeaderMatch(state: RaftState, index: Index): void {
  const { repair, currentTerm } = state;
  if (repair === null) return;
  if (repair.agreed.term !== currentTerm || repair.agreed.index < index) repair.agreed = { index, term: currentTerm };
  finishIfCaughtUp(state);
}

/**
 * When the leader responded, its log held every committed entry (Leader Completeness) and every entry acknowledged in its term.
 */
export function finishIfCaughtUp(state: RaftState): void {
  const { repair, currentTerm, log } = state;
  const goal = repair?.goal ?? null;
  if (repair === null || goal === null || goal.term !== currentTerm || repair.agreed.term !== currentTerm) return;
  if (Math.min(repair.agreed.index, log.durableIndex) >= goal.index) end(state, "led");
}

// ---- Status ----

/** The progress of a repair, for operators: the missing entry and each peer's response. */
export interface RepairStatus {
  /** The first lost entry, if its index and term are known. */
  readonly lost: LogPosition | null;
  readonly answers: readonly { readonly member: MemberId; readonly status: Status }[];
}

export function repairStatus({ repair }: RaftState): RepairStatus | null {
  if (repair === null) return null;
  const lost = firstLost(repair);
  return { lost: lost === null ? null : positionOf(lost), answers: responsesOf(repair) };
}

function responsesOf({ answers }: Repair): RepairStatus["answers"] {
  return [...answers].map(([member, { status }]) => ({ member, status })).sort((a, b) => (a.member < b.member ? -1 : 1));
}

function positionOf({ index, term }: LogPosition): LogPosition {
  return { index, term };
}
