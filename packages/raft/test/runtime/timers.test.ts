import { describe, expect, it } from "vitest";
import type { TimerHandle } from "../../src/runtime/ports.js";
import { Timers } from "../../src/runtime/timers.js";

/** A clock whose time and turns move only when the test says so. */
class ManualClock {
  time = 0;
  readonly timers = new Map<TimerHandle, { at: number; callback: () => void }>();
  readonly turns: (() => void)[] = [];

  now(): number {
    return this.time;
  }

  setTimer(at: number, callback: () => void): TimerHandle {
    const handle = { timer: null };
    this.timers.set(handle, { at, callback });
    return handle;
  }

  clearTimer(handle: TimerHandle): void {
    if (!this.timers.delete(handle)) throw new Error("the timer is not pending on this clock");
  }

  setImmediate(callback: () => void): void {
    this.turns.push(callback);
  }

  advanceTo(time: number): void {
    this.time = time;
    for (const turn of this.turns.splice(0)) turn();
    for (const [handle, { at, callback }] of this.timers) if (at <= time && this.timers.delete(handle)) callback();
  }
}

function setUp() {
  const clock = new ManualClock();
  const timers = new Timers(clock);
  const calls: string[] = [];
  const note = (name: string) => (): void => void calls.push(`${name}@${clock.time}`);
  return { clock, timers, timer: timers.create(), calls, note };
}

describe("a timer", () => {
  it("replaces its pending callback when it is started again", () => {
    const { clock, timer, calls, note } = setUp();
    timer.start(10, note("first"));
    timer.nextTurnIfIdle(note("turn"));
    clock.advanceTo(5);
    timer.start(10, note("second"));
    for (const time of [10, 15, 30]) clock.advanceTo(time);
    expect(calls).toEqual(["second@15"]);
  });

  it("keeps its deadline when it is started only if idle", () => {
    const { clock, timer, calls, note } = setUp();
    timer.startIfIdle(10, note("first"));
    timer.startIfIdle(5, note("second"));
    for (const time of [5, 10]) clock.advanceTo(time);
    expect(calls).toEqual(["first@10"]);
  });

  it("is idle in its callback, which can restart it", () => {
    const { clock, timer, calls, note } = setUp();
    timer.nextTurnIfIdle(() => timer.startIfIdle(10, () => timer.nextTurnIfIdle(note("last"))));
    for (const time of [0, 10]) clock.advanceTo(time);
    expect(timer.isPending).toBe(true);
    clock.advanceTo(11);
    expect([calls, timer.isPending]).toEqual([["last@11"], false]);
  });

  it("asks for one turn, however often it is scheduled", () => {
    const { clock, timer, note } = setUp();
    timer.nextTurnIfIdle(note("first"));
    timer.nextTurnIfIdle(note("second"));
    expect(clock.turns).toHaveLength(1);
  });

  it("does not take a cancelled turn for a later one", () => {
    const { clock, timer, calls, note } = setUp();
    timer.nextTurnIfIdle(note("cancelled"));
    timer.cancel();
    timer.nextTurnIfIdle(note("wanted"));
    clock.advanceTo(0);
    expect(calls).toEqual(["wanted@0"]);
  });

  it("runs on a scheduler other than its clock", () => {
    const { clock, calls, note } = setUp();
    const scheduler = new ManualClock();
    clock.advanceTo(100);
    new Timers(clock, scheduler).after(10, note("due"));
    expect(clock.timers.size).toBe(0);
    scheduler.advanceTo(109);
    expect(calls).toEqual([]);
    scheduler.advanceTo(110);
    expect(calls).toHaveLength(1);
  });
});

describe("the owner of timers", () => {
  it("cancels them all when it stops, and lets none start again", () => {
    const { clock, timers, timer, calls, note } = setUp();
    timers.after(1, note("early"));
    clock.advanceTo(1);
    timers.after(10, note("deadline"));
    timer.nextTurnIfIdle(note("turn"));
    timers.stop();
    timer.startAt(20, note("late"));
    timers.create().nextTurnIfIdle(note("late turn"));
    expect([clock.timers.size, timer.isPending]).toEqual([0, false]);
    clock.advanceTo(100);
    expect(calls).toEqual(["early@1"]);
  });
});
