/**
 * The real client against real servers, through a proxy that injects faults. A seed fixes the fault plan and each actor's
 * choices, but not the timing, so repeating a failure can take several runs. `npm run suite -- faults` runs more seeds.
 */
import { describe, expect, test } from "vitest";
import { occurrences } from "./check-outcomes.js";
import { ALL_FAULTS, nameOf } from "./faults.js";
import { type Batch, runBatch } from "./run-batch.js";
import type { SeedReport } from "./run-seed.js";

const SEEDS = Number(process.env["FAULT_SEEDS"] ?? 4);
const FIRST_SEED = Number(process.env["FAULT_FIRST_SEED"] ?? 1);
const ETCD = process.env["FAULT_ETCD"];
/** Each batch gets a new cluster, which bounds the servers' memory. */
const BATCH_SEEDS = 250;
/** A run of this length must reach every fault and every outcome. */
const COVERAGE_SEEDS = 100;
/** Only a backstop. Each seed has deadlines of its own, which give better reports. */
const BATCH_TIMEOUT_MS = 3_600_000;

const OUTCOMES = [
  ...["put", "delete", "compareAndSwap", "transact"].flatMap((method) =>
    ["resolved, stored", "unknown, stored", "unknown, not stored"].map((each) => `${method} ${each}`),
  ),
  "put not-executed, not stored",
  "transact not-executed, not stored",
  ...["resolved", "executed", "not-executed"].map((result) => `lock ${result}`),
];

const batches = Array.from({ length: Math.ceil(SEEDS / BATCH_SEEDS) }, (_, index): Batch => {
  const done = index * BATCH_SEEDS;
  return { firstSeed: FIRST_SEED + done, seeds: Math.min(BATCH_SEEDS, SEEDS - done), etcd: ETCD };
});

function situationsOf({ injected, records, history }: SeedReport): string[] {
  return [
    ...[...injected].map(({ fault }) => nameOf(fault)),
    ...records.lockCalls.map(({ result }) => `lock ${result}`),
    ...records.writes.map(({ method, result, effects }) => {
      const isStored = effects.some((effect) => occurrences(effect, history).length > 0);
      return `${method} ${result}, ${isStored ? "stored" : "not stored"}`;
    }),
  ];
}

describe(`the client behind a fault proxy, against ${ETCD ?? "Quorate"}`, () => {
  const counts = new Map<string, number>();
  const total = (names: readonly string[]): number => names.reduce((sum, name) => sum + (counts.get(name) ?? 0), 0);

  for (const batch of batches)
    test(`seeds ${batch.firstSeed} to ${batch.firstSeed + batch.seeds - 1}`, { timeout: BATCH_TIMEOUT_MS }, async () => {
      const { reports, failures } = await runBatch(batch);
      for (const situation of reports.flatMap(situationsOf)) counts.set(situation, (counts.get(situation) ?? 0) + 1);
      if (failures.length > 0) throw new Error(`${failures.length} failure(s)\n\n${failures.join("\n\n")}`);
    });

  test("the run injected faults, and a long run reached every fault and outcome", () => {
    const faults = ALL_FAULTS.map(nameOf);
    expect(total(faults)).toBeGreaterThan(0);
    if (SEEDS < COVERAGE_SEEDS) return;
    const lines = OUTCOMES.map((outcome) => `${String(total([outcome])).padStart(7)} ${outcome}`);
    console.log([`${total(faults)} faults of ${faults.length} variants were injected.`, ...lines].join("\n"));
    expect([...faults, ...OUTCOMES].filter((name) => !counts.has(name))).toEqual([]);
  });
});
