/** Takes a group's Raft messages from its process to its driver. outgoing-messages.ts is the other direction. */
import type { Message } from "../../../core/message.js";
import type { Raft } from "../../../core/raft.js";
import { memberOf } from "../../member-id.js";
import type { PeerHello } from "../../ports.js";
import { isRequestToLeader } from "../../wire/messages.js";
import type { GroupContext } from "../context.js";
import type { Driver } from "../driver.js";
import type { CodeVersions } from "../machine/code-versions.js";
import { notifyNonMember } from "../membership/non-members.js";
import type { GrowthGuard } from "../membership/sole-initial-member.js";
import type { CatchUp } from "./catch-up.js";
import type { MemberHosts } from "./member-hosts.js";
import type { UnsentResponses } from "./unsent-responses.js";

export interface MessageReceivers {
  readonly raft: Raft;
  readonly driver: Pick<Driver, "received">;
  readonly unsent: Pick<UnsentResponses, "requestedBy">;
  readonly growth: GrowthGuard;
  readonly catchUp: CatchUp;
  readonly hosts: MemberHosts | null;
  readonly versions: CodeVersions | null;
}

export function receiveMessage(
  group: Pick<GroupContext, "beforeChange" | "hostProcess" | "number">,
  { raft, driver, unsent, growth, catchUp, hosts, versions }: MessageReceivers,
  hello: PeerHello,
  message: Message,
): void {
  const from = memberOf(hello);
  if (isRequestToLeader(message)) unsent.requestedBy(from, hello);
  hosts?.replicaRuns(from);
  if (message.type === "RequestPreVote" && (raft.progress.has(from) || raft.leaderId === from))
    hosts?.noteTrouble(from, "campaigning");
  if (message.type === "ChangeRequest" && growth.intercept(from, message)) return;
  if (message.type === "ChangeRequest") group.beforeChange(message.change, () => driver.received(from, message));
  else driver.received(from, message);
  // After a restart, a follower may have nothing else to send to a quiescent leader, whose migration waits for its version.
  if (message.type === "Quiesce") versions?.announceTo(from);
  catchUp.received(message);
  // A member that has missed its removal keeps campaigning.
  if (message.type === "RequestPreVote" && !raft.reachable.some(({ id }) => id === from)) notifyNonMember(group, raft, from);
}
