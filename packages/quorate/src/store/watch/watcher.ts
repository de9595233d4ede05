/** Watchers, and what they watch. */
import { AFTER_ALL_KEYS, isOpenEnd, keyFromBytes } from "../../protocol/keys.js";

/** The events that a watcher wants. Watchers with the same interest share the encoded events. */
export interface Interest {
  readonly low: string;
  /** The first key after the range. Null: only `low` is watched. */
  readonly high: string | null;
  readonly puts: boolean;
  readonly deletes: boolean;
  readonly previous: boolean;
}

/** `rangeEnd` as in a request. Null: the range is empty. */
export function rangeOf(key: Uint8Array, rangeEnd: Uint8Array): Pick<Interest, "low" | "high"> | null {
  const low = key.length === 0 ? "\0" : keyFromBytes(key);
  if (rangeEnd.length === 0) return { low, high: null };
  const high = isOpenEnd(rangeEnd) ? AFTER_ALL_KEYS : keyFromBytes(rangeEnd);
  return low < high ? { low, high } : null;
}

/** Events of complete revisions, in order. */
export interface EventBatch {
  /** With this batch, all events up to this revision have been delivered. */
  readonly revision: number;
  /** The `events` of a WatchResponse. Each chunk has complete events, and is about a mebibyte or one event. */
  readonly chunks: readonly Uint8Array[];
}

export interface WatchListener {
  /** Returns false to reject the events. They are delivered again after `WatchHub.resume`. */
  events(batch: EventBatch): boolean;
  /** Events below this revision were compacted before the watcher received them. The watcher has ended. */
  compacted(revision: number): void;
  /** One revision has more events than fit into memory. The watcher has ended. */
  tooLarge(revision: number): void;
}

export interface Watcher {
  readonly interest: Interest;
  /** The revision that the client asked for. 0: none. */
  readonly startRevision: number;
}

export class PlacedWatcher implements Watcher {
  readonly interest: Interest;
  readonly startRevision: number;
  readonly listener: WatchListener;
  /** The first revision whose events it has not received. While a scan serves it, the scan keeps track. */
  next: number;
  /** The collection that contains it. Null: it has ended, or waits for `resume`. */
  owner: { delete(watcher: PlacedWatcher): void } | null = null;
  over = false;

  constructor(interest: Interest, startRevision: number, next: number, listener: WatchListener) {
    this.interest = interest;
    this.startRevision = startRevision;
    this.next = next;
    this.listener = listener;
  }

  end(): void {
    this.owner?.delete(this);
    this.owner = null;
    this.over = true;
  }
}
