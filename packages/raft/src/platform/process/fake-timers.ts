/** Detects a test's fake timers, under which a node would hang. */
import { scheduler } from "node:timers/promises";
import type { Clock } from "../../runtime/ports.js";

const POLL_MS = 10;
/** Long enough for a test that advances the timers itself, and below the default timeout of Vitest and Jest. */
const FROZEN_MS = 2000;

/** Jest and Vitest do not fake `scheduler`. node:test replaces `scheduler.wait`, but leaves the prototype's method alone. */
export function waitInRealTime(ms: number, signal?: AbortSignal): Promise<void> {
  // On Bun, the prototype has no such method.
  const prototype = Object.getPrototypeOf(scheduler) as typeof scheduler;
  return (Object.hasOwn(prototype, "wait") ? prototype : scheduler).wait.call(scheduler, ms, signal && { signal });
}

/**
 * Resolves with true if `setImmediate` does not call back within `limitMs`, and `isSettled` stays false. It checks the behavior,
 * because libraries mark their fakes in different ways.
 */
export async function timersStayFrozen(limitMs: number, isSettled = (): boolean => false): Promise<boolean> {
  let hasRun = false;
  // Real immediates run in order, so the first round normally decides. Each round tries again, because the fakes may be gone.
  for (let waitedMs = 0; waitedMs < limitMs; waitedMs += POLL_MS) {
    setImmediate(() => {
      hasRun = true;
    });
    await scheduler.yield();
    if (hasRun || isSettled()) return false;
    await waitInRealTime(POLL_MS);
  }
  return true;
}

/**
 * Fails a node, and with it the calls that would hang, if fake timers keep it from starting. Opening it cannot be refused, because
 * the test may advance the timers afterwards, or may have given the node a clock of its own.
 */
export function failIfTimersAreFrozen(clock: Clock, node: { readonly hasStopped: boolean; fail(reason: string): void }): void {
  let hasRun = false;
  clock.setImmediate(() => {
    hasRun = true;
  });
  const reason =
    'the timers are faked and do not advance: in a unit test, use createTestMachine or createTestCluster from "@quorate/raft/testing". ' +
    "Otherwise use real timers";
  void timersStayFrozen(FROZEN_MS, () => hasRun || node.hasStopped).then((isFrozen) => isFrozen && node.fail(reason));
}
