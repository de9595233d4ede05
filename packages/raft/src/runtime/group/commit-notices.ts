/**
 * Delays messages that carry only a new commit index by one turn. A caller usually proposes its next command as soon as it has the last
 * result, and that AppendEntries carries the commit index anyway. Each follower then wakes once per command instead of twice, which
 * matters because wake-ups dominate latency when only one command is in flight.
 *
 * If the followers commit a command before the leader's own sync completes, the caller has no result yet. The notices then wait for
 * that sync too, but only briefly, because callers on other members depend on them.
 */
import type { Envelope } from "../../core/output.js";
import type { Raft } from "../../core/raft.js";
import type { MemberId, Micros } from "../../core/types.js";

const MOST_MICROS = 2000;

export class CommitNotices {
  /** The notices from this turn, and from the previous one. */
  #fresh = new Map<MemberId, Envelope>();
  #due = new Map<MemberId, Envelope>();
  /** When the notices started waiting for the local sync. */
  #heldSince: Micros | null = null;

  get isEmpty(): boolean {
    return this.#fresh.size === 0 && this.#due.size === 0;
  }

  /** True if notices are waiting for the next turn, which should then be scheduled promptly. */
  get waitForTurn(): boolean {
    return this.#heldSince === null && !this.isEmpty;
  }

  /** When the notices are sent even if the sync has not completed. */
  get deadline(): Micros {
    return this.#heldSince === null ? Number.MAX_SAFE_INTEGER : this.#heldSince + MOST_MICROS;
  }

  /**
   * Returns true, and holds the message, if it carries only a commit index. A message with entries for the same follower
   * supersedes it.
   */
  holds(envelope: Envelope): boolean {
    const { to, message } = envelope;
    if (message.type !== "AppendEntries") return false;
    this.#due.delete(to);
    if (message.entries.length > 0) {
      this.#fresh.delete(to);
      if (this.isEmpty) this.#heldSince = null;
      return false;
    }
    this.#fresh.set(to, envelope);
    return true;
  }

  /** Returns the notices that are due at the end of a turn. `hasCallers` is true if a local caller is waiting for a command. */
  takeDue(raft: Raft, hasCallers: boolean, now: Micros): readonly Envelope[] {
    if (raft.role !== "leader") {
      // The new leader tells the others what is committed.
      this.#fresh.clear();
      this.#due.clear();
    } else if (hasCallers && isAheadOfDisk(raft) && now < this.deadline) {
      this.#heldSince ??= now;
      return [];
    }
    const isOverdue = this.#heldSince !== null && now >= this.deadline;
    this.#heldSince = null;
    const due = [...this.#due.values(), ...(isOverdue ? this.#fresh.values() : [])];
    this.#due = isOverdue ? new Map<string, Envelope>() : this.#fresh;
    this.#fresh = new Map();
    return due;
  }
}

/** Never delay while a removed member is being notified, because the core treats every message that it has output as sent. */
function isAheadOfDisk({ durableIndex, commitIndex, reachable, configuration }: Raft): boolean {
  return durableIndex < commitIndex && reachable.length === configuration.members.length;
}
