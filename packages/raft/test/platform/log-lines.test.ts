/** Whatever text a message quotes, it is written as one line of bounded length. */
import { expect, test, vi } from "vitest";
import { EventLog } from "../../src/platform/log/event-log.js";
import { warnThrough, writerOf } from "../../src/platform/log/logger.js";
import type { NodeStatus } from "../../src/runtime/index.js";
import { logLine } from "../../src/runtime/printable.js";

const FORGED = "acme\r\n\u001b[2K\u009b\u2028\u202eerror";
const ESCAPED = "acme\\u000d\\u000a\\u001b[2K\\u009b\\u2028\\u202eerror";

test.each(['group "Zoë/日本語/שלום" failed', "C:\\data\\new", "👩‍👩‍👧 100%", "x".repeat(8000)])(
  "ordinary text is unchanged: %#",
  (text) => {
    expect(logLine(text)).toBe(text);
  },
);

test.each(["x", "\n", "😀"])("a long message of %j keeps its start and its remedy", (filler) => {
  const line = logLine(`it failed: ${filler.repeat(100_000)}: try again`);
  expect(line).toMatch(/^it failed: [^\n\p{Surrogate}]+…[^\n\p{Surrogate}]+: try again$/u);
  expect(line.length).toBeLessThanOrEqual(8000);
  expect(logLine(line)).toBe(line);
});

test("a logger gets an escaped message, and the exact name of the group as a field", () => {
  const logger = { child() {}, info() {}, warn: vi.fn<() => void>(), error() {} };
  const status = { id: "a", role: "leader", currentTerm: 1, warnings: [] } as unknown as NodeStatus;
  const log = new EventLog(writerOf(logger) ?? expect.unreachable(), status);
  log.log({ type: "warning", message: FORGED }, FORGED);
  log.close();
  expect(logger.warn.mock.calls).toEqual([
    [{ member: "a", group: FORGED, event: { type: "warning", message: ESCAPED } }, `member a, group ${ESCAPED}: ${ESCAPED}`],
  ]);
});

test("a process warning is escaped too", () => {
  using emitted = vi.spyOn(process, "emitWarning").mockImplementation(() => undefined);
  warnThrough(undefined, FORGED);
  expect(emitted.mock.calls).toEqual([[ESCAPED, "QuorateWarning"]]);
});
