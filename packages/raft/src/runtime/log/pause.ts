/** Rare operations poll the log instead of subscribing to it, so that a commit has no waiters to notify. */
import type { Micros } from "../../core/types.js";
import type { Clock } from "../ports.js";
import { perform, type Task } from "../task.js";

export const POLL_MICROS = 5000;

export function* pause(clock: Clock, micros: Micros, isCancelled: () => boolean): Task<void> {
  yield* perform((resume) => clock.setTimer(clock.now() + micros, () => resume(null)));
  if (isCancelled()) throw new Error("the process was closed");
}
