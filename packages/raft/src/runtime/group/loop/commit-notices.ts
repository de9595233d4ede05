/**
 * Delays messages that carry only a new commit index by one turn. A caller usually proposes its next command as soon as it has the last
 * result, and that AppendEntries carries the commit index anyway. Each follower then wakes once per command instead of twice, which
 * matters because wake-ups dominate latency when only one command is in flight.
 *
 * If the followers commit a command before the leader's own sync completes, the caller has no result yet. The notices then wait for
 * that sync too, but only briefly, because callers on other members depend on them. In a steady stream of commands, most notices
 * wait longer, and are usually never sent (steady-writes.ts). A follower with a waiting caller is notified immediately if the log has no
 * later entry.
 */
import type { Envelope } from "../../../core/output.js";
import type { Raft } from "../../../core/raft.js";
import type { MemberId, Micros } from "../../../core/types.js";
import { DelayedNotices, RepeatedAcks } from "./steady-writes.js";

const MAX_MICROS = 2000;

export class CommitNotices {
  /** The notices from this turn, and from the previous one. */
  #fresh = new Map<MemberId, Envelope>();
  #due = new Map<MemberId, Envelope>();
  /** When the notices started waiting for the local sync. */
  #heldSince: Micros | null = null;
  readonly #delayed = new DelayedNotices();
  readonly #acks = new RepeatedAcks();

  get isEmpty(): boolean {
    return this.#hasNoneDue && this.#delayed.isEmpty;
  }

  get #hasNoneDue(): boolean {
    return this.#fresh.size === 0 && this.#due.size === 0;
  }

  /** True if notices are waiting for the next turn, which should then be scheduled promptly. */
  get waitForTurn(): boolean {
    return this.#heldSince === null && !this.#hasNoneDue;
  }

  get deadline(): Micros {
    return Math.min(this.#syncDeadline, this.#delayed.deadline);
  }

  /** When the notices are sent even if the sync has not completed. */
  get #syncDeadline(): Micros {
    return this.#heldSince === null ? Number.MAX_SAFE_INTEGER : this.#heldSince + MAX_MICROS;
  }

  /**
   * Returns true, and holds the message, if it carries only a commit index. A message with entries for the same follower
   * supersedes it. Also returns true for the acknowledgement of such a message, which need not be sent at all.
   */
  holds(envelope: Envelope, raft: Raft, now: Micros): boolean {
    const { to, message } = envelope;
    if (message.type === "AppendEntriesResponse") return this.#acks.isRepeated(message, now, raft.quiescent);
    if (message.type === "ProposeResponse" || message.type === "ReadIndexResponse") {
      const delayed = this.#delayed.expedite(to, raft.lastLogIndex);
      if (delayed !== undefined) this.#fresh.set(to, delayed);
    }
    if (message.type === "Quiesce") this.#supersede(to);
    if (message.type !== "AppendEntries") return false;
    this.#due.delete(to);
    // A caller on that follower is waiting, and no later commit is about to supersede this notice.
    const isUrgent = this.#delayed.isAwaitedBy(to) && message.leaderCommit === raft.lastLogIndex;
    const isDelayed = this.#delayed.delays(to, message, message.entries.length === 0 && isSettled(raft), now);
    if (message.entries.length > 0 || isUrgent || isDelayed) {
      this.#fresh.delete(to);
      if (this.#hasNoneDue) this.#heldSince = null;
      return isDelayed;
    }
    this.#fresh.set(to, envelope);
    return true;
  }

  /** Quiesce commits the whole log (core/replication/quiescence.ts, rule 3). */
  #supersede(to: MemberId): void {
    this.#delayed.take(to);
    this.#fresh.delete(to);
    this.#due.delete(to);
    if (this.#hasNoneDue) this.#heldSince = null;
  }

  /** Returns the notices that are due at the end of a turn. `hasCallers` is true if a local caller is waiting for a command. */
  takeDue(raft: Raft, hasCallers: boolean, now: Micros): readonly Envelope[] {
    if (raft.role !== "leader") {
      // The new leader tells the others what is committed.
      this.#fresh.clear();
      this.#due.clear();
      this.#delayed.clear();
    }
    const delayed = this.#delayed.takeOverdue(now);
    if (this.#hasNoneDue) {
      this.#heldSince = null;
      return delayed;
    }
    if (hasCallers && isAheadOfDisk(raft) && now < this.#syncDeadline) {
      this.#heldSince ??= now;
      return delayed;
    }
    const isOverdue = this.#heldSince !== null && now >= this.#syncDeadline;
    this.#heldSince = null;
    const due = [...delayed, ...this.#due.values(), ...(isOverdue ? this.#fresh.values() : [])];
    this.#due = isOverdue ? new Map<string, Envelope>() : this.#fresh;
    this.#fresh = new Map();
    return due;
  }
}

function isAheadOfDisk(raft: Raft): boolean {
  return raft.durableIndex < raft.commitIndex && !notifiesFormerMember(raft);
}

/** Members learn of a membership change promptly. */
function isSettled(raft: Raft): boolean {
  return raft.configurationIndex <= raft.lastApplied && !notifiesFormerMember(raft);
}

/** Never delay while a removed member is being notified, because the core treats every message that it has output as sent. */
function notifiesFormerMember({ progress }: Raft): boolean {
  for (const { removalNotice } of progress.values()) if (removalNotice !== null) return true;
  return false;
}
