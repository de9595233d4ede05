/**
 * Hosts fail, and groups are only late. If a host is short of CPU time, the timers of thousands of groups expire together, and the
 * heartbeats and elections that follow keep it overloaded. So a driver that monitors its peers' processes tells the core when each
 * was last heard from (`HostMonitor`), and these rules apply to the members whose hosts are up:
 *
 * 1. A leader does not repeat a heartbeat that is still unanswered, except with exponential backoff in case it was lost. Rounds for
 *    reads are never withheld, and neither is a heartbeat to a member that has responded.
 * 2. A message from a host is a sign of life of its replica (election/signs-of-life.ts). A leader counts it toward check-quorum. A
 *    follower postpones its election, but only while that host has yet to handle its last response, for which the leader may be waiting.
 * 3. A host that returns, or responds late, wakes no group whose log it has (quiescence.ts).
 * 4. During work (quiescence.ts), a leader sends no heartbeat behind a request that the member's host has yet to handle, because it would
 *    only wait in the same queue. In return, a follower does not campaign while its response waits for its disk.
 *
 * None of this confirms a read, extends a lease or grants a vote, so safety is not affected. Rules 1 and 2 end ten election timeouts
 * after the replica's own last message, in case it hangs in a process that is up. Rule 4 ends halfway, which leaves time for a heartbeat.
 */
import { endQuiescence, resetElectionTimer } from "../election/role.js";
import { MAX_EXCUSED_TIMEOUTS } from "../election/signs-of-life.js";
import type { Leadership, RaftState } from "../state.js";
import type { MemberId, Micros } from "../types.js";
import type { Progress } from "./progress.js";
import { idleRoundAt, isWorking } from "./quiescence.js";

/** @internal What the driver knows about the processes of a group's members. */
export interface HostMonitor {
  /** Whether the process is disconnected or silent, or does not run this group. `peerConnected` or `peerLog` reports its return. */
  isDown(id: MemberId): boolean;
  /** When the process was last heard from. Null if it is down, if it does not follow these rules, or if its replica campaigns. */
  heardAt(id: MemberId): Micros | null;
  /** The process has reacted to everything that was sent to it before this time. */
  handledThrough(id: MemberId): Micros;
  /** Whether the process may not have handled what was sent to it at this time. False if it is not connected. */
  hasBacklog(id: MemberId, sentAt: Micros): boolean;
  /** False holds back a staged change although its learners have caught up, and refuses one that would become joint at once. */
  mayChangeVoters?(voters: readonly MemberId[]): boolean;
}

/** Since when the leader has been waiting for a message from this member. */
function silentSince({ awakeSince }: Leadership, { lastContact }: Progress): Micros {
  return Math.max(lastContact, awakeSince);
}

/** Rule 2, on a leader. When the member's host was last heard from, or null if that does not excuse the member's silence. */
export function hostAliveAt(state: RaftState, leadership: Leadership, progress: Progress): Micros | null {
  const { now, options, hosts } = state;
  const isExcused = now - silentSince(leadership, progress) < MAX_EXCUSED_TIMEOUTS * options.electionTimeoutMicros;
  return isExcused && hosts !== null ? hosts.heardAt(progress.id) : null;
}

/** Rules 1 and 4. No periodic heartbeat is sent to this member before the result. */
export function withheldUntil(state: RaftState, leadership: Leadership, progress: Progress): Micros {
  const { unansweredRounds, unreachable, heartbeatSentAt, inflight } = progress;
  const owesResponse = unansweredRounds > 0 || (inflight.length > 0 && isWorking(leadership));
  if (!owesResponse || unreachable || leadership.quiescent || hostAliveAt(state, leadership, progress) === null) return 0;
  const waited = heartbeatSentAt - silentSince(leadership, progress);
  const repeatAt =
    unansweredRounds === 0 || waited < 0 ? 0 : heartbeatSentAt + Math.max(waited, state.options.electionTimeoutMicros);
  return Math.max(repeatAt, queuedUntil(state, leadership, progress));
}

/** Rule 4. Returns when to look again, which is soon enough for a follower that never received the request, or 0. */
function queuedUntil(state: RaftState, leadership: Leadership, progress: Progress): Micros {
  const { now, options, hosts } = state;
  const sentAt = Math.max(progress.inflight[0]?.sentAt ?? 0, progress.heartbeatSentAt);
  if (!isWorking(leadership) || hosts?.hasBacklog(progress.id, sentAt) !== true) return 0;
  const limit = silentSince(leadership, progress) + (MAX_EXCUSED_TIMEOUTS * options.electionTimeoutMicros) / 2;
  return Math.floor(Math.min(now + options.electionTimeoutMicros / 2, limit, idleRoundAt(state, leadership)));
}

/** Rule 1. When the next round is due. A leader that is waiting for every member that it can reach takes no turn for it. */
export function nextRoundAt(state: RaftState, leadership: Leadership): Micros {
  if (state.hosts === null) return state.heartbeatDeadline;
  let earliest: Micros | null = null;
  for (const progress of leadership.progress.values())
    if (!progress.unreachable)
      earliest = Math.min(earliest ?? Number.MAX_SAFE_INTEGER, withheldUntil(state, leadership, progress));
  return Math.max(state.heartbeatDeadline, earliest ?? 0);
}

/** Rules 2 and 4, on a follower whose election timer has expired. Returns true if it has restarted the timer. */
export function excusesLeader(state: RaftState): boolean {
  const { now, options, hosts, leaderId, leaderHeardAt } = state;
  if (hosts === null || leaderId === null || leaderHeardAt === null || state.arrival?.isTrickle === true) return false;
  if (now - leaderHeardAt >= MAX_EXCUSED_TIMEOUTS * options.electionTimeoutMicros) return false;
  // By this time, this follower had responded, and the next heartbeat was overdue. The host must have outlived it, but not caught up.
  const overdueAt = Math.max(leaderHeardAt, state.signOfLifeAt) + 2 * options.heartbeatIntervalMicros;
  const heardAt = hosts.heardAt(leaderId);
  if (heardAt === null || heardAt < overdueAt) return false;
  if (state.held.length === 0 && hosts.handledThrough(leaderId) >= overdueAt) return false;
  resetElectionTimer(state);
  state.electionDeadline -= now - heardAt;
  return state.electionDeadline > now;
}

/** Rule 4. The leader may have been waiting for a slow write, so its next message is due only from now on. */
export function noteWriteCompleted(state: RaftState): void {
  const { now, options, hosts, leaderId, leaderHeardAt, held } = state;
  if (hosts === null || leaderId === null || leaderHeardAt === null || held.length === 0) return;
  if (now - leaderHeardAt > options.heartbeatIntervalMicros)
    state.signOfLifeAt = Math.max(state.signOfLifeAt, hosts.heardAt(leaderId) ?? 0);
}

/** Rules 2 and 3. The follower's leader has stepped down, so its host no longer stands in for it. */
export function handleStepDown(state: RaftState): void {
  state.leaderHeardAt = null;
  endQuiescence(state);
}
