/**
 * Saves messages while commands follow each other closely, as they do for a remote client that waits for each response. The next
 * AppendEntries then carries the commit index, so a separate notice only wakes each follower a second time, and its
 * acknowledgement wakes the leader again. Raft tolerates delayed and lost messages, so this affects only latency.
 */
import type { AppendEntries, AppendEntriesResponse } from "../../../core/message.js";
import type { Envelope } from "../../../core/output.js";
import type { Index, MemberId, Micros } from "../../../core/types.js";

const NEVER = Number.MAX_SAFE_INTEGER;
/** Messages that are at most this far apart belong to a steady stream. */
const STEADY_MICROS = 10_000;
/** Notices are delayed only after this many commits in a stream, so that a short burst is not affected. */
const MIN_STREAK = 8;
/** A notice waits for twice the interval between the last two commits, but at least this long, and at most STEADY_MICROS. */
const MIN_DELAY_MICROS = 4000;
/**
 * If no command followed a delayed notice, the next command may have been waiting for it, as when a lock passes to a client that
 * watches a follower. Notices are then sent promptly for this long, which limits the loss to 4 to 10% of the time.
 */
const PROMPT_MICROS = 100_000;

/** The leader's side: delays notices for followers that have no caller waiting. */
export class DelayedNotices {
  readonly #delayed = new Map<MemberId, Envelope>();
  /** The commit index that a follower needs for a request that it forwarded. */
  readonly #awaited = new Map<MemberId, Index>();
  #last = { commitIndex: 0, at: Number.NEGATIVE_INFINITY, interval: 0, streak: 0 };
  #promptUntil: Micros = 0;
  #deadline: Micros = NEVER;

  get isEmpty(): boolean {
    return this.#delayed.size === 0;
  }

  get deadline(): Micros {
    return this.isEmpty ? NEVER : this.#deadline;
  }

  /** The follower needs to learn of commits up to `index` promptly. Returns its delayed notice, if it has one. */
  expedite(follower: MemberId, index: Index): Envelope | undefined {
    this.#awaited.set(follower, index);
    return this.take(follower);
  }

  take(follower: MemberId): Envelope | undefined {
    const notice = this.#delayed.get(follower);
    this.#delayed.delete(follower);
    return notice;
  }

  /** Whether a caller on the follower is waiting for a commit that the follower has not been notified of. */
  isAwaitedBy(follower: MemberId): boolean {
    return this.#awaited.has(follower);
  }

  /** Takes every outgoing AppendEntries. Returns true if it is a notice that is now delayed. */
  delays(to: MemberId, message: AppendEntries, mayDelay: boolean, now: Micros): boolean {
    const { entries, leaderCommit } = message;
    const awaited = this.#awaited.get(to);
    if (awaited !== undefined && Math.min(leaderCommit, message.prevLogIndex + entries.length) >= awaited)
      this.#awaited.delete(to);
    if (leaderCommit !== this.#last.commitIndex) {
      const interval = now - this.#last.at;
      const streak = interval <= STEADY_MICROS ? this.#last.streak + 1 : 0;
      this.#last = { commitIndex: leaderCommit, at: now, interval, streak };
    }
    const isSteady = this.#last.streak >= MIN_STREAK && now === this.#last.at && now >= this.#promptUntil;
    if (entries.length > 0 || awaited !== undefined || !mayDelay || !isSteady) {
      this.#delayed.delete(to);
      return false;
    }
    if (this.isEmpty) this.#deadline = now + Math.min(Math.max(2 * this.#last.interval, MIN_DELAY_MICROS), STEADY_MICROS);
    this.#delayed.set(to, { to, message });
    return true;
  }

  takeOverdue(now: Micros): readonly Envelope[] {
    if (now < this.deadline) return [];
    this.#promptUntil = now + PROMPT_MICROS;
    const overdue = [...this.#delayed.values()];
    this.#delayed.clear();
    return overdue;
  }

  clear(): void {
    this.#delayed.clear();
    this.#awaited.clear();
  }
}

/** The follower's side: detects acknowledgements of notices, which tell the leader nothing new. */
export class RepeatedAcks {
  #last: AppendEntriesResponse | null = null;
  #sentAt: Micros = 0;

  /** A later repetition is sent, because it may be the response to a leader that lost the original. A leader that has quiesced waits for none. */
  isRepeated(ack: AppendEntriesResponse, now: Micros, isQuiescent: boolean): boolean {
    const last = this.#last;
    const isSame = ack.success && last?.success === true && ack.term === last.term && ack.matchIndex === last.matchIndex;
    const isPrompt = now - this.#sentAt <= STEADY_MICROS;
    if (isSame && ack.prevLogIndex === ack.matchIndex && (isPrompt || isQuiescent)) {
      // Only one is dropped per original, so a leader that asks again gets a response.
      this.#last = null;
      return true;
    }
    this.#last = ack.prevLogIndex === ack.matchIndex ? null : ack;
    this.#sentAt = now;
    return false;
  }
}
