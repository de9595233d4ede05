/**
 * Long commands: nodes are lost, leaders are elected and clients read between two slices of a command, and nobody sees a partial
 * result.
 */
import { expect, test } from "vitest";
import { drawPlan, Finding, type Incident, type Plan, registers, runPlan } from "../../src/sim/index.js";

/** One command in four takes up to a fifth of a second, and nodes are killed during some. */
function planFor(seed: number, onDisk: boolean): Plan {
  const drawn = drawPlan(seed, { nodes: 3, leases: true, stormMicros: 5_000_000, kinds: [], standby: 0 });
  const incidents = [1, 2, 3, 4].map(
    (second): Incident => ({ at: 1_000_000 * second, kind: "kill", node: second % 3, moment: "applying", down: 300_000 }),
  );
  const clients = { ...drawn.clients, count: 6, restlessPerMille: 500, leasePerMille: 500 };
  return { ...drawn, onDisk, incidents, clients, longCommands: { oneIn: 4, mostSlices: 40, sliceMicros: 5000 } };
}

test.each([
  ["in memory", false],
  ["on disk", true],
])("state machines %s apply each command atomically", (_where, onDisk) => {
  const run = runPlan(planFor(1, onDisk), registers);
  if (run instanceof Finding) throw run;
  expect(run.coverage.commandSliced).toBeGreaterThan(100);
  expect(run.coverage.crashedBetweenSlices).toBeGreaterThan(0);
  expect(run.coverage.readWaitedForSlices).toBeGreaterThan(0);
  expect(run.coverage.electionWon).toBeGreaterThan(1);
});
