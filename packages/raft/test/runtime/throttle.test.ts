import { expect, test } from "vitest";
import type { Clock } from "../../src/runtime/ports.js";
import { Throttle } from "../../src/runtime/throttle.js";

/** A manual clock with a single timer. */
function handClock(): Clock & { time: number; timer: { readonly at: number; readonly callback: () => void } | null } {
  return {
    time: 0,
    timer: null,
    now() {
      return this.time;
    },
    setTimer(at, callback) {
      this.timer = { at, callback };
      return { timer: at };
    },
    clearTimer() {
      this.timer = null;
    },
    setImmediate: (callback) => callback(),
  };
}

test("throttled work pauses for three times as long as it ran, once it adds up to a millisecond", () => {
  const clock = handClock();
  const throttle = new Throttle(clock, 3, () => false);
  let chunks = 0;
  const next = (): void => {
    chunks += 1;
  };
  clock.time = 600;
  throttle.rest(next);
  expect(chunks).toBe(1);
  // Time spent on other work does not count.
  clock.time = 5000;
  throttle.begin();
  clock.time = 5600;
  throttle.rest(next);
  expect(chunks).toBe(1);
  expect(clock.timer?.at).toBe(5600 + 3 * 1200);
  clock.time = 9300;
  clock.timer?.callback();
  expect(chunks).toBe(2);
  clock.time = 9900;
  throttle.rest(next);
  expect(chunks).toBe(3);
});

test("urgent work is not throttled", () => {
  const clock = handClock();
  const throttle = new Throttle(clock, 3, () => true);
  let chunks = 0;
  clock.time = 50_000;
  throttle.rest(() => {
    chunks += 1;
  });
  expect([chunks, clock.timer]).toEqual([1, null]);
});

test("urgent work does not lengthen a later pause", () => {
  const clock = handClock();
  let isUrgent = true;
  const throttle = new Throttle(clock, 3, () => isUrgent);
  clock.time = 50_000;
  throttle.rest(() => undefined);
  isUrgent = false;
  clock.time = 52_000;
  throttle.rest(() => undefined);
  expect(clock.timer?.at).toBe(52_000 + 3 * 2000);
});

test("a pause ends when the work becomes urgent, and leaves no timer that would keep the process alive", () => {
  const clock = handClock();
  const throttle = new Throttle(clock, 3, () => false);
  let chunks = 0;
  clock.time = 50_000;
  throttle.rest(() => {
    chunks += 1;
  });
  expect([chunks, clock.timer]).toEqual([0, expect.anything()]);
  throttle.hurry();
  throttle.hurry();
  expect([chunks, clock.timer]).toEqual([1, null]);
});
