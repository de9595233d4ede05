/** Checks that the correct state machine passes, and that the forgetful one fails with a short, replayable timeline. */
import { Finding, runPlan, simulate } from "@quorate/raft/sim";
import { expect, test } from "vitest";
import { tickets } from "../simulate/tickets.js";

test("a correct state machine passes, and faults were injected", () => {
  const { runs, failure, coverage } = simulate({ workload: tickets(false), seeds: 12, firstSeed: 500, stormMicros: 4_000_000 });
  expect(failure?.timeline ?? []).toEqual([]);
  expect(runs).toBe(12);
  for (const situation of ["electionWon", "snapshotInstalled", "powerLost", "killed"] as const)
    expect(coverage[situation], situation).toBeGreaterThan(0);
});

test("a machine with incomplete snapshots is caught, shrunk, described in at most ten lines, and replayed", () => {
  const workload = tickets(true);
  const { failure } = simulate({ workload, seeds: 30, stormMicros: 4_000_000 });
  if (failure === null) return expect.fail("the forgetful machine was not caught");
  console.log(failure.timeline.join("\n"));
  expect(failure.timeline.length).toBeLessThanOrEqual(10);
  expect(failure.timeline.at(-1)).toMatch(/differ|two customers/);
  const again = runPlan(failure.plan, workload);
  expect(again).toBeInstanceOf(Finding);
  expect(again).toMatchObject({ at: failure.at });
  // The plan must survive a round trip through JSON.
  expect(runPlan(JSON.parse(JSON.stringify(failure.plan)) as typeof failure.plan, workload)).toMatchObject({ at: failure.at });
});
