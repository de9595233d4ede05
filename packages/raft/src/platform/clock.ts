/** The real clock, based on Node's timers and CLOCK_MONOTONIC, which keeps advancing while the process is paused. */
import { type Context, createContext, Script } from "node:vm";
import type { Clock, TimerHandle } from "../runtime/ports.js";

/** Node's timers are limited to 2^31 - 1 milliseconds, so a longer timer is rearmed at this interval. */
const LONGEST_MS = 2_000_000_000;

interface RealTimer extends TimerHandle {
  timer: ReturnType<typeof setTimeout>;
}

export function createClock(): Clock {
  const now = (): number => Math.floor(performance.now() * 1000);
  return {
    now,
    setTimer(at, callback) {
      const wait = (): number => Math.min(LONGEST_MS, Math.max(0, Math.ceil((at - now()) / 1000)));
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
    runWithin,
  };
}

/** Only a script can have a timeout, so one calls the function. Its context is created on first use, which takes a millisecond. */
let caller: { readonly script: Script; readonly context: Context } | undefined;

function runWithin(limitMs: number, body: () => void): boolean {
  caller ??= { script: new Script("body()"), context: createContext({ body: null }) };
  const { script, context } = caller;
  // Errors bypass node:vm, so that a timeout of the body's own scripts is not mistaken for this one.
  const thrown: unknown[] = [];
  context["body"] = (): void => {
    try {
      body();
    } catch (error) {
      thrown.push(error);
    }
  };
  try {
    script.runInContext(context, { timeout: Math.ceil(limitMs) });
  } catch (error) {
    if ((error as { readonly code?: unknown }).code === "ERR_SCRIPT_EXECUTION_TIMEOUT") return false;
    throw error;
  } finally {
    context["body"] = null;
  }
  if (thrown.length > 0) throw thrown[0];
  return true;
}
