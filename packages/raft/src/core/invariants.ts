import { matchAcrossCopies } from "./error-identity.js";
import type { RaftState } from "./state.js";

/**
 * A violated invariant, which indicates a bug, a faulty disk, or messages from two different clusters. The core stops
 * immediately, so that the fault cannot spread (rule: a broken invariant stops the node). docs/internals/invariants.md lists the
 * invariants by name. Only the constructor of `Raft` throws it. Later violations cause the event `invariantViolated`.
 */
export class InvariantViolation extends Error {
  override readonly name = "InvariantViolation";
  readonly invariant: string;
  readonly detail: string;
  constructor(broken: string, detail: string) {
    super(`${broken}: ${detail}`);
    this.invariant = broken;
    this.detail = detail;
  }
}
matchAcrossCopies(InvariantViolation, "InvariantViolation");

/**
 * Throws unless `holds`, and whoever catches the error must stop the node. `detail` may be a function, which is called only on failure.
 * @internal
 */
export function invariant(holds: boolean, name: string, detail: string | (() => string)): asserts holds {
  if (!holds) throw new InvariantViolation(name, typeof detail === "string" ? detail : detail());
}

/** Checks the ordering of the indexes in Figure 2. This is cheap enough to run after every turn, even in production. */
export function checkIndexes(state: RaftState): void {
  const { log, snapshot, lastApplied, deliveredIndex, commitIndex, leadership } = state;
  const { lastIndex, durableIndex } = log;
  // This runs on every turn, so the message is built only on failure.
  const at = (one: number, other: number): string => `${one} > ${other}`;
  if (!(log.start.index <= snapshot.lastIncludedIndex))
    invariant(false, "purged <= snapshot", at(log.start.index, snapshot.lastIncludedIndex));
  if (!(snapshot.lastIncludedIndex <= lastApplied))
    invariant(false, "snapshot <= applied", at(snapshot.lastIncludedIndex, lastApplied));
  if (!(lastApplied <= deliveredIndex)) invariant(false, "applied <= delivered", at(lastApplied, deliveredIndex));
  if (!(deliveredIndex <= commitIndex)) invariant(false, "delivered <= commit", at(deliveredIndex, commitIndex));
  if (!(deliveredIndex <= durableIndex)) invariant(false, "only durable entries are applied", at(deliveredIndex, durableIndex));
  if (!(commitIndex <= lastIndex)) invariant(false, "commit <= last", at(commitIndex, lastIndex));
  if (!(durableIndex <= lastIndex)) invariant(false, "durable <= last", at(durableIndex, lastIndex));
  if (!(log.lastTerm <= state.currentTerm))
    invariant(false, "no entry has a term above currentTerm", at(log.lastTerm, state.currentTerm));
  if (leadership === null) return;
  for (const { id, matchIndex, nextIndex } of leadership.progress.values()) {
    if (!(matchIndex < nextIndex)) invariant(false, "match < next", `${id}: ${matchIndex}, ${nextIndex}`);
    if (!(nextIndex <= lastIndex + 1)) invariant(false, "next <= last + 1", `${id}: ${nextIndex}`);
  }
}
