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
  /** The first commit index that a leader has reported. Later ones could stay out of reach under load. */
  #goal: Index = 0;
  #hasCaughtUp = false;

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
    this.#goal ||= commitIndexIn(message) ?? this.leaderCommit;
  }

  /** Whether the member has applied what was committed when it first heard from a leader. It then stays true. */
  get hasCaughtUp(): boolean {
    const raft = this.#raft;
    const hasReachedGoal = raft.role === "leader" || (this.#goal > 0 && raft.lastApplied >= this.#goal);
    // A new leader's commit index can be stale until it has committed an entry of its own term.
    this.#hasCaughtUp ||= hasReachedGoal && raft.termAt(raft.lastApplied) === raft.currentTerm;
    return this.#hasCaughtUp;
  }

  snapshotRestored(): void {
    this.#snapshotsInARow += 1;
    if (this.#snapshotsInARow >= 2) this.#group.warning(NEVER_CATCHES_UP);
  }
}

/** The follower of an idle group may be sent no entries. A heartbeat does not help, because its index is capped at the follower's log. */
function commitIndexIn(message: Message): Index | null {
  if (message.type === "ReadIndexResponse") return message.readIndex;
  return message.type === "Quiesce" ? message.lastLogIndex : null;
}
