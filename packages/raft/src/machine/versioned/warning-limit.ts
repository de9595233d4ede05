/** Limits the warnings about each subject, such as a command, so that one noisy bug can neither flood the log nor hide another. */
import { crc32 } from "node:zlib";

const WINDOW_MS = 60_000;
const MAX_PER_WINDOW = 3;

interface Window {
  readonly start: number;
  /** The checksums of the messages, because each object keeps its windows. */
  readonly reported: Set<number>;
  omitted: number;
}

export class WarningLimit {
  readonly #warn: (message: string) => void;
  readonly #windows = new Map<string | null, Window>();

  constructor(warn: (message: string) => void) {
    this.#warn = warn;
  }

  /** `subject` must come from the definition, which bounds the memory. Names that it does not know share the subject null. */
  report(subject: string | null, message: string): void {
    const now = Date.now();
    let window = this.#windows.get(subject);
    let note = "";
    // The wall clock can also jump back.
    if (window === undefined || Math.abs(now - window.start) >= WINDOW_MS) {
      if (window !== undefined && window.omitted > 0) note = ` (${window.omitted} earlier failures were not reported)`;
      window = { start: now, reported: new Set(), omitted: 0 };
      this.#windows.set(subject, window);
    }
    const checksum = crc32(message);
    if (window.reported.has(checksum) || window.reported.size >= MAX_PER_WINDOW) {
      window.omitted += 1;
      return;
    }
    window.reported.add(checksum);
    this.#warn(message + note);
  }
}
