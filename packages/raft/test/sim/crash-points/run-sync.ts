/** Runs tasks on a disk that completes every operation synchronously. */
import type { Clock } from "../../../src/runtime/ports.js";
import { runTask, type Task } from "../../../src/runtime/task.js";

/** Returns the task's result. Throws if the task fails or does not finish at once. */
export function runSync<T>(body: () => Task<T>): T {
  const outcome: { error: Error | null; result: { readonly value: T } | null } = {
    error: new Error("the task did not finish synchronously"),
    result: null,
  };
  runTask(body, (error, value) => {
    outcome.error = error;
    if (error === null) outcome.result = { value: value as T };
  });
  if (outcome.error !== null || outcome.result === null) throw outcome.error ?? new Error("the task ended without a result");
  return outcome.result.value;
}

/** A clock that never advances. Its timers never fire. */
export const STOPPED_CLOCK: Clock = {
  now: () => 0,
  setTimer: () => ({ timer: null }),
  clearTimer: () => undefined,
  setImmediate: (callback) => callback(),
};
