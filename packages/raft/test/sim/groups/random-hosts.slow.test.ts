/** Many groups with random faults. A failing seed is printed and can be run alone: GROUP_FIRST_SEED, GROUP_SEEDS. */
import { expect, it } from "vitest";
import { NO_TIMEOUT } from "../no-timeout.js";
import { type HostCounters, RandomHosts } from "./random-hosts.js";

const seeds = Number(process.env["GROUP_SEEDS"] ?? 8);
const first = Number(process.env["GROUP_FIRST_SEED"] ?? 1);

it(`many groups keep their invariants and stay isolated, over ${seeds} seeds`, NO_TIMEOUT, () => {
  let total: HostCounters | null = null;
  for (let seed = first; seed < first + seeds; seed += 1) {
    const hosts = new RandomHosts(seed);
    try {
      hosts.run(300);
    } catch (error) {
      throw new Error(`seed ${seed}: ${error instanceof Error ? error.message : String(error)}`, { cause: error });
    }
    total ??= { ...hosts.counters };
    if (seed > first) for (const name of Object.keys(total) as (keyof HostCounters)[]) total[name] += hosts.counters[name];
  }
  for (const [name, count] of Object.entries(total ?? {})) expect(count, name).toBeGreaterThanOrEqual(seeds / 4);
});
