/** Chooses the voter that campaigns at once in a host's group without a leader. The choice affects only latency, never safety. */
import { NO_CONFIGURATION } from "../../../core/membership/configuration.js";
import { hasQuorum } from "../../../core/membership/quorum.js";
import type { Raft } from "../../../core/raft.js";
import type { MemberId } from "../../../core/types.js";
import type { GroupContext } from "../context.js";
import { rankOf } from "./rank.js";

/**
 * The voter that `balanceLeaders` would choose among the hosts that are up, so that the group needs no second election. Null until
 * those are a majority, because a host that has just started takes all the others for down.
 */
export function firstCandidateOf(
  { founding, number, options, hostProcess }: Pick<GroupContext, "founding" | "hostProcess" | "number" | "options">,
  { id: own, configuration: { voters } }: Pick<Raft, "configuration" | "id">,
): MemberId | null {
  if (founding === null) return null;
  const up = voters.filter((id) => id === own || !hostProcess.isDown(id));
  if (!hasQuorum({ ...NO_CONFIGURATION, voters }, (id) => up.includes(id))) return null;
  const priorityOf = (id: MemberId): number => (id === own ? options.priority : (hostProcess.priorityOf(id) ?? 1));
  return up.sort((a, b) => priorityOf(b) - priorityOf(a) || rankOf(number, b) - rankOf(number, a))[0] ?? null;
}
