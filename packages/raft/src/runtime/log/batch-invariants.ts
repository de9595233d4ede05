/**
 * Checks each batch against the ones before it, so that a node stops before it writes a log that breaks a promise or that the next
 * startup would refuse. The core checks its log in memory; this checks the changes that are meant to bring the disk in line with it.
 */
import { invariant } from "../../core/invariants.js";
import type { PersistBatch } from "../../core/output.js";
import type { HardState, Index, Term } from "../../core/types.js";
import type { RecoveredGroup } from "./group-log.js";

export class BatchInvariants {
  /** What the disk holds once all earlier batches are durable. */
  #hardState: HardState;
  #lastIndex: Index;
  #lastTerm: Term;
  /** Starts at 0, because the stored commit index may refer to entries that were lost. */
  #commitIndex: Index = 0;

  constructor({ hardState, start, entries }: RecoveredGroup) {
    const last = entries.at(-1) ?? start;
    this.#hardState = hardState;
    this.#lastIndex = last.index;
    this.#lastTerm = last.term;
  }

  check({ hardState, logStart, entries }: PersistBatch): void {
    this.#checkVote(hardState);
    if (logStart !== null && (!logStart.keepSuffix || this.#lastIndex < logStart.position.index)) {
      this.#lastIndex = logStart.position.index;
      this.#lastTerm = logStart.position.term;
    }
    const first = entries[0];
    const last = entries[entries.length - 1];
    if (first !== undefined && last !== undefined) {
      const { index, term } = first;
      if (index > this.#lastIndex + 1 || last.index !== index + entries.length - 1)
        invariant(
          false,
          "the stored log is contiguous",
          `${entries.length} from ${index} to ${last.index} after ${this.#lastIndex}`,
        );
      if (index === this.#lastIndex + 1 && term < this.#lastTerm)
        invariant(false, "stored terms never decrease", `entry ${index} has term ${term} after ${this.#lastTerm}`);
      // A reset of the log rewrites its committed entries.
      const kept = logStart === null ? this.#commitIndex : logStart.position.index;
      if (index <= kept) invariant(false, "committed entries are never overwritten", `${index} <= ${kept}`);
      this.#lastIndex = last.index;
      this.#lastTerm = last.term;
    }
    if (hardState.commitIndex > this.#lastIndex)
      invariant(false, "stored commit <= stored last", `${hardState.commitIndex} > ${this.#lastIndex}`);
    this.#hardState = hardState;
    this.#commitIndex = hardState.commitIndex;
  }

  #checkVote({ currentTerm, votedFor }: HardState): void {
    const before = this.#hardState;
    if (currentTerm < before.currentTerm)
      invariant(false, "stored terms never decrease", `currentTerm ${before.currentTerm} to ${currentTerm}`);
    if (currentTerm === before.currentTerm && before.votedFor !== null && votedFor !== before.votedFor)
      invariant(false, "a stored vote never changes", `${before.votedFor} to ${votedFor} in term ${currentTerm}`);
  }
}
