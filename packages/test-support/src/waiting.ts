/** Polling with a deadline, so that tests wait for a condition instead of sleeping for a fixed time. */

/** A deadline that only catches hangs. A passing test never waits this long. */
export const GENEROUS_MS = 60_000;

/**
 * Sleeps, and then lets the event loop process pending I/O. A plain timer does not guarantee that: if several callers take turns and
 * block the thread in between, the next timer is always due, and Node.js runs all due timers before it polls for I/O.
 */
export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(() => setImmediate(resolve), ms));
}

/** Polls until `condition` holds. If the deadline passes first, the error says that the caller was waiting for `what`. */
export async function until(
  condition: () => boolean | Promise<boolean>,
  what: () => string,
  deadlineMs = GENEROUS_MS,
  everyMs = 10,
): Promise<void> {
  const deadline = performance.now() + deadlineMs;
  while (!(await condition())) {
    if (performance.now() > deadline) throw new Error(`waited ${deadlineMs} ms for ${what()}`);
    await pause(everyMs);
  }
}

/** Returns `value`, or throws an error that names `what` if it is undefined. */
export function present<T>(value: T | undefined, what: string): T {
  if (value === undefined) throw new Error(`there is no ${what}`);
  return value;
}
