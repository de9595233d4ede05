/** Detects a test's fake timers, under which a member would never start. */
import { scheduler } from "node:timers/promises";
import { invalid } from "../client/index.js";

/** Fake timers that advance by themselves work, and do so every 20 ms by default. */
const TIMEOUT_MS = 250;

/** Jest and Vitest do not fake `scheduler`. node:test replaces `scheduler.wait`, but leaves the prototype's method alone. */
export function waitInRealTime(ms: number, signal?: AbortSignal): Promise<void> {
  // On Bun, the prototype has no such method.
  const prototype = Object.getPrototypeOf(scheduler) as typeof scheduler;
  return (Object.hasOwn(prototype, "wait") ? prototype : scheduler).wait.call(scheduler, ms, signal && { signal });
}

/** It checks the behavior, because libraries mark their fakes in different ways. */
export async function rejectIfTimersAreFrozen(): Promise<void> {
  let hasRun = false;
  setImmediate(() => {
    hasRun = true;
  });
  // Real immediates run in order, so the first round normally decides.
  for (let waitedMs = 0; waitedMs < TIMEOUT_MS; waitedMs += 10) {
    await scheduler.yield();
    if (hasRun) return;
    await waitInRealTime(10);
  }
  throw invalid(
    'openStore cannot start, because the timers are faked and do not advance: in a unit test, use openMemoryStore from "quorate/testing". ' +
      "Otherwise use real timers",
  );
}
