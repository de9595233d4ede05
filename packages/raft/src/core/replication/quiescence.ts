/**
 * Quiescence lets an idle group use no CPU. The leader tells its followers to expect no heartbeats, and both sides stop their
 * timers.
 *
 * The driver monitors each peer process once for all groups, and calls `peerUnreachable` when one goes silent. In case that
 * signal is missed, both sides also wake after a long interval, for an *idle round*. Safety does not depend on heartbeats. The
 * lease expires, so the next read needs a heartbeat round.
 *
 * Most groups of a host get an occasional command or read, which is called *work* here. Heartbeats around each would cost several
 * times as many messages as the work itself, so these rules avoid them:
 *
 * 1. Work wakes an otherwise undisturbed leader without a heartbeat round. Anything else resumes the heartbeats, which then stop
 *    after a few idle rounds. So does work for a leader that serves lease reads, because only heartbeats renew its lease, and so do
 *    large commands, because only a follower that is awake can find that they arrive too slowly (election/slow-leader.ts).
 * 2. After work, the leader quiesces once its log is durable and committed, and every present member has acknowledged it. If work
 *    followed work within a heartbeat interval, it first waits for one quiet interval.
 * 3. A follower whose log matches commits on Quiesce, which therefore replaces a commit notice that has not been sent yet.
 * 4. An append that adds nothing does not wake a follower. Otherwise a late notice would leave it awake under a quiescent leader, and
 *    it would campaign.
 * 5. Entries replace heartbeats for at most one interval. Signs of life, check-quorum and the driver's time slices all assume that
 *    an awake leader is never silent for longer, unless the follower's response is outstanding (live-hosts.ts).
 * 6. Work never postpones the idle round, whose responses carry the checksums that reveal a divergence.
 */

import { announce, noteLeaderContact, resetElectionTimer } from "../election/role.js";
import { PROBE_ID } from "../election/step-down-notice.js";
import { hasQuorum, isJoint } from "../membership/quorum.js";
import type { AppendEntries, Message, Quiesce } from "../message.js";
import { send } from "../outbox.js";
import { campaignsFrom } from "../reads/lease.js";
import { type Leadership, latestConfiguration, type RaftState } from "../state.js";
import type { MemberId, Micros } from "../types.js";
import { followCommit } from "./commit.js";
import { isAbsent, type Progress } from "./progress.js";

/** The number of idle heartbeat rounds before a group quiesces. The first may be the round that has just woken the group. */
const IDLE_ROUNDS = 2;
/** A leader that serves lease reads waits longer, because its lease expires without heartbeats. */
const LEASE_IDLE_ROUNDS = 10;
/** The number of idle heartbeat intervals after which a quiescent follower campaigns. */
const TIMEOUT_INTERVALS = 3;
/** Rule 1. Even a barely useful link carries this many bytes of entries in a default heartbeat interval. */
export const MAX_QUIET_BYTES = 8192;

/** True if the members that are not absent form a quorum and have the whole log, and no work is pending. */
function isIdle(state: RaftState, leadership: Leadership): boolean {
  const { log, commitIndex } = state;
  if (commitIndex !== log.lastIndex || log.durableIndex !== log.lastIndex) return false;
  if (leadership.reads.length > 0 || leadership.transfer !== null || leadership.leaving) return false;
  const { index, configuration } = latestConfiguration(state);
  if (index !== state.committedConfigurationIndex || isJoint(configuration) || configuration.staged !== null) return false;
  for (const progress of leadership.progress.values()) {
    if (progress.removalNotice !== null) return false;
    if (!isAbsent(progress) && progress.matchIndex !== log.lastIndex) return false;
  }
  // Without a quorum, heartbeats must continue so that check-quorum can depose the leader.
  const isPresent = (id: MemberId): boolean => {
    const progress = leadership.progress.get(id);
    return progress === undefined ? id === state.id : !isAbsent(progress);
  };
  return hasQuorum(configuration, isPresent);
}

/**
 * True if every member that is not absent has responded since the previous round. A time limit would not do: if the heartbeats
 * of many groups overload a process, every response is late, and the groups would keep each other awake. `extraRounds` earlier
 * rounds count too, because on slow links the members can take turns, so that no single round finds all their responses.
 */
function hasRecentContact({ progress }: Leadership, extraRounds: number): boolean {
  for (const each of progress.values()) if (!isAbsent(each) && each.unansweredRounds > extraRounds) return false;
  return true;
}

/** Decides after each heartbeat round whether to quiesce. */
export function considerQuiescence(state: RaftState, leadership: Leadership, isComplete: boolean): void {
  if (state.options.idleHeartbeatMicros === 0) return;
  const continues = isIdle(state, leadership) && leadership.idleSince === state.log.lastIndex;
  leadership.idleRounds = continues ? leadership.idleRounds + 1 : 0;
  leadership.idleSince = state.log.lastIndex;
  // Rule 6. A round that was withheld from a member (live-hosts.ts) does not postpone the idle round either.
  if (isComplete) leadership.roundAt = state.now;
  const needed = leadership.servesLeaseReads ? LEASE_IDLE_ROUNDS : IDLE_ROUNDS;
  // A response from before a quiescent period is too old to count, so the round that ends it must get responses of its own.
  if (leadership.quiescent) leadership.idleRounds = Math.min(leadership.idleRounds, needed - 1);
  const mayQuiesce = leadership.idleRounds >= needed && hasRecentContact(leadership, leadership.idleRounds - needed);
  for (const progress of leadership.progress.values()) progress.unansweredRounds += 1;
  if (!isWorking(leadership)) announce(state, "awake");
  if (mayQuiesce) quiesce(state, leadership);
  else if (!isWorking(leadership)) enterPhase(state, leadership, "heartbeats");
}

export function isWorking({ phase }: Leadership): boolean {
  return phase === "work" || phase === "steadyWork";
}

/** Rule 1. Called in a turn that has appended entries or started a round for reads. */
export function noteWork(state: RaftState): void {
  const { leadership, options, now } = state;
  if (leadership === null || options.idleHeartbeatMicros === 0) return;
  const isSteady = now - leadership.workedAt < options.heartbeatIntervalMicros;
  leadership.workedAt = now;
  leadership.idleRounds = 0;
  if (leadership.servesLeaseReads) resetIdle(state);
  if (leadership.phase === "disturbed" || leadership.phase === "roused") return;
  if (leadership.phase === "quiescent") {
    state.heartbeatDeadline = now + options.heartbeatIntervalMicros;
    // The entries take the place of a round, so the first heartbeat response after them can reveal their loss.
    for (const progress of leadership.progress.values()) progress.ackedSinceHeartbeat = false;
  }
  enterPhase(state, leadership, isSteady ? "steadyWork" : "work");
}

/** Rule 6. */
export function idleRoundAt({ options }: RaftState, { roundAt }: Leadership): Micros {
  return roundAt + options.idleHeartbeatMicros;
}

/** Rule 5. No round is needed until some member has been sent no entries, or has not responded, for a heartbeat interval. */
export function entriesSufficeUntil(state: RaftState): Micros {
  const { leadership, options } = state;
  if (leadership === null || !isWorking(leadership)) return 0;
  let since = leadership.workedAt;
  for (const { entriesSentAt, lastContact } of leadership.progress.values())
    since = Math.min(since, entriesSentAt, Math.max(lastContact, leadership.awakeSince));
  return Math.min(since + options.heartbeatIntervalMicros, idleRoundAt(state, leadership));
}

/** Rule 2. A heartbeat that was sent while the leader waited for other members needs no response, or they could take turns forever. */
function hasRespondedToWork({ progress, workedAt }: Leadership): boolean {
  for (const each of progress.values())
    if (!isAbsent(each) && each.unansweredRounds > 0 && each.lastContact <= workedAt) return false;
  return true;
}

/** Rule 2. Returns true if the leader has quiesced. */
export function quiesceAfterWork(state: RaftState): boolean {
  const { leadership, options, now } = state;
  if (leadership === null || !isWorking(leadership) || now >= idleRoundAt(state, leadership)) return false;
  if (leadership.phase === "steadyWork" && now - leadership.workedAt < options.heartbeatIntervalMicros) return false;
  if (!isIdle(state, leadership) || !hasRespondedToWork(leadership)) return false;
  quiesce(state, leadership);
  return true;
}

function quiesce(state: RaftState, leadership: Leadership): void {
  leadership.phase = "quiescent";
  state.heartbeatDeadline = idleRoundAt(state, leadership);
  leadership.quorumCheckAt = Number.MAX_SAFE_INTEGER;
  // An absent member may still receive messages, and would campaign if the heartbeats just stopped.
  for (const progress of leadership.progress.values()) sendQuiesce(state, progress);
  announce(state, "quiescent");
}

function sendQuiesce(state: RaftState, progress: Progress): void {
  const { currentTerm: term, log } = state;
  if (progress.matchIndex === log.lastIndex) progress.sentCommit = log.lastIndex;
  send(state, progress.id, { type: "Quiesce", term, lastLogIndex: log.lastIndex, lastLogTerm: log.lastTerm });
}

/**
 * A member has connected or reported its log. If it has the whole log, a quiescent leader only reminds it of who leads (rule 3 of
 * live-hosts.ts). Otherwise the leader resumes its heartbeats.
 */
export function memberReturned(state: RaftState, progress: Progress): void {
  const hasLog = progress.matchIndex === state.log.lastIndex && progress.sentCommit >= state.commitIndex;
  // A replica that was still opening has dropped the heartbeats that it seems to owe a response to.
  progress.heartbeatSentAt = Number.NEGATIVE_INFINITY;
  if (!hasLog || state.leadership?.phase !== "quiescent") return resetIdle(state);
  // Both the connection to the member and its replica must be open, which can happen in either order.
  if (state.hosts?.isDown(progress.id) === true) return;
  if (state.hosts?.heardAt(progress.id) == null) return resetIdle(state);
  progress.unreachable = false;
  progress.unansweredRounds = 0;
  sendQuiesce(state, progress);
}

/** If this ends quiescence, followers must respond again from now on, or check-quorum deposes the leader. */
function enterPhase(state: RaftState, leadership: Leadership, phase: "heartbeats" | "work" | "steadyWork"): void {
  if (leadership.quiescent) {
    leadership.awakeSince = state.now;
    leadership.quorumCheckAt = state.now + state.options.electionTimeoutMicros;
  }
  leadership.phase = phase;
}

/** Records activity other than work, which makes the leader resume heartbeats. */
export function resetIdle({ leadership }: RaftState): void {
  if (leadership === null) return;
  leadership.idleRounds = 0;
  leadership.phase = leadership.quiescent ? "roused" : "disturbed";
}

/** Whether a message to the leader is part of work or of a round. Any other suggests that its sender needs heartbeats. */
export function isRoutine(message: Message): boolean {
  if (message.type === "AppendEntriesResponse") return message.success;
  if (message.type === "ReadIndexRequest") return message.requestId !== PROBE_ID;
  return message.type === "HeartbeatResponse" || message.type === "ProposeRequest";
}

/** Whether a quiescent leader must wake up. Checked on every turn. */
export function mustResume(state: RaftState): boolean {
  const { leadership } = state;
  return leadership?.phase === "roused" || (leadership?.phase === "quiescent" && !isIdle(state, leadership));
}

/**
 * Handles Quiesce from the current leader. A follower whose log differs stays awake, so its election timer will prompt the
 * leader.
 */
export function handleQuiesce(state: RaftState, from: MemberId, message: Quiesce): void {
  noteLeaderContact(state, from);
  const { log, options, repair } = state;
  if (repair !== null || log.lastIndex !== message.lastLogIndex || log.lastTerm !== message.lastLogTerm) return;
  // Rule 3. A leader quiesces only if its whole log is committed, and this log is the same (Log Matching).
  followCommit(state, log.lastIndex, log.lastIndex);
  if (options.idleHeartbeatMicros > 0) quiesceFollower(state, state.now);
}

function quiesceFollower(state: RaftState, since: Micros): void {
  state.quiescent = true;
  state.wokenByLoss = false;
  state.electionDeadline = since + Math.floor((TIMEOUT_INTERVALS + state.random() / 2 ** 32) * state.options.idleHeartbeatMicros);
  announce(state, "quiescent");
}

/** Rule 4. The acknowledgement of a duplicate, or of a notice that Quiesce has overtaken, does not wake the leader either. */
export function staysQuiescent(state: RaftState, from: MemberId, message: AppendEntries): boolean {
  if (!isQuiescentUnder(state, from)) return false;
  const last = message.entries.at(-1) ?? { index: message.prevLogIndex, term: message.prevLogTerm };
  return last.index < state.log.start.index || state.log.matches(last.index, last.term);
}

/** Whether this server is quiescent under `leader`. It assumes that the leader is alive until the driver reports otherwise. */
export function isQuiescentUnder(state: RaftState, leader: MemberId | null): boolean {
  return state.quiescent && leader !== null && state.leaderId === leader;
}

/**
 * Checks on the leader after another member has lost contact with it. A quiescent follower would otherwise refuse votes for a
 * long time. It sends a ReadIndexRequest with a reserved ID, which wakes a live leader, and waits a normal election timeout.
 */
export function probeLeader(state: RaftState): void {
  const { leaderId, currentTerm: term, electionDeadline } = state;
  if (leaderId === null || !isQuiescentUnder(state, leaderId)) return;
  resetElectionTimer(state);
  state.quiescent = true;
  state.electionDeadline = Math.min(electionDeadline, state.electionDeadline);
  send(state, leaderId, { type: "ReadIndexRequest", term, requestId: PROBE_ID });
}

/**
 * Wakes a follower if it is its leader's process that has gone silent, or whose connection broke. A leader wakes only if it has lost
 * its quorum (`mustResume`).
 */
export function wakeBecauseOf(state: RaftState, id: MemberId): void {
  if (!isQuiescentUnder(state, id)) return;
  resetElectionTimer(state);
  state.wokenByLoss = true;
  // The driver reports silence only after a full election timeout, so only the random part of the wait remains. The campaign is
  // still delayed if the group quiesced very recently, or if a promised lease outlasts the connection.
  state.electionDeadline = Math.max(state.electionDeadline - state.options.electionTimeoutMicros, campaignsFrom(state));
  announce(state, "awake");
}

/** Undoes `wakeBecauseOf` if the leader's process is back before the election, and has not restarted (rule 3 of live-hosts.ts). */
export function leaderReturned(state: RaftState, id: MemberId): void {
  const { wokenByLoss, leaderId, leaderHeardAt } = state;
  if (wokenByLoss && leaderId === id && leaderHeardAt !== null && state.hosts?.heardAt(id) != null)
    quiesceFollower(state, leaderHeardAt);
}
