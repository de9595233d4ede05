/**
 * Takes a group's Raft messages from its driver to the connections. Notes that are due for the same member go first, so that they
 * share the message's packet and never wake a peer by themselves.
 */
import type { Message } from "../../../core/message.js";
import type { Raft } from "../../../core/raft.js";
import type { MemberId } from "../../../core/types.js";
import type { RunCostNotes } from "../admission/run-cost-notes.js";
import type { DivergenceDetection } from "../divergence/divergence.js";
import type { EntryComparison } from "../divergence/entry-comparison.js";
import type { CodeVersions } from "../machine/code-versions.js";
import type { MessageSender } from "./message-sender.js";
import type { UnsentResponses } from "./unsent-responses.js";

interface OutgoingParts {
  readonly raft: Raft;
  readonly divergence: DivergenceDetection;
  readonly entryComparison: EntryComparison;
  readonly versions: CodeVersions | null;
  readonly runCosts: RunCostNotes | null;
  readonly unsent: UnsentResponses;
  readonly sender: MessageSender;
}

export class OutgoingMessages {
  readonly #parts: OutgoingParts;

  constructor(parts: OutgoingParts) {
    this.#parts = parts;
  }

  /** Returns false if the message could not be sent now. */
  send(to: MemberId, message: Message): boolean {
    this.sendNotesAhead(to, message);
    return this.#parts.unsent.send(to, message);
  }

  sendNotesAhead(to: MemberId, message: Message): void {
    const { raft, divergence, entryComparison, versions, runCosts } = this.#parts;
    if (to === raft.leaderId) {
      // On a quiet cluster, a block may never fill up.
      divergence.sendChecksums(to, message.type === "HeartbeatResponse");
      entryComparison.sendChecksums(to);
    }
    versions?.announceTo(to);
    runCosts?.sending(to);
  }

  flush(): void {
    this.#parts.sender.flush();
  }
}
