/**
 * Wakes the waiters of semaphores. Any of several keys may free a permit, so a waiter has to follow its whole queue. The waiters
 * of one store share that watch. A view only tells a waiter when to read again; it never grants a permit.
 */

import type { WatchEvent } from "../../protocol/watch-client.js";
import type { Calls } from "../calls/calls.js";
import { type KeyRange, keyText } from "../data/keys.js";
import { type Replica, replicate, type Snapshot } from "../data/watch/replica.js";
import type { Watches } from "../data/watch/watches.js";

/** A waiter is due when its key is among the oldest `places` keys, or is gone. */
export interface Position {
  readonly token: number;
  readonly places: number;
}

class QueueView implements Replica {
  readonly stop = new AbortController();
  readonly waiters = new Map<Position, () => void>();
  /** The creation revisions of the keys, oldest first. */
  #tokens = new Map<string, number>();
  #revision = 0;

  reset({ keyValues, revision }: Snapshot): void {
    const byAge = keyValues.toSorted((a, b) => a.createRevision - b.createRevision);
    this.#tokens = new Map(byAge.map(({ key, createRevision }) => [keyText(key), createRevision]));
    const wasRestored = revision < this.#revision;
    this.#revision = revision;
    if (wasRestored) for (const wake of this.waiters.values()) wake();
    else this.wakeDue(this.waiters.keys());
  }

  apply(events: readonly WatchEvent[]): void {
    for (const { isDelete, keyValue } of events) {
      if (isDelete) this.#tokens.delete(keyText(keyValue.key));
      else this.#tokens.set(keyText(keyValue.key), keyValue.createRevision);
      this.#revision = keyValue.modRevision;
    }
    this.wakeDue(this.waiters.keys());
  }

  wakeDue(positions: Iterable<Position>): void {
    const ranks = new Map(Array.from(this.#tokens.values(), (token, rank) => [token, rank]));
    for (const position of positions)
      if (this.#revision >= position.token && (ranks.get(position.token) ?? 0) < position.places) this.waiters.get(position)?.();
  }
}

export class QueueViews {
  readonly #calls: Calls;
  readonly #watches: Watches;
  readonly #views = new Map<string, QueueView>();

  constructor(calls: Calls, watches: Watches) {
    this.#calls = calls;
    this.#watches = watches;
  }

  /** Resolves when the waiter is due, when `timeoutMs` passes, when the signal is aborted, or when the store is closed. */
  async untilNearFront(queue: KeyRange, position: Position, signal: AbortSignal, timeoutMs: number): Promise<void> {
    const id = keyText(queue.key);
    const view = this.#views.get(id) ?? this.#open(id, queue);
    const due = new Promise<void>((resolve) => view.waiters.set(position, resolve));
    view.wakeDue([position]);
    await this.#calls.waitFor(due, timeoutMs, signal);
    view.waiters.delete(position);
    if (view.waiters.size > 0) return;
    view.stop.abort();
    this.#views.delete(id);
  }

  #open(id: string, queue: KeyRange): QueueView {
    const view = new QueueView();
    this.#views.set(id, view);
    void replicate({ calls: this.#calls, watches: this.#watches }, queue, view, view.stop.signal);
    return view;
  }
}
