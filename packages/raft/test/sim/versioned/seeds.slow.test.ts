/** Versioned machines with non-deterministic commands, under faults and rolling deploys. `npm run suite -- versioned` runs more. */
import { expect, test } from "vitest";
import { World } from "../../../src/sim/world.js";
import { NO_TIMEOUT } from "../no-timeout.js";
import { broken } from "./box-office.js";
import { runOf } from "./workload.js";

const SEEDS = Number(process.env["VERSIONED_SEEDS"] ?? 6);
const FIRST_SEED = Number(process.env["VERSIONED_FIRST_SEED"] ?? 1);

test("every check passes while releases are deployed and rolled back", NO_TIMEOUT, () => {
  const total = { writes: 0, fired: 0, canceled: 0, migrated: 0, withoutOldSteps: 0, rolledBack: 0, retried: 0 };
  const pipelined: Record<string, number> = {};
  for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed += 1) {
    const { plan, workload, reached, pipelines } = runOf(seed);
    const report = (_at: number, text: string): void => {
      if (text.includes("is rolled back")) total.rolledBack += 1;
    };
    const { writes, coverage } = new World({ plan, workload, report }).run();
    for (const [name, count] of Object.entries(pipelines.counts)) pipelined[name] = (pipelined[name] ?? 0) + count;
    total.writes += writes;
    total.retried += coverage.sessionResumed;
    total.fired += reached.fired;
    total.canceled += reached.canceled;
    if (reached.stateVersion > 1) total.migrated += 1;
    if (reached.stateVersion === 5) total.withoutOldSteps += 1;
  }
  console.log(`${SEEDS} seeds: ${JSON.stringify({ ...total, pipelined })}`);
  // Without this activity, passing would mean nothing.
  for (const [name, count] of Object.entries(total)) expect(count, name).toBeGreaterThanOrEqual(Math.floor(SEEDS / 3));
  expect(broken.attempts).toBeGreaterThanOrEqual(Math.floor(SEEDS / 6));
  expect(pipelined["ranAhead"]).toBeGreaterThanOrEqual(SEEDS - 1);
  for (const [name, count] of Object.entries(pipelined)) expect(count, name).toBeGreaterThanOrEqual(Math.floor(SEEDS / 30));
});
