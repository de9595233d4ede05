/**
 * Clusters lose power on one node or all, at any moment. No acknowledged write may be lost. As a control, the test must quickly
 * detect data loss on disks that only pretend to sync.
 */
import { expect, test } from "vitest";
import { NO_TIMEOUT } from "./no-timeout.js";
import { firstSeed, runPower, runShare } from "./power.js";

test("clusters survive repeated power losses, with no other faults", NO_TIMEOUT, () => runShare(0));

test("without syncs, data loss is detected within 20 seeds", NO_TIMEOUT, () => {
  expect(() => {
    for (let seed = firstSeed; seed < firstSeed + 20; seed += 1) runPower(seed, true);
  }).toThrow(/^seed \d+/);
});

test("the same seed gives the same events, twice", () => {
  for (const seed of [firstSeed, firstSeed + 1, firstSeed + 2]) {
    const [once, again] = [runPower(seed), runPower(seed)];
    expect(once.events).toBeGreaterThan(1000);
    expect(again).toEqual(once);
  }
});
