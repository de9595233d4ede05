/**
 * Infers the order of enqueues from the dequeues. If one value was dequeued before another's dequeue began, it was also enqueued
 * first. Dequeued values were also enqueued before those that remained in the queue. Without this, the search guesses the order
 * of concurrent enqueues, and discovers a wrong guess only when the values are dequeued, perhaps thousands of operations later.
 *
 * This applies only to values that are enqueued once and dequeued at most once.
 */

import { endOf, type Operation } from "../history.js";
import { canonicalText, firstNotBefore } from "../values.js";
import type { Simplified } from "./model.js";

/** When a value was enqueued and dequeued. */
interface Passage {
  readonly enqueue: Simplified;
  /** Null if no response shows that the value was dequeued. */
  readonly dequeue: Operation | null;
}

export function orderEnqueues(simplified: readonly Simplified[]): readonly Simplified[] {
  const passages = passagesOf(simplified);
  const taken = passages.filter((passage): passage is Passage & { dequeue: Operation } => passage.dequeue !== null);
  taken.sort((left, right) => endOf(left.dequeue) - endOf(right.dequeue));
  const takenBefore = (time: number): number => firstNotBefore(taken, ({ dequeue }) => endOf(dequeue) < time);
  const latestCalls = runningMaximum(taken.map(({ dequeue }) => dequeue.call));
  // An open dequeue may have taken any value, so a value that no response shows may still have left the queue.
  const allTold = simplified.every(({ operation }) => operation.f === "enqueue" || operation.return !== null);
  const after = new Map<Simplified, readonly Operation[]>();
  for (const { enqueue, dequeue } of passages) {
    if (dequeue === null && !allTold) continue;
    const count = dequeue === null ? taken.length : takenBefore(dequeue.call);
    const latestCall = latestCalls[count - 1];
    if (latestCall === undefined) continue;
    // Earlier values are already ordered transitively, so only the nearest ones need a constraint.
    const nearest = taken.slice(takenBefore(latestCall), count);
    const untimed = nearest.filter((passage) => endOf(passage.enqueue.operation) >= enqueue.operation.call);
    if (untimed.length > 0) {
      after.set(
        enqueue,
        untimed.map((passage) => passage.enqueue.original),
      );
    }
  }
  return simplified.map((item) => ({ ...item, after: after.get(item) ?? [] }));
}

/** Values that are enqueued once, by a finished operation, and dequeued at most once. */
function passagesOf(simplified: readonly Simplified[]): readonly Passage[] {
  const enqueues = new Map<string, Simplified[]>();
  const dequeues = new Map<string, Operation[]>();
  for (const item of simplified) {
    const { f, input, output, return: end } = item.operation;
    if (f === "enqueue") enqueues.getOrInsert(canonicalText(input), []).push(item);
    else if (end !== null && output !== null) dequeues.getOrInsert(canonicalText(output), []).push(item.operation);
  }
  const passages: Passage[] = [];
  for (const [value, [enqueue, ...more]] of enqueues) {
    const [dequeue = null, ...again] = dequeues.get(value) ?? [];
    if (enqueue === undefined || more.length > 0 || again.length > 0 || enqueue.operation.return === null) continue;
    passages.push({ enqueue, dequeue });
  }
  return passages;
}

function runningMaximum(values: readonly number[]): readonly number[] {
  let largest = Number.NEGATIVE_INFINITY;
  return values.map((value) => {
    largest = Math.max(largest, value);
    return largest;
  });
}
