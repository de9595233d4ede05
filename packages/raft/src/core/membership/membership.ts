/**
 * Membership changes (Raft section 6; dissertation chapter 4). Voters change only through joint consensus: first C_old,new, in
 * which every decision needs both majorities, and then C_new.
 *
 * New voters start as learners. The change is *staged* in the configuration until they have caught up (dissertation section
 * 4.2.1), and then becomes joint in one step. Every step is in the log, so a new leader can continue the change.
 */

import { becomeFollower } from "../election/role.js";
import { isTransferring, transferLeadership } from "../election/transfer.js";
import { STEP_DOWN } from "../event.js";
import type { ChangeRequest } from "../message.js";
import { send } from "../outbox.js";
import { confirmReads } from "../reads/read-index.js";
import { replicate } from "../replication/append-entries.js";
import { advanceCommit } from "../replication/commit.js";
import { appendAsLeader } from "../replication/log-append.js";
import { isCaughtUp, isResponding, type Progress } from "../replication/progress.js";
import {
  type ConfigurationAt,
  emit,
  ignore,
  isListed,
  latestConfiguration,
  lists,
  possibleConfigurations,
  type RaftState,
} from "../state.js";
import type { Index, MemberId, Term } from "../types.js";
import { type Configuration, isPlaceholder, type MemberRecord, type StagedChange } from "./configuration.js";
import { encodeConfiguration } from "./configuration-codec.js";
import { changed, isPossibleChange, joint, type LeaderChange, leftJoint, type MembershipRefusal } from "./membership-change.js";
import { hasQuorum, isJoint, isVoter } from "./quorum.js";

/** Where the first configuration of a change was appended, or why it was not. */
export type MembershipOutcome = { readonly index: Index; readonly term: Term } | { readonly refusal: MembershipRefusal };

/** How many election timeouts a leader keeps trying to notify a removed member. */
const REMOVAL_NOTICE_TIMEOUTS = 10;

/** Appends a change, which takes effect immediately (dissertation section 4.1), or returns the reason for refusing it. */
export function changeMembership(state: RaftState, change: LeaderChange, expectedIndex: Index | null): MembershipOutcome {
  const { leadership } = state;
  if (state.role !== "leader" || leadership === null) return { refusal: "notLeader" };
  const latest = latestConfiguration(state);
  if (state.commitIndex < leadership.firstIndexOfTerm) return { refusal: "termNotCommitted" };
  if (latest.index > state.commitIndex || isJoint(latest.configuration)) return { refusal: "changePending" };
  if (isTransferring(state)) return { refusal: "transferring" };
  if (expectedIndex !== null && expectedIndex !== latest.index) return { refusal: "configurationMoved" };
  const next = changed(latest.configuration, change, state.options.addressesMayRepeat === 1);
  if (typeof next === "string") return { refusal: next };
  if (next.members.some(({ id }) => hasLeftBefore(state, id))) return { refusal: "formerMember" };
  if (isJoint(next) && !isReady(state, next)) return { refusal: "votersNotReady" };
  return { index: appendConfiguration(state, next), term: state.currentTerm };
}

/** Whether the retained log shows that this ID was removed earlier (rule: a removed member returns as a new one). */
function hasLeftBefore(state: RaftState, id: MemberId): boolean {
  if (state.options.formerMembersReturn === 1 || isPlaceholder(id) || lists(latestConfiguration(state), id)) return false;
  return state.configurations.some((each) => lists(each, id));
}

/** Handles a change forwarded by another member. */
export function handleChangeRequest(state: RaftState, from: MemberId, message: ChangeRequest): void {
  const { change, expectedIndex, requestId } = message;
  if (state.leadership !== null && !isPossibleChange(change)) return ignore(state, from, message, "malformed");
  const outcome = changeMembership(state, change, expectedIndex);
  const { index, term: entryTerm, refusal } = { index: 0, term: 0, refusal: null, ...outcome };
  send(state, from, { type: "ChangeResponse", term: state.currentTerm, requestId, index, entryTerm, refusal });
}

function appendConfiguration(state: RaftState, configuration: Configuration): Index {
  return appendAsLeader(state, "configuration", [encodeConfiguration(configuration)]);
}

// ---- Driving a change on the leader ----

/** Takes the next step of a membership change, if one is due. Called once per turn. */
export function settleMembership(state: RaftState): void {
  const { leadership } = state;
  if (leadership === null) return;
  if (leadership.recount) {
    leadership.recount = false;
    advanceCommit(state);
    confirmReads(state);
  }
  dropDeparted(state);
  if (leadership.leaving) return leaveAsLeader(state);
  // Append nothing during a transfer, so that the target can catch up. The next leader continues the change.
  if (isTransferring(state)) return;
  const { index, configuration } = latestConfiguration(state);
  // Wait until the configuration is known to be committed.
  if (index > state.commitIndex || state.commitIndex < leadership.firstIndexOfTerm) return;
  if (isJoint(configuration)) {
    appendConfiguration(state, leftJoint(configuration));
  } else if (!isVoter(configuration, state.id)) {
    leaveAsLeader(state);
  } else if (configuration.staged !== null && haveCaughtUp(state, configuration.staged)) {
    const next = joint(configuration, configuration.staged);
    if (isReady(state, next)) appendConfiguration(state, next);
  }
}

/**
 * Whether a quorum of both the old and the new voters is responsive and nearly caught up. Otherwise nothing could commit after
 * the change, not even a rollback. A voter that is down can always be removed, because the majority without it suffices.
 */
function isReady(state: RaftState, configuration: Configuration): boolean {
  const ready = (id: MemberId): boolean => {
    const progress = state.leadership?.progress.get(id);
    if (progress === undefined) return id === state.id;
    // A learner shows that it keeps up through its catch-up rounds.
    return isResponding(state, progress) && (isCaughtUp(state, progress) || progress.catchUp?.done === true);
  };
  return hasQuorum(configuration, ready) && state.hosts?.mayChangeVoters?.(configuration.voters) !== false;
}

/**
 * Handles a leader whose removal has been committed (dissertation section 4.2.2). It keeps leading until a voter has its whole
 * log, and then transfers leadership, so that the cluster need not wait for an election timeout. It makes one attempt.
 */
function leaveAsLeader(state: RaftState): void {
  const { leadership } = state;
  if (leadership === null) return;
  if (!leadership.leaving) {
    leadership.leaving = true;
    replicate(state);
    transferLeadership(state, null);
  }
  if (leadership.transfer !== null && !leadership.transfer.told) return;
  becomeFollower(state, state.currentTerm, null, STEP_DOWN.notVoter);
}

/**
 * Stops replicating to removed members that have responded since being told of their removal, or have been unreachable for too
 * long.
 */
function dropDeparted(state: RaftState): void {
  const { leadership, options } = state;
  if (leadership === null) return;
  for (const [id, { removalNotice, matchIndex, sentCommit, lastContact }] of leadership.progress) {
    if (removalNotice === null) continue;
    if (removalNotice.toldAt === null && matchIndex >= removalNotice.index && sentCommit >= removalNotice.index)
      removalNotice.toldAt = state.now;
    const notified = removalNotice.toldAt !== null && lastContact > removalNotice.toldAt;
    if (!notified && state.now - removalNotice.since < REMOVAL_NOTICE_TIMEOUTS * options.electionTimeoutMicros) continue;
    leadership.progress = new Map([...leadership.progress].filter(([other]) => other !== id));
    emit(state, { type: "farewellEnded", peer: id, told: notified });
  }
}

/**
 * Tracks catch-up in rounds. Each round ends when the learner reaches the last index as of the round's start. A learner is close
 * enough if a round takes less than an election timeout, because it then delays a commit no longer than a leader change would.
 * Rounds continue while the change waits for other learners.
 */
function haveCaughtUp(state: RaftState, { promote }: StagedChange): boolean {
  let all = true;
  for (const id of promote) {
    const progress = state.leadership?.progress.get(id);
    if (progress === undefined || !hasCaughtUp(state, progress)) all = false;
  }
  return all;
}

function hasCaughtUp(state: RaftState, progress: Progress): boolean {
  const { electionTimeoutMicros } = state.options;
  const { lastIndex } = state.log;
  const { catchUp } = progress;
  const silent = state.now - progress.lastContact >= electionTimeoutMicros;
  if (catchUp === null || (silent && catchUp.done)) {
    progress.catchUp = { round: catchUp?.round ?? 1, target: lastIndex, since: state.now, done: false };
    return false;
  }
  const { round, target } = catchUp;
  const tookMicros = state.now - catchUp.since;
  const inTime = tookMicros < electionTimeoutMicros;
  // While the log does not grow, a learner that is down would otherwise complete every round at once.
  if (silent || progress.matchIndex < target) {
    if (!inTime) progress.catchUp = { ...catchUp, done: false };
    return catchUp.done && inTime;
  }
  // A caught-up learner completes a round with every response, which is not worth an event.
  if (!catchUp.done || !inTime) emit(state, { type: "catchUpRound", peer: progress.id, round, target, tookMicros, done: inTime });
  progress.catchUp = { round: inTime ? round : round + 1, target: lastIndex, since: state.now, done: inTime };
  return inTime;
}

// ---- On every member ----

/**
 * Emits the committed configuration, and whether it removes this member. A removed leader reports its removal only after stepping
 * down.
 */
export function announceCommitted(state: RaftState): void {
  noteCommitted(state);
  if (state.removedAt === null || state.role === "leader") return;
  emit(state, { type: "memberRemoved", index: state.removedAt });
  state.removedAt = null;
}

function noteCommitted(state: RaftState): void {
  const { configurations } = state;
  const at = configurations.findLastIndex(({ index }) => index <= state.commitIndex);
  const committed = configurations[at];
  if (committed === undefined || committed.index <= state.committedConfigurationIndex) return;
  state.committedConfigurationIndex = committed.index;
  emit(state, { type: "configurationCommitted", index: committed.index });
  const listsThis = (each: ConfigurationAt): boolean => lists(each, state.id);
  if (!configurations.slice(at).some(listsThis) && configurations.slice(0, at).some(listsThis)) state.removedAt = committed.index;
}

/**
 * Whether this server has been removed, given that the committed configuration at `index` does not list it.
 *
 * A newer configuration in the local log takes precedence, unless the local log has a different configuration at `index` that
 * lists the server. In that case, the later entries came from a deposed leader and will never commit.
 */
export function isLeftOutBy(state: RaftState, index: Index): boolean {
  const { configurations, commitIndex, id } = state;
  if (index >= latestConfiguration(state).index) return isListed(state);
  if (index <= commitIndex) return false;
  const there = configurations.findLast((each) => each.index <= index);
  return there !== undefined && lists(there, id) && memberAt(state) !== null;
}

/** The index of the latest configuration that lists this server and is known to be committed. Null if the log has none. */
export function memberAt({ configurations, commitIndex, id }: RaftState): Index | null {
  return configurations.findLast((each) => each.index <= commitIndex && lists(each, id))?.index ?? null;
}

/**
 * The servers to connect to: members of any possible configuration, and removed members that are being notified. The latest
 * record for each name wins.
 */
export function reachable(state: RaftState): readonly MemberRecord[] {
  const found = new Map<string, MemberRecord>();
  for (const { configuration } of possibleConfigurations(state))
    for (const member of configuration.members) found.set(member.name, member);
  for (const { id, removalNotice } of state.leadership?.progress.values() ?? []) {
    if (removalNotice === null) continue;
    const record = state.configurations.flatMap(({ configuration }) => configuration.members).find((each) => each.id === id);
    if (record !== undefined && !found.has(record.name)) found.set(record.name, record);
  }
  return [...found.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
}
