/** Tells a connected node that the committed configuration does not list it. removal-detection.ts decides what follows there. */
import { isPlaceholder, type MemberRecord } from "../../../core/membership/configuration.js";
import type { Raft } from "../../../core/raft.js";
import type { MemberId } from "../../../core/types.js";
import { encodeNote } from "../../wire/payload.js";
import type { GroupContext } from "../context.js";

type Context = Pick<GroupContext, "hostProcess" | "number">;

/** Every member does this, because the leader that should have told them may have been removed too. */
export function notifyNonMembers(group: Context, raft: Raft): void {
  for (const { member } of group.hostProcess.peers.connected) notifyNonMember(group, raft, member);
}

/** Does nothing if the node is a member. */
export function notifyNonMember(group: Context, raft: Raft, member: MemberId): void {
  const { peers } = group.hostProcess;
  const connection = peers.connectionTo(member, "main");
  if (connection === null) return;
  const { configuration, index } = raft.configurationAt(raft.commitIndex);
  // A member that was added by name or address, and still has a placeholder ID, is waiting to be admitted.
  const isListed = (record: MemberRecord): boolean =>
    record.id === member ||
    (isPlaceholder(record.id) && [record.name, record.address].some((name) => peers.connectedAs(name) === member));
  if (configuration.voters.length === 0 || configuration.members.some(isListed)) return;
  peers.send(connection, encodeNote(group.number, { kind: "notAMember", configurationIndex: index }));
}
