/** Orders the voters to which a leader could transfer leadership. The choice affects only availability and load, never safety. */
import { isVoter } from "../membership/quorum.js";
import { isCaughtUp, isResponding, type Progress } from "../replication/progress.js";
import { configurationOf, type RaftState } from "../state.js";
import type { Index, MemberId } from "../types.js";

/** @internal What the driver knows about the members as leaders. */
export interface Preference {
  /** The priority of a member that has announced none to this server since it became a member. */
  priority(id: MemberId): number | undefined;
  /** Breaks ties between equal priorities. Groups that rank their voters differently choose different leaders. */
  rank(id: MemberId): number;
  /** Whether the member, which may be this server, should lead only if no other can. */
  leadsLast(id: MemberId): boolean;
}

export interface Successor {
  readonly id: MemberId;
  readonly matchIndex: Index;
  readonly isCaughtUp: boolean;
  /** Whether it comes before the leader itself, by the driver's preference, priority and rank. */
  readonly isPreferred: boolean;
}

/** The eligible voters, best first. Being caught up matters most, because commands wait until the target has the whole log. */
export function successorsOf(state: RaftState): readonly Successor[] {
  return [...(state.leadership?.progress.values() ?? [])]
    .filter((progress) => isEligible(state, progress))
    .map((progress) => ({
      id: progress.id,
      matchIndex: progress.matchIndex,
      isCaughtUp: isCaughtUp(state, progress),
      isPreferred: compare(state, progress.id, state.id) > 0,
    }))
    .sort((a, b) => Number(b.isCaughtUp) - Number(a.isCaughtUp) || compare(state, b.id, a.id) || b.matchIndex - a.matchIndex);
}

function isEligible(state: RaftState, progress: Progress): boolean {
  const { id, matchIndex, recoveringAt } = progress;
  if (!isVoter(configurationOf(state), id) || priorityOf(state, id) === 0) return false;
  // A recovering voter will not campaign.
  if (state.now - recoveringAt < state.options.electionTimeoutMicros) return false;
  // A voter that has acknowledged nothing in this term may be down.
  return matchIndex > 0 && isResponding(state, progress);
}

/** Positive if `a` is the better leader. */
function compare(state: RaftState, a: MemberId, b: MemberId): number {
  const { preference } = state;
  const byPriority = priorityOf(state, a) - priorityOf(state, b);
  if (preference === null) return byPriority;
  return (
    Number(preference.leadsLast(b)) - Number(preference.leadsLast(a)) || byPriority || preference.rank(a) - preference.rank(b)
  );
}

function priorityOf(state: RaftState, id: MemberId): number {
  return id === state.id ? state.options.priority : (state.priorities.get(id) ?? state.preference?.priority(id) ?? 1);
}
