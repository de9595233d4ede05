/** Random hostile worlds for the core alone; a failing seed is printed and replays by itself. */
import { describe, expect, it } from "vitest";
import { type Counters, RandomCluster, type RandomClusterOptions } from "./random-cluster.js";

const seeds = Number(process.env["CORE_SEEDS"] ?? 100);
/** So many worlds have enough of every misfortune; in fewer, each must come at least once. */
const MANY = 300;
const oneIn = (worlds: number): number => (seeds < MANY ? 0 : seeds / worlds);
const first = Number(process.env["CORE_FIRST_SEED"] ?? 1);

function runAll(count: number, options: (seed: number) => RandomClusterOptions): Counters {
  let total: Counters | null = null;
  for (let seed = first; seed < first + count; seed += 1) {
    const cluster = new RandomCluster(seed, options(seed));
    try {
      cluster.run(2000);
    } catch (error) {
      throw new Error(`seed ${seed}: ${error instanceof Error ? error.message : String(error)}`, { cause: error });
    }
    total ??= { ...cluster.counters };
    if (total !== cluster.counters && seed > first)
      for (const name of Object.keys(total) as (keyof Counters)[]) total[name] += cluster.counters[name];
  }
  if (total === null) throw new Error("no seeds");
  return total;
}

const SPARED = ["rests", "damages", "copied", "discarded", "led", "stuck"] as const;
/** A leader must fall while it sends, and the next one must have written the same snapshot. */
const RARE = ["snapshotsInherited"] as const;
const MEMBERSHIP = ["changes", "configurationsCommitted", "configurationsTruncated"] as const;

/** The worlds must really be bad ones, or passing says nothing. */
function expectMany(total: Counters, least: number, except: readonly (keyof Counters)[]): void {
  for (const [name, count] of Object.entries(total) as [keyof Counters, number][])
    if (!except.includes(name)) expect(count, name).toBeGreaterThan(least);
}

describe("the core in randomized clusters", () => {
  it(`keeps every invariant of Figure 3 over ${seeds} seeds, and makes progress when the faults stop`, () => {
    const total = runAll(seeds, () => ({}));
    expectMany(total, oneIn(8), [...SPARED, ...MEMBERSHIP, ...RARE]);
    // Nobody asks for a change; a joint configuration that a world began with is left all the same.
    expect(total.changes).toBe(0);
    expect(total.configurationsCommitted + total.configurationsTruncated).toBeGreaterThan(0);
  });

  it(`keeps the invariants over ${seeds} seeds in which idle groups send no heartbeats`, () => {
    const total = runAll(seeds, (seed) => ({ rests: true, seldom: true, mostlyUp: seed % 2 === 0, membership: seed % 4 === 0 }));
    expect(total.rests).toBeGreaterThan(seeds);
    expect(total.commits).toBeGreaterThan(seeds);
  });

  it(`elects no leader during a lease over ${seeds} seeds in which the members that promised it restart`, () => {
    const total = runAll(seeds, (seed) => ({ leases: true, seldom: true, mostlyUp: true, damages: seed % 4 === 0 }));
    expect(total.elections).toBeGreaterThan(seeds);
    expect(total.leaseReads).toBeGreaterThan(seeds / 16);
  });

  it(`keeps the invariants over ${seeds} seeds with membership changes`, () => {
    const total = runAll(seeds, () => ({ membership: true, mostlyUp: true, partitions: true }));
    expectMany(total, oneIn(16), [...SPARED, ...RARE]);
    expect(total.snapshotsInherited).toBeGreaterThan(oneIn(100));
  });

  it(`keeps the invariants over ${seeds} seeds in which disks lose entries, and repairs every node`, () => {
    const total = runAll(seeds, (seed) => ({ damages: true, partitions: seed % 2 === 0, mostlyUp: seed % 3 !== 0 }));
    for (const name of ["damages", "copied", "led"] as const) expect(total[name], name).toBeGreaterThan(seeds / 8);
    // Rare: a majority that can be reached, and none of which leads.
    expect(total.discarded, "discarded").toBeGreaterThan(oneIn(300));
    expect(total.stuck).toBe(0);
  });

  it(`keeps the invariants over ${seeds} seeds with membership changes while disks lose entries`, () => {
    const total = runAll(seeds, () => ({ membership: true, mostlyUp: true, partitions: true, damages: true }));
    for (const name of ["damages", "copied", "led", "changes"] as const) expect(total[name], name).toBeGreaterThan(seeds / 16);
    expect(total.stuck).toBeLessThan(seeds / 30);
  });

  it(`keeps the invariants over ${seeds} seeds with true and false hints from drivers, and replayed messages`, () => {
    const total = runAll(seeds, (seed) => ({
      hints: true,
      longTurns: seed % 2 === 0,
      mostlyUp: seed % 3 !== 0,
      partitions: seed % 5 < 3,
      membership: seed % 4 === 1,
      damages: seed % 4 === 2,
      leases: seed % 4 === 3,
    }));
    for (const name of ["elections", "commits", "transfers", "leaseReads"] as const)
      expect(total[name], name).toBeGreaterThan(seeds / 4);
  });

  it(`keeps the invariants over ${seeds} seeds with slow snapshot installation`, () => {
    const total = runAll(seeds, (seed) => ({
      longInstalls: true,
      partitions: true,
      mostlyUp: true,
      mixedVersions: seed % 2 === 0,
    }));
    expect(total.snapshotsInstalled).toBeGreaterThan(seeds / 2);
    expect(total.snapshotsInherited).toBeGreaterThan(oneIn(100));
  });

  it(`keeps the invariants over ${seeds} seeds in which any number of disks lose entries at once`, () => {
    const total = runAll(seeds, (seed) => ({
      manyDamages: true,
      longInstalls: true,
      mostlyUp: seed % 3 !== 0,
      partitions: true,
      membership: seed % 2 === 0,
    }));
    for (const name of ["damages", "copied", "discarded", "led"] as const) expect(total[name], name).toBeGreaterThan(oneIn(100));
  });
});
