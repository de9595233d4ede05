/** Leaders are paused while clients read at every node, and continue to lead or are replaced meanwhile. No read may be stale. */
import { expect, test } from "vitest";
import { drawPlan, Finding, type Incident, registers, runPlan } from "../../src/sim/index.js";

test("a leader that was paused, for less or more than an election timeout, serves no stale read", () => {
  let [paused, elected] = [0, 0];
  for (let seed = 1; seed <= 3; seed += 1) {
    const drawn = drawPlan(seed, { nodes: 3, leases: true, clocks: "within", stormMicros: 8_000_000, kinds: [], standby: 0 });
    const election = drawn.options.electionTimeoutMs * 1000;
    const incidents = Array.from({ length: 12 }, (_, index): Incident => {
      const lasts = Math.floor(election * (index % 2 === 0 ? 0.7 : 2.5));
      return { at: 1_000_000 + index * 500_000, kind: "pause", node: index % 3, lasts };
    });
    const clients = { ...drawn.clients, count: 8, timeoutMs: 300, restlessPerMille: 1000, leasePerMille: 500 };
    const run = runPlan({ ...drawn, incidents, clients }, registers);
    if (run instanceof Finding) throw run;
    paused += run.coverage.pausedLeader;
    elected += run.coverage.electionWon;
  }
  expect(paused).toBeGreaterThan(3);
  expect(elected).toBeGreaterThan(3);
});

test("the timeout of a request to a paused node starts when the pause ends", () => {
  const drawn = drawPlan(2, { nodes: 3, clocks: "within", stormMicros: 8_000_000, kinds: [], standby: 0 });
  // Nothing that it was asked can be settled before its time is over: it is alone.
  const incidents: Incident[] = [
    { at: 1_000_000, kind: "pause", node: 0, lasts: 2_300_000 },
    { at: 1_000_000, kind: "isolate", node: 0, deaf: true, mute: true, lasts: 5_000_000 },
  ];
  const clients = { ...drawn.clients, count: 8, timeoutMs: 1000, restlessPerMille: 1000 };
  const run = runPlan({ ...drawn, incidents, clients }, registers);
  if (run instanceof Finding) throw run;
  expect(run.coverage.writeUnknown).toBeGreaterThan(0);
});
