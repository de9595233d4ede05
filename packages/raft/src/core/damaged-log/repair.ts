/**
 * Repair of a log that has lost entries which this server had acknowledged (docs/internals/corruption-repair.md; Alagappan and others, "Protocol-Aware
 * Recovery for Consensus-Based Storage", FAST 2018). The disk has shown that this is damage and not a torn write, and term and vote are
 * known. Until the log is repaired, the server neither votes nor campaigns: a candidate that wins with its vote might lack a committed entry
 * that only this server and a dead one have held. What it acknowledges in the meantime counts as always, because it has it. Older
 * acknowledgements do no harm: a server that never votes elects nobody without the entry. A log that only conflicts with the leader's is not
 * damaged: replication/append-entries.ts corrects it.
 *
 * There are three ways to a whole log:
 * - *copied*: the names of the lost entries are known, and each entry was found on another server. A name (index and term) stands for one entry
 *   and all before it (Log Matching), so the result is the log as it was, whichever server gave the copies.
 * - *discarded*: so many servers say that they do not have the first lost entry that the others are no majority, and they say it in terms in which no
 *   earlier leader can reach them. Then neither this entry nor any after it was or can be committed. A server that has lost entries itself never
 *   says this.
 * - *led*: the durable log agrees with the log of the present leader, up to where that log ended when the leader was asked.
 */

import { becomeFollower, markHardStateDirty, resetElectionTimer } from "../election/role.js";
import { leaderStickiness } from "../election/vote.js";
import type { Configuration } from "../membership/configuration.js";
import { decodeConfiguration } from "../membership/configuration-codec.js";
import { quorumValue, replicationTargets } from "../membership/quorum.js";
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
  /** What followed the log before: whole entries and lost ones. Null: not known, or a leader's entries took their place. */
  remaining: LogItem[] | null;
  /** The disk still has lost entries, and what followed them, after the log's end. */
  onDisk: boolean;
  readonly startedAt: Micros;
  /** No acknowledgement of an earlier life was given in a later term than this. */
  readonly promisedTerm: Term;
  readonly firstRequestId: number;
  nextRequestId: number;
  /** What the others last said of the first lost entry, and in which term they were then. */
  readonly answers = new Map<MemberId, { readonly status: Status; readonly term: Term }>();
  /** Where the log of the leader of a term ended when it was asked, in this life. */
  goal: LogPosition | null = null;
  /** How far this log agrees with the log of the leader of a term. */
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

/** The first entry that is still lost, of those whose names are known. */
function firstLost({ remaining }: Repair): LostEntry | null {
  return remaining?.find(isLost) ?? null;
}

/**
 * The leader knows of acknowledged entries that this log does not have, and the disk shows no damage: it is an older copy of itself. Votes
 * may be forgotten too, so that only the leader's log makes this server whole.
 */
export function wentBack(state: RaftState, leader: MemberId, acknowledged: Index): void {
  if (state.repair !== null) return;
  emit(state, { type: "diskWentBack", leader, acknowledged, lastIndex: state.log.lastIndex });
  // Numbers that no start has given to its questions: those begin above 2^32.
  state.repair = new Repair(state, null, 1 + state.random());
  // It may have voted in this term. The leader has won it, so a vote for the leader elects nobody else.
  state.votedFor ??= leader;
  markHardStateDirty(state);
}

// ---- Asking ----

/** No leader was heard for an election timeout: instead of a campaign. */
export function onRepairTimeout(state: RaftState, repair: Repair): void {
  resetElectionTimer(state);
  const lost = firstLost(repair);
  // Worth a new term: in it the others can say for good that they do not have the entry.
  if (lost !== null && state.currentTerm <= repair.promisedTerm && isAbsent(state, repair, lost, 0))
    becomeFollower(state, state.currentTerm + 1, null, "a lost entry may be discarded in a new term");
  if (lost !== null) emit(state, { type: "recoveryWaits", ...positionOf(lost), answers: answersOf(repair) });
  askEverybody(state, repair);
}

function askEverybody(state: RaftState, repair: Repair): void {
  const lost = firstLost(repair);
  const asked = new Set(replicationTargets(configurationOf(state)));
  if (lost !== null) for (const id of replicationTargets(configurationBelow(state, repair, lost.index))) asked.add(id);
  for (const id of [...asked].sort()) if (id !== state.id) ask(state, repair, id);
}

/** A leader was heard: it is asked, once a heartbeat, until its log is this one's. */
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

// ---- Answering ----

/** Another server asks for an entry that it has lost. */
export function handleEntryStatusRequest(state: RaftState, from: MemberId, message: EntryStatusRequest): void {
  const { index, entryTerm, requestId } = message;
  const progress = state.leadership?.progress.get(from);
  if (progress !== undefined) {
    progress.lastContact = state.now;
    progress.recoveringAt = state.now;
    if (message.durableIndex < progress.matchIndex) followerLost(state, progress, message.durableIndex);
  }
  const entry = entryOf(state, { index, term: entryTerm });
  const status = entry !== null ? "have" : canTell(state, index) ? "dontHave" : "haveFaulty";
  if (status === "dontHave" && state.leadership === null) {
    // While a leader is alive it may still replicate the entry, so that its absence here proves nothing.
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

/** The entry of this name: from the log, or from the whole part of a damaged one. A name stands for the same entry on every server. */
function entryOf({ log, repair }: RaftState, { index, term }: LogPosition): Entry | null {
  const entry = log.entryAt(index) ?? repair?.remaining?.find((item) => item.index === index) ?? null;
  return entry === null || isLost(entry) || entry.term !== term ? null : entry;
}

/** Who may have had it and can't give it, because it is lost here too or compacted, must not say that it is not there. */
function canTell({ log, repair }: RaftState, index: Index): boolean {
  return repair === null && index > log.start.index;
}

/** A follower that knows of it holds less than it has acknowledged. `agreed`: how far its log is this leader's. */
function followerLost(state: RaftState, progress: Progress, durableIndex: Index, agreed = durableIndex): void {
  emit(state, { type: "followerRecovering", peer: progress.id, matchIndex: progress.matchIndex, durableIndex });
  lowerMatch(state, progress, durableIndex, agreed);
}

/**
 * Compares what a follower has acknowledged with the log that it has, of which `lastTerm` is the last term, if known. An older copy of its
 * disk may be as long, and end with entries that this leader has replaced: who acknowledged an entry of this term can't end with an earlier
 * one.
 */
export function compareLogs(
  state: RaftState,
  progress: Progress,
  durableIndex: Index,
  lastTerm: Term | null,
  recovering: boolean,
): void {
  const { log, currentTerm, leadership } = state;
  // A later leader has written there, and may have removed what this one never committed.
  if (leadership === null || (lastTerm !== null && lastTerm > currentTerm)) return;
  const isOfEarlierTerm = lastTerm !== null && lastTerm < currentTerm && progress.matchIndex >= leadership.firstIndexOfTerm;
  if (durableIndex < progress.matchIndex || isOfEarlierTerm) {
    // If this leader has its last entry too, it has all before it (Log Matching). Otherwise nothing is known.
    const agreed = lastTerm === null || log.matches(durableIndex, lastTerm) ? durableIndex : 0;
    if (recovering) followerLost(state, progress, durableIndex, agreed);
    else followerWentBack(state, progress, durableIndex, agreed);
  }
  // Whose log reaches there would take its own entries for the committed ones.
  if (progress.forgotten <= durableIndex) progress.forgotten = 0;
  if (!recovering) remindOfForgotten(state, progress);
}

/**
 * The follower takes its log for whole: its disk went back to an older copy. It must not vote by that copy, so it is told which committed
 * entries it has forgotten (heartbeat.ts). Others will be committed by what it acknowledges from now on, or without it.
 */
function followerWentBack(state: RaftState, progress: Progress, durableIndex: Index, agreed: Index): void {
  const { matchIndex } = progress;
  emit(state, { type: "durableRegressed", peer: progress.id, matchIndex, durableIndex });
  progress.forgotten = Math.max(progress.forgotten, Math.min(matchIndex, state.commitIndex));
  progress.knowsForgotten = progress.forgotten <= durableIndex;
  lowerMatch(state, progress, durableIndex, agreed);
}

/** At once, not with the next heartbeat: the entries that it lacks wait for its answer. */
export function remindOfForgotten(state: RaftState, { id, forgotten, matchIndex }: Progress): void {
  if (matchIndex >= forgotten) return;
  const { currentTerm: term, readRound } = state;
  send(state, id, { type: "Heartbeat", term, leaderCommit: forgotten, readRound, leases: usesLeases(state) });
}

/** What it held does not count any more, but for what is `agreed`. The commitIndex stays, it never falls. */
function lowerMatch(state: RaftState, progress: Progress, durableIndex: Index, agreed: Index): void {
  progress.matchIndex = agreed;
  progress.sentCommit = 0;
  progress.catchUp = null;
  enterProgress(state, progress, "probe", Math.min(durableIndex, state.log.lastIndex) + 1);
  state.mustReplicate = true;
}

// ---- What the answers are worth ----

export function handleEntryStatusResponse(state: RaftState, from: MemberId, message: EntryStatusResponse): void {
  const { repair } = state;
  // An answer to an earlier life tells where a leader was then, and entries were acknowledged since.
  if (repair === null || message.requestId < repair.firstRequestId || message.requestId >= repair.nextRequestId)
    return ignore(state, from, message, "staleResponse");
  if (message.leading && message.term === state.currentTerm && repair.goal?.term !== message.term)
    repair.goal = { index: message.lastLogIndex, term: message.term };
  const lost = firstLost(repair);
  if (lost !== null && message.index === lost.index && message.entryTerm === lost.term) {
    const { entry, status, term } = message;
    // An answer from an earlier term proves nothing: that server may have got the entry since.
    if (status !== "have" && term === state.currentTerm) repair.answers.set(from, { status, term });
    else if (entry !== null && fill(repair, entry)) goOn(state, repair);
    considerDiscarding(state);
  }
  considerLed(state);
}

/** Puts an entry in the place of the lost one of its name. */
function fill(repair: Repair, entry: Entry): boolean {
  const { remaining } = repair;
  const place = remaining?.findIndex((item) => isLost(item) && item.index === entry.index && item.term === entry.term) ?? -1;
  if (remaining === null || place === -1) return false;
  if (entry.type === "configuration" && decodeConfiguration(entry.data) === null) return false;
  remaining[place] = entry;
  repair.answers.clear();
  return true;
}

/** All found: the log is what it was. Otherwise the next one is asked for. */
function goOn(state: RaftState, repair: Repair): void {
  if (firstLost(repair) === null) restore(state, repair.remaining ?? [], "copied");
  else askEverybody(state, repair);
}

/** So many say, in terms above `aboveTerm`, that they do not have the entry that no majority is left which could have committed it. */
function isAbsent(state: RaftState, repair: Repair, lost: LostEntry, aboveTerm: Term): boolean {
  const configuration = configurationBelow(state, repair, lost.index);
  const { voters, votersOutgoing } = configuration;
  const mayHaveIt = (id: MemberId): number => {
    const answer = repair.answers.get(id);
    return answer?.status === "dontHave" && answer.term > aboveTerm ? 0 : 1;
  };
  const isAbsentIn = (set: readonly MemberId[]): boolean =>
    quorumValue({ ...configuration, voters: set, votersOutgoing: [] }, mayHaveIt) === 0;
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

/** In one batch with the word that this server is whole: both are durable, or neither is and the damage is found again. */
function restore(state: RaftState, items: readonly LogItem[], how: "copied" | "discarded"): void {
  const entries = items.filter((item): item is Entry => !isLost(item));
  extendLog(state, entries, "entriesRestored");
  end(state, how);
}

function end(state: RaftState, how: "copied" | "discarded" | "led"): void {
  const { repair } = state;
  // A lease that was given before the start may still run, and that leases are on may only be known now (rule: a lease outlives a restart).
  if (repair !== null && mayHavePromised(state)) {
    state.silentUntil = Math.max(state.silentUntil, repair.startedAt + state.options.electionTimeoutMicros);
    // That holds also against the hint that the leader is gone, by which it would campaign at once.
    state.leaderGone = null;
    state.electionDeadline = Math.max(state.electionDeadline, state.silentUntil);
  }
  // Entries that were written in the place of the first lost one, or below, have removed what followed it from the disk too.
  if (how !== "copied" && repair?.onDisk === true) state.persistence.rewriteUpTo = Number.MAX_SAFE_INTEGER;
  state.repair = null;
  // Votes wait until it is durable.
  markHardStateDirty(state);
  emit(state, { type: "recovered", how, lastIndex: state.log.lastIndex });
}

// ---- Under a leader ----

/** Before a follower takes the leader's entries: they may hold what is lost. */
export function takeCopies(state: RaftState, repair: Repair, leader: MemberId, entries: readonly Entry[]): void {
  askLeader(state, leader);
  const found = entries.filter((entry) => fill(repair, entry));
  if (found.length > 0 && firstLost(repair) === null) restore(state, repair.remaining ?? [], "copied");
}

/** The leader has replaced what followed the lost entries: only its log ends the repair now. `onDisk`: the disk still has them. */
export function leaderReplaces(state: RaftState, onDisk = false): void {
  const { repair } = state;
  if (repair === null) return;
  repair.remaining = null;
  repair.onDisk &&= onDisk;
  repair.answers.clear();
}

/** The log up to `index` is the leader's of this term. */
export function agreesWithLeader(state: RaftState, index: Index): void {
  const { repair, currentTerm } = state;
  if (repair === null) return;
  if (repair.agreed.term !== currentTerm || repair.agreed.index < index) repair.agreed = { index, term: currentTerm };
  considerLed(state);
}

/** When the leader was asked, its log held all that was committed (Leader Completeness) or acknowledged in its term. */
export function considerLed(state: RaftState): void {
  const { repair, currentTerm, log } = state;
  const goal = repair?.goal ?? null;
  if (repair === null || goal === null || goal.term !== currentTerm || repair.agreed.term !== currentTerm) return;
  if (Math.min(repair.agreed.index, log.durableIndex) >= goal.index) end(state, "led");
}

// ---- Looking ----

/** For people: what is still missing, and who said what. */
export interface RepairStatus {
  /** The first entry that is lost, if its name is known. */
  readonly lost: LogPosition | null;
  readonly answers: readonly { readonly member: MemberId; readonly status: Status }[];
}

export function repairStatus({ repair }: RaftState): RepairStatus | null {
  if (repair === null) return null;
  const lost = firstLost(repair);
  return { lost: lost === null ? null : positionOf(lost), answers: answersOf(repair) };
}

function answersOf({ answers }: Repair): RepairStatus["answers"] {
  return [...answers].map(([member, { status }]) => ({ member, status })).sort((a, b) => (a.member < b.member ? -1 : 1));
}

function positionOf({ index, term }: LogPosition): LogPosition {
  return { index, term };
}
