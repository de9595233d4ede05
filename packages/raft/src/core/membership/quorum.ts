/**
 * Quorum arithmetic. A decision needs a majority of the voters, or of both the old and the new voters in a joint configuration
 * (Raft section 6). Responses from learners and non-members never count.
 */

import type { MemberId } from "../types.js";
import type { Configuration } from "./configuration.js";

/** @internal How many of `size` voters make a majority. */
export function majority(size: number): number {
  return Math.floor(size / 2) + 1;
}

/** Whether the member is a voter, in either the old or the new configuration. */
export function isVoter(configuration: Configuration, id: MemberId): boolean {
  return configuration.voters.includes(id) || configuration.votersOutgoing.includes(id);
}

/** Whether the member receives the log without a vote. */
export function isLearner(configuration: Configuration, id: MemberId): boolean {
  return configuration.learners.includes(id);
}

/** Whether a change is in joint consensus, so that decisions need a majority of both the old and the new voters. */
export function isJoint(configuration: Configuration): boolean {
  return configuration.votersOutgoing.length > 0;
}

/** Everyone who gets the log: voters of both sets and learners, each once, sorted. */
export function replicationTargets(configuration: Configuration): readonly MemberId[] {
  return [...new Set([...configuration.voters, ...configuration.votersOutgoing, ...configuration.learners])].sort();
}

/**
 * The highest value that a quorum has reached, such as a matchIndex, a read round or a time of last contact. 0 if there are no
 * voters.
 */
export function quorumValue(configuration: Configuration, valueAt: (id: MemberId) => number): number {
  const incoming = majorityValue(configuration.voters, valueAt);
  if (!isJoint(configuration)) return incoming;
  return Math.min(incoming, majorityValue(configuration.votersOutgoing, valueAt));
}

/** Whether the voters that satisfy `predicate` form a quorum. False if there are no voters. */
export function hasQuorum(configuration: Configuration, predicate: (id: MemberId) => boolean): boolean {
  return quorumValue(configuration, (id) => (predicate(id) ? 1 : 0)) === 1;
}

/** The highest value that a majority of `voters` has reached. For a majority of n, this is the nth largest value. */
function majorityValue(voters: readonly MemberId[], valueAt: (id: MemberId) => number): number {
  if (voters.length === 0) return 0;
  const values = voters.map(valueAt).sort((a, b) => b - a);
  return values[majority(voters.length) - 1] ?? 0;
}

/** The outcome of an election, given the votes so far. */
export type VoteOutcome = "won" | "lost" | "pending";

/** The state of an election, given the responses so far (true: granted). */
export function voteOutcome(configuration: Configuration, votes: ReadonlyMap<MemberId, boolean>): VoteOutcome {
  if (hasQuorum(configuration, (id) => votes.get(id) === true)) return "won";
  return hasQuorum(configuration, (id) => votes.get(id) !== false) ? "pending" : "lost";
}

/** Whether this member is a quorum by itself. Learners do not count. */
export function isSoleVoter({ voters, votersOutgoing }: Configuration, id: MemberId): boolean {
  return voters.length > 0 && [...voters, ...votersOutgoing].every((voter) => voter === id);
}
