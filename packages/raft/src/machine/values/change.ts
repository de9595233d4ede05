/** What a command does to the state, as a list of changes to its containers. */
import type { Member } from "./round-trip.js";

/** Consecutive elements of an array that get new indexes. `from` refers to the array before any move. */
export type Move = readonly [to: number, from: number, count: number];

/** The changes to one container. Its keys are deleted or its elements moved first, and then its members are set. */
export interface Change {
  /** The keys that lead from the root to the container. */
  readonly path: readonly unknown[];
  readonly deleted: readonly unknown[];
  /** The index of an element is a number or a string. */
  readonly members: readonly Member[];
  /** The new length of an array, which makes `deleted` redundant. Otherwise 0. */
  readonly length: number;
  readonly moves?: readonly Move[];
}

/** Most changes delete and move nothing, and share this list. */
export const NONE: readonly never[] = [];
