/** The policies of `schedule`, on a fake clock. Each job stands for one process. */
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { CallCode, CallError } from "../../src/client/channel.js";
import { createLockContext } from "../../src/client/recipes/context.js";
import { latestTick, parseTicks } from "../../src/client/recipes/cron.js";
import { listJobs } from "../../src/client/recipes/inspect.js";
import { type JobRun, runTick } from "../../src/client/recipes/job-run.js";
import { type ScheduledJob, type ScheduleOptions, schedule } from "../../src/client/recipes/schedule.js";
import { ScriptedCluster, settle, TTL_MS, track } from "./scripted-cluster.js";
import { collectWarnings } from "./warnings.js";

const START = Date.parse("2030-01-01T00:00:00Z");
const EVERY_SECOND = "* * * * * *";

let cluster: ScriptedCluster;
/** The ticks that have run, in seconds since START. */
let runs: number[];
beforeEach(() => {
  vi.useFakeTimers({ now: START + 100 });
  cluster = new ScriptedCluster();
  runs = [];
});
afterEach(() => {
  cluster.calls.beginToClose();
  cluster.context.leases.lose();
  vi.useRealTimers();
});

type Work = (run: JobRun) => unknown;
const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
const forever = (): Promise<void> => new Promise(() => undefined);
const state = async (): Promise<string | undefined> => (await listJobs(cluster.calls))[0]?.state;

function recorded(work?: Work): Work {
  return (run) => {
    runs.push((run.tick.getTime() - START) / 1000);
    return work?.(run);
  };
}

function start(work?: Work, options: ScheduleOptions = {}, cron = EVERY_SECOND): Promise<ScheduledJob> {
  return schedule(cluster.context, { name: "job", cron, work: recorded(work) }, options, () => undefined);
}

/** Runs the action between the execution of the next write and its response. */
function afterNextWrite(action: () => unknown): void {
  cluster.beforeResponse = (method) => {
    if (method !== "Txn") return undefined;
    cluster.beforeResponse = () => undefined;
    return action();
  };
}

/** Tries one tick, as a process does whose clock shows that time. */
async function attempt(second: number, work?: Work, context = cluster.context): Promise<boolean> {
  const ticks = await parseTicks(EVERY_SECOND, "UTC");
  const { signal } = new AbortController();
  const job = { name: "job", ticks, ttlMs: undefined, work: recorded(work), signal, unstarted: [] };
  return runTick(context, job, () => START + second * 1000);
}

test("three processes run each tick once, with increasing tokens", async () => {
  const tokens: number[] = [];
  for (let process = 0; process < 3; process += 1) await start(({ token }) => tokens.push(token));
  await settle(5000);
  expect(runs).toEqual([1, 2, 3, 4, 5]);
  expect(tokens).toEqual([...new Set(tokens)].sort((a, b) => a - b));
  expect(await listJobs(cluster.calls)).toMatchObject([
    {
      name: "job",
      cron: EVERY_SECOND,
      state: "succeeded",
      tick: "2030-01-01T00:00:05.000Z",
      nextTick: "2030-01-01T00:00:06.000Z",
    },
  ]);
});

describe("clocks", () => {
  test("a slow clock repeats no tick", async () => {
    for (const second of [5, 3, 4, 5, 6, 6]) await attempt(second);
    expect(runs).toEqual([5, 6]);
  });

  test("a clock that is set back repeats no tick", async () => {
    await start();
    await settle(3000);
    vi.setSystemTime(START + 100);
    await settle(5000);
    expect(runs).toEqual([1, 2, 3, 4, 5]);
  });

  test("a tick far in the future causes a warning with the remedy", async () => {
    const warnings = collectWarnings();
    await attempt(3600);
    await attempt(1);
    expect(warnings).toEqual([expect.stringContaining('delete the key "_quorate/jobs/job"')]);
  });
});

describe("overlaps", () => {
  test("ticks during a run are skipped in every process", async () => {
    await Promise.all([1, 2].map(() => start(() => sleep(2500))));
    await settle(7500);
    expect(runs).toEqual([1, 4, 7]);
  });

  test("a run whose process died is not repeated, and blocks others until its lease ends", async () => {
    await track(attempt(1, forever));
    expect([await attempt(2), await state()]).toEqual([false, "running"]);
    cluster.revoke(1n);
    expect([await state(), await attempt(1), await attempt(3)]).toEqual(["interrupted", false, true]);
  });

  test("a run that lost its lease is told, and leaves the record of the next run alone", async () => {
    let first: AbortSignal | undefined;
    await track(
      attempt(1, ({ signal }) => {
        first = signal;
        return sleep(5000);
      }),
    );
    cluster.revoke(1n);
    await attempt(2, undefined, createLockContext(cluster.calls));
    await settle(5000);
    expect([first?.aborted, await attempt(2), await state()]).toEqual([true, false, "succeeded"]);
  });

  test("a process that was paused after its claim starts the run only under a new claim", async () => {
    afterNextWrite(() => vi.setSystemTime(Date.now() + TTL_MS));
    const aborted: boolean[] = [];
    await attempt(1, ({ signal }) => aborted.push(signal.aborted));
    expect([aborted, await state()]).toEqual([[false], "succeeded"]);
  });

  test("a process that was paused after its claim does not run its tick after a later one", async () => {
    afterNextWrite(async () => {
      vi.setSystemTime(Date.now() + TTL_MS);
      cluster.revoke(1n);
      await attempt(2, undefined, createLockContext(cluster.calls));
    });
    expect([await attempt(1), runs]).toEqual([false, [2]]);
  });

  test("a run is told if its key was deleted while its claim was being repeated", async () => {
    afterNextWrite(() => {
      cluster.revoke(1n);
      throw new CallError(CallCode.UNAVAILABLE, "connection reset");
    });
    let first: AbortSignal | undefined;
    await track(
      attempt(1, ({ signal }) => {
        first = signal;
        return forever();
      }),
    );
    expect(first?.aborted).toBe(true);
  });
});

describe("missed ticks", () => {
  test("after an outage, only the latest runs", async () => {
    await start(undefined, {}, "*/10 * * * * *");
    cluster.beforeRequest = () => {
      throw new CallError(CallCode.UNAVAILABLE, "connection refused", false);
    };
    collectWarnings();
    await settle(35_000);
    cluster.beforeRequest = () => undefined;
    await settle(6000);
    expect(runs).toEqual([30, 40]);
  });

  test("after a suspension, only the latest runs", async () => {
    await start(undefined, {}, "0 * * * *");
    vi.setSystemTime(START + 5.5 * 3_600_000);
    await settle();
    expect(runs).toEqual([5 * 3600]);
  });

  test.each([
    [false, [60]],
    [true, [60, 300]],
  ])("a process that starts later, with catchUp: %s", async (catchUp, expected) => {
    await attempt(60);
    vi.setSystemTime(START + 330_000);
    await Promise.all([1, 2].map(() => start(undefined, { catchUp }, "* * * * *")));
    await settle();
    expect(runs).toEqual(expected);
  });

  test("a new job has nothing to catch up on", async () => {
    await start(undefined, { catchUp: true }, "* * * * *");
    await settle();
    expect(runs).toEqual([]);
  });

  test("a claim whose response was lost still runs", async () => {
    afterNextWrite(() => {
      throw new CallError(CallCode.UNAVAILABLE, "connection reset");
    });
    expect([await track(attempt(1)), runs]).toEqual([{ value: true }, [1]]);
  });

  test("a tick runs once if an outage began before its claim was confirmed", async () => {
    const fail = (): never => {
      throw new CallError(CallCode.UNAVAILABLE, "connection reset");
    };
    afterNextWrite(() => {
      cluster.beforeRequest = fail;
      fail();
    });
    collectWarnings();
    await Promise.all([1, 2].map(() => start(undefined, {}, "0 * * * * *")));
    await settle(80_000);
    cluster.beforeRequest = () => undefined;
    await settle();
    expect([runs, await state()]).toEqual([[60], "succeeded"]);
  });

  test("the latest tick is found among millions", async () => {
    const [seconds, yearly] = [await parseTicks(EVERY_SECOND, "UTC"), await parseTicks("0 0 1 1 *", "UTC")];
    const now = Date.parse("2034-06-01T12:00:07.999Z");
    expect([latestTick(seconds, START, now), latestTick(yearly, START, now)]).toEqual([
      now - 999,
      Date.parse("2034-01-01T00:00Z"),
    ]);
  });
});

test("an error is recorded and reported, and the job goes on", async () => {
  const warnings = collectWarnings();
  await start(() => Promise.reject(new Error("no paper")));
  await settle(2000);
  expect([runs, await listJobs(cluster.calls)]).toMatchObject([[1, 2], [{ state: "failed", error: "no paper" }]]);
  expect(warnings[0]).toContain('the run of job "job" for 2030-01-01T00:00:01.000Z failed: Error: no paper');
});

test("stop aborts a run and waits for it", async () => {
  const job = await start(
    ({ signal }) => new Promise((resolve) => signal.addEventListener("abort", () => setTimeout(resolve, 5000))),
  );
  await settle(1000);
  const stopped = await track(job.stop());
  expect([stopped, await state()]).toEqual([{}, "running"]);
  await settle(5000);
  expect(["value" in stopped, await state(), runs]).toEqual([true, "interrupted", [1]]);
});

test.each([
  ["a skipped time runs when the clocks change", "30 2 * * *", "2030-03-30T12:00Z", ["03-31T01:00", "04-01T00:30"]],
  ["a repeated time runs once", "30 2 * * *", "2030-10-26T12:00Z", ["10-27T00:30", "10-28T01:30"]],
  ["a skipped time in a list runs too", "30 2,14 * * *", "2030-03-30T20:00Z", ["03-31T01:00", "03-31T12:30"]],
  ["a repeated time in a list runs once", "30 2,14 * * *", "2030-10-26T20:00Z", ["10-27T00:30", "10-27T13:30"]],
  ["an hourly job runs in both repeated hours", "30 * * * *", "2030-10-27T00:00Z", ["10-27T00:30", "10-27T01:30"]],
])("daylight saving time: %s", async (_, cron, from, expected) => {
  const { after } = await parseTicks(cron, "Europe/Berlin");
  const first = after(Date.parse(from)) ?? 0;
  expect([first, after(first) ?? 0].map((tick) => new Date(tick).toISOString().slice(5, 16))).toEqual(expected);
});

test.each<[string, ScheduleOptions, string]>([
  ["61 * * * *", {}, "Invalid value for minute: 61"],
  ["03:00", {}, 'like "0 3 * * *"'],
  ["0 0 31 2 *", {}, "matches no future date"],
  ["0 3 * * *", { timeZone: "Berlin" }, "timeZone is 'Berlin'"],
  ["0 3 * * *", { ttlMs: 0 }, "ttlMs is 0"],
])("%s with %j is rejected", async (cron, options, message) => {
  await expect(start(undefined, options, cron)).rejects.toMatchObject({
    code: "invalidArgument",
    message: expect.stringContaining(message),
  });
});
