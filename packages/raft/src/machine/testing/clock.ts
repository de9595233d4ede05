/**
 * Makes `Date` and the other sources of wall-clock time report a test's time.
 *
 * `new Date()` can only be redirected by replacing the global with a stand-in, but code also compares a date's `constructor` with
 * the global, or with a reference that a library saved when it was loaded. Each file therefore sees one class in both places:
 *
 * - A library whose first use is to read a `constructor` is examining values, and sees the real class. Its `new Date()` then
 *   returns the real time.
 * - All other code sees the stand-in, which differs from a previously saved reference to `Date`.
 */
import { TIME } from "../../platform/process/time-option.js";
import { readOption } from "../../runtime/api/option-rules.js";
import { NO_LIMIT, type Stopwatch } from "../../runtime/api/time-limit.js";
import { controlTime, dateStandIn, redefine, restoring } from "../../runtime/controlled-time.js";
import { isLibrary, siteOfCaller } from "../values/caller.js";

/** The last time that a `Date` can hold. */
export const MAX_TIME = 8.64e15;
/** Every user's function is called through a stopwatch. This one has no limit, and sets the clock. */
export const TEST_STOPWATCH: Stopwatch = { ...NO_LIMIT, time: withStandIn };

/** Reads the option `now`. */
export function checkStartTime(given: Date | string | number): number {
  return new Date(readOption("now", TIME, given)).getTime();
}

/**
 * Calls `body` while `Date.now` reports a fixed time. A library may have kept a reference to `Date`, so the method is replaced on
 * the original. The body is synchronous, so no other code sees the replacement.
 */
export function atTime<Result>(now: number, body: () => Result): Result {
  return restoring([redefine(Date, "now", { value: () => now, writable: true })], body);
}

/** Calls a user's function inside `atTime`, so that `new Date()` and every other source report that time too. */
function withStandIn<Result>(body: () => Result): Result {
  const real = Date;
  const now = real.now();
  const clock = () => now;
  const realConstructor = real.prototype.constructor;
  const standIn = dateStandIn(clock);
  const seesReal = new Map<string, boolean>();
  const getter = (original: unknown, isConstructor: boolean) =>
    function get(): unknown {
      const file = siteOfCaller(get).replace(/:\d+:\d+$/, "");
      if (!seesReal.has(file)) seesReal.set(file, isConstructor && isLibrary(file));
      return seesReal.get(file) === true ? original : standIn;
    };
  const restorers = [
    ...controlTime(clock),
    redefine(real.prototype, "constructor", { get: getter(realConstructor, true), set: assignConstructor }),
    redefine(globalThis, "Date", { get: getter(real, false) }),
  ];
  return restoring(restorers, body);
}

/** Lets an object that inherits from `Date.prototype` get its own constructor, as it could without the getter. */
function assignConstructor(this: object, value: unknown): void {
  Object.defineProperty(this, "constructor", { value, writable: true, enumerable: true, configurable: true });
}
