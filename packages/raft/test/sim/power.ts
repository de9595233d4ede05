/** Runs half of the power-loss seeds, so that two processes can run in parallel. The clusters have no other faults. */
import { seedCount } from "@quorate/test-support";
import { expect } from "vitest";
import { drawPlan, type Plan, type RunReport, registers } from "../../src/sim/index.js";
import { World } from "../../src/sim/world.js";

const seeds = Number(process.env["POWER_SEEDS"] ?? seedCount(20));
export const firstSeed = Number(process.env["POWER_FIRST_SEED"] ?? 1);

export function powerPlan(seed: number): Plan {
  return drawPlan(seed, { nodes: 3, stormMicros: 6_000_000, kinds: ["powerLoss", "blackout", "kill", "isolate"] });
}

export function runPower(seed: number, withoutSync = false): RunReport {
  return new World({ plan: powerPlan(seed), workload: registers, withoutSync }).run();
}

/** Situations that need not occur in every run, but must occur in at least one of ten. */
const PROMISED = ["tornTail", "logTruncated", "snapshotInstalled", "killed", "blackout", "snapshotTaken", "powerLost"] as const;

/** Runs every second seed. Throws the first finding, with its seed. */
export function runShare(share: 0 | 1): void {
  const total = new Map<string, number>();
  let ran = 0;
  let writes = 0;
  for (let seed = firstSeed + share; seed < firstSeed + seeds; seed += 2) {
    const report = runPower(seed);
    ran += 1;
    writes += report.writes;
    for (const name of PROMISED) total.set(name, (total.get(name) ?? 0) + report.coverage[name]);
  }
  console.log(`${ran} seeds: ${writes} writes, ${[...total].map(([name, count]) => `${name} ${count}`).join(", ")}`);
  // Without enough activity, passing means nothing.
  expect(writes).toBeGreaterThanOrEqual(ran * 10);
  for (const [name, count] of total) expect(count, name).toBeGreaterThanOrEqual(Math.floor(ran / 10));
}
