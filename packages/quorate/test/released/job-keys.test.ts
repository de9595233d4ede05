/** This build continues from the keys of jobs and `once` that earlier releases left behind. */
import { readFileSync } from "node:fs";
import type { JobRun } from "quorate";
import { type MemoryStore, openMemoryStore } from "quorate/testing";
import { describe, expect, test } from "vitest";

const HOUR = 3_600_000;

async function open(release: string, now: string): Promise<MemoryStore> {
  const keys = JSON.parse(readFileSync(new URL(`job-keys-${release}.json`, import.meta.url), "utf8")) as Record<string, string>;
  const store = await openMemoryStore({ now });
  for (const [key, value] of Object.entries(keys)) await store.put(key, value);
  return store;
}

function label({ tick, attempt }: Pick<JobRun, "tick" | "attempt">): string {
  return `${tick.toISOString().slice(0, 13)} #${attempt}`;
}

// On 2030-01-02 at 03:30, `report` had succeeded on the first day, and had just failed with a retry pending. `digest` catches up,
// and had run once. `once("migrate")` had completed.
describe("release 0.4.0", () => {
  test("a pending retry runs when it is due, and the history continues", async () => {
    await using store = await open("0.4.0", "2030-01-02T03:30:00Z");
    const [status] = await store.jobs({ prefix: "report" });
    expect([status?.lastSuccessAt, status?.retryAt].map((time) => time?.toISOString().slice(0, 16))).toEqual([
      "2030-01-01T03:00",
      "2030-01-02T04:00",
    ]);
    await store.schedule("report", "0 3 * * *", () => undefined, { retries: 2 });
    await store.advance(HOUR / 4);
    expect(await store.jobRuns("report")).toHaveLength(2);
    await store.advance(24 * HOUR);
    expect((await store.jobRuns("report")).map((run) => `${label(run)} ${run.state}`)).toEqual([
      "2030-01-03T03 #1 succeeded",
      "2030-01-02T03 #2 succeeded",
      "2030-01-02T03 #1 failed",
      "2030-01-01T03 #1 succeeded",
    ]);
    const totals = JSON.parse((await store.get("_quorate/jobs/report/@totals")) ?? "") as unknown;
    expect(totals).toMatchObject({ counts: { succeeded: 3, failed: 1 } });
  });

  test("a job catches up on the tick that it missed during the upgrade", async () => {
    await using store = await open("0.4.0", "2030-01-02T05:00:00Z");
    await store.schedule("digest", "0 4 * * *", () => undefined, { catchUp: true });
    await store.advance(HOUR);
    expect((await store.jobRuns("digest")).map(label)).toEqual(["2030-01-02T04 #1", "2030-01-01T04 #1"]);
  });

  test("a completed once does not run again", async () => {
    await using store = await open("0.4.0", "2030-01-02T03:30:00Z");
    expect(await store.once("migrate", () => undefined)).toBe(false);
  });
});

// Two daily jobs that catch up ran on 2030-01-01, and were paused at noon. One was resumed a day later.
describe("release 0.5.0", () => {
  test("a paused job stays paused until it is resumed, and then skips the ticks that it missed", async () => {
    await using store = await open("0.5.0", "2030-01-02T14:00:00Z");
    await store.schedule("paused", "0 3 * * *", () => undefined, { catchUp: true });
    await store.advance(24 * HOUR);
    expect((await store.jobRuns("paused")).map(label)).toEqual(["2030-01-01T03 #1"]);
    expect(await store.resumeJob("paused")).toBe(true);
    await store.advance(24 * HOUR);
    expect((await store.jobRuns("paused")).map(label)).toEqual(["2030-01-04T03 #1", "2030-01-01T03 #1"]);
  });

  test("a resumed job catches up only on a tick after the pause", async () => {
    for (const [now, caughtUp] of [
      ["2030-01-02T14:00:00Z", []],
      ["2030-01-03T05:00:00Z", ["2030-01-03T04 #1"]],
    ] as const) {
      await using store = await open("0.5.0", now);
      await store.schedule("resumed", "0 4 * * *", () => undefined, { catchUp: true });
      await store.advance(HOUR);
      expect((await store.jobRuns("resumed")).map(label)).toEqual([...caughtUp, "2030-01-01T04 #1"]);
    }
  });
});

// `once("migrate")` had completed, and the process that ran `once("import")` had died. Since 0.6.0, an attempt has a random ID.
describe.each(["0.5.0", "0.6.0"])("release %s", (release) => {
  test("a completed once does not run again, and an interrupted one runs and removes the old attempt", async () => {
    await using store = await open(release, "2030-01-02T14:00:00Z");
    expect(await store.once("migrate", () => undefined)).toBe(false);
    expect(await store.get("_quorate/once/import/@attempt")).toBeDefined();
    expect(await store.once("import", () => undefined)).toBe(true);
    expect(await store.get("_quorate/once/import/@attempt")).toBeUndefined();
  });
});
