/** Decides which peers a group connects to. Its process dials those that any group needs (process/peers.ts). */
import { isLearner, isVoter } from "../../../core/membership/quorum.js";
import type { Raft } from "../../../core/raft.js";
import type { MemberId } from "../../../core/types.js";
import type { GroupContext } from "../context.js";
import type { MovedMembers } from "../membership/moved-members.js";

export interface PeerSources {
  readonly raft: Raft;
  readonly search: { readonly isSearching: boolean; readonly expectsNoLeader: boolean };
  readonly moved: MovedMembers;
}

/** Tells the process which peers this group needs, and their addresses. */
export function updatePeers(
  group: Pick<GroupContext, "hostProcess" | "number" | "options">,
  { raft, search, moved }: PeerSources,
): void {
  // Such a node only responds, as when a candidate needs its vote or a leader adds it again. The first group connects it to the other
  // hosts, and the process dials back any caller that it does not know.
  const reachable = search.expectsNoLeader ? [] : raft.reachable;
  // A node that is not yet a member waits until a leader finds it.
  const isLost = search.isSearching && reachable.length > 0;
  // Standbys exchange no messages with each other, and a discovered cluster can have dozens of them.
  const { configuration } = raft;
  const isStandby = (id: MemberId): boolean => isLearner(configuration, id) && !isVoter(configuration, id);
  const skipsStandbys = group.options.discovered !== undefined && isStandby(raft.id) && raft.role === "follower";
  const needed = skipsStandbys ? reachable.filter(({ id }) => id === raft.id || !isStandby(id)) : reachable;
  group.hostProcess.peers.setNeeded(group.number, needed, isLost ? [...group.hostProcess.seeds, ...moved.addresses] : []);
}
