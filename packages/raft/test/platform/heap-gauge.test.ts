/** The totals are those that Node.js 20, 24 and 26 report. */
import { expect, test } from "vitest";
import { oldGenerationLimit } from "../../src/platform/process/heap-gauge.js";

test.each([
  [304, "--max-old-space-size=256", undefined, 256],
  [448, "--max-old-space-size=300 --max_old_space_size=256", undefined, 256],
  [352, '--max-old-space-size="256"', undefined, 256],
  [433, "--max-old-space-size-percentage=1", undefined, 241],
  [640, "--max-old-space-size=256 --max-semi-space-size=128", undefined, 256],
  [124, "", 20, 100],
  [4288, "", undefined, 4096],
  [4288, "--max-old-space-size=256", undefined, 4096],
])("a heap of %i MiB with the flags '%s'", (totalMib, flags, youngMib, expected) => {
  expect(oldGenerationLimit({ totalMib, flags, youngMib, memoryMib: 24_150 })).toBe(expected * 2 ** 20);
});
