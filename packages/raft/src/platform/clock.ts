/** The real clock, based on Node's timers and CLOCK_MONOTONIC, which keeps advancing while the process is paused. */
import { performance } from "node:perf_hooks";
import type { Clock, TimerHandle } from "../runtime/ports.js";
import { clearTimeout, setImmediate, setTimeout } from "./process/fake-timers.js";

/** Node's timers are limited to 2^31 - 1 milliseconds, so a longer timer is rearmed at this interval. */
const MAX_TIMER_MS = 2_000_000_000;

interface RealTimer extends TimerHandle {
  timer: ReturnType<typeof setTimeout>;
}

export function createClock(): Clock {
  const now = (): number => Math.floor(performance.now() * 1000);
  return {
    now,
    date: () => new Date().toISOString(),
    unixSeconds: () => Math.floor(Date.now() / 1000),
    setTimer(at, callback) {
      const wait = (): number => Math.min(MAX_TIMER_MS, Math.max(0, Math.ceil((at - now()) / 1000)));
      // Node's timers can fire a fraction of a millisecond early, which the Clock interface does not allow.
      const fire = (): void => {
        if (now() >= at) callback();
        else handle.timer = setTimeout(fire, wait());
      };
      const handle: RealTimer = { timer: setTimeout(fire, wait()) };
      return handle;
    },
    clearTimer(handle) {
      clearTimeout((handle as RealTimer).timer);
    },
    setImmediate(callback) {
      setImmediate(callback);
    },
  };
}
