/** Routed calls and watches under the random faults of random-hosts.ts. */
import { it } from "vitest";
import { NO_TIMEOUT } from "../no-timeout.js";
import { ROUTED } from "./host-clients.js";
import { runSeeds, SEEDS } from "./run-seeds.js";

it(`routed calls have true outcomes, and watches never go back, over ${SEEDS} seeds`, NO_TIMEOUT, () => {
  runSeeds(["acknowledged", "linearizableRead", "membersChanged", "nameReused", ...ROUTED], { isRouted: true });
});
