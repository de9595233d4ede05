/**
 * Golden scripts of the job scheduler. Each file in scheduler/ has commands and, after `----`, every decision that followed.
 * golden-jobs.ts lists the commands. `--update` records the current decisions: review them before you keep them.
 */
import { replayScript, scriptsIn } from "@quorate/test-support";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { parseTicks } from "../../src/client/jobs/cron.js";
import { decide, initialState } from "../../src/client/jobs/scheduler.js";
import { GoldenJobs } from "./golden-jobs.js";

const anyTicks = await parseTicks("* * * * *", "UTC");

for (const { title, path, text } of scriptsIn(new URL("./scheduler/", import.meta.url)))
  test(title, async () => {
    const jobs = new GoldenJobs(anyTicks);
    await expect(replayScript(text, (line) => jobs.run(line))).toMatchFileSnapshot(path);
  });

test("the scheduler's invariants hold around changes of daylight saving time", async () => {
  const changes = [
    ["Europe/Berlin", "2030-03-31T01:00Z"],
    ["Europe/Berlin", "2030-10-27T01:00Z"],
    ["Australia/Lord_Howe", "2030-04-06T15:00Z"],
    ["America/Santiago", "2030-09-08T04:00Z"],
    ["America/Nuuk", "2030-03-31T01:00Z"],
  ] as const;
  const crons = ["30 2 * * *", "*/20 * * * *", "15,45 0-3,23 * * *", "0 0 * * *", "30 * * * *"];
  const steps = fc.array(fc.integer({ min: 0, max: 2 * 3_600_000 }), { minLength: 4, maxLength: 4 });
  const holds = fc.property(fc.constantFrom(...changes), fc.constantFrom(...crons), steps, ([timeZone, change], cron, delays) => {
    const ticks = anyTicks.withPattern({ cron, timeZone }) ?? expect.unreachable();
    const job = { ticks, catchUp: false, ttlMs: 10_000, retries: 0, retryDelayMs: 0, maxRetryDelayMs: 0 };
    let wallMs = Date.parse(change) - 3 * 3_600_000;
    let state = initialState(job, wallMs);
    for (const ms of delays) {
      wallMs += ms;
      const seen = { readAt: 0, last: null, request: null, schedule: null, pause: null, retiredAt: null };
      state = { ...decide(job, state, seen, { wallMs, monotonicMs: 0 }).state, pending: null };
      expect(state.next).toBeGreaterThan(wallMs);
    }
  });
  await fc.assert(holds, { seed: 1, numRuns: 300 });
});
