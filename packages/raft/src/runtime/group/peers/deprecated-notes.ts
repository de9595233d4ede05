/** `running.notes` was released, so its members forward to the parts that have replaced it. The runtime does not use it. */
import type { Message } from "../../../core/message.js";
import type { Entry, Index, MemberId } from "../../../core/types.js";
import type { PeerHello } from "../../ports.js";
import type { GroupPayload, PeerLog } from "../../wire/payload.js";
import type { GroupContext } from "../context.js";
import type { DivergenceDetection } from "../divergence/divergence.js";
import { notifyNonMembers } from "../membership/non-members.js";
import { type MessageReceivers, receiveMessage } from "./incoming-messages.js";
import { updatePeers } from "./needed-peers.js";
import type { OutgoingMessages } from "./outgoing-messages.js";
import { type NoteReceivers, receiveNote } from "./peer-notes.js";

type Parts = MessageReceivers & NoteReceivers & { readonly outgoing: OutgoingMessages };

export class DeprecatedNotes {
  readonly #group: GroupContext;
  readonly #parts: () => Parts;

  constructor(group: GroupContext, parts: () => Parts) {
    this.#group = group;
    this.#parts = parts;
  }

  get divergence(): DivergenceDetection {
    return this.#parts().divergence;
  }

  get leaderCommit(): Index {
    return this.#parts().catchUp.leaderCommit;
  }

  set leaderCommit(index: Index) {
    this.#parts().catchUp.leaderCommit = index;
  }

  snapshotRestored(): void {
    this.#parts().catchUp.snapshotRestored();
  }

  received(hello: PeerHello, payload: GroupPayload): void {
    if (payload.kind === "message") receiveMessage(this.#group, this.#parts(), hello, payload.message);
    else receiveNote(this.#group, this.#parts(), hello, payload);
  }

  connected(name: string, member: MemberId): void {
    this.#parts().greetings.connected(name, member);
  }

  heardLog(from: MemberId, peerLog: PeerLog): void {
    this.#parts().greetings.heardLog(from, peerLog);
  }

  suspendCampaigns(isSuspended: boolean): void {
    this.#parts().greetings.suspendCampaigns(isSuspended);
  }

  declineLeadership(): void {
    this.#parts().greetings.declineLeadership();
  }

  applying(entries: readonly Entry[]): void {
    this.#parts().entryComparison.applying(entries);
  }

  tellApplied(to: MemberId, message: Message): void {
    this.#parts().outgoing.sendNotesAhead(to, message);
  }

  updatePeers(): void {
    updatePeers(this.#group, this.#parts());
  }

  look(): void {
    this.updatePeers();
  }

  notifyNonMembers(): void {
    notifyNonMembers(this.#group, this.#parts().raft);
  }

  tellStrangers(): void {
    this.notifyNonMembers();
  }
}
