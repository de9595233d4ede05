/** Many groups with random faults. A failing seed is shrunk, and printed with the variables that replay it. */
import { expect, it } from "vitest";
import { NO_TIMEOUT } from "../no-timeout.js";
import { drawHostPlan } from "./host-plan.js";
import { COUNTED, RandomHosts } from "./random-hosts.js";
import { failureOf, shrinkHosts, timelineOf } from "./shrink-hosts.js";

const seeds = Number(process.env["GROUP_SEEDS"] ?? 8);
const first = Number(process.env["GROUP_FIRST_SEED"] ?? 1);
const onlySteps = process.env["GROUP_STEPS"]?.split(",");

it(`many groups keep their invariants and stay isolated, over ${seeds} seeds`, NO_TIMEOUT, () => {
  const totals = new Map(COUNTED.map((name) => [name, 0]));
  for (let seed = first; seed < first + seeds; seed += 1) {
    const drawn = drawHostPlan(seed);
    const plan = { ...drawn, steps: drawn.steps.filter(({ number }) => onlySteps?.includes(String(number)) ?? true) };
    const hosts = new RandomHosts(plan);
    const failure = failureOf(hosts);
    if (failure !== null) {
      const shrunk = shrinkHosts(plan, failure);
      const replay = `GROUP_FIRST_SEED=${seed} GROUP_SEEDS=1 GROUP_STEPS=${shrunk.steps.map(({ number }) => number).join()}`;
      throw new Error([`seed ${seed}: ${failure.complaint}`, "", ...timelineOf(shrunk), "", `To replay: ${replay}`].join("\n"));
    }
    for (const [name, total] of totals) totals.set(name, total + hosts.countOf(name));
  }
  // A few seeds may miss a rare situation.
  if (seeds >= 8) for (const [name, total] of totals) expect(total, name).toBeGreaterThanOrEqual(Math.floor(seeds / 4));
});
