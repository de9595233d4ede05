/** Backups, restores and replacements under random faults. */
import { seedCount } from "@quorate/test-support";
import { expect, it } from "vitest";
import { NO_TIMEOUT } from "../no-timeout.js";
import { RandomRestores } from "./random-restores.js";

const seeds = Number(process.env["GROUP_SEEDS"] ?? seedCount(8));
const first = Number(process.env["GROUP_FIRST_SEED"] ?? 1);

it(`a restore brings back every acknowledged write, over ${seeds} seeds`, NO_TIMEOUT, () => {
  let repetitions = 0;
  for (let seed = first; seed < first + seeds; seed += 1) {
    const run = new RandomRestores(seed);
    try {
      run.run();
    } catch (error) {
      throw new Error(`${(error as Error).message}. To replay: GROUP_FIRST_SEED=${seed} GROUP_SEEDS=1`, { cause: error });
    }
    repetitions += run.repetitions;
  }
  // A few seeds may have no fault that strikes in time.
  if (seeds >= 8) expect(repetitions).toBeGreaterThanOrEqual(seeds);
});
