/** Frequent warnings are rate-limited, and the suppressed ones are still accounted for. */
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import type { EventLine } from "../../src/platform/log/event-lines.js";
import { RepeatedWarnings } from "../../src/platform/log/repeated-warnings.js";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const late = (ms: number): EventLine => ({ level: "warning", text: `was held up for ${ms} ms`, weight: ms });

it("the first warning of a kind is logged at once, and the most severe repeat after a delay", () => {
  const reported: string[] = [];
  const warnings = new RepeatedWarnings(({ text }) => reported.push(text));
  for (const ms of [200, 300, 4000, 250]) warnings.say(late(ms));
  warnings.say({ level: "warning", text: "another kind" });
  warnings.say({ level: "info", text: "news" });
  warnings.say({ level: "info", text: "news" });
  expect(reported.splice(0)).toEqual(["was held up for 200 ms", "another kind", "news", "news"]);
  vi.advanceTimersByTime(60_000);
  expect(reported.splice(0)).toEqual(["was held up for 4000 ms (3 similar warnings since the last report)"]);
  vi.advanceTimersByTime(120_000);
  warnings.say(late(210));
  warnings.say(late(220));
  expect(reported.splice(0)).toEqual(["was held up for 210 ms"]);
  warnings.close();
  expect(reported).toEqual(["was held up for 220 ms"]);
  expect(vi.getTimerCount()).toBe(0);
});

it("at the limit of 10,000 kinds, the oldest kind is reported early and forgotten", () => {
  const reported: string[] = [];
  const warnings = new RepeatedWarnings(({ text }) => reported.push(text));
  const sayKind = (index: number): void => warnings.say({ level: "warning", text: String.fromCodePoint(0x4e00 + index) });
  for (const ms of [200, 300]) warnings.say(late(ms));
  for (let index = 1; index < 10_000; index++) sayKind(index);
  expect(reported.splice(0)).toHaveLength(10_000);
  sayKind(0);
  expect(reported).toEqual(["was held up for 300 ms", "\u4e00"]);
  expect(vi.getTimerCount()).toBe(10_000);
});
