/**
 * The watches of a store. They share one stream, because servers limit the number of streams per connection, and lease renewals
 * need a stream too.
 *
 * The shared stream must never be paused, so a watcher whose consumer falls behind is canceled on it. That watcher resumes on a
 * dedicated stream, where flow control applies backpressure to the server. Canceling it repeatedly instead would transfer the
 * same events many times.
 */

import type { WatchEvent } from "../../../protocol/watch-client.js";
import type { Clock } from "../../basics/clock.js";
import { allowManyListeners } from "../../basics/signals.js";
import type { Calls } from "../../calls/calls.js";
import type { KeyRange } from "../keys.js";
import { RestoreCheck } from "./restore-check.js";
import { WatchLane } from "./watch-lane.js";
import { Watcher, type WatchStart } from "./watcher.js";

/** Proxies commonly allow 100 streams on a connection. Further slow watchers stay on the shared stream. */
const MAX_DEDICATED_STREAMS = 32;

export class Watches {
  readonly #calls: Calls;
  readonly clock: Clock;
  readonly isBackground: boolean;
  /** Ends the watches. They last through the drain, because they may serve running work. Other consumers must stop by themselves. */
  readonly closing: AbortSignal;
  readonly #restoreCheck: RestoreCheck;
  readonly #shared: WatchLane;
  readonly #watchers = new Set<Watcher>();
  readonly #dedicated = new Map<Watcher, WatchLane>();

  /** `isBackground`: the watches do not keep the process alive. */
  constructor(calls: Calls, isBackground = false) {
    this.#calls = calls;
    this.clock = calls.clock;
    this.isBackground = isBackground;
    this.closing = calls.closing;
    this.#restoreCheck = new RestoreCheck(calls);
    this.#shared = new WatchLane(calls, this.#restoreCheck, { isBackground, isDedicated: false });
    this.closing.addEventListener("abort", () => {
      for (const watcher of this.#watchers) this.#remove(watcher);
    });
  }

  /**
   * Yields every event after `start` exactly once and in order, in batches of whole revisions. Returns when the store is closed.
   * Rejects with code `compacted` if the history is gone, `aborted` if the signal is aborted, or `refused`, `unauthenticated` or
   * `permissionDenied` if the server rejects the watch.
   */
  async *follow(range: KeyRange, start: WatchStart, signal?: AbortSignal): AsyncGenerator<readonly WatchEvent[], void> {
    if (this.closing.aborted) return;
    this.#calls.check(signal);
    const watcher = new Watcher(range, start);
    const remove = (): void => this.#remove(watcher);
    if (signal !== undefined) allowManyListeners(signal);
    signal?.addEventListener("abort", remove, { once: true });
    this.#watchers.add(watcher);
    try {
      this.#shared.serve(watcher);
      for (;;) {
        const events = await watcher.take();
        if (this.closing.aborted) return;
        this.#calls.check(signal);
        if (events === null) return;
        if (watcher.hasOverflowed) this.#resume(watcher);
        yield events;
      }
    } finally {
      signal?.removeEventListener("abort", remove);
      remove();
    }
  }

  #resume(watcher: Watcher): void {
    if (!this.#dedicated.has(watcher) && this.#dedicated.size < MAX_DEDICATED_STREAMS) {
      this.#shared.remove(watcher);
      const settings = { isBackground: this.isBackground, isDedicated: true };
      this.#dedicated.set(watcher, new WatchLane(this.#calls, this.#restoreCheck, settings));
    }
    this.#laneOf(watcher).serve(watcher);
  }

  #remove(watcher: Watcher): void {
    watcher.end(null);
    this.#laneOf(watcher).remove(watcher);
    this.#dedicated.delete(watcher);
    this.#watchers.delete(watcher);
  }

  #laneOf(watcher: Watcher): WatchLane {
    return this.#dedicated.get(watcher) ?? this.#shared;
  }
}
