/** Generated sequences of an operator's commands. operator.ts states the promises. */
import { expect, test } from "vitest";
import { Operator } from "./operator.js";

const SEEDS = Number(process.env["RECOVERY_SEEDS"] ?? 20);
const FIRST_SEED = Number(process.env["RECOVERY_FIRST_SEED"] ?? 1);

const traces: string[] = [];

test.for(Array.from({ length: SEEDS }, (_, offset) => FIRST_SEED + offset))("seed %i", { timeout: 60_000 }, (seed) => {
  const operator = new Operator(seed);
  try {
    operator.run();
  } catch (error) {
    const replay = `Replay it with \`npm run suite -- recovery --seeds 1 --first-seed ${seed}\`.`;
    throw new Error([String(error), replay, ...operator.trace].join("\n"), { cause: error });
  }
  traces.push(...operator.trace);
});

// Random sequences rarely get here, because the log of a running replica changes when the others return.
test("a prepared recovery is dropped if the others elect a leader before the start", { timeout: 60_000 }, () => {
  // The command or the start may crash, so this takes several seeds.
  const lines = [1, 2, 3, 4, 5].flatMap((seed) => {
    const operator = new Operator(seed);
    operator.play(["stopOthers", "stop", "prepare", "resume", "start"]);
    return operator.trace;
  });
  expect(lines).toContainEqual(expect.stringContaining("so there would be two clusters"));
});

test
  .skipIf(SEEDS < 20)
  .for([
    'starts: "recovered"',
    "starts: crashed",
    "it was cancelled",
    "minutes old",
    "the log has changed",
    "so a recovery would split it",
    "cannot be recovered in place",
  ])("the seeds reach: %s", (situation) => {
  expect(traces.filter((line) => line.includes(situation))).not.toEqual([]);
});
