/** A store with a logger reports everything through it. */
import { inspect } from "node:util";
import { json } from "quorate";
import { openMemoryStore } from "quorate/testing";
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

test("a message is one escaped line on every route, and no line of a stack can pose as one", () => {
  const forged = "a\nerror: forged\u001b[2K";
  const escaped = "a\\u000aerror: forged\\u001b[2K";
  const emitted = vi.spyOn(process, "emitWarning").mockImplementation(() => undefined);
  const structured = recordingLogger();
  const plain = { log() {}, warn: vi.fn<() => void>(), error: vi.fn<() => void>() };
  for (const log of [logOf(structured), logOf(plain), PROCESS_LOG]) {
    log.warn(forged);
    log.failure("failed", new Error(forged), {});
  }
  const trace = expect.stringContaining("Error: a\n  error: forged\\u001b[2K\n ");
  expect(structured.lines).toMatchObject([{ message: escaped }, { message: `failed: ${escaped}` }]);
  expect([...plain.warn.mock.calls, ...plain.error.mock.calls]).toEqual([[escaped], [`failed: ${escaped}`, trace]]);
  expect(emitted.mock.calls.map(([warning]) => warning)).toMatchObject([
    escaped,
    { message: `failed: ${escaped}`, detail: trace },
  ]);
  emitted.mockRestore();
});

test("a stored value reaches no message, log or job history, but stays in the error's cause", async () => {
  const logger = recordingLogger();
  await using store = await openMemoryStore({ logger });
  await store.put("config/password", "hunter2");
  const config = store.as(json());
  const error = await config.get("config/password").catch((thrown: unknown) => thrown);
  expect(error).toMatchObject({ code: "badValue", cause: { message: expect.stringContaining("hunter2") } });
  const counted = await store.increment("config/password").catch(String);
  using _mirror = await config.mirror("config/");
  await store.schedule("report", "@yearly", () => {
    throw new AggregateError([new Error("cannot load", { cause: error })], "no report");
  });
  const run = await store.runJob("report", { wait: true });
  expect(run.error).toContain('no report: cannot load: the value of "config/password"');
  expect(logger.lines.filter(({ message }) => message.includes('"config/password"'))).toMatchObject([
    { level: "warn" },
    { level: "error", fields: { err: { stack: expect.stringContaining("log.test.ts") } } },
  ]);
  expect(inspect([String(error), counted, run, logger.lines], { depth: null })).not.toContain("hunter2");
});
