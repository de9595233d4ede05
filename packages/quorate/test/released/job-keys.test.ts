/**
 * This build continues from the keys of release 0.4.0, as it left them on 2030-01-02 at 03:30. `report` had succeeded on the first
 * day, and had just failed with a retry pending. `digest` catches up, and had run once. `once("migrate")` had completed.
 */
import { readFileSync } from "node:fs";
import type { JobRun } from "quorate";
import { type MemoryStore, openMemoryStore } from "quorate/testing";
import { expect, test } from "vitest";

const KEYS = JSON.parse(readFileSync(new URL("job-keys-0.4.0.json", import.meta.url), "utf8")) as Record<string, string>;
const HOUR = 3_600_000;

async function open(now: string): Promise<MemoryStore> {
  const store = await openMemoryStore({ now });
  for (const [key, value] of Object.entries(KEYS)) await store.put(key, value);
  return store;
}

function label({ tick, attempt }: Pick<JobRun, "tick" | "attempt">): string {
  return `${tick.toISOString().slice(0, 13)} #${attempt}`;
}

test("a pending retry runs when it is due, and the history continues", async () => {
  await using store = await open("2030-01-02T03:30:00Z");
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
  await using store = await open("2030-01-02T05:00:00Z");
  await store.schedule("digest", "0 4 * * *", () => undefined, { catchUp: true });
  await store.advance(HOUR);
  expect((await store.jobRuns("digest")).map(label)).toEqual(["2030-01-02T04 #1", "2030-01-01T04 #1"]);
});

test("a completed once does not run again", async () => {
  await using store = await open("2030-01-02T03:30:00Z");
  expect(await store.once("migrate", () => undefined)).toBe(false);
});
