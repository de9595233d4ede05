/**
 * Counting. A decision needs a majority of the voters, and in a joint configuration one of the old and one of the new voters (Raft section
 * 6). Learners and strangers are never counted, whatever they answer.
 */

import type { MemberId } from "../types.js";
import type { Configuration } from "./configuration.js";

/** How many of `size` voters make a majority. */
export function majority(size: number): number {
  return Math.floor(size / 2) + 1;
}

/** Whether the member votes, by the old or the new configuration. */
export function isVoter(configuration: Configuration, id: MemberId): boolean {
  return configuration.voters.includes(id) || configuration.votersOutgoing.includes(id);
}

/** Whether the member receives the log without a vote. */
export function isLearner(configuration: Configuration, id: MemberId): boolean {
  return configuration.learners.includes(id);
}

/** A joint configuration still has voters to leave behind. */
export function isJoint(configuration: Configuration): boolean {
  return configuration.votersOutgoing.length > 0;
}

/** Everyone who gets the log: voters of both sets and learners, each once, sorted. */
export function replicationTargets(configuration: Configuration): readonly MemberId[] {
  return [...new Set([...configuration.voters, ...configuration.votersOutgoing, ...configuration.learners])].sort();
}

/**
 * The highest value that a quorum has reached: the matchIndex that may be committed, the round that is confirmed, the time at which a
 * quorum was last heard. 0 without voters.
 */
export function quorumValue(configuration: Configuration, valueAt: (id: MemberId) => number): number {
  const incoming = majorityValue(configuration.voters, valueAt);
  if (!isJoint(configuration)) return incoming;
  return Math.min(incoming, majorityValue(configuration.votersOutgoing, valueAt));
}

/** The value that a majority of `voters` has reached: with the values in descending order, the one at place majority. */
function majorityValue(voters: readonly MemberId[], valueAt: (id: MemberId) => number): number {
  if (voters.length === 0) return 0;
  const values = voters.map(valueAt).sort((a, b) => b - a);
  return values[majority(voters.length) - 1] ?? 0;
}

/** What the votes that have arrived decide. */
export type VoteOutcome = "won" | "lost" | "pending";

/** The state of an election, given the answers so far (true: granted). */
export function voteOutcome(configuration: Configuration, answers: ReadonlyMap<MemberId, boolean>): VoteOutcome {
  if (quorumValue(configuration, (id) => (answers.get(id) === true ? 1 : 0)) === 1) return "won";
  return quorumValue(configuration, (id) => (answers.get(id) === false ? 0 : 1)) === 1 ? "pending" : "lost";
}

/** Whether this member is a quorum by itself. Learners do not count. */
export function isSoleVoter({ voters, votersOutgoing }: Configuration, id: MemberId): boolean {
  return voters.length > 0 && [...voters, ...votersOutgoing].every((voter) => voter === id);
}
