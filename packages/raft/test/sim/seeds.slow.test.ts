/** The simulator's own plans, with every kind of fault. `npm run simulate` runs more seeds. */
import { sampled } from "@quorate/test-support";
import { expect, test } from "vitest";
import { drawPlan, registers } from "../../src/sim/index.js";
import { World } from "../../src/sim/world.js";

const SEEDS = sampled(Array.from({ length: 20 }, (_, index) => index + 1));

test("every check passes under disk, network and clock faults", () => {
  let writes = 0;
  for (const seed of SEEDS)
    writes += new World({ plan: drawPlan(seed, { slowNetworks: true }), workload: registers }).run().writes;
  expect(writes).toBeGreaterThan(10 * SEEDS.length);
});
