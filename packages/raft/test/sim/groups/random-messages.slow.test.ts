/** The promises of messages and backups under random faults. To replay a seed, set GROUP_FIRST_SEED to it, and GROUP_SEEDS=1. */
import { expect, it } from "vitest";
import { NO_TIMEOUT } from "../no-timeout.js";
import { COUNTED, RandomMessages } from "./random-messages.js";
import { FIRST_SEED, SEEDS } from "./run-seeds.js";

/** A run takes several times as long as one of random-hosts.ts, because it outlasts `keyMs`. */
const RUNS = Math.ceil(SEEDS / 4);

it(`messages are applied once and in order, even across a restore, over ${RUNS} seeds`, NO_TIMEOUT, async () => {
  const reached = new Set<string>();
  for (let seed = FIRST_SEED; seed < FIRST_SEED + RUNS; seed += 1) {
    const messages = new RandomMessages(seed);
    await messages.run().catch((error: Error) => {
      throw new Error([`seed ${seed}: ${error.message}`, "", ...messages.timeline].join("\n"), { cause: error });
    });
    for (const name of messages.reached) reached.add(name);
  }
  // A few seeds may miss a rare situation.
  expect(RUNS < 10 ? [] : COUNTED.filter((name) => !reached.has(name))).toEqual([]);
});
