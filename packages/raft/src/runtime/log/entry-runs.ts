/**
 * Remembers where each group's entries lie in a segment, so that reading them back costs nothing for the other groups' data. There is
 * one run per write, and a full segment keeps them only for the groups that have unreleased entries in it.
 */
import type { Index } from "../../core/types.js";
import { GROUP } from "./group-log.js";

/** Adjacent records of one group, with consecutive indexes. */
export interface EntryRun {
  readonly group: number;
  readonly first: Index;
  last: Index;
  /** The offsets in the segment of the first record, and of the end of the last. */
  readonly from: number;
  to: number;
}

/** Each group's runs in a segment, oldest first. */
export type EntryRuns = Map<number, EntryRun[]>;

/** Adds the next entry of a batch to that batch's runs. */
export function noteEntry(runs: EntryRun[], group: number, index: Index, from: number, to: number): void {
  const run = runs.at(-1);
  if (run?.group === group && run.to === from && run.last + 1 === index) {
    run.last = index;
    run.to = to;
  } else {
    runs.push({ group, first: index, last: index, from, to });
  }
}

export function addRuns(ofSegment: EntryRuns, ofBatch: readonly EntryRun[]): void {
  for (const run of ofBatch) {
    // The log ends with its first group, whose entries are thus never read back. A standalone node has no other.
    if (run.group === GROUP) continue;
    const known = ofSegment.get(run.group);
    if (known === undefined) ofSegment.set(run.group, [run]);
    else known.push(run);
  }
}
