/**
 * On a slow link, heartbeats and their responses wait behind large messages. Data that is still moving explains their absence, so it
 * postpones elections and step-downs (rule: slow is not dead).
 *
 * Such data has no term, and proves nothing about the peer's role. It therefore never confirms a read, extends a lease or permits
 * quiescence. It counts only for a limited time after the peer's last complete message, so that a trickle cannot keep a useless
 * leader in office. A follower also requires a useful rate (slow-leader.ts).
 */
import type { RaftState } from "../state.js";
import type { MemberId } from "../types.js";
import { resetElectionTimer } from "./role.js";
import { judgeArrival } from "./slow-leader.js";

/** Progress excuses a delay for this many election timeouts. At 10 Mbit/s, that is enough for a full replication window. */
export const MAX_EXCUSED_TIMEOUTS = 10;

export function signOfLife(state: RaftState, id: MemberId, direction: "inbound" | "outbound", bytes?: number): void {
  const { now, leadership, leaderHeardAt } = state;
  const earliest = now - MAX_EXCUSED_TIMEOUTS * state.options.electionTimeoutMicros;
  if (leadership !== null) {
    const progress = leadership.progress.get(id);
    if (progress?.unreachable === false && Math.max(progress.lastContact, leadership.awakeSince) > earliest)
      progress.signOfLifeAt = now;
    return;
  }
  // Votes can be delayed too, which `resetElectionTimer` allows for.
  if (state.leaderId === null) state.signOfLifeAt = now;
  // Only data from the leader can delay its heartbeats.
  if (direction !== "inbound" || id !== state.leaderId || state.quiescent) return;
  if (leaderHeardAt === null || leaderHeardAt <= earliest) return;
  const verdict = judgeArrival(state, bytes);
  if (verdict === "tolerated") state.signOfLifeAt = now;
  if (verdict !== "tooSlow") resetElectionTimer(state);
}
