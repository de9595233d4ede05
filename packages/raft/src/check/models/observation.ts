/**
 * Uses observed values to resolve operations with an unknown outcome.
 *
 * If only one operation writes a value, any operation that observed the value proves that the write took effect before the
 * observer returned. That gives the open write an end time. If nothing observed the value, the write can be dropped: in any legal
 * order, the next operation was another write, because a read would have seen the value. A history with unique values therefore
 * has no open operations left, and is cheap to search.
 *
 * An operation may observe and write values in several locations. Each value's text is then prefixed with its location.
 *
 * Values that were never observed or expected are interchangeable. An open operation that writes one is rewritten to write
 * `UNSEEN`, so that all such operations count as alike.
 */

import { endOf, type Operation } from "../history.js";
import type { Simplified } from "./model.js";

/** Which values an operation observes and writes if it takes effect. */
export interface Footprint {
  /** The values that it observed, as texts. Empty: it did not read, or does not report it. */
  readonly observes: readonly string[];
  /** The values that it wrote, as texts. Empty: it changed nothing. */
  readonly writes: readonly string[];
  /** Other values that its result depends on: those that it reported as absent, or that only it observed. */
  readonly asks?: readonly string[];
  /** True if its result depends on the value without revealing it. */
  readonly blind: boolean;
}

/** Stands for any value that nobody observed. */
export const UNSEEN: unique symbol = Symbol("an unobserved value");

export interface ObservationRules {
  /** Whether this may be the initial value, which no operation wrote. */
  isInitial(value: string): boolean;
  footprint(operation: Operation): Footprint;
  /** Turns an open operation that took effect before `before` into a finished one. */
  close(operation: Operation, before: number): Operation;
  /** An open operation with `UNSEEN` in place of written values that nobody observed. Default: unchanged. */
  blur?(operation: Operation, isSeen: (value: string) => boolean): Operation;
}

interface Item {
  readonly original: Operation;
  readonly footprint: Footprint;
  operation: Operation;
}

export function simplifyByObservation(operations: readonly Operation[], rules: ObservationRules): readonly Simplified[] {
  const items: Item[] = operations.map((operation) => ({
    original: operation,
    operation,
    footprint: rules.footprint(operation),
  }));
  const writers = onlyWriters(items, rules);
  closeObserved(items, writers, rules);
  const blind = items.some((item) => item.operation.return !== null && item.footprint.blind);
  return mergeUnobserved(blind ? items.filter(mayMatter) : withoutUnobserved(items, writers), rules);
}

function mergeUnobserved(items: readonly Item[], rules: ObservationRules): readonly Simplified[] {
  const seen = new Set<string>();
  for (const { footprint } of items) for (const value of [...footprint.observes, ...(footprint.asks ?? [])]) seen.add(value);
  const isSeen = (value: string): boolean => seen.has(value);
  return items.map(({ original, operation }) => {
    const blurred = operation.return === null ? rules.blur?.(operation, isSeen) : undefined;
    return { original, operation: blurred ?? operation };
  });
}

/** The operation that wrote each value. Values with several possible origins are missing. */
function onlyWriters(items: readonly Item[], rules: ObservationRules): ReadonlyMap<string, Item> {
  const writers = new Map<string, Item>();
  const ambiguous = new Set<string>();
  for (const item of items) {
    for (const value of item.footprint.writes) {
      if (rules.isInitial(value) || writers.has(value)) ambiguous.add(value);
      writers.set(value, item);
    }
  }
  for (const value of ambiguous) writers.delete(value);
  return writers;
}

/** Observers sorted by return, so that an open operation gets the earliest end that any of them proves. */
function closeObserved(items: readonly Item[], writers: ReadonlyMap<string, Item>, rules: ObservationRules): void {
  const observers = items.filter((item) => item.operation.return !== null);
  observers.sort((left, right) => endOf(left.operation) - endOf(right.operation));
  // The list grows during the loop: an open swap that was observed has itself observed the value it replaced.
  for (const observer of observers) {
    for (const value of observer.footprint.observes) {
      const writer = writers.get(value);
      if (writer === undefined || writer.operation.return !== null) continue;
      // If the value was observed before its write was requested, the search will report a failure. Keep the interval valid until
      // then.
      const before = Math.max(writer.operation.call, endOf(observer.operation));
      writer.operation = rules.close(writer.operation, before);
      observers.push(writer);
    }
  }
}

/** Whether the operation is finished or changes something. */
function mayMatter(item: Item): boolean {
  return item.operation.return !== null || item.footprint.writes.length > 0;
}

/** Keeps finished operations, open operations with ambiguous values, and every write that these may have observed. */
function withoutUnobserved(items: readonly Item[], writers: ReadonlyMap<string, Item>): readonly Item[] {
  const kept = new Set<Item>();
  for (const item of items) {
    if (item.operation.return !== null || item.footprint.writes.some((value) => writers.get(value) !== item)) kept.add(item);
  }
  for (const item of kept) {
    // If an open operation's answer depends on an unknown value, it may need any other operation, so nothing is dropped.
    if (item.footprint.blind) return items.filter(mayMatter);
    for (const value of item.footprint.observes) {
      const writer = writers.get(value);
      if (writer !== undefined) kept.add(writer);
    }
  }
  return items.filter((item) => kept.has(item));
}
