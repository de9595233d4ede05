/** Refuses a test's fake timers, under which a member would not start, grant locks or expire keys. */
import { timersStayFrozen } from "@quorate/raft/internal";
import { SYSTEM_CLOCK } from "../client/basics/clock.js";
import { invalid } from "../client/index.js";

/** Fake timers that advance by themselves work, and do so every 20 ms by default. */
const TIMEOUT_MS = 250;

/** A member in a worker thread has its own timers, so only those of its client matter. */
export async function rejectIfTimersAreFrozen(isInThread = false): Promise<void> {
  const start = performance.now();
  const intervals: NodeJS.Timeout[] = [];
  const ofMember = [
    (callback: () => void) => setImmediate(callback),
    (callback: () => void) => intervals.push(setInterval(callback, 1)),
    (callback: () => void) => setTimeout(() => performance.now() > start && callback(), 1),
  ];
  const isFrozen = await timersStayFrozen(TIMEOUT_MS, [
    (callback) => SYSTEM_CLOCK.setImmediate(callback),
    ...(isInThread ? [] : ofMember),
  ]);
  for (const interval of intervals) clearInterval(interval);
  if (!isFrozen) return;
  throw invalid(
    'openStore cannot start, because the timers are faked and do not advance: in a unit test, use openMemoryStore from "quorate/testing". ' +
      "Otherwise use real timers",
  );
}
