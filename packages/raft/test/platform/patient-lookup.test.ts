/** The discovery lookup before an in-place recovery is retried, because a failed lookup would hide a working cluster. */
import { afterEach, expect, test, vi } from "vitest";
import { createLookup, retryingLookup } from "../../src/platform/discovery/discover.js";

afterEach(() => void vi.useRealTimers());

test.each([
  [2, ["10.0.0.1:7000"], 0],
  [3, [], 1],
])("after %i failures, the lookup returns %j and reports %i errors", async (failures, expected, reports) => {
  vi.useFakeTimers();
  let calls = 0;
  const discover = async () => (calls++ < failures ? Promise.reject(new Error("no DNS")) : ["10.0.0.1:7000"]);
  const [report, done] = [vi.fn<() => void>(), vi.fn<(addresses: readonly string[]) => void>()];
  retryingLookup(createLookup(discover), report)((_error, addresses) => done(addresses ?? []));
  await vi.advanceTimersByTimeAsync(10_000);
  expect([done.mock.calls, report.mock.calls.length, vi.getTimerCount()]).toEqual([[[expected]], reports, 0]);
});
