/** Lease expiry in simulated clusters whose nodes are killed, partitioned, paused and slowed down. */
import { expect, it } from "vitest";
import { churningRun, timedRun } from "./lease-run.js";

const SEEDS = Number(process.env["LEASE_SEEDS"] ?? 3);
const FIRST = Number(process.env["LEASE_FIRST_SEED"] ?? 1);

it("no lease expires early, and each expires once its client is gone", {
  timeout: 24 * 3_600_000,
}, () => {
  for (let seed = FIRST; seed < FIRST + SEEDS; seed += 1) expect(timedRun(seed), `seed ${seed}`).toBeNull();
});

it("abandoned leases expire, and none expires early, while leadership keeps moving and members keep restarting", {
  timeout: 24 * 3_600_000,
}, () => {
  for (let seed = FIRST; seed < FIRST + SEEDS; seed += 1) expect(churningRun(seed), `seed ${seed}`).toBeNull();
});
