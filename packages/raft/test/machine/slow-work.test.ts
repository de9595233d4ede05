/**
 * A slow function gets an ordinary error and starves no other call, and a process pause fails no function. The clock is virtual.
 */
import { afterEach, describe, expect, test, vi } from "vitest";
import { defineMachine, plainCopy } from "../../src/index.js";
import { createClock } from "../../src/platform/clock.js";
import type { Stopwatch } from "../../src/runtime/api/time-limit.js";
import { Reads } from "../../src/runtime/group/reads.js";
import { sliceLimitOf, TimeSlices } from "../../src/runtime/group/shared/time-slices.js";
import { execute, LocalLeader } from "./local.js";

afterEach(() => void vi.restoreAllMocks());

const TIMING = { heartbeatIntervalMs: 100, electionTimeoutMs: 1000 };
const STOPPED = "it was stopped after 500 ms (timeLimitMs)";

type State = { count: number };
type Body = (this: { readonly version: number }, state: State, pass: (ms: number) => void) => unknown;

function start(body: Body) {
  let now = 0;
  const pass = (ms: number): void => {
    now += ms * 1000;
  };
  const slices = new TimeSlices({ ...createClock(), now: () => now }, TIMING);
  const calls: string[] = [];
  const machine = defineMachine({
    version: 1,
    initial: { count: 0 },
    commands: {
      add(state) {
        calls.push("add");
        return ++state.count;
      },
      work(state) {
        calls.push("work");
        return body.call(this, state, pass);
      },
      later(_state, name: "add" | "work"): number {
        return this.after(0, name);
      },
    },
  });
  const leader = new LocalLeader(machine, undefined, {
    slices: { run: (limit, step) => slices.run(sliceLimitOf(limit, undefined, TIMING), step) },
  }).settle();
  return { machine, leader, slices, calls, pass, elapsedMs: () => now / 1000 };
}

const endless: Body = (state, pass) => {
  for (;;) {
    state.count += 1;
    pass(1);
  }
};

describe("a function that exceeds its limit", () => {
  test("gets an ordinary error from the state, so its finally blocks run", async () => {
    let hasCleanedUp = false;
    const { leader, elapsedMs } = start(function (state, pass) {
      try {
        endless.call(this, state, pass);
      } finally {
        hasCleanedUp = true;
      }
    });
    await expect(leader.client.work()).rejects.toThrow(`the command work failed and changed nothing: ${STOPPED}`);
    expect([hasCleanedUp, leader.machine.state.count]).toEqual([true, 0]);
    expect(elapsedMs()).toBeLessThan(520);
  });

  test("gets the error at its next state access, even if it slows down after a long scan", async () => {
    const { leader, elapsedMs } = start((state, pass) => {
      for (let step = 0; state.count >= 0; step += 1) pass(step < 5000 ? 0 : 50);
    });
    await expect(leader.client.work()).rejects.toThrow(STOPPED);
    expect(elapsedMs()).toBe(600);
  });

  test("gets the error from `this` too", async () => {
    const { leader } = start(function (_state, pass) {
      for (;;) pass(this.version);
    });
    await expect(leader.client.work()).rejects.toThrow(STOPPED);
  });

  test("fails even if it catches the error, and gets it from every later access", async () => {
    const { leader } = start(function (state, pass) {
      expect(() => endless.call(this, state, pass)).toThrow(STOPPED);
      expect(() => state.count).toThrow(STOPPED);
      return "caught";
    });
    await expect(leader.client.work()).rejects.toThrow(`the command work failed and changed nothing: ${STOPPED}`);
  });

  const rows = Array.from({ length: 1000 }, (_, id) => ({ id }));
  const large = {
    rows,
    map: new Map(plainCopy(rows).entries()),
    set: new Set(rows.keys()),
    table: Object.fromEntries(plainCopy(rows).entries()),
  };

  test.each<(state: typeof large) => unknown>([
    (state) => [...state.rows],
    (state) => [...state.map],
    (state) => [...state.map.keys()],
    (state) => [...state.set],
    (state) => [...state.set.entries()],
    (state) => Object.keys(state.table),
    (state) => plainCopy(state.rows),
  ])("is stopped in the scan %#", async (scan) => {
    let now = 0;
    const slices = new TimeSlices({ ...createClock(), now: () => (now += 1000) }, TIMING);
    const run: TimeSlices["run"] = (limit, step) => slices.run(sliceLimitOf(limit, undefined, TIMING), step);
    const machine = defineMachine({ version: 1, initial: large, commands: { scan: (state) => void scan(state) } });
    await expect(new LocalLeader(machine, undefined, { slices: { run } }).client.scan()).rejects.toThrow(STOPPED);
  });
});

describe("a pause", () => {
  /** Works for `workMs` in all, and is paused halfway through its first call. */
  function pausedOnce(pauseMs: number, workMs: number) {
    let left = pauseMs;
    return start((state, pass) => {
      for (let step = 0; step < 10; step += 1) {
        pass(workMs / 10 + (step === 5 ? left : 0));
        if (step === 5) left = 0;
        state.count += 1;
      }
      return state.count;
    });
  }

  test.each([
    [600, 50],
    [60_000, 50],
  ])("of %i ms does not count toward a command of %i ms", async (pauseMs, workMs) => {
    const { leader, calls } = pausedOnce(pauseMs, workMs);
    expect([await leader.client.work(), calls]).toEqual([10, ["work"]]);
  });
});

describe("many calls that exceed the time limit", () => {
  test("delay their batch by two time limits, and other commands and members are still served", () => {
    const { machine, leader, calls } = start((state, pass) => calls.length > 2 || endless.call({ version: 1 }, state, pass));
    const [work, add] = [() => machine.prepare("work"), () => machine.prepare("add")];
    const sent = [...Array.from({ length: 15 }, () => ["b", work()] as const), ["b", add()] as const, ["c", work()] as const];
    const batch = leader.leader.begin();
    const entries: Uint8Array[] = [];
    while (entries.length < sent.length)
      batch.slice(() => {
        const [origin, { command }] = sent[entries.length] as (typeof sent)[number];
        return entries.push(execute(batch, command, origin)) < sent.length;
      });
    const outcomes = leader.apply(entries).map((result) => {
      try {
        return add().decode(result as Uint8Array);
      } catch (error) {
        return (error as { code?: string }).code ?? (error as Error).name;
      }
    });
    expect(outcomes).toEqual(["CommandError", "CommandError", ...Array.from({ length: 13 }, () => "overloaded"), 1, true]);
  });

  test("of a timer are queued after the timers of other commands, and each is still tried", () => {
    const { machine, leader, calls } = start(endless);
    leader.run((["work", "work", "work", "work", "add"] as const).map((name) => machine.prepare("later", name).command));
    while (calls.length < 5) leader.apply(leader.batch());
    expect(calls).toEqual(["work", "add", "work", "work", "work"]);
  });

  test("of a query are queued after other queries", () => {
    const { leader, slices, pass } = start(endless);
    vi.spyOn(slices, "mayStart").mockReturnValue(true);
    const reads = new Reads(
      () => slices,
      () => undefined,
    );
    const settled: string[] = [];
    for (const name of ["slow", "slow", "slow", "quick"]) {
      const query = (state: State) => {
        while (name === "slow" && state.count === 0) pass(1);
      };
      const run = (stopwatch: Stopwatch) => void Reflect.apply(leader.machine.read, leader.machine, [query, stopwatch]);
      const limit = { ms: 500 };
      const settle = (error: { code: string } | null) => settled.push(`${name}: ${error?.code ?? "ok"}`);
      reads.add({ since: { time: 0 }, timeout: 1e12, settled: false, settle, query: { limit, name: () => name, run } }, 0);
    }
    while (reads.count > 0) reads.applied(0);
    expect(settled).toEqual(["slow: timeout", "quick: ok", "slow: timeout", "slow: timeout"]);
  });
});
