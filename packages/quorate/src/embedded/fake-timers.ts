/** Refuses a test's fake timers, under which a member would not start, grant locks or expire keys. */
import { timersStayFrozen } from "@quorate/raft/internal";
import { invalid } from "../client/index.js";

/** Fake timers that advance by themselves work, and do so every 20 ms by default. */
const TIMEOUT_MS = 250;

export async function rejectIfTimersAreFrozen(): Promise<void> {
  const start = performance.now();
  const intervals: NodeJS.Timeout[] = [];
  const isFrozen = await timersStayFrozen(TIMEOUT_MS, [
    (callback) => setImmediate(callback),
    (callback) => intervals.push(setInterval(callback, 1)),
    (callback) => setTimeout(() => performance.now() > start && callback(), 1),
  ]);
  for (const interval of intervals) clearInterval(interval);
  if (!isFrozen) return;
  throw invalid(
    'openStore cannot start, because the timers are faked and do not advance: in a unit test, use openMemoryStore from "quorate/testing". ' +
      "Otherwise use real timers",
  );
}
