/**
 * Lease reads under targeted faults: the leader is partitioned repeatedly while clients read at every node. If clock drift stays
 * within its bound, no read is stale. Otherwise the simulator must detect a stale read.
 */
import { expect, test } from "vitest";
import { drawPlan, Finding, type Incident, type Plan, type RunReport, registers, runPlan } from "../../src/sim/index.js";

const FIRST = "n0, which is cut off";

/** The first node leads, is partitioned, and gets leadership back when the partition heals. */
function cutOffLeader(seed: number, clocks: "within" | "outside"): Plan {
  const drawn = drawPlan(seed, { nodes: 3, leases: true, clocks, stormMicros: 8_000_000, kinds: [] });
  const election = drawn.options.electionTimeoutMs * 1000;
  const incidents: Incident[] = [];
  for (let at = 2_000_000; at < 7_000_000; at += 8 * election) {
    incidents.push({ at, kind: "isolate", node: 0, deaf: true, mute: true, lasts: 3 * election });
    incidents.push({ at: at + 5 * election, kind: "transfer", node: 1, to: 0, timeout: 2 * election });
  }
  const clients = { ...drawn.clients, count: 10, pauseHigh: 20_000, timeoutMs: 300, restlessPerMille: 1000, leasePerMille: 1000 };
  return { ...drawn, incidents, clients };
}

/** The leader's clock is as slow as allowed, and those of the others as fast. */
const atTheBound = (plan: Plan): Plan => ({
  ...plan,
  drift: [-1000 * plan.options.clockDriftPerMille, ...[1, 2].map(() => 1000 * plan.options.clockDriftPerMille)],
});

function runs(seeds: number, plan: (seed: number) => Plan): readonly (RunReport | Finding)[] {
  return Array.from({ length: seeds }, (_, index) => runPlan(plan(1 + index), registers));
}

test(`with clock drift at the bound, no read at ${FIRST}, is stale`, () => {
  let leaseReads = 0;
  let expired = 0;
  for (const run of runs(16, (seed) => atTheBound(cutOffLeader(seed, "within")))) {
    if (run instanceof Finding) throw run;
    leaseReads += run.coverage.leaseRead;
    expired += run.coverage.leaseExpired;
  }
  expect(leaseReads).toBeGreaterThan(200);
  // Rare, because the read must come after the lease ends and before the leader steps down.
  expect(expired).toBeGreaterThan(0);
});

test("with clock drift beyond the bound, a stale read is found within eight runs", () => {
  const found = runs(8, (seed) => cutOffLeader(seed, "outside")).filter((run) => run instanceof Finding);
  expect(found.length).toBeGreaterThan(0);
  for (const { complaint } of found)
    expect(complaint).toMatch(
      /a request that completed before it began had already seen|the reference model rejects a step: readFresh/,
    );
});

test("late responses do not extend a lease, so no read is stale", () => {
  let late = 0;
  let leaseReads = 0;
  for (const seed of [10, 16, 17, 28]) {
    const drawn = drawPlan(seed, { nodes: 3, leases: true, kinds: ["lateAnswers"], stormMicros: 12_000_000, standby: 0 });
    const clients = {
      ...drawn.clients,
      count: 10,
      pauseHigh: 20_000,
      timeoutMs: 300,
      restlessPerMille: 1000,
      leasePerMille: 1000,
    };
    const run = runPlan({ ...drawn, clients }, registers);
    if (run instanceof Finding) throw run;
    late += run.coverage.answersLate;
    leaseReads += run.coverage.leaseRead;
  }
  // These runs have a stale read if a lease counts from the arrival of the responses.
  expect(late).toBeGreaterThan(0);
  expect(leaseReads).toBeGreaterThan(0);
});
