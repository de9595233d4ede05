/** Gives up leadership or a campaign at the driver's request, without a new term. */
import { broadcastHeartbeat } from "../replication/heartbeat.js";
import { resetIdle } from "../replication/quiescence.js";
import type { RaftState } from "../state.js";
import { becomeFollower } from "./role.js";

export function resign(state: RaftState, reason: string): void {
  // Quiescent followers have no timer that would reveal the loss of their leader. A last round of heartbeats restarts their timers.
  if (state.leadership?.quiescent === true) {
    resetIdle(state);
    broadcastHeartbeat(state);
  }
  if (state.role !== "follower") becomeFollower(state, state.currentTerm, null, reason);
}
