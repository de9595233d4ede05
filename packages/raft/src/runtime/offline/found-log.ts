/**
 * Reconstructs one group's log from its records, including any gaps. Unlike recovery at startup (../log/recovery.ts), it
 * continues past damage, so that it can report every problem.
 */
import type { PersistBatch } from "../../core/output.js";
import { type Entry, type HardState, type Index, type LogPosition, NO_POSITION, type Term } from "../../core/types.js";
import { entriesText } from "../api/refusal.js";
import type { Finding } from "../log/finding.js";
import type { GroupBounds } from "../log/segment.js";

/** A log entry and its location on disk. */
export interface FoundEntry extends LogPosition {
  /** Null if only the entry's index and term are readable. */
  readonly type: Entry["type"] | null;
  readonly bytes: number;
  readonly path: string;
  /** The file offset of the entry's batch. */
  readonly at: number;
  /** Null if the data was not requested or is unreadable. */
  readonly data: Uint8Array | null;
}

export class FoundLog {
  hardState: HardState = { currentTerm: 0, votedFor: null, commitIndex: 0 };
  start: LogPosition = NO_POSITION;
  last: LogPosition = NO_POSITION;
  readonly #entries = new Map<Index, FoundEntry>();
  /** The indexes of entries that a record in a gap may have overwritten. */
  readonly #uncertain = new Set<Index>();
  /** The commit index before the first gap. Entries up to this index cannot have been overwritten. */
  #certainUpTo: Index = 0;
  #hasGap = false;
  /** Whether a gap at the end of the log may have contained more entries. */
  endIsLost = false;
  /** The inconsistencies found while reading, such as a decreasing term, in the order found. */
  readonly #contradictions: Finding[] = [];

  /**
   * Applies the group's bounds from a segment header. The first header is trusted, and later ones are checked against the log so
   * far.
   */
  bounds(path: string, first: boolean, { hardState, start, last }: GroupBounds): void {
    if (!first && (last.index !== this.last.index || last.term !== this.last.term)) {
      this.#contradict(
        path,
        `it begins after entry ${last.index} of term ${last.term}, and the log before it ends with ${this.last.index} of term ${this.last.term}`,
      );
      this.#truncateFrom(last.index + 1);
    }
    this.endIsLost = false;
    if (first || start.index > this.start.index) this.start = start;
    this.last = last;
    this.state(path, hardState);
  }

  /** Marks a gap. The missing records may have appended entries, and overwritten any entry that was not known to be committed. */
  gap(): void {
    this.#hasGap = true;
    this.endIsLost = true;
    for (const index of this.#entries.keys()) if (index > this.#certainUpTo) this.#uncertain.add(index);
  }

  state(path: string, hardState: HardState): void {
    if (hardState.currentTerm < this.hardState.currentTerm)
      this.#contradict(path, `the term decreases from ${this.hardState.currentTerm} to ${hardState.currentTerm}`);
    this.hardState = hardState;
    if (!this.#hasGap) this.#certainUpTo = Math.max(this.#certainUpTo, Math.min(hardState.commitIndex, this.last.index));
  }

  #contradict(place: string, what: string): void {
    this.#contradictions.push({ degree: "damage", place, what });
  }

  /** Appends an entry, first truncating the log from its index. */
  append(entry: FoundEntry): void {
    if (entry.index <= this.start.index) {
      this.#contradict(entry.path, `entry ${entry.index} is out of sequence: the log starts after index ${this.start.index}`);
      return;
    }
    this.#truncateFrom(entry.index);
    this.endIsLost = false;
    this.#entries.set(entry.index, entry);
    this.last = { index: entry.index, term: entry.term };
  }

  /** The log restarts after a snapshot. */
  restart({ position, keepSuffix }: NonNullable<PersistBatch["logStart"]>): void {
    const keeps = keepSuffix && this.last.index >= position.index;
    for (const index of [...this.#entries.keys()]) if (!keeps || index <= position.index) this.#forget(index);
    this.start = position;
    if (!keeps) this.endIsLost = false;
    if (!keeps || this.last.index === position.index) this.last = position;
  }

  #truncateFrom(index: Index): void {
    for (let at = index; at <= this.last.index; at += 1) this.#forget(at);
  }

  #forget(index: Index): void {
    this.#entries.delete(index);
    this.#uncertain.delete(index);
  }

  /** The range of intact entries that lost records may have overwritten. */
  get unsure(): { readonly first: Index; readonly last: Index } | null {
    const indexes = [...this.#uncertain].filter((index) => index > this.start.index).sort((a, b) => a - b);
    const [first, last] = [indexes[0], indexes.at(-1)];
    return first === undefined || last === undefined ? null : { first, last };
  }

  /** The entries after `start`, in order, skipping any that are missing. */
  get entries(): readonly FoundEntry[] {
    const found: FoundEntry[] = [];
    for (let index = this.start.index + 1; index <= this.last.index; index += 1) {
      const entry = this.#entries.get(index);
      if (entry !== undefined) found.push(entry);
    }
    return found;
  }

  /** Reports inconsistencies, entries in doubt, and entries that are missing entirely. */
  findings(): readonly Finding[] {
    const findings = [...this.#contradictions];
    const found = (what: string, place = "the log", degree: Finding["degree"] = "damage"): void =>
      void findings.push({ degree, place, what });
    let before: Term = this.start.term;
    // The index that the next entry should have.
    let next = this.start.index + 1;
    const missing = (upTo: Index): void => {
      if (next <= upTo) found(`${entriesText({ first: next, last: upTo })} ${next === upTo ? "is" : "are"} missing`);
    };
    for (const { index, term, path } of this.entries) {
      missing(index - 1);
      if (term < before) found(`entry ${index} has term ${term}, but an earlier entry has term ${before}`, path);
      before = term;
      next = index + 1;
    }
    missing(this.last.index);
    const { unsure } = this;
    if (unsure !== null)
      found(`${entriesText(unsure)} may have been overwritten by records that cannot be read`, "the log", "doubtful");
    if (before > this.hardState.currentTerm)
      found(`an entry has term ${before}, which is higher than the current term ${this.hardState.currentTerm}`);
    return findings;
  }
}
