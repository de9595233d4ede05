/** What registers and store keys have in common: an object that holds one value, which is read and swapped. */

import type { Operation } from "../history.js";
import { canonicalText, sameContent } from "../values.js";
import { type Footprint, UNSEEN } from "./observation.js";

/** The state of a model that holds a single value. */
export interface OneValue {
  readonly value: unknown;
}

/** The state after a read that found this value. An open read may have found any. */
export function afterRead<State extends OneValue>(state: State, operation: Operation): State | null {
  return operation.return === null || sameContent(state.value, operation.output) ? state : null;
}

/** The state after a compare-and-swap with the input `[expected, value]`. The output `false` means that it was refused. */
export function compareAndSwap(state: OneValue, operation: Operation): OneValue | null {
  const [expected, value] = operation.input as readonly [unknown, unknown];
  const matches = sameContent(state.value, expected);
  if (refused(operation)) return matches ? null : state;
  return matches ? { value } : null;
}

export function readFootprint(operation: Operation): Footprint {
  return { observes: operation.return === null ? [] : [canonicalText(operation.output)], writes: [], blind: false };
}

export function writeFootprint(value: unknown): Footprint {
  return { observes: [], writes: [canonicalText(value)], blind: false };
}

export function swapFootprint(operation: Operation): Footprint {
  const [expected, value] = operation.input as readonly [unknown, unknown];
  if (refused(operation)) return { observes: [], writes: [], asks: [canonicalText(expected)], blind: true };
  return { observes: [canonicalText(expected)], writes: [canonicalText(value)], blind: false };
}

/** Replaces the value of a write (any `f` but "cas") or a compare-and-swap by `UNSEEN` if nobody observed it. */
export function blurWritten(operation: Operation, isSeen: (value: string) => boolean): Operation {
  if (operation.f !== "cas") return isSeen(canonicalText(operation.input)) ? operation : { ...operation, input: UNSEEN };
  const [expected, value] = operation.input as readonly [unknown, unknown];
  return isSeen(canonicalText(value)) ? operation : { ...operation, input: [expected, UNSEEN] };
}

/** A compare-and-swap that found another value. */
export function refused(operation: Operation): boolean {
  return operation.return !== null && operation.f === "cas" && operation.output === false;
}

/** Closes an open operation whose effect was observed before `before`. Its result stays unknown. */
export function closeUnknown(operation: Operation, before: number): Operation {
  return { ...operation, output: null, return: before };
}

/** For `Model.alike`, if the object does not care who asks. */
export function sameRequest({ f, input }: Operation): string {
  return `${f} ${canonicalText(input)}`;
}

export function wrongSwap(input: unknown): string | null {
  return Array.isArray(input) && input.length === 2 ? null : "the input of a cas must be [expected, value]";
}
