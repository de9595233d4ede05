// Prints the seed, event hash and event count of several simulated runs: `node hashes.mjs --seeds 20`. The output of one build
// must be identical on every machine.
import { parseArgs } from "node:util";
import { drawPlan, registers, World } from "../../../packages/raft/dist/sim/index.js";

const { values } = parseArgs({ options: { seeds: { type: "string", default: "20" } } });
for (let seed = 1; seed <= Number(values.seeds); seed += 1) {
  const { hash, events } = new World({ plan: drawPlan(seed), workload: registers }).run();
  console.log(`${seed} ${hash.toString(16)} ${events}`);
}
