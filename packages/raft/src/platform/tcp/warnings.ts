/**
 * Rate-limits warnings, because untrusted callers can trigger them. Each minute allows one warning per key, for up to 256 keys.
 */
const WINDOW_MS = 60_000;
const MAX_KEYS = 256;

/** Allows one warning per key per minute. */
export class WarningLimiter {
  readonly #now: () => number;
  /** When each key was last allowed, the oldest first. */
  readonly #last = new Map<string, number>();

  constructor(now: () => number) {
    this.#now = now;
  }

  /** Whether to emit the warning. */
  allow(key: string): boolean {
    const now = this.#now();
    for (const [old, at] of this.#last) {
      if (now - at < WINDOW_MS) break;
      this.#last.delete(old);
    }
    if (this.#last.has(key) || this.#last.size >= MAX_KEYS) return false;
    this.#last.set(key, now);
    return true;
  }
}
