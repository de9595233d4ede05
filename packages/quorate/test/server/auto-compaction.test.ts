/** When history is compacted without being asked: as etcd does it. */
import { describe, expect, test } from "vitest";
import { type AutoCompaction, scheduleOf } from "../../src/api/space/auto-compaction.js";
import { compactionSettings } from "../../src/cli/compaction-options.js";

const MINUTE = 60_000;

/** One revision a minute, from 1 on; tells at which minute what was compacted. */
function play(settings: AutoCompaction, minutes: number): readonly string[] {
  const schedule = scheduleOf(settings, 0);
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
  test("retains one period of history, and waits that long before the first compaction", () => {
    expect(play({ mode: "periodic", periodMs: 60 * MINUTE }, 240)).toEqual(["60: 1", "120: 61", "180: 121", "240: 181"]);
    expect(play({ mode: "periodic", periodMs: 10 * MINUTE }, 40)).toEqual(["10: 1", "20: 11", "30: 21", "40: 31"]);
    expect(play({ mode: "periodic", periodMs: 180 * MINUTE }, 300)).toEqual(["180: 1", "240: 61", "300: 121"]);
  });

  test("retains a number of revisions, and checks every five minutes", () => {
    expect(play({ mode: "revision", revisions: 10 }, 20)).toEqual(["10: 1", "15: 6", "20: 11"]);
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

test("history counts as expired only once it is known to be outside the retention", () => {
  expect(scheduleOf({ mode: "revision", revisions: 100 }, 0).expired(250)).toBe(150);
  const periodic = scheduleOf({ mode: "periodic", periodMs: 1000 }, 0);
  const expiredAt = Array.from({ length: 13 }, (_, step) => {
    periodic.due(100 * step, 50 + step);
    return periodic.expired(50 + step);
  });
  expect(expiredAt.slice(9)).toEqual([0, 50, 51, 52]);
});
