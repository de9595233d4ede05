import type { RaftState } from "./state.js";

/**
 * Invariants, each at the line it guards and under its name in docs/internals/invariants.md. A broken one is proof of a bug, a lying disk or two
 * clusters that were mixed. The core stops at once, so that the damage stays on one node (rule: a broken invariant stops the node).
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

/** Caught at the edge of the core (raft.ts), never by anything within. `detail` may be a function, called only on failure. */
export function invariant(holds: boolean, name: string, detail: string | (() => string)): asserts holds {
  if (!holds) throw new InvariantViolation(name, typeof detail === "string" ? detail : detail());
}

/** The order of the indexes of Figure 2. Cheap, so it is checked after every turn, in production too. */
export function checkIndexes(state: RaftState): void {
  const { log, snapshot, lastApplied, deliveredIndex, commitIndex, leadership } = state;
  const { lastIndex, durableIndex } = log;
  // One call, and the words, only for a failure: this runs in every turn.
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
  if (!(log.lastTerm <= state.currentTerm)) invariant(false, "no entry is from the future", at(log.lastTerm, state.currentTerm));
  if (leadership === null) return;
  for (const { id, matchIndex, nextIndex } of leadership.progress.values()) {
    if (!(matchIndex < nextIndex)) invariant(false, "match < next", `${id}: ${matchIndex}, ${nextIndex}`);
    if (!(nextIndex <= lastIndex + 1)) invariant(false, "next <= last + 1", `${id}: ${nextIndex}`);
  }
}
