import type { MemberId } from "../../../core/types.js";
import { GROUP } from "../../log/group-log.js";
import { memberName } from "../../member-id.js";
import { mixed, mixedText } from "../../mix.js";

/**
 * Ranks a group's voters by rendezvous hashing, so that all hosts agree on its preferred leader without a coordinator. A remainder of
 * the group's number would correlate with a round-robin choice of hosts. Hosts that disagreed would pass a group back and forth, so this
 * function must not change. A process's first group, which may be its only one, has no ranks.
 */
export function rankOf(group: number, member: MemberId): number {
  return group === GROUP ? 0 : mixed(mixed(mixedText(group, memberName(member)), group), 0);
}
