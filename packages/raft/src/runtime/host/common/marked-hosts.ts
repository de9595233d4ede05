/** The hosts that are being removed, and so take no new replicas. ../departures/marks.ts has the rules. */
import type { Configuration } from "../../../core/membership/configuration.js";
import type { MemberId } from "../../../core/types.js";
import { memberName } from "../../member-id.js";
import { isHostDown, listOf, type Root } from "./host-view.js";

/** The hosts of each removal in progress. Once its change is in the log of group 0, that entry takes the place of its mark. */
export function removalsIn(root: Root): readonly (readonly MemberId[])[] {
  const list = listOf(root);
  if (list === "notStarted" || root.running === null) return [];
  const changing = removedBy(root.running.raft.configuration);
  return [...Array.from(list.marks.values(), ({ hosts }) => hosts), ...(changing.length > 0 ? [changing] : [])];
}

export function removedBy({ staged, voters, votersOutgoing, learners }: Configuration): readonly MemberId[] {
  return staged?.remove ?? votersOutgoing.filter((id) => !voters.includes(id) && !learners.includes(id));
}

export function isBeingRemoved(root: Root, id: MemberId): boolean {
  return removalsIn(root).some((hosts) => hosts.includes(id));
}

/** What to add to a message about this marked host. A mark outlives a crash of its owner, whose call may still be going on. */
export function adviceOnMark(root: Root, id: MemberId): string {
  const list = listOf(root);
  const marks = list === "notStarted" ? [] : [...list.marks.values()];
  const owner = marks.find((mark) => mark.hosts.includes(id) && isHostDown(root, mark.owner))?.owner;
  if (owner === undefined) return "";
  return ` on ${memberName(owner)}, which is down: start ${memberName(owner)}, or remove it with host.membership.remove(${JSON.stringify(memberName(owner))})`;
}
