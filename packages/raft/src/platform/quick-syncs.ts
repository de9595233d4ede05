/**
 * Decides which syncs run on the calling thread. Doing so avoids a round trip through the thread pool, which takes about as long
 * as the sync itself on a fast disk. It also blocks the event loop, so it is allowed only for small syncs while the disk is fast.
 */

/** A larger batch implies many callers, whose next commands can be read while the thread pool syncs. */
const MAX_BYTES = 16 * 1024;
const QUICK_MS = 2;
/**
 * After a slow sync, all syncs use the thread pool for this multiple of its duration, up to a limit, so that slow syncs block for about 1% of the
 * time. Slow syncs also occur on a fast disk: on a busy machine, a thread that has used up its CPU share is descheduled after
 * each sync, whereas the mostly idle pool threads resume immediately.
 */
const REST_FACTOR = 100;
const MAX_REST_MS = 10_000;

export class QuickSyncs {
  #wasQuick = false;
  #restsUntil = 0;

  allows(bytes: number, now: number): boolean {
    return bytes <= MAX_BYTES && this.#wasQuick && now >= this.#restsUntil;
  }

  /** Records the duration of a sync on any thread. */
  took(milliseconds: number, now: number): void {
    this.#wasQuick = milliseconds < QUICK_MS;
    if (!this.#wasQuick) this.#restsUntil = Math.max(this.#restsUntil, now + Math.min(REST_FACTOR * milliseconds, MAX_REST_MS));
  }
}
