/** A failing seed is printed and can be run alone: GROUP_FIRST_SEED, GROUP_SEEDS. */
import { seedCount } from "@quorate/test-support";
import { expect, it } from "vitest";
import { NO_TIMEOUT } from "../no-timeout.js";
import { HealthyHosts } from "./healthy-hosts.js";

const seeds = Number(process.env["GROUP_SEEDS"] ?? seedCount(8));
const first = Number(process.env["GROUP_FIRST_SEED"] ?? 1);

it(`without a fault, no election timer expires, over ${seeds} seeds`, NO_TIMEOUT, () => {
  let quiescedWithoutRound = 0;
  for (let seed = first; seed < first + seeds; seed += 1) {
    const hosts = new HealthyHosts(seed);
    expect(() => hosts.run(40), `seed ${seed}`).not.toThrow();
    quiescedWithoutRound += hosts.counters.quiescedWithoutRound;
  }
  expect(quiescedWithoutRound).toBeGreaterThanOrEqual(seeds);
});
