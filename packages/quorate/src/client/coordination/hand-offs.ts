/**
 * Proves a waiter's turn without a read. The response to a waiter's entry lists the queue at one revision, and a watch delivers
 * every later change in order, so together they show the queue at each revision.
 *
 * This is only a shortcut. It gives up, and leaves the decision to a read, if anything but candidates is stored under the name, if
 * the watch fails or may lose events, or if the wait is long.
 */
import { Maintenance } from "../../protocol/gen/maintenance_pb.js";
import { isCandidate, type KeyValue } from "../../protocol/index.js";
import { StoreError } from "../basics/errors.js";
import type { Calls } from "../calls/calls.js";
import { type KeyRange, keyId } from "../data/keys.js";
import type { WatchStart } from "../data/watch/watcher.js";
import type { Watches } from "../data/watch/watches.js";

/**
 * How long after its entry was sent a waiter relies on the watch. After that, a read adds little to the wait, and detects a restore
 * from a backup, which a watch can miss. Following a whole queue also costs more than following one predecessor.
 */
export const SHORT_WAIT_MS = 1000;

export interface Waiter {
  readonly queue: KeyRange;
  /** The name that the keys of candidates extend. */
  readonly keyName: Uint8Array;
  readonly permits: number;
  readonly token: number;
  readonly key: Uint8Array;
  /** The queue right after the waiter has entered it. */
  readonly enteredAt: WatchStart;
  /** The other keys at that revision, or null if the response did not list all of them. */
  readonly others: readonly KeyValue[] | null;
}

/** Receives the revision at which the turn had come, or null if a read must decide. */
type Settle = (proof: WatchStart | null) => void;

/** One queue, followed for all waiters of a store. */
class FollowedQueue {
  readonly stop = new AbortController();
  readonly waiters = new Map<string, { readonly token: number; readonly settle: Settle }>();
  readonly #first: Waiter;
  /** The creation revisions of the keys, oldest first. */
  readonly #tokens: Map<string, number>;
  #revision: number;

  constructor(first: Waiter, others: readonly KeyValue[]) {
    const keys = [...others, { key: first.key, createRevision: first.token }].sort((a, b) => a.createRevision - b.createRevision);
    this.#first = first;
    this.#tokens = new Map(keys.map(({ key, createRevision }) => [keyId(key), createRevision]));
    this.#revision = first.enteredAt.revision;
  }

  async follow(watches: Watches): Promise<void> {
    const { queue, keyName, enteredAt } = this.#first;
    for await (const events of watches.follow(queue, enteredAt, this.stop.signal)) {
      for (const { isDelete, keyValue } of events) {
        if (isDelete) this.#tokens.delete(keyId(keyValue.key));
        else if (isCandidate(keyName, keyValue)) this.#tokens.set(keyId(keyValue.key), keyValue.createRevision);
        else return this.stop.abort();
        this.#revision = keyValue.modRevision;
      }
      this.settleDue();
    }
  }

  settleDue(): void {
    const { permits, enteredAt } = this.#first;
    for (const [id, { token, settle }] of this.waiters)
      if (this.#revision >= token && this.#tokens.get(id) !== token) settle(null);
    let rank = 0;
    for (const [id, token] of this.#tokens) {
      if (++rank > permits) return;
      const waiter = this.waiters.get(id);
      if (waiter?.token === token) waiter.settle({ ...enteredAt, revision: this.#revision });
    }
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
  async proveTurn(waiter: Waiter, signal: AbortSignal, deadline: number): Promise<WatchStart | null> {
    const { clock } = this.#calls;
    const remainingMs = Math.ceil(deadline - clock.monotonicMs());
    const followed = remainingMs <= 0 || signal.aborted ? null : this.#follow(waiter);
    if (followed === null) return null;
    const id = keyId(waiter.key);
    const settled = new Promise<WatchStart | null>((settle) => followed.waiters.set(id, { token: waiter.token, settle }));
    const giveUp = (): void => followed.waiters.get(id)?.settle(null);
    const cancelTimer = clock.setTimer(remainingMs, giveUp);
    signal.addEventListener("abort", giveUp);
    followed.settleDue();
    const proof = await settled;
    cancelTimer();
    signal.removeEventListener("abort", giveUp);
    followed.waiters.delete(id);
    if (followed.waiters.size === 0) followed.stop.abort();
    // After a pause of the process, an event can overtake the timer.
    return clock.monotonicMs() < deadline ? proof : null;
  }

  #follow(waiter: Waiter): FollowedQueue | null {
    const { queue, keyName, permits, others } = waiter;
    const id = `${permits} ${queue.key.length} ${keyId(keyName)}`;
    const known = this.#queues.get(id);
    if (known !== undefined) return known;
    if (others === null || !others.every((each) => isCandidate(keyName, each))) return null;
    const followed = new FollowedQueue(waiter, others);
    this.#queues.set(id, followed);
    followed.stop.signal.addEventListener("abort", () => {
      this.#queues.delete(id);
      for (const { settle } of followed.waiters.values()) settle(null);
    });
    const stop = (): void => followed.stop.abort();
    this.#isGapless ??= this.#askIfGapless();
    this.#isGapless.then((isGapless) => (isGapless ? followed.follow(this.#watches) : undefined)).then(stop, stop);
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
