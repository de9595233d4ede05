/**
 * What the responses about a set reveal about when its elements were added.
 *
 * - If nobody saw an element, open operations that add it are dropped, and if nothing else adds it, also the open ones that
 *   remove it.
 * - If only one operation adds an element, it did so before anybody who saw the element returned. If nothing removes the element,
 *   it was added after the call of everybody who missed it.
 *
 * The second rule says when an open operation happened, and narrows the time of a finished one. If every element is added only
 * once, hardly anything is left to search.
 */

import { endOf, type Operation } from "../history.js";
import { canonicalText } from "../values.js";
import type { Simplified } from "./model.js";

interface Element {
  readonly adds: Operation[];
  removed: boolean;
  /** The earliest return of an operation that saw it. */
  seenBefore: number;
  /** The latest call of an operation that missed it. */
  missedAfter: number;
}

export function simplifySet(operations: readonly Operation[]): readonly Simplified[] {
  const elements = elementsOf(operations);
  for (const operation of operations) if (operation.return !== null) noteObservations(operation, elements);
  const simplified: Simplified[] = [];
  for (const original of operations) {
    const operation = simplifyOne(original, elements);
    if (operation !== null) simplified.push({ operation, original });
  }
  return simplified;
}

function elementsOf(operations: readonly Operation[]): ReadonlyMap<string, Element> {
  const elements = new Map<string, Element>();
  for (const operation of operations) {
    if (operation.f === "read") continue;
    const element = elements.getOrInsert(canonicalText(operation.input), {
      adds: [],
      removed: false,
      seenBefore: Number.POSITIVE_INFINITY,
      missedAfter: Number.NEGATIVE_INFINITY,
    });
    if (operation.f === "add") element.adds.push(operation);
    if (operation.f === "remove") element.removed = true;
  }
  return elements;
}

function noteObservations(operation: Operation, elements: ReadonlyMap<string, Element>): void {
  if (operation.f === "read") {
    const found = new Set((operation.output as readonly unknown[]).map(canonicalText));
    for (const [text, element] of elements) note(element, found.has(text), operation);
  } else if (operation.f === "contains") {
    const element = elements.get(canonicalText(operation.input));
    if (element !== undefined) note(element, operation.output === true, operation);
  }
}

function note(element: Element, seen: boolean, { call, return: end }: Operation): void {
  if (seen) element.seenBefore = Math.min(element.seenBefore, end ?? Number.POSITIVE_INFINITY);
  else element.missedAfter = Math.max(element.missedAfter, call);
}

/** Returns null if the operation can be dropped. */
function simplifyOne(operation: Operation, elements: ReadonlyMap<string, Element>): Operation | null {
  const changes = operation.f === "add" || operation.f === "remove";
  const element = changes ? elements.get(canonicalText(operation.input)) : undefined;
  if (element === undefined) return operation.return === null ? null : operation;
  if (operation.return === null && element.seenBefore === Number.POSITIVE_INFINITY) {
    return operation.f === "remove" && element.adds.some((add) => add.return !== null) ? operation : null;
  }
  if (operation.f === "remove" || element.adds.length > 1) return operation;
  const call = element.removed ? operation.call : Math.max(operation.call, element.missedAfter);
  const end = Math.min(endOf(operation), element.seenBefore);
  // The element was seen before it was added, or missed after it was seen. Leave it to the search to report the failure.
  if (end < call) return { ...operation, return: operation.return ?? operation.call };
  return { ...operation, call, return: end === Number.POSITIVE_INFINITY ? null : end };
}
