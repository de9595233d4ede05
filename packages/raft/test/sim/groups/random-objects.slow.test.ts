/** The promises of objects under random faults. To replay a seed, set GROUP_FIRST_SEED to it, and GROUP_SEEDS=1. */
import { expect, it } from "vitest";
import { oldMembers } from "../../runtime/old-members.js";
import { NO_TIMEOUT } from "../no-timeout.js";
import { COUNTED, RandomObjects } from "./random-objects.js";
import { FIRST_SEED, SEEDS } from "./run-seeds.js";

/** A run takes longer than one of random-hosts.ts, because it has more groups. */
const RUNS = Math.ceil(SEEDS / 2);

it(`each object behaves like a machine of its own, in a shard or in a group, over ${RUNS} seeds`, NO_TIMEOUT, async () => {
  const [reached, old] = [new Set<string>(), oldMembers()];
  for (let seed = FIRST_SEED; seed < FIRST_SEED + RUNS; seed += 1) {
    const objects = new RandomObjects(seed, old);
    await objects.run().catch((error: Error) => {
      throw new Error([`seed ${seed}: ${error.message}`, "", ...objects.timeline].join("\n"), { cause: error });
    });
    for (const name of objects.reached) reached.add(name);
  }
  // A few seeds may miss a rare situation.
  expect(SEEDS < 8 ? [] : COUNTED.filter((name) => !reached.has(name))).toEqual([]);
});
