/**
 * A log as in Figure 7 of the paper: a term for each index. That is enough, because index and term identify an entry and
 * everything before it (Log Matching). Terms never decrease along a log, so a few runs describe a long one.
 */
import type { Index, LogPosition, Term } from "../../core/index.js";
import { refuse } from "./rules.js";

interface Run {
  readonly first: Index;
  readonly term: Term;
}

export class TermLog {
  /** The position before the first entry. Its term is known. */
  start: LogPosition;
  lastIndex: Index;
  #runs: Run[] = [];

  constructor(start: LogPosition) {
    this.start = start;
    this.lastIndex = start.index;
  }

  get lastTerm(): Term {
    return this.#runs.at(-1)?.term ?? this.start.term;
  }

  get last(): LogPosition {
    return { index: this.lastIndex, term: this.lastTerm };
  }

  /** The last entry of each term in the log. */
  *ends(): Generator<LogPosition> {
    for (const [position, { term }] of this.#runs.entries()) {
      yield { index: (this.#runs[position + 1]?.first ?? this.lastIndex + 1) - 1, term };
    }
  }

  /** Null beyond the end, and below the start. */
  termAt(index: Index): Term | null {
    if (index > this.lastIndex || index < this.start.index) return null;
    for (let position = this.#runs.length - 1; position >= 0; position -= 1) {
      const run = this.#runs[position];
      if (run !== undefined && run.first <= index) return run.term;
    }
    return this.start.term;
  }

  /** True if the log has this entry, or has compacted it and can't tell. */
  agrees(index: Index, term: Term): boolean {
    return index < this.start.index || this.termAt(index) === term;
  }

  /** Appends entries of one term, up to `last`. */
  append(last: Index, term: Term): void {
    if (last <= this.lastIndex) return;
    if (term < this.lastTerm) refuse("logMatching", `term ${term} follows term ${this.lastTerm} at ${this.lastIndex + 1}`);
    if (this.#runs.length === 0 || term !== this.lastTerm) this.#runs.push({ first: this.lastIndex + 1, term });
    this.lastIndex = last;
  }

  /** Appends the next entries of another log, up to `last`. */
  appendFrom(other: TermLog, last: Index): void {
    for (const end of other.ends()) if (end.index > this.lastIndex) this.append(Math.min(end.index, last), end.term);
  }

  truncate(from: Index): void {
    this.lastIndex = from - 1;
    // A run may begin before the start. It is removed with its last entry.
    while (this.#runs.length > 0 && Math.max(this.#runs.at(-1)?.first ?? 0, this.start.index + 1) >= from) this.#runs.pop();
  }

  /** Forgets everything up to `index`. */
  compact(index: Index): void {
    this.start = { index, term: this.termAt(index) ?? this.start.term };
    while (this.#runs.length > 0 && (this.#runs[1]?.first ?? this.lastIndex + 1) <= index + 1) this.#runs.shift();
  }

  /** Empties the log. The next entry follows `start`. */
  restart(start: LogPosition): void {
    this.start = start;
    this.lastIndex = start.index;
    this.#runs = [];
  }

  copy(): TermLog {
    const copy = new TermLog(this.start);
    copy.lastIndex = this.lastIndex;
    copy.#runs = [...this.#runs];
    return copy;
  }
}
