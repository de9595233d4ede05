/** Rate-limits warnings, which an overloaded machine may produce several times a second, to one of each kind per minute. */
import { detached } from "../process/async-context.js";
import type { EventLine } from "./event-lines.js";

const EVERY_MS = 60_000;
/** A kind can contain a name, such as a group's. At this limit, the oldest kind is reported early and forgotten. */
const MAX_KINDS = 10_000;

interface Held<Line> {
  readonly timer: NodeJS.Timeout;
  /** The most severe warning that has been suppressed since the last one was printed. */
  line: Line | null;
  count: number;
}

/** Passes lines on to `write`, and combines repeated warnings. */
export class RepeatedWarnings<Line extends EventLine = EventLine> {
  readonly #write: (line: Line) => void;
  readonly #held = new Map<string, Held<Line>>();

  constructor(write: (line: Line) => void) {
    this.#write = write;
  }

  /**
   * Prints the first warning of a kind immediately, and combines repeats within the next minute into one line. Other lines are
   * never delayed.
   */
  say(line: Line): void {
    if (line.level !== "warning") return this.#write(line);
    const kind = line.text.replaceAll(/\d+/g, "#");
    const held = this.#held.get(kind);
    if (held === undefined) {
      const [oldest] = this.#held.keys();
      if (oldest !== undefined && this.#held.size >= MAX_KINDS) this.#end(oldest);
      this.#write(line);
      const timer = detached(() => setInterval(() => this.#flushHeld(kind), EVERY_MS).unref());
      this.#held.set(kind, { timer, line: null, count: 0 });
      return;
    }
    held.count += 1;
    if (held.line === null || (line.weight ?? 0) >= (held.line.weight ?? 0)) held.line = line;
  }

  /** Prints the suppressed warnings. */
  close(): void {
    for (const kind of [...this.#held.keys()]) this.#end(kind);
  }

  #flushHeld(kind: string): void {
    const held = this.#held.get(kind);
    if (held === undefined || held.line === null) return this.#forget(kind);
    const { line, count } = held;
    this.#write(count === 1 ? line : { ...line, text: `${line.text} (${count} similar warnings since the last report)` });
    held.line = null;
    held.count = 0;
  }

  #end(kind: string): void {
    this.#flushHeld(kind);
    this.#forget(kind);
  }

  #forget(kind: string): void {
    clearInterval(this.#held.get(kind)?.timer);
    this.#held.delete(kind);
  }
}
