/** The store and its watches in simulated clusters whose nodes are killed, cut off, paused and sent snapshots. */
import { expect, it } from "vitest";
import { UNCHANGED_STORE as store } from "./store-module.js";
import { watchedRun } from "./watched-run.js";

const SEEDS = Number(process.env["WATCH_SEEDS"] ?? 8);
const FIRST = Number(process.env["WATCH_FIRST_SEED"] ?? 1);

it("every watcher sees every event once, in order and in whole revisions, and no progress notification overtakes an event", {
  timeout: 24 * 3_600_000,
}, () => {
  for (let seed = FIRST; seed < FIRST + SEEDS; seed += 1) expect(watchedRun(store, seed), `seed ${seed}`).toBeNull();
});
