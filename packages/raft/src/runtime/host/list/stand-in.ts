/**
 * A group that release 0.13.0 has restored has a stand-in as its initial voter: a member that does not exist. The last write of that
 * restore replaced the stand-in by the restoring host, so a group whose restore was interrupted still cannot elect a leader.
 *
 * The stand-in's ID has an empty name, which no host can have, and the incarnation of the restoring host, by which that host
 * recognizes its own unfinished restore after a restart.
 */
import type { Configuration } from "../../../core/membership/configuration.js";
import type { MemberId } from "../../../core/types.js";
import type { Group } from "../../group/group.js";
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

/** Whether this host began to restore the group, and has certainly not finished. Nobody can have written to such a group. */
export function awaitsRestore({ founding, storage, running, isUp }: Group): boolean {
  if (!isUp || running === null || storage === null || founding?.voters[0] !== standInId(storage.incarnation)) return false;
  const { configuration, recovering, lastLogIndex, currentTerm, snapshot } = running.raft;
  // The last write of a restore adds entries and raises the term. A member that is recovering may have lost that write.
  const isUntouched = lastLogIndex === snapshot.lastIncludedIndex && currentTerm === snapshot.lastIncludedTerm;
  // A finished group looks untouched too once its whole log is compacted, but its snapshot then lists real voters.
  return recovering === null && isUntouched && (lastLogIndex === 0 || hasStandIn(configuration));
}
