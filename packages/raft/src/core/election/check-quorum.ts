/**
 * Check-quorum (dissertation section 6.2): a leader steps down if no quorum responds, so that its clients look for another
 * leader.
 */
import { quorumValue } from "../membership/quorum.js";
import { hostAliveAt } from "../replication/live-hosts.js";
import { configurationOf, emit, type Leadership, type RaftState } from "../state.js";
import type { MemberId, Micros } from "../types.js";
import { becomeFollower } from "./role.js";

/** When a quorum last responded to this leader. Null if this server is not the leader. */
export function quorumContactAt(state: RaftState): Micros | null {
  const { leadership } = state;
  if (leadership === null) return null;
  return quorumValue(configurationOf(state), (id) =>
    id === state.id ? state.now : (leadership.progress.get(id)?.lastContact ?? 0),
  );
}

/** The latest time at which a quorum had responded to this leader or shown a sign of life, or was not expected to. */
function quorumRespondedUntil(state: RaftState, leadership: Leadership): Micros {
  const aliveAt = (id: MemberId): Micros => {
    const progress = leadership.progress.get(id);
    if (progress === undefined) return id === state.id ? state.now : 0;
    return Math.max(progress.lastContact, progress.signOfLifeAt, hostAliveAt(state, leadership, progress) ?? 0);
  };
  return Math.max(quorumValue(configurationOf(state), aliveAt), leadership.awakeSince, leadership.excusedUntil);
}

export function checkQuorum(state: RaftState): void {
  const { leadership } = state;
  if (leadership === null) return;
  const contact = quorumRespondedUntil(state, leadership);
  if (state.now - contact >= state.options.electionTimeoutMicros) {
    emit(state, { type: "quorumLost", term: state.currentTerm });
    becomeFollower(state, state.currentTerm, null, "lost contact with a quorum");
    return;
  }
  leadership.quorumCheckAt = contact + state.options.electionTimeoutMicros;
}

/**
 * Discounts a pause of this process, during which it sent nothing and so could expect no responses. Otherwise a leader on a busy
 * machine would step down needlessly.
 */
export function discountPause(state: RaftState, pause: Micros): void {
  const { leadership } = state;
  if (leadership === null || leadership.quiescent) return;
  leadership.excusedUntil = Math.min(state.now, quorumRespondedUntil(state, leadership) + pause);
  leadership.quorumCheckAt = leadership.excusedUntil + state.options.electionTimeoutMicros;
}
