/** Rate-limits warnings, which an overloaded machine may produce several times a second, to one of each kind per minute. */
import type { EventLine } from "./event-lines.js";

const EVERY_MS = 60_000;

interface Held<Line> {
  readonly timer: NodeJS.Timeout;
  /** The most severe warning that has been suppressed since the last one was printed. */
  line: Line | null;
  count: number;
}

/** Passes lines on to `tell`, and combines repeated warnings. */
export class RepeatedWarnings<Line extends EventLine = EventLine> {
  readonly #tell: (line: Line) => void;
  readonly #held = new Map<string, Held<Line>>();

  constructor(tell: (line: Line) => void) {
    this.#tell = tell;
  }

  /**
   * Prints the first warning of a kind immediately, and combines repeats within the next minute into one line. Other lines are
   * never delayed.
   */
  say(line: Line): void {
    if (line.level !== "warning") return this.#tell(line);
    const kind = line.text.replaceAll(/\d+/g, "#");
    const held = this.#held.get(kind);
    if (held === undefined) {
      this.#tell(line);
      const timer = setInterval(() => this.#tellHeld(kind), EVERY_MS).unref();
      this.#held.set(kind, { timer, line: null, count: 0 });
      return;
    }
    held.count += 1;
    if (held.line === null || (line.weight ?? 0) >= (held.line.weight ?? 0)) held.line = line;
  }

  /** Prints the suppressed warnings. */
  close(): void {
    for (const kind of [...this.#held.keys()]) {
      this.#tellHeld(kind);
      this.#forget(kind);
    }
  }

  #tellHeld(kind: string): void {
    const held = this.#held.get(kind);
    if (held === undefined || held.line === null) return this.#forget(kind);
    const { line, count } = held;
    this.#tell(count === 1 ? line : { ...line, text: `${line.text} (${count} similar warnings since the last report)` });
    held.line = null;
    held.count = 0;
  }

  #forget(kind: string): void {
    clearInterval(this.#held.get(kind)?.timer);
    this.#held.delete(kind);
  }
}
