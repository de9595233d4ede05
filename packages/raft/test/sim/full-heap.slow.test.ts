/** Followers drop their state to restore a snapshot, while clients read and nodes are killed. */
import { expect, test } from "vitest";
import { drawPlan, Finding, type Incident, registers, runPlan } from "../../src/sim/index.js";

test("every check passes when followers run and crash without a state", () => {
  const reached = { stateDropped: 0, crashedWithoutState: 0 };
  for (let seed = 1; seed <= 4; seed += 1) {
    const { longCommands: _, ...drawn } = drawPlan(seed, { nodes: 3, stormMicros: 8_000_000, kinds: [], standby: 0 });
    // The second kill of each pair waits for the restore that the first has made necessary.
    const incidents = [1, 2, 3, 4, 5, 6].flatMap((second): Incident[] => [
      { at: 1_000_000 * second, kind: "kill", node: 2, moment: "now", down: 500_000 },
      { at: 1_000_000 * second + 510_000 + 20_000 * second, kind: "kill", node: 2, moment: "applying", down: 100_000 },
    ]);
    const options = { ...drawn.options, snapshotLogEntries: 10, trailingEntries: 0 };
    const run = runPlan({ ...drawn, options, incidents, onDisk: false, fullHeapPerMille: 700 }, registers);
    if (run instanceof Finding) throw run;
    reached.stateDropped += run.coverage.stateDropped;
    reached.crashedWithoutState += run.coverage.crashedWithoutState;
  }
  expect(reached.stateDropped).toBeGreaterThan(0);
  expect(reached.crashedWithoutState).toBeGreaterThan(0);
});
