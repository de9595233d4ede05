/** Gives up leadership or a campaign at the driver's request, without a new term. */
import { broadcastHeartbeat } from "../replication/heartbeat.js";
import { resetIdle } from "../replication/quiescence.js";
import type { RaftState } from "../state.js";
import { becomeFollower } from "./role.js";

export function resign(state: RaftState, reason: string): void {
  // Until a round reaches them, followers may be quiescent, without a timer that would reveal the loss of their leader.
  const { leadership, options } = state;
  if (leadership !== null && options.idleHeartbeatMicros > 0 && leadership.phase !== "heartbeats") {
    resetIdle(state);
    broadcastHeartbeat(state);
  }
  if (state.role !== "follower") becomeFollower(state, state.currentTerm, null, reason);
}
