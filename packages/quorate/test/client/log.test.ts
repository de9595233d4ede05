/** A store with a logger reports everything through it. */
import { expect, test, vi } from "vitest";
import { logOf, PROCESS_LOG } from "../../src/client/basics/log.js";
import { collectWarnings, recordingLogger } from "./warnings.js";

test("warnings go to the logger, once per store", () => {
  const warnings = collectWarnings();
  for (const logger of [recordingLogger(), recordingLogger()]) {
    const log = logOf(logger);
    for (let repetition = 0; repetition < 2; repetition += 1) log.warnOnce("late");
    expect(logger.lines).toMatchObject([{ level: "warn", message: "late" }]);
  }
  expect(warnings).toEqual([]);
});

test("a logger with log instead of info gets only messages, and the stack and causes of an error", () => {
  const given = { log: vi.fn<() => void>(), warn: vi.fn<() => void>(), error: vi.fn<() => void>() };
  const warnings = vi.spyOn(process, "emitWarning");
  const log = logOf(given);
  log.logger?.debug({}, "has no method");
  log.logger?.info({ member: "a" }, "elected");
  log.warn("late", { job: "report" });
  log.logger?.error({ member: "a" }, "stopped");
  log.failure("printing failed", new Error("no paper", { cause: new Error("tray 2 is empty") }), { job: "report" });
  expect(given.log.mock.calls).toEqual([["elected"]]);
  expect(given.warn.mock.calls).toEqual([["late"]]);
  expect(given.error.mock.calls).toEqual([
    ["stopped"],
    ["printing failed: no paper: tray 2 is empty", expect.stringMatching(/^Error: no paper\n +at .*tray 2 is empty/s)],
  ]);
  expect(warnings).not.toHaveBeenCalled();
  warnings.mockRestore();
});

test("without a logger, a failure becomes a process warning that keeps its cause", () => {
  const emitted = vi.spyOn(process, "emitWarning").mockImplementationOnce(() => undefined);
  const error = new Error("no paper", { cause: new Error("tray 2 is empty") });
  PROCESS_LOG.failure("printing failed", error, {});
  expect(emitted.mock.lastCall?.[0]).toMatchObject({
    name: "QuorateWarning",
    message: "printing failed: no paper: tray 2 is empty",
    cause: error,
    detail: expect.stringContaining("tray 2 is empty"),
  });
  emitted.mockRestore();
});
