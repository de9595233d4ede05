/**
 * Long-running work as a generator that yields every few milliseconds, so that the caller can do other work in between. Nothing
 * else writes to the store between two steps of a command. Between two steps of a read, other commands may be applied, completely
 * or in part.
 */
export type Steps<T> = Generator<void, T, void>;

/** How many keys one step reads or writes, which takes a few milliseconds. */
export const STEP_KEYS = 4096;

/** Runs all steps at once. */
export function inOneGo<T>(steps: Steps<T>): T {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}
