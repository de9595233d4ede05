/**
 * What two replicas tell each other when they connect: the `peerLog` note, with the sender's log position and its priority as a
 * leader. A replica repeats the note when its priority changes.
 */
import { isVoter } from "../../../core/membership/quorum.js";
import type { Raft } from "../../../core/raft.js";
import type { MemberId } from "../../../core/types.js";
import { memberOf } from "../../member-id.js";
import type { PeerHello } from "../../ports.js";
import type { PeerLog } from "../../wire/notes.js";
import { encodeNote } from "../../wire/payload.js";
import type { GroupContext } from "../context.js";
import type { DivergenceDetection } from "../divergence/divergence.js";
import type { Driver } from "../driver.js";
import { firstCandidateOf } from "../leadership/first-candidate.js";
import type { MembershipWork } from "../membership/membership.js";
import type { MovedMembers } from "../membership/moved-members.js";
import { notifyNonMember } from "../membership/non-members.js";
import type { RemovalDetection } from "../membership/removal-detection.js";
import type { UnsentResponses } from "./unsent-responses.js";

interface GreetingParts {
  readonly group: Pick<GroupContext, "founding" | "hostProcess" | "number" | "options">;
  readonly raft: Raft;
  readonly driver: Pick<Driver, "connected" | "dispatcher" | "feed" | "notify">;
  readonly membership: Pick<MembershipWork, "consider" | "recordPastMembership">;
  readonly removal: RemovalDetection;
  readonly moved: MovedMembers;
  readonly divergence: DivergenceDetection;
  readonly unsent: UnsentResponses;
}

export class Greetings {
  readonly #parts: GreetingParts;
  #isSuspended = false;

  constructor(parts: GreetingParts) {
    this.#parts = parts;
  }

  /** Greets another process, and resumes what was waiting for the connection. It may have been open before this group started. */
  connected(name: string, member: MemberId): void {
    const { group, raft, driver, moved, membership, divergence, unsent } = this.#parts;
    this.#sendPeerLog(name);
    notifyNonMember(group, raft, member);
    unsent.sendWaiting(member);
    driver.connected(member);
    this.#leadFirst(member);
    moved.opened(name, member);
    divergence.connected(member);
    membership.consider();
  }

  received(hello: PeerHello, peerLog: PeerLog): void {
    const { group, raft, driver, moved, membership } = this.#parts;
    const from = memberOf(hello);
    driver.dispatcher.connectionChanged(from);
    this.heardLog(from, peerLog);
    // A host opens its groups after it has connected, so a former member may have missed the notice that was sent then.
    if (group.founding !== null && (peerLog.lastIndex > 0 || group.founding.voters.includes(from)))
      notifyNonMember(group, raft, from);
    membership.recordPastMembership(from, peerLog.wasMember, peerLog.lastIndex);
    moved.infer(hello, peerLog.lastIndex, () => membership.consider());
  }

  /** Passes a greeting to the core. This is all that is done with one that arrived before the group started. */
  heardLog(from: MemberId, { lastIndex, lastTerm, recovering, priority }: PeerLog): void {
    this.#parts.driver.notify((raft, now) => raft.peerLog(now, from, lastIndex, recovering, priority, lastTerm), from);
    this.#leadFirst(from);
  }

  /**
   * One voter campaigns as soon as another connects, unless there is a leader. A new group then need not wait for an election
   * timeout, and a thousand groups that start together do not each have three candidates.
   */
  #leadFirst(peer: MemberId): void {
    const { group, raft, driver } = this.#parts;
    if (raft.leaderId === null && isVoter(raft.configuration, peer) && firstCandidateOf(group, raft) === raft.id)
      driver.notify((core, now) => core.campaign(now));
  }

  #sendPeerLog(name: string): void {
    const { group, raft, removal } = this.#parts;
    const peerLog = {
      lastIndex: raft.durableIndex,
      lastTerm: raft.termAt(raft.durableIndex) ?? 0,
      recovering: raft.recovering !== null,
      priority: this.#isSuspended ? 0 : group.options.priority,
      wasMember: removal.wasMember,
    };
    group.hostProcess.peers.send(name, encodeNote(group.number, { kind: "peerLog", peerLog }));
  }

  /** While this member cannot lead, it announces the priority 0, so that no leader chooses it as a successor. */
  suspendCampaigns(isSuspended: boolean): void {
    this.#isSuspended = isSuspended;
    this.#parts.driver.feed((core, now) => core.suspendCampaigns(now, isSuspended));
    this.#announcePriority();
  }

  #announcePriority(): void {
    // On a second connection to the leader, later acknowledgements could overtake the note, which would then look like a rollback.
    const { peers } = this.#parts.group.hostProcess;
    for (const { name, member } of peers.connected) if (name === peers.connectionTo(member, "main")) this.#sendPeerLog(name);
  }
}
