/** Keeps a node working under a test's fake timers, or detects those under which it would hang. */
import { Writable } from "node:stream";
import timers from "node:timers";
import { scheduler } from "node:timers/promises";
import type { Clock } from "../../runtime/ports.js";

const POLL_MS = 10;
/** Long enough for a test that advances the timers itself, and below the default timeout of Vitest and Jest. */
const FROZEN_MS = 2000;

/** Jest never fakes this module, and Vitest and node:test normally do so only after the test's imports have been loaded. */
export const { setTimeout, clearTimeout, setImmediate } = timers;

/** Jest and Vitest do not fake `scheduler`. node:test replaces `scheduler.wait`, but leaves the prototype's method alone. */
export function waitInRealTime(ms: number, signal?: AbortSignal): Promise<void> {
  // On Bun, the prototype has no such method.
  const prototype = Object.getPrototypeOf(scheduler) as typeof scheduler;
  return (Object.hasOwn(prototype, "wait") ? prototype : scheduler).wait.call(scheduler, ms, signal && { signal });
}

/** Calls back as soon as one kind of timer allows. */
type Probe = (callback: () => void) => unknown;

/** Streams and sockets stall if the runtime's own `process.nextTick` is faked. Jest fakes only a copy, which is harmless. */
const nextTick: Probe = (callback) => new Writable().once("close", callback).destroy();

/**
 * Resolves with true if one of the probes does not call back within `limitMs`. It checks the behavior, because libraries mark their
 * fakes in different ways.
 */
export async function timersStayFrozen(
  limitMs: number,
  probes: readonly Probe[],
  isMoot = (): boolean => false,
): Promise<boolean> {
  const pending = new Set([nextTick, ...probes]);
  // Each round tries again, because the fakes may be gone.
  for (let waitedMs = 0; waitedMs < limitMs; waitedMs += POLL_MS) {
    await new Promise<void>((resolve) => {
      for (const probe of pending) probe(() => pending.delete(probe) && pending.size === 0 && resolve());
      void waitInRealTime(POLL_MS).then(resolve);
    });
    if (pending.size === 0 || isMoot()) return false;
  }
  return true;
}

/**
 * Fails a node, and with it the calls that would hang, if its clock was faked before it could be saved. Opening it cannot be refused,
 * because the test may advance the timers afterwards.
 */
export function failIfTimersAreFrozen(clock: Clock, node: { readonly hasStopped: boolean; fail(reason: string): void }): void {
  // The node's clock may be a test's own. It may be paused, and its order of events must not depend on real time.
  let waiting = 2;
  clock.setImmediate(() => (waiting -= 1));
  clock.setTimer(clock.now(), () => (waiting -= 1));
  const probes: Probe[] = [(callback) => setImmediate(callback), (callback) => setTimeout(callback, 0)];
  const reason =
    'the timers are faked and do not advance: in a unit test, use createTestMachine or createTestCluster from "@quorate/raft/testing". ' +
    "Otherwise use real timers";
  void timersStayFrozen(FROZEN_MS, probes, () => waiting === 0 || node.hasStopped).then(
    (isFrozen) => isFrozen && node.fail(reason),
  );
}
