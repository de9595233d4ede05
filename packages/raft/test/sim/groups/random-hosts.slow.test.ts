/** Many groups with random faults. */
import { it } from "vitest";
import { NO_TIMEOUT } from "../no-timeout.js";
import { COUNTED } from "./random-hosts.js";
import { runSeeds, SEEDS } from "./run-seeds.js";

it(`many groups keep their invariants and stay isolated, over ${SEEDS} seeds`, NO_TIMEOUT, () => runSeeds(COUNTED));
