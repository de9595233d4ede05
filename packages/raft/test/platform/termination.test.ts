/** Node.js aborts if the watchdog of a timeout cannot get descriptors. e2e/user-code.slow.test.ts causes a real shortage. */
import { expect, test, vi } from "vitest";
import { hasSpareDescriptors } from "../../src/platform/process/descriptors.js";
import { runWithin } from "../../src/platform/process/termination.js";

vi.mock("../../src/platform/process/descriptors.js", () => ({ hasSpareDescriptors: vi.fn<() => boolean>() }));

test("a function is terminated only while descriptors are free", () => {
  const spinFor = (ms: number) => () => {
    for (const end = performance.now() + ms; performance.now() < end; );
  };
  vi.mocked(hasSpareDescriptors).mockReturnValue(true);
  expect(runWithin(10, spinFor(60_000))).toBe(false);
  vi.mocked(hasSpareDescriptors).mockReturnValue(false);
  expect(runWithin(10, spinFor(500))).toBe(true);
});
