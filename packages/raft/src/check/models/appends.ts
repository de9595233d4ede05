/**
 * What the values of a key with appends reveal about operations with an unknown outcome. It works like observation.ts, with texts
 * inside other texts instead of values: an append is visible in every value until the key is overwritten.
 *
 * - If no observed value contains the text, the operation can be dropped: in any legal order, nobody read the key between it and
 *   the next write. For a write of the whole value, the observed values must begin with its text.
 * - If the text can only come from this operation, an observed value that contains it proves that the operation happened before.
 *   The text must not be part of another operation's text, and must not result from joining two texts.
 * - Values that begin no observed value are all equivalent, whatever is appended to them: `UNSEEN`.
 */

import { endOf, type Operation } from "../history.js";
import { firstNotBefore } from "../values.js";
import type { Simplified } from "./model.js";
import { UNSEEN } from "./observation.js";
import { closeUnknown, refused } from "./one-value.js";

/** The input of a simplified append. */
export interface SeenAppend {
  readonly text: string;
  /** Whether any observed or expected value begins with this one. */
  readonly isSeenSoFar: (value: string) => boolean;
}

interface Item {
  readonly original: Operation;
  operation: Operation;
  /** The text that it writes or appends. Null: none, or (for a delete) none that can be observed. */
  readonly text: string | null;
}

export function simplifyAppends(operations: readonly Operation[], initial: unknown): readonly Simplified[] {
  const items = operations.map((operation): Item => ({ original: operation, operation, text: textOf(operation) }));
  const candidates = items.filter(({ operation }) => operation.return !== null || operation.f !== "get");
  const onlyTexts = operations.every((operation) => writtenValues(operation).every(isText)) && isText(initial);
  if (!onlyTexts) return candidates;
  closeSeen(candidates, typeof initial === "string" ? initial : "");
  return mergeUnobserved(candidates.some(({ original }) => refused(original)) ? candidates : withoutUnseen(candidates));
}

function writtenValues({ f, input }: Operation): readonly unknown[] {
  if (f === "put") return [input];
  return f === "cas" ? (input as readonly unknown[]) : [];
}

function isText(value: unknown): boolean {
  return typeof value === "string" || value === null;
}

function textOf(operation: Operation): string | null {
  const { f, input } = operation;
  const written = f === "cas" ? (input as readonly unknown[])[1] : input;
  const writes = f === "append" || f === "put" || (f === "cas" && !refused(operation));
  return writes && typeof written === "string" ? written : null;
}

/** The value that the operation observed, if it is finished or assumed to have happened. */
function seenBy(item: Item): string | null {
  const { f, input, output } = item.operation;
  const seen = f === "get" ? output : f === "cas" && !refused(item.operation) ? (input as readonly unknown[])[0] : null;
  return typeof seen === "string" ? seen : null;
}

function closeSeen(items: readonly Item[], initial: string): void {
  const texts = items.map(({ text }) => text).filter((text) => text !== null);
  let open = items.filter(({ operation, text }) => {
    return operation.return === null && text !== null && comesFromOneAlone(text, [initial, ...texts]);
  });
  const observers = items
    .filter(({ operation }) => operation.return !== null)
    .sort((left, right) => endOf(left.operation) - endOf(right.operation));
  // The list grows during the loop: an open swap that was observed has itself observed the value it replaced.
  for (const observer of observers) {
    if (open.length === 0) return;
    const seen = seenBy(observer);
    if (seen === null) continue;
    open = open.filter((item) => {
      if (!seen.includes(item.text ?? "")) return true;
      item.operation = closeUnknown(item.operation, Math.max(item.operation.call, endOf(observer.operation)));
      observers.push(item);
      return false;
    });
  }
}

/** Whether only one operation writes the text, and no sequence of the texts contains it anywhere else. */
function comesFromOneAlone(text: string, texts: readonly string[]): boolean {
  if (texts.filter((other) => other.includes(text)).length !== 1) return false;
  for (let length = 1; length < text.length; length += 1) {
    const beginning = text.slice(0, length);
    if (texts.some((other) => other.endsWith(beginning))) return false;
  }
  return true;
}

function withoutUnseen(items: readonly Item[]): readonly Item[] {
  const kept = new Set(items.filter(({ operation, text }) => operation.return !== null || text === null));
  const seen = [...kept].map(seenBy).filter((text) => text !== null);
  for (let before = -1; before !== kept.size;) {
    before = kept.size;
    for (const item of items) {
      if (kept.has(item) || !seen.some((value) => mayShow(value, item))) continue;
      kept.add(item);
      const found = seenBy(item);
      if (found !== null) seen.push(found);
    }
  }
  return items.filter((item) => kept.has(item));
}

function mergeUnobserved(items: readonly Item[]): readonly Simplified[] {
  const seen = items.flatMap(({ operation: { f, input, output, return: end } }) => {
    const value = f === "get" && end !== null ? output : f === "cas" ? (input as readonly unknown[])[0] : null;
    return typeof value === "string" ? [value] : [];
  });
  const sorted = [...new Set(seen)].sort();
  const isSeenSoFar = (value: string): boolean =>
    sorted[firstNotBefore(sorted, (text) => text < value)]?.startsWith(value) ?? false;
  return items.map(({ original, operation, text }) => {
    if (text === null) return { original, operation };
    const { f, input } = operation;
    if (f === "append") return { original, operation: { ...operation, input: { text, isSeenSoFar } satisfies SeenAppend } };
    if (isSeenSoFar(text)) return { original, operation };
    return { original, operation: { ...operation, input: f === "cas" ? [(input as readonly unknown[])[0], UNSEEN] : UNSEEN } };
  });
}

/** Whether somebody may have read this value after the operation and before the next write of the whole value. */
function mayShow(value: string, { operation, text }: Item): boolean {
  if (text === null) return true;
  return operation.f === "append" ? value.includes(text) : value.startsWith(text);
}
