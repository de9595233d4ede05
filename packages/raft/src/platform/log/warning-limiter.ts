/**
 * Rate-limits warnings for each key, such as a caller or a command, so that one noisy source can neither flood the log nor hide
 * another. Untrusted callers can trigger warnings, so the number of keys per minute is limited too.
 */
import { crc32 } from "node:zlib";

const WINDOW_MS = 60_000;
const MAX_KEYS = 256;
const MAX_MESSAGES_PER_KEY = 3;

interface Window {
  readonly start: number;
  /** The checksums of the messages, because a host has a limiter for each object. */
  readonly reported: Set<number>;
  omitted: number;
}

export class WarningLimiter {
  readonly #now: () => number;
  /** The oldest comes first. An expired window stays until its space is needed, because the key's next warning reports `omitted`. */
  readonly #windows = new Map<string | null, Window>();

  constructor(now = () => performance.now()) {
    this.#now = now;
  }

  /** Whether to emit a warning. Allows one per key per minute. */
  allow(key: string): boolean {
    return this.admit(key, "") !== null;
  }

  /** Returns the text to emit for a failure, or null. Admits three different messages per key per minute. */
  admit(key: string | null, message: string): string | null {
    const now = this.#now();
    // A wall clock can also jump back.
    const hasExpired = ({ start }: Window): boolean => Math.abs(now - start) >= WINDOW_MS;
    let window = this.#windows.get(key);
    let note = "";
    if (window === undefined || hasExpired(window)) {
      if (window !== undefined && window.omitted > 0) note = ` (${window.omitted} earlier failures were not reported)`;
      this.#windows.delete(key);
      const [oldest] = this.#windows;
      if (oldest !== undefined && this.#windows.size >= MAX_KEYS) {
        if (!hasExpired(oldest[1])) return null;
        this.#windows.delete(oldest[0]);
      }
      window = { start: now, reported: new Set(), omitted: 0 };
      this.#windows.set(key, window);
    }
    const checksum = crc32(message);
    if (window.reported.has(checksum) || window.reported.size >= MAX_MESSAGES_PER_KEY) {
      window.omitted += 1;
      return null;
    }
    window.reported.add(checksum);
    return message + note;
  }
}
