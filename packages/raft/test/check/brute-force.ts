/**
 * Checks small histories by brute force. It tries every order that the timestamps allow, with every subset of the open
 * operations. It shares no models, memoization or simplifications with the checker.
 */
import type { Operation } from "../../src/check/index.js";

/** Whether the responses fit if the operations happen in this order, one at a time. */
export type Legal = (order: readonly Operation[]) => boolean;

export function bruteForce(operations: readonly Operation[], legal: Legal): boolean {
  const extend = (order: readonly Operation[], rest: readonly Operation[]): boolean => {
    if (rest.every((operation) => operation.return === null)) return true;
    return rest.some((next) => {
      const others = rest.filter((other) => other !== next);
      if (others.some((other) => endsBefore(other, next))) return false;
      const longer = [...order, next];
      return legal(longer) && extend(longer, others);
    });
  };
  return extend([], operations);
}

/** Whether this is a legal order of the history: every finished operation is in it once, and the times allow it. */
export function isWitness(order: readonly Operation[], operations: readonly Operation[], legal: Legal): boolean {
  const taken = new Set(order);
  if (taken.size !== order.length || order.some((operation) => !operations.includes(operation))) return false;
  if (operations.some((operation) => operation.return !== null && !taken.has(operation))) return false;
  // No operation may end before an earlier one in the order begins.
  let latestCall = Number.NEGATIVE_INFINITY;
  for (const operation of order) {
    if (operation.return !== null && operation.return < latestCall) return false;
    latestCall = Math.max(latestCall, operation.call);
  }
  return legal(order);
}

function endsBefore(first: Operation, second: Operation): boolean {
  return first.return !== null && first.return < second.call;
}

/** Registers with numbers as values, null at first. */
export const registerLegal: Legal = (order) => {
  let value: unknown = null;
  for (const { f, input, output, return: end } of order) {
    if (f === "write") value = input;
    else if (f === "read") {
      if (end !== null && output !== value) return false;
    } else {
      const [expected, next] = input as [unknown, unknown];
      const swapped = end === null || output !== false;
      if (swapped !== (value === expected)) return false;
      if (swapped) value = next;
    }
  }
  return true;
};

/**
 * A key with revisions. First finds the known revision of each write, and then checks that increasing integers exist for the
 * others.
 */
export const versionedLegal: Legal = (order) => {
  const writes: { value: string | null; revision: number | null }[] = [{ value: null, revision: 0 }];
  const isCurrently = (revision: number): boolean => {
    const current = writes[writes.length - 1] as { revision: number | null };
    current.revision ??= revision;
    return current.revision === revision;
  };
  for (const { f, input, output, return: end } of order) {
    if (f === "read") {
      if (end === null) continue;
      const { value, revision } = (output ?? { value: null, revision: 0 }) as { value: string | null; revision: number };
      if (writes.at(-1)?.value !== value || !isCurrently(revision)) return false;
      continue;
    }
    if (f === "cas" && !isCurrently((input as { expected: number }).expected)) return false;
    const value = f === "write" ? (input as string) : (input as { value: string }).value;
    writes.push({ value, revision: end === null ? null : (output as number | null) });
  }
  let last = -1;
  for (const { revision } of writes) {
    if (revision !== null && revision <= last) return false;
    last = revision ?? last + 1;
  }
  return true;
};
