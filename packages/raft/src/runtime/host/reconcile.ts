/** Decides what a host must do so that its groups match the group list. reconciler.ts carries out the decisions. */
import type { Index } from "../../core/types.js";

export interface ListView {
  /** Groups up to this number are in the list, or were removed. */
  readonly knownThrough: Index;
  has(group: number): boolean;
}

export interface LocalView {
  readonly isHosted: boolean;
  /** The index of the highest removal marker, or 0. */
  readonly marker: Index;
}

export type Step = "open" | "remove" | "wait" | "none";

export function stepFor(group: number, list: ListView, { isHosted, marker }: LocalView): Step {
  if (list.has(group) === isHosted) return "none";
  // Until the list has been applied up to a group's creation, the group's absence means nothing.
  if (isHosted) return group <= list.knownThrough ? "remove" : "wait";
  // After a restart, the list is replayed from an older state, which may include groups that were already removed here.
  return marker > list.knownThrough ? "wait" : "open";
}
