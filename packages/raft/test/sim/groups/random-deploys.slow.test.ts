/** The promises of a deploy of hosts with objects. To replay a seed, set GROUP_FIRST_SEED to it, and GROUP_SEEDS=1. */
import { expect, it } from "vitest";
import { oldMembers } from "../../runtime/old-members.js";
import { NO_TIMEOUT } from "../no-timeout.js";
import { COUNTED, RandomDeploys } from "./random-deploys.js";
import { FIRST_SEED, SEEDS } from "./run-seeds.js";

/** A run restarts its hosts dozens of times. */
const RUNS = Math.ceil(SEEDS / 2);

it(`every object survives the loss of a host, and no correct deploy is refused, over ${RUNS} seeds`, NO_TIMEOUT, async () => {
  const [reached, old] = [new Set<string>(), oldMembers()];
  for (let seed = FIRST_SEED; seed < FIRST_SEED + RUNS; seed += 1) {
    const deploys = new RandomDeploys(seed, old);
    await deploys.run().catch((error: Error) => {
      throw new Error([`seed ${seed}: ${error.message}`, "", ...deploys.timeline].join("\n"), { cause: error });
    });
    for (const name of deploys.reached) reached.add(name);
  }
  // A few seeds may miss a rare situation.
  expect(SEEDS < 8 ? [] : COUNTED.filter((name) => !reached.has(name))).toEqual([]);
});
