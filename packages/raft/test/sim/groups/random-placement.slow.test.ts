/** Placement under random faults and changes of the hosts. A failing seed prints its timeline, and the variables that replay it. */
import { seedCount } from "@quorate/test-support";
import { expect, it } from "vitest";
import { NO_TIMEOUT } from "../no-timeout.js";
import { ACHIEVEMENTS, RandomPlacement } from "./random-placement.js";

/** A run takes several times as long as one of random-hosts.ts, whose variables it shares. */
const seeds = Math.ceil(Number(process.env["GROUP_SEEDS"] ?? seedCount(32)) / 4);
const first = Number(process.env["GROUP_FIRST_SEED"] ?? 1);

it(`placement keeps its promises, over ${seeds} seeds`, NO_TIMEOUT, () => {
  const totals = new Map<string, number>();
  for (let seed = first; seed < first + seeds; seed += 1) {
    const run = new RandomPlacement(seed);
    try {
      run.run();
    } catch (error) {
      const replay = `To replay: GROUP_FIRST_SEED=${seed} GROUP_SEEDS=1`;
      throw new Error([`seed ${seed}: ${(error as Error).message}`, "", ...run.timeline, "", replay].join("\n"), {
        cause: error,
      });
    }
    for (const [name, count] of run.counts) totals.set(name, (totals.get(name) ?? 0) + count);
  }
  // A few seeds may miss a rare situation.
  if (seeds >= 8) for (const name of ACHIEVEMENTS) expect(totals.get(name), name).toBeGreaterThanOrEqual(Math.floor(seeds / 8));
});
