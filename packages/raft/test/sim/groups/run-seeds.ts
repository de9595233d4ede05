/** Runs the seeds that the environment selects. A failing seed is shrunk, and printed with the variables that replay it. */
import { seedCount } from "@quorate/test-support";
import { expect } from "vitest";
import { drawHostPlan, type HostPlan } from "./host-plan.js";
import { type Counted, RandomHosts } from "./random-hosts.js";
import { failureOf, shrinkHosts, timelineOf } from "./shrink-hosts.js";

export const SEEDS = Number(process.env["GROUP_SEEDS"] ?? seedCount(8));
export const FIRST_SEED = Number(process.env["GROUP_FIRST_SEED"] ?? 1);
const onlySteps = process.env["GROUP_STEPS"]?.split(",");
/** Shrinking takes minutes, and a seeded bug needs only the verdict. */
const shrinks = process.env["GROUP_SHRINK"] !== "no";

/** The runs together must reach everything in `counted`. */
export function runSeeds(counted: readonly Counted[], variant: Partial<HostPlan> = {}): void {
  const totals = new Map(counted.map((name) => [name, 0]));
  for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed += 1) {
    const drawn = drawHostPlan(seed);
    const plan = { ...drawn, ...variant, steps: drawn.steps.filter(({ number }) => onlySteps?.includes(String(number)) ?? true) };
    const hosts = new RandomHosts(plan);
    const failure = failureOf(hosts);
    if (failure !== null) {
      const shrunk = shrinks ? shrinkHosts(plan, failure) : plan;
      const replay = `GROUP_FIRST_SEED=${seed} GROUP_SEEDS=1 GROUP_STEPS=${shrunk.steps.map(({ number }) => number).join()}`;
      throw new Error([`seed ${seed}: ${failure.complaint}`, "", ...timelineOf(shrunk), "", `To replay: ${replay}`].join("\n"));
    }
    for (const [name, total] of totals) totals.set(name, total + hosts.countOf(name));
  }
  // A few seeds may miss a rare situation.
  if (SEEDS >= 8) for (const [name, total] of totals) expect(total, name).toBeGreaterThanOrEqual(Math.floor(SEEDS / 4));
}
