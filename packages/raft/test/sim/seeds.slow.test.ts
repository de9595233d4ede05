/** The simulator's own plans, with every kind of fault. `npm run simulate` runs more seeds. */
import { expect, test } from "vitest";
import { drawPlan, registers, World } from "../../src/sim/index.js";

const SEEDS = 20;

test("every check passes under disk, network and clock faults", () => {
  let writes = 0;
  for (let seed = 1; seed <= SEEDS; seed += 1)
    writes += new World({ plan: drawPlan(seed, { slowNetworks: true }), workload: registers }).run().writes;
  expect(writes).toBeGreaterThan(10 * SEEDS);
});
