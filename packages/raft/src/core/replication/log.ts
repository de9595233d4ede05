/**
 * The in-memory log (Raft section 5.3): every entry after `start`, the position of the last compaction. The write-ahead log holds
 * the same entries on disk.
 *
 * Log Matching (Figure 3) states that two logs with an entry of the same index and term are equal up to that entry. To support
 * it, this class keeps entries contiguous and their terms non-decreasing, and replaces an entry only together with all later
 * ones.
 *
 * The log also tracks durability, by recording which batch's ticket last wrote each run of entries. An entry that is truncated
 * and appended again gets a new ticket, so a late completion of the old write does not mark it durable.
 */
import { invariant } from "../invariants.js";
import type { Entry, Index, LogPosition, Term } from "../types.js";
import { PackedEntries } from "./packed-entries.js";

/** The entries after the previous run, up to `last`, were written by batch `ticket`. */
interface TicketRun {
  last: Index;
  readonly ticket: number;
}

/** The number of entries packed at a time. */
const PACKED_TOGETHER = 256;

/** The in-memory log, which also tracks which entries are durable. */
export class RaftLog {
  #start: LogPosition;
  /** The oldest entries, which have been applied. */
  #packed = new PackedEntries();
  /** The unpacked entries, starting at `#firstUnpacked`. */
  #entries: Entry[];
  #firstUnpacked: Index;
  /** Runs of entries that are not durable yet. Tickets increase with the index. */
  #runs: TicketRun[] = [];
  #durableIndex: Index;
  #bytes = 0;

  /** `entries` must follow `start` without a gap. They are taken as durable. */
  constructor(start: LogPosition, entries: readonly Entry[]) {
    this.#start = start;
    this.#firstUnpacked = start.index + 1;
    this.#entries = [];
    let previous = start;
    for (const entry of entries) {
      invariant(entry.index === previous.index + 1, "log is contiguous", `entry ${entry.index} after ${previous.index}`);
      invariant(
        entry.term >= previous.term,
        "terms never decrease",
        `term ${entry.term} at ${entry.index} after ${previous.term}`,
      );
      this.#entries.push(entry);
      this.#bytes += entry.data.length;
      previous = entry;
    }
    this.#durableIndex = previous.index;
  }

  /** The position before the first entry; everything up to it is in a snapshot. Its term is known. */
  get start(): LogPosition {
    return this.#start;
  }

  get firstIndex(): Index {
    return this.#start.index + 1;
  }

  get lastIndex(): Index {
    return this.#firstUnpacked + this.#entries.length - 1;
  }

  get lastTerm(): Term {
    return this.termAt(this.lastIndex) ?? this.#start.term;
  }

  /** The total data size of the entries. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The highest index up to which every entry's batch has completed. Truncation to i lowers it to at most i at once. */
  get durableIndex(): Index {
    return this.#durableIndex;
  }

  /** The term of the entry at `index`, or null if the index is beyond the log or has been compacted. */
  termAt(index: Index): Term | null {
    if (index === this.#start.index) return this.#start.term;
    if (index >= this.#firstUnpacked) return this.#entries[index - this.#firstUnpacked]?.term ?? null;
    return index > this.#start.index ? this.#packed.termAt(index - this.#start.index - 1) : null;
  }

  entryAt(index: Index): Entry | null {
    if (index >= this.#firstUnpacked) return this.#entries[index - this.#firstUnpacked] ?? null;
    return index > this.#start.index ? this.#packed.at(index - this.#start.index - 1, index) : null;
  }

  /** The data size of the entry at `index`, or 0 if there is no such entry. */
  bytesAt(index: Index): number {
    if (index >= this.#firstUnpacked) return this.#entries[index - this.#firstUnpacked]?.data.length ?? 0;
    return index > this.#start.index ? this.#packed.bytesAt(index - this.#start.index - 1) : 0;
  }

  /** Raft Figure 2, AppendEntries step 2: is there an entry at `index` with this term? */
  matches(index: Index, term: Term): boolean {
    return this.termAt(index) === term;
  }

  /** Raft section 5.4.1: the other log is at least as up-to-date; last terms decide first, then lengths. */
  isUpToDate(lastLogIndex: Index, lastLogTerm: Term): boolean {
    return lastLogTerm > this.lastTerm || (lastLogTerm === this.lastTerm && lastLogIndex >= this.lastIndex);
  }

  /** The highest index at or below `index` with a term of at most `term`: where two logs may agree again. Never below `start`. */
  lastIndexWithTermAtMost(index: Index, term: Term): Index {
    let low = this.#start.index;
    let high = Math.min(index, this.lastIndex);
    while (low < high) {
      const middle = high - Math.floor((high - low) / 2);
      if ((this.termAt(middle) ?? 0) <= term) low = middle;
      else high = middle - 1;
    }
    return low;
  }

  /**
   * Entries starting at `from`, limited by `maxBytes` of data and by `maxEntries`. The first entry is included even if it exceeds
   * `maxBytes`.
   */
  slice(from: Index, maxBytes: number, maxEntries: number, upTo: Index = this.lastIndex): Entry[] {
    const limit = Math.min(upTo + 1, from + maxEntries);
    let end = from;
    let bytes = 0;
    while (end < limit) {
      bytes += this.bytesAt(end);
      if (bytes > maxBytes && end > from) break;
      end += 1;
    }
    if (from >= this.#firstUnpacked) return this.#entries.slice(from - this.#firstUnpacked, end - this.#firstUnpacked);
    const entries: Entry[] = [];
    for (let index = from; index < end; index += 1) entries.push(this.entryAt(index) as Entry);
    return entries;
  }

  /** Packs the entries up to `index`, which have been applied and are retained only for lagging followers. */
  pack(index: Index): void {
    const count = Math.min(index + 1, this.lastIndex) - this.#firstUnpacked;
    if (count < PACKED_TOGETHER) return;
    for (const entry of this.#entries.splice(0, count)) this.#packed.push(entry);
    this.#firstUnpacked += count;
  }

  /** Adds entries after the last one; they become durable when batch `ticket` completes. */
  append(entries: readonly Entry[], ticket: number): void {
    let { lastIndex, lastTerm } = this;
    for (const entry of entries) {
      // This runs for every entry, so the message is built only on failure.
      if (entry.index !== lastIndex + 1) invariant(false, "log is contiguous", `entry ${entry.index} after ${lastIndex}`);
      if (entry.term < lastTerm) invariant(false, "terms never decrease", `term ${entry.term} after ${lastTerm}`);
      lastIndex = entry.index;
      lastTerm = entry.term;
      this.#entries.push(entry);
      this.#bytes += entry.data.length;
    }
    const run = this.#runs.at(-1);
    if (run !== undefined && run.ticket === ticket) run.last = this.lastIndex;
    else if (entries.length > 0) this.#runs.push({ last: this.lastIndex, ticket });
  }

  /** Removes the entry at `index` and all above it. */
  truncateFrom(index: Index): void {
    invariant(index > this.#start.index, "compacted entries are never truncated", `from ${index}, start ${this.#start.index}`);
    const last = index - 1;
    const first = this.#firstUnpacked;
    invariant(index >= first, "applied entries are never truncated", `from ${index}, applied before ${first}`);
    this.#remove(Math.min(this.#entries.length, index - first), this.#entries.length);
    this.#durableIndex = Math.min(this.#durableIndex, last);
    while (this.#runs.length > 0 && (this.#runs.at(-2)?.last ?? this.#durableIndex) >= last) this.#runs.pop();
    const run = this.#runs.at(-1);
    if (run !== undefined) run.last = Math.min(run.last, last);
  }

  /** Batches up to `ticket` are durable. Returns true when the durable index moved. */
  completed(ticket: number): boolean {
    const before = this.#durableIndex;
    let done = 0;
    for (const run of this.#runs) {
      if (run.ticket > ticket) break;
      this.#durableIndex = run.last;
      done += 1;
    }
    if (done > 0) this.#runs.splice(0, done);
    return this.#durableIndex > before;
  }

  /** The ticket that must complete before the entry at `index` is durable; 0 when it already is. */
  ticketOf(index: Index): number {
    if (index <= this.#durableIndex) return 0;
    return this.#runs.find((run) => run.last >= index)?.ticket ?? 0;
  }

  /** Forgets the entries up to `index`, which a durable snapshot covers. */
  compactTo(index: Index): void {
    const term = this.termAt(index);
    invariant(
      term !== null && index <= this.#durableIndex,
      "only durable entries are compacted",
      `to ${index} of ${this.#durableIndex}`,
    );
    this.#forgetTo(index);
    this.#start = { index, term: term ?? 0 };
  }

  /** Resets the log after a snapshot is installed. The snapshot is durable, so everything up to `position` counts as durable. */
  restart(position: LogPosition, keepSuffix: boolean): void {
    if (keepSuffix) {
      this.#forgetTo(position.index);
      this.#runs = this.#runs.filter((run) => run.last > position.index);
      this.#durableIndex = Math.max(this.#durableIndex, position.index);
    } else {
      this.#packed = new PackedEntries();
      this.#firstUnpacked = position.index + 1;
      this.#entries = [];
      this.#bytes = 0;
      this.#runs = [];
      this.#durableIndex = position.index;
    }
    this.#start = position;
  }

  #forgetTo(index: Index): void {
    const count = index - this.#start.index;
    const packed = Math.min(count, this.#packed.length);
    for (let position = 0; position < packed; position += 1) this.#bytes -= this.#packed.bytesAt(position);
    this.#packed.drop(packed);
    this.#remove(0, count - packed);
    this.#firstUnpacked = Math.max(this.#firstUnpacked, index + 1);
  }

  #remove(from: number, to: number): void {
    for (const { data } of this.#entries.splice(from, to - from)) this.#bytes -= data.length;
  }
}
