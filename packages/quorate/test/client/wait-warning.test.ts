/** A call that waits without a timeout logs one warning with the reason. */
import { afterEach, expect, test, vi } from "vitest";
import { PROCESS_LOG } from "../../src/client/basics/log.js";
import { WaitWarning } from "../../src/client/calls/wait-warning.js";

afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

test("a warning is logged after ten seconds without a usable server, and again only after a success", () => {
  vi.useFakeTimers({ toFake: ["performance"] });
  const warn = vi.spyOn(process, "emitWarning").mockReturnValue();
  const waitWarning = new WaitWarning(PROCESS_LOG.warn);
  const fail = (): void => waitWarning.failed("etcdserver: no leader");
  for (let second = 0; second < 10; second += 1) {
    fail();
    vi.advanceTimersByTime(1000);
  }
  expect(warn).not.toHaveBeenCalled();
  fail();
  fail();
  expect(warn.mock.calls).toEqual([[expect.stringContaining("still retrying: etcdserver: no leader"), "QuorateWarning"]]);
  waitWarning.served();
  fail();
  vi.advanceTimersByTime(10_000);
  fail();
  expect(warn).toHaveBeenCalledTimes(2);
});
