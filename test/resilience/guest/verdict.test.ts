/** The suite must blame a member for its own CPU use, and not for the machine's. */
import { describe, expect, test } from "vitest";
import { judge } from "./verdict.mjs";

/** Builds a run from the conditions of its two halves. Costs are in milliseconds of CPU time. */
function runOf(...halves: { rate: number; slowdown: number; perRequest: number; perSecond: number }[]) {
  const memory = { heapMib: 20, heapDataMib: 15, buffersMib: 1 };
  const start = { at: 0, cpuMs: 0, requests: 0, blockMs: 10, residentMib: 100, descriptors: 20, timers: 0, listeners: 0 };
  let last = start;
  const samples = halves.flatMap(({ rate, slowdown, perRequest, perSecond }) =>
    Array.from({ length: 20 }, () => {
      const cpuMs = last.cpuMs + slowdown * (perSecond + rate * perRequest);
      last = { ...last, at: last.at + 1000, cpuMs, requests: last.requests + rate };
      return last;
    }),
  );
  const before = { ...memory, ...start };
  return { before, early: memory, samples, late: memory, closed: before, health: { passed: 80, failed: 0 }, problems: [] };
}

const ALONE = { rate: 20, slowdown: 1, perRequest: 6, perSecond: 0 };
const MEMBER = { rate: 20, slowdown: 1, perRequest: 8, perSecond: 30 };

describe.each([
  ["on a steady machine", 1, 20],
  ["on a machine that slows down", 1.3, 20],
  ["with a disk that is busy at first", 1, 15],
])("%s", (_, slowdown, firstRate) => {
  const alone = runOf(ALONE, { ...ALONE, slowdown });
  const failuresWith = (growth: object) =>
    judge(runOf({ ...MEMBER, rate: firstRate }, { ...MEMBER, slowdown, ...growth }), alone, false).failures;

  test("a constant cost passes", () => {
    expect(failuresWith({})).toEqual([]);
  });

  test.each([{ perRequest: 10.5 }, { perSecond: 80 }])("a cost that grows to %o fails", (growth) => {
    expect(failuresWith(growth)).toEqual([expect.stringContaining("cpuPercent grows")]);
  });
});

test("a disk that becomes busy does not make the cost of heartbeats look like growth", () => {
  expect(judge(runOf(MEMBER, { ...MEMBER, rate: 5 }), runOf(ALONE, ALONE), false).failures).toEqual([]);
});

test("a member is not blamed if only the run without a member speeds up", () => {
  expect(judge(runOf(MEMBER, MEMBER), runOf(ALONE, { ...ALONE, slowdown: 0.8 }), false).failures).toEqual([]);
});

test("a member that becomes too slow to keep up fails", () => {
  const { failures } = judge(runOf(MEMBER, { ...MEMBER, rate: 10, perRequest: 30 }), runOf(ALONE, ALONE), false);
  expect(failures).toEqual([expect.stringContaining("cpuPercent grows")]);
});

test("a member that slows its application throughout fails, unless the application is as slow alone", () => {
  const [slow, slowAlone] = [
    { ...MEMBER, rate: 8 },
    { ...ALONE, rate: 8 },
  ];
  expect(judge(runOf(slow, slow), runOf(ALONE, ALONE), false).failures).toEqual([expect.stringContaining("too few requests")]);
  expect(judge(runOf(slow, slow), runOf(slowAlone, slowAlone), false).failures).toEqual([]);
});

test("a half without requests fails, because it predicts nothing", () => {
  const { failures } = judge(runOf({ ...MEMBER, rate: 0 }, MEMBER), runOf(ALONE, ALONE), false);
  expect(failures).toEqual(["no request was served for half of the run"]);
});

test("timers may be shared for a while, but may not accumulate", () => {
  const failuresWith = (timersAt: (index: number) => number) => {
    const run = runOf(MEMBER, MEMBER);
    const samples = run.samples.map((sample, index) => ({ ...sample, timers: timersAt(index) }));
    return judge({ ...run, samples }, runOf(ALONE, ALONE), false).failures;
  };
  expect(failuresWith((index) => (index < 15 ? 20 : 30))).toEqual([]);
  expect(failuresWith((index) => 30 + Math.floor(index / 4))).toEqual([expect.stringContaining("timers keeps growing")]);
});
