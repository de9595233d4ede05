/**
 * Decides whether a leader's partial data arrives fast enough to postpone an election (rule: try another leader once).
 *
 * A follower cannot tell whose link is slow. If it is the leader's, an election ends the outage. If all links are slow, each election
 * discards the entry in transit, so that no large entry would ever commit. If it is the follower's own, its pre-votes fail. A follower
 * therefore gives up on one slow leader, and then tolerates any other for a while.
 */
import type { RaftState } from "../state.js";

/**
 * The useful rate of one connection, per election timeout. By default, a link of 1 Mbit/s exceeds it, but not if two followers share
 * that link.
 */
const USEFUL_BYTES = 96_000;
/** How many election timeouts a follower remembers the slow leader that it gave up on. */
const PATIENT_TIMEOUTS = 300;
/** One attempt is not enough, because a voter that has just received a complete message refuses the pre-vote. */
const MAX_ATTEMPTS = 5;

/**
 * Accounts for `bytes` more of the leader's data. `resigned` means that the leader is too slow, but has outlasted this follower's
 * attempts to replace it. The follower then stops campaigning, but still votes, or followers could take turns refusing each other.
 */
export function judgeArrival(state: RaftState, bytes: number | undefined): "tolerated" | "tooSlow" | "resigned" {
  const { arrival, now } = state;
  if (state.slowLeader !== null && now >= state.slowLeader.until) state.slowLeader = null;
  const { id = state.leaderId, attempts = 0 } = state.slowLeader ?? {};
  // The first report only starts the measurement, because the link may have been idle before.
  if (arrival !== null && bytes !== undefined && id === state.leaderId) {
    const timeouts = (now - arrival.since) / state.options.electionTimeoutMicros;
    arrival.bytes += bytes;
    // A leader that crashes in the middle of a message must not be remembered as slow.
    arrival.isTrickle = timeouts >= 1 / 2;
    if (arrival.bytes < USEFUL_BYTES * timeouts) return attempts < MAX_ATTEMPTS ? "tooSlow" : "resigned";
  }
  state.arrival = { since: now, bytes: 0, isTrickle: false };
  return "tolerated";
}

/** This server is about to stop following its leader, in order to campaign or because another server did. */
export function noteLeaderLost(state: RaftState): void {
  const { arrival, leaderId: id } = state;
  state.arrival = null;
  if (id === null || arrival?.isTrickle !== true) return;
  const until = state.now + PATIENT_TIMEOUTS * state.options.electionTimeoutMicros;
  state.slowLeader = { id, attempts: (state.slowLeader?.attempts ?? 0) + 1, until };
}
