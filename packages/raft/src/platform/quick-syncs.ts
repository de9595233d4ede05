/**
 * Decides which syncs run on the calling thread. Doing so avoids a round trip through the thread pool, which takes about as long
 * as the sync itself on a fast disk. It also blocks the event loop, so it is allowed only for small syncs while the disk is fast.
 */

/** A larger batch implies many callers, whose next commands can be read while the thread pool syncs. */
const MAX_BYTES = 16 * 1024;
const QUICK_MS = 2;
/**
 * After a slow sync, all syncs use the thread pool for this long. On a busy machine, a thread that has used up its CPU share is
 * descheduled after each sync, whereas the mostly idle pool threads resume immediately.
 */
const COOLDOWN_MS = 10_000;

export class QuickSyncs {
  /** The time from which syncs may block. It is infinite until a fast sync has been observed. */
  #from = Number.POSITIVE_INFINITY;

  allows(bytes: number, now: number): boolean {
    return bytes <= MAX_BYTES && now >= this.#from;
  }

  /** Records the duration of a sync on any thread. */
  took(milliseconds: number, now: number): void {
    if (milliseconds >= QUICK_MS) this.#from = now + COOLDOWN_MS;
    else if (this.#from === Number.POSITIVE_INFINITY) this.#from = now;
  }
}
