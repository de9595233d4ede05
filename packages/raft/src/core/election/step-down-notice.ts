/**
 * A follower on a host may take the leader's host for the leader (replication/live-hosts.ts), so a leader must say when it steps
 * down. The notice is the refusal that a probe would get, which earlier releases ignore.
 */
import { replicationTargets } from "../membership/quorum.js";
import type { ReadIndexResponse } from "../message.js";
import { send } from "../outbox.js";
import { configurationOf, type RaftState } from "../state.js";
import type { MemberId } from "../types.js";

/** The ID of a ReadIndexRequest that only checks on the leader. */
export const PROBE_ID = 0;

export function announceStepDown(state: RaftState, to: MemberId): void {
  // A member that this server no longer hears may still hear its host.
  if (state.hosts !== null)
    send(state, to, { type: "ReadIndexResponse", term: state.currentTerm, requestId: PROBE_ID, readIndex: null });
}

/** A leader often steps down in a partition, so it repeats the notice when a member reconnects. */
export function repeatStepDown(state: RaftState, to: MemberId): void {
  if (state.role === "leader" || state.leaderOfTerm !== state.id) return;
  // Every group hears of every host that connects, and a message would make a non-member host open the group.
  if (replicationTargets(configurationOf(state)).includes(to)) announceStepDown(state, to);
}

export function isStepDown({ requestId, readIndex }: ReadIndexResponse): boolean {
  return requestId === PROBE_ID && readIndex === null;
}
