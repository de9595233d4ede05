/**
 * A group that release 0.13.0 has restored has a stand-in as its initial voter: a member that does not exist. The last write of that
 * restore replaced the stand-in by the restoring host, so a group whose restore was interrupted cannot elect a leader, and can only be removed or replaced.
 *
 * The stand-in's ID has an empty name, which no host can have, and the incarnation of the restoring host, by which that host
 * recognizes the group as its own.
 */
import type { Configuration } from "../../../core/membership/configuration.js";
import type { MemberId } from "../../../core/types.js";
import { memberId, memberName } from "../../member-id.js";

export function standInId(incarnation: bigint): MemberId {
  return memberId("", incarnation);
}

function withoutName(host: MemberId): MemberId {
  return host.slice(memberName(host).length);
}

export function isStandInOf(id: MemberId, host: MemberId): boolean {
  return id === withoutName(host);
}

export function hasStandIn({ voters }: Pick<Configuration, "voters">): boolean {
  return voters.some((id) => memberName(id) === "");
}
