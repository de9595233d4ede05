/** Checks what each call reported against what happened. Every check returns its violations. */
import { describeEffect, type Effect, type Event, type LockCall, type Result, type Write } from "./records.js";

/** How often a call with each result may have taken effect. */
export const ALLOWED: Readonly<Record<Result, readonly number[]>> = {
  resolved: [1],
  executed: [1],
  unknown: [0, 1],
  "not-executed": [0],
  declined: [0],
};

export function occurrences({ key, value }: Effect, history: readonly Event[]): Event[] {
  return history.filter((event) => event.key === key && event.value === value);
}

export function checkWrites(writes: readonly Write[], history: readonly Event[]): string[] {
  return writes.flatMap((write) => {
    const violation = violationOf(write, history);
    if (violation === null) return [];
    const { method, effects, result, message } = write;
    const reported = message === undefined ? result : `${result} (${message})`;
    return [`${method} [${effects.map(describeEffect).join(", ")}] reported ${reported}, but ${violation}`];
  });
}

function violationOf({ method, effects, condition, result, revision }: Write, history: readonly Event[]): string | null {
  // This is how a delete that was executed twice shows, because the second execution leaves no event.
  if (method === "delete" && result === "declined") return "the key existed";
  const stored = effects.map((effect) => occurrences(effect, history));
  const wrong = stored.find(({ length }) => !ALLOWED[result].includes(length));
  if (wrong !== undefined) return `it was stored ${wrong.length} time(s)`;
  const revisions = new Set(stored.map((events) => events[0]?.revision));
  if (revisions.size > 1) return "it was not stored atomically";
  const [storedAt] = revisions;
  if (storedAt === undefined) return null;
  if (revision !== undefined && revision !== storedAt) return `it was stored at revision ${storedAt}, not ${revision}`;
  if (condition === undefined) return null;
  const before = history.findLast((event) => event.key === condition.key && event.revision < storedAt)?.value;
  return before === condition.value ? null : `it read ${condition.value} and overwrote ${before}`;
}

export function checkLockCalls(calls: readonly LockCall[]): string[] {
  return calls
    .filter(({ result, runs }) => !ALLOWED[result].includes(runs))
    .map(({ result, runs, message }) => `lock reported ${result} (${message}), but its function ran ${runs} time(s)`);
}
