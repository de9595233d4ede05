/** Follows how far this member is behind its leader, and warns if snapshots do not close the gap. */
import type { Message } from "../../../core/message.js";
import type { Raft } from "../../../core/raft.js";
import type { Index } from "../../../core/types.js";
import type { GroupContext } from "../context.js";

const NEVER_CATCHES_UP =
  "this member needs one snapshot after another, because the leader compacts its log before the member has caught up: " +
  "write less, speed up the member's link or disk, or raise snapshotChunkBytes or snapshotLogBytes on every member";

export class CatchUp {
  readonly #group: Pick<GroupContext, "warning">;
  readonly #raft: Raft;
  /** The commit index that a leader last reported, which can be far beyond this node's log. */
  leaderCommit: Index = 0;
  /** The snapshots installed since this node last reached that index through the log. */
  #snapshotsInARow = 0;

  constructor(group: Pick<GroupContext, "warning">, raft: Raft) {
    this.#group = group;
    this.#raft = raft;
  }

  /** Call this after the core has seen the message. */
  received(message: Message): void {
    if (message.type === "AppendEntries") {
      this.leaderCommit = message.leaderCommit;
      if (this.#raft.commitIndex >= this.leaderCommit) this.#snapshotsInARow = 0;
    }
    if (message.type === "InstallSnapshot") this.leaderCommit = message.lastIncludedIndex;
  }

  snapshotRestored(): void {
    this.#snapshotsInARow += 1;
    if (this.#snapshotsInARow >= 2) this.#group.warning(NEVER_CATCHES_UP);
  }
}
