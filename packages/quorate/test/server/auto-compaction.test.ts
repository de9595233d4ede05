/** When history is compacted without being asked: closely behind the retention, or as etcd does it. */
import { describe, expect, test } from "vitest";
import { type AutoCompaction, checkAutoCompaction, scheduleOf } from "../../src/api/space/auto-compaction.js";
import { compactionSettings } from "../../src/cli/serve/compaction-options.js";

const MINUTE = 60_000;

/** One revision a minute, from 1 on; tells at which minute what was compacted. */
function play(settings: AutoCompaction, minutes: number): readonly string[] {
  const schedule = scheduleOf(settings);
  const made: string[] = [];
  for (let minute = 0; minute <= minutes; minute += 1) {
    const revision = schedule.due(minute * MINUTE, minute + 1);
    if (revision === null) continue;
    made.push(`${minute}: ${revision}`);
    schedule.done(minute * MINUTE, revision);
  }
  return made;
}

describe("automatic compaction", () => {
  test.each([10_000, 5 * MINUTE, 60 * MINUTE, 100_000 * MINUTE])(
    "retains %i ms of history, and at most a tenth more",
    (periodMs) => {
      const schedule = scheduleOf({ mode: "periodic", periodMs });
      let compacted = 0;
      // The revision is the time. The checks are irregular, and up to a hundredth of the period apart.
      for (let nowMs = 0, check = 0; nowMs < 5 * periodMs; check += 1, nowMs += (periodMs / 400) * (1 + (check % 4))) {
        expect(nowMs - compacted).toBeLessThanOrEqual(1.1 * periodMs);
        const revision = schedule.due(nowMs, nowMs);
        if (revision === null) continue;
        expect(nowMs - revision).toBeGreaterThanOrEqual(periodMs);
        schedule.done(nowMs, revision);
        compacted = revision;
      }
    },
  );

  test("does not count the time before its first check, and keeps everything if the period is zero", () => {
    const schedule = scheduleOf({ mode: "periodic", periodMs: 1000, schedule: "etcd" });
    expect([900, 1000, 1899, 1900].map((nowMs) => schedule.due(nowMs, nowMs))).toEqual([null, null, null, 900]);
    expect(play({ mode: "periodic", periodMs: 0 }, 100)).toEqual([]);
  });

  test("on etcd's schedule, retains one period of history, and waits that long before the first compaction", () => {
    const periodic = (minutes: number): AutoCompaction => ({ mode: "periodic", periodMs: minutes * MINUTE, schedule: "etcd" });
    expect(play(periodic(60), 240)).toEqual(["60: 1", "120: 61", "180: 121", "240: 181"]);
    expect(play(periodic(10), 40)).toEqual(["10: 1", "20: 11", "30: 21", "40: 31"]);
    expect(play(periodic(180), 300)).toEqual(["180: 1", "240: 61", "300: 121"]);
  });

  test("retains a number of revisions, and checks every five minutes", () => {
    expect(play({ mode: "revision", revisions: 10 }, 20)).toEqual(["10: 1", "15: 6", "20: 11"]);
  });

  test("drops surplus revisions at startup", () => {
    expect(scheduleOf({ mode: "revision", revisions: 10 }).due(0, 25)).toBe(15);
  });

  test("is configured with etcd's option values", () => {
    const compaction = (mode: string | undefined, retention: string | undefined): unknown =>
      compactionSettings({
        ...(mode !== undefined && { autoCompactionMode: mode }),
        ...(retention !== undefined && { autoCompactionRetention: retention }),
      }).autoCompaction;
    const periodic = (minutes: number): AutoCompaction => ({ mode: "periodic", periodMs: minutes * MINUTE });
    expect(compaction(undefined, undefined)).toBeUndefined();
    expect(compaction(undefined, "0")).toBeNull();
    expect(compaction("periodic", "2")).toEqual(periodic(120));
    expect(compaction("periodic", "1h30m")).toEqual(periodic(90));
    expect(compaction("periodic", "0.5h")).toEqual(periodic(30));
    expect(compaction("revision", "1000")).toEqual({ mode: "revision", revisions: 1000 });
    expect(compaction("revision", "0")).toBeNull();
    for (const [mode, retention] of [
      ["revision", undefined],
      ["revision", "1h"],
      ["periodic", "soon"],
      ["periodic", "1h soon"],
      ["periodic", "5ms"],
      ["weekly", "1"],
    ] as const)
      expect(() => compaction(mode, retention)).toThrow(/--auto-compaction-(mode|retention)/);
  });
});

test("settings that would never compact anything are refused", () => {
  for (const valid of [null, { mode: "periodic", periodMs: 0 }, { mode: "revision", revisions: 5 }] as const)
    expect(() => checkAutoCompaction("autoCompaction", valid)).not.toThrow();
  for (const invalid of [{ periodMs: 300_000 }, { mode: "periodic", periodMs: "5m" }, { mode: "periodic" }, "5m", false]) {
    expect(() => checkAutoCompaction("autoCompaction", invalid)).toThrow(/^autoCompaction/);
  }
});

test("history counts as expired only once it is known to be outside the retention", () => {
  expect(scheduleOf({ mode: "revision", revisions: 100 }).expired(250)).toBe(150);
  const periodic = scheduleOf({ mode: "periodic", periodMs: 1000 });
  const expiredAt = Array.from({ length: 13 }, (_, step) => {
    periodic.due(100 * step, 50 + step);
    return periodic.expired(50 + step);
  });
  expect(expiredAt.slice(9)).toEqual([0, 50, 51, 52]);
});
