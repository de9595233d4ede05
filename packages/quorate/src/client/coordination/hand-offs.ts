/**
 * Follows the queues of locks and semaphores. The waiters of one store share a watch for each queue, and use it in two ways:
 *
 * - `proveTurn` proves a waiter's turn without a read. The response to a waiter's entry lists the queue at one revision, and a watch
 *   delivers every later change in order, so together they show the queue at each revision. This is only a shortcut. It gives up,
 *   and leaves the decision to a read, if anything but candidates is stored under the name, if the watch fails or may lose events,
 *   or if the wait is long.
 * - `untilDue` tells a semaphore's waiter when to read again, because any of several keys may free a permit. It grants nothing, so
 *   it can continue from a new snapshot of the queue whenever its watch fails.
 */

import { detached } from "@quorate/raft/internal";
import { Maintenance } from "../../protocol/gen/maintenance_pb.js";
import { isCandidate, type KeyValue } from "../../protocol/index.js";
import type { WatchEvent } from "../../protocol/watch-client.js";
import { StoreError } from "../basics/errors.js";
import type { Calls } from "../calls/calls.js";
import { type KeyRange, keyId } from "../data/keys.js";
import { type Replica, replicate } from "../data/watch/replica.js";
import type { WatchStart } from "../data/watch/watcher.js";
import type { Watches } from "../data/watch/watches.js";

/**
 * How long after its entry was sent a waiter relies on the watch. After that, a read adds little to the wait, and detects a restore
 * from a backup, which a watch can miss. Following a whole queue also costs more than following one predecessor.
 */
export const SHORT_WAIT_MS = 1000;

/** It is a waiter's turn when its key is among the oldest `permits` keys of the queue. */
export interface Waiter {
  readonly queue: KeyRange;
  readonly permits: number;
  readonly token: number;
  readonly key: Uint8Array;
}

export interface EnteredWaiter extends Waiter {
  /** The name that the keys of candidates extend. */
  readonly keyName: Uint8Array;
  /** The queue right after the waiter has entered it. */
  readonly enteredAt: WatchStart;
  /** The other keys at that revision, or null if the response did not list all of them. */
  readonly others: readonly KeyValue[] | null;
}

/** One queue, followed for all waiters of a store. */
class FollowedQueue implements Replica {
  readonly stop = new AbortController();
  readonly waiters = new Map<string, Waiter & { readonly settle: (revision: number | null) => void }>();
  /** The creation revisions of the keys, oldest first. */
  #tokens = new Map<string, number>();
  #revision = 0;

  reset({ keyValues, revision }: { keyValues: readonly Pick<KeyValue, "key" | "createRevision">[]; revision: number }): void {
    const byAge = keyValues.toSorted((a, b) => a.createRevision - b.createRevision);
    this.#tokens = new Map(byAge.map(({ key, createRevision }) => [keyId(key), createRevision]));
    // The cluster was restored from a backup.
    if (revision < this.#revision) this.giveUp();
    this.#revision = revision;
    this.settleDue();
  }

  apply(events: readonly WatchEvent[]): void {
    for (const { isDelete, keyValue } of events) {
      if (isDelete) this.#tokens.delete(keyId(keyValue.key));
      else this.#tokens.set(keyId(keyValue.key), keyValue.createRevision);
      this.#revision = keyValue.modRevision;
    }
    this.settleDue();
  }

  /** Resolves with the revision at which the waiter's turn had come, or with null if a read must decide. */
  join(waiter: Waiter): Promise<number | null> {
    return new Promise((settle) => {
      this.waiters.set(keyId(waiter.key), { ...waiter, settle });
      this.settleDue();
    });
  }

  leave({ key }: Waiter): void {
    this.waiters.delete(keyId(key));
    if (this.waiters.size === 0) this.stop.abort();
  }

  settleDue(): void {
    let maxPermits = 0;
    for (const [id, { token, permits, settle }] of this.waiters) {
      if (this.#revision >= token && this.#tokens.get(id) !== token) settle(null);
      maxPermits = Math.max(maxPermits, permits);
    }
    let rank = 0;
    for (const [id, token] of this.#tokens) {
      if (++rank > maxPermits) return;
      const waiter = this.waiters.get(id);
      if (waiter?.token === token && rank <= waiter.permits) waiter.settle(this.#revision);
    }
  }

  giveUp(): void {
    for (const { settle } of this.waiters.values()) settle(null);
  }
}

export class HandOffs {
  readonly #calls: Calls;
  readonly #watches: Watches;
  readonly #queues = new Map<string, FollowedQueue>();
  #isGapless: Promise<boolean> | null = null;

  constructor(calls: Calls, watches: Watches) {
    this.#calls = calls;
    this.#watches = watches;
  }

  /**
   * Resolves with a revision at which it was the waiter's turn, or with null if a read must decide. `deadline` is a time of the
   * monotonic clock. Never rejects.
   */
  async proveTurn(waiter: EnteredWaiter, signal: AbortSignal, deadline: number): Promise<WatchStart | null> {
    const { clock } = this.#calls;
    const remainingMs = Math.ceil(deadline - clock.monotonicMs());
    const followed = remainingMs <= 0 || signal.aborted ? null : this.#follow(waiter);
    if (followed === null) return null;
    const settled = followed.join(waiter);
    const giveUp = (): void => followed.waiters.get(keyId(waiter.key))?.settle(null);
    const cancelTimer = clock.setTimer(remainingMs, giveUp);
    signal.addEventListener("abort", giveUp);
    const revision = await settled;
    cancelTimer();
    signal.removeEventListener("abort", giveUp);
    followed.leave(waiter);
    // After a pause of the process, an event can overtake the timer.
    return revision !== null && clock.monotonicMs() < deadline ? { ...waiter.enteredAt, revision } : null;
  }

  /** Resolves when the waiter's turn seems to have come or its key is gone, after `timeoutMs`, on abort, or on close. */
  async untilDue(waiter: Waiter, signal: AbortSignal, timeoutMs: number): Promise<void> {
    const id = `replica ${keyId(waiter.queue.key)}`;
    let followed = this.#queues.get(id);
    if (followed === undefined) {
      const opened = this.#open(id);
      void detached(() => replicate({ calls: this.#calls, watches: this.#watches }, waiter.queue, opened, opened.stop.signal));
      followed = opened;
    }
    await this.#calls.waitFor(followed.join(waiter), timeoutMs, signal);
    followed.leave(waiter);
  }

  #open(id: string): FollowedQueue {
    const followed = new FollowedQueue();
    this.#queues.set(id, followed);
    followed.stop.signal.addEventListener("abort", () => {
      this.#queues.delete(id);
      followed.giveUp();
    });
    return followed;
  }

  #follow({ queue, keyName, permits, key, token, enteredAt, others }: EnteredWaiter): FollowedQueue | null {
    const id = `${permits} ${queue.key.length} ${keyId(keyName)}`;
    const known = this.#queues.get(id);
    if (known !== undefined) return known;
    if (others === null || !others.every((each) => isCandidate(keyName, each))) return null;
    const followed = this.#open(id);
    followed.reset({ keyValues: [...others, { key, createRevision: token }], revision: enteredAt.revision });
    const follow = async (): Promise<void> => {
      for await (const events of this.#watches.follow(queue, enteredAt, followed.stop.signal)) {
        if (!events.every(({ isDelete, keyValue }) => isDelete || isCandidate(keyName, keyValue))) return stop();
        followed.apply(events);
      }
    };
    const stop = (): void => followed.stop.abort();
    this.#isGapless ??= detached(() => this.#askIfGapless());
    this.#isGapless.then((isGapless) => (isGapless ? follow() : undefined)).then(stop, stop);
    return followed;
  }

  /**
   * Before 3.6, etcd could lose a deletion at the revision of a compaction (etcd #18089, #19179), so a waiter might miss that of its
   * own key. The storage version reaches 3.6 once all members have.
   */
  async #askIfGapless(): Promise<boolean> {
    try {
      const { storageVersion } = await this.#calls.rpc(Maintenance.method.status, {}, "read", { timeoutMs: SHORT_WAIT_MS });
      const [major = 0, minor = 0] = storageVersion.split(".").map(Number);
      return major > 3 || (major === 3 && minor >= 6);
    } catch (error) {
      if (error instanceof StoreError && error.retry === "now") this.#isGapless = null;
      return false;
    }
  }
}
