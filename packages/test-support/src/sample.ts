const STEP = 3;

/** `.ci/run` samples the slowest tests to stay within its time limit. The release check and local runs include all cases. */
export function isSample(): boolean {
  return process.env["TEST_SAMPLE"] === "1";
}

/**
 * Returns the cases of a slow test: every third one in CI, and otherwise all of them. If the same cases run in several settings,
 * pass each setting's position as `turn`, so that the settings take different cases.
 */
export function sampled<Case>(cases: readonly Case[], turn = 0): readonly Case[] {
  const first = turn % Math.min(STEP, cases.length);
  return isSample() ? cases.filter((_, index) => index % STEP === first) : cases;
}

/** The increment of a loop over crash points, which in CI visits every third one. */
export function stride(): number {
  return isSample() ? STEP : 1;
}

/** The number of seeds for a randomized test: a third of `count` in CI. */
export function seedCount(count: number): number {
  return Math.ceil(count / stride());
}
