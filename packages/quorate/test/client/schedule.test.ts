/** The policies of `schedule`, on a fake clock. Each job stands for one process. */
import { readFileSync } from "node:fs";
import { hostname } from "node:os";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { now } from "../../src/client/basics/clock.js";
import { logOf } from "../../src/client/basics/log.js";
import { createLockContext, type LockContext } from "../../src/client/coordination/context.js";
import { Claims } from "../../src/client/jobs/claims.js";
import { latestTick, parseTicks } from "../../src/client/jobs/cron.js";
import type { JobRun } from "../../src/client/jobs/job.js";
import { readJobs } from "../../src/client/jobs/records.js";
import { JobReports } from "../../src/client/jobs/reports.js";
import { runJob } from "../../src/client/jobs/request.js";
import { startRun } from "../../src/client/jobs/run.js";
import { type ScheduledJob, type ScheduleOptions, schedule } from "../../src/client/jobs/schedule.js";
import { decide, initialState } from "../../src/client/jobs/scheduler.js";
import { listRuns } from "../../src/client/jobs/status.js";
import { CallCode, CallError, RefusedCall } from "../../src/client/transport/channel.js";
import { ScriptedCluster, settle, TTL_MS, track } from "./scripted-cluster.js";
import { recordingLogger } from "./warnings.js";

const START = Date.parse("2030-01-01T00:00:00Z");
const EVERY_SECOND = "* * * * * *";
const HOUR = 3600;
const DAY = 24 * HOUR;
const RECORD_KEY = "_quorate/jobs/job";

let cluster: ScriptedCluster;
/** The ticks that have run, in seconds since START. */
let runs: number[];
let logger: ReturnType<typeof recordingLogger>;
beforeEach(() => {
  vi.useFakeTimers({ now: START + 100 });
  logger = recordingLogger();
  cluster = new ScriptedCluster(logOf(logger));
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
const records = async () => (await readJobs(cluster.calls, "", {})).map(({ record }) => record);
const state = async (): Promise<string | undefined> => (await records())[0]?.state;
/** Expires the lease of the latest run, as after the death of its process. */
const expireRun = async (): Promise<void> => cluster.revoke(BigInt(`0x${(await records())[0]?.lease}`));
const messages = (): string[] => logger.lines.map(({ message }) => message);
const setClock = (second: number): unknown => vi.setSystemTime(START + second * 1000);

function recorded(work?: Work): Work {
  return (run) => {
    runs.push((run.tick.getTime() - START) / 1000);
    return work?.(run);
  };
}

function start(work?: Work, options: ScheduleOptions = {}, cron = EVERY_SECOND): Promise<ScheduledJob> {
  return schedule({ ...cluster.context, jobLoops: new Map() }, { name: "job", cron, work: recorded(work) }, options);
}

/** Runs a process that catches up, for a moment at each of these times. */
async function runProcess(cron: string, seconds: readonly number[], options: ScheduleOptions = {}): Promise<void> {
  let job: ScheduledJob | undefined;
  for (const second of seconds) {
    setClock(second);
    job ??= await start(undefined, { catchUp: true, ...options }, cron);
    await settle();
  }
  await job?.stop();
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
async function attempt(second: number, work?: Work, context: LockContext = cluster.context): Promise<boolean> {
  const ticks = await parseTicks(EVERY_SECOND, "UTC");
  const { signal } = new AbortController();
  const reports = new JobReports(cluster.calls.log, "job");
  const options = { catchUp: false, ttlMs: 10_000, retries: 0, retryDelayMs: 0, maxRetryDelayMs: 0, runTimeoutMs: undefined };
  const job = { ...options, name: "job", ticks, work: recorded(work), signal, reports };
  const claims = new Claims(context, job);
  const tick = START + second * 1000;
  const due = { ...initialState(job, 0), next: null, pending: { tick, waitsFor: "nothing" } } as const;
  for (;;) {
    const keys = await claims.read();
    const { action, reports: published } = decide(
      job,
      due,
      { ...keys, readAt: Date.now(), retiredAt: null },
      now(context.calls.clock),
    );
    for (const report of published) reports.publish(report);
    if (action.type !== "claim") return false;
    const claimed = await claims.claim(keys, action.run, false);
    if (claimed === null) continue;
    await startRun(context, job, claimed).recorded;
    return true;
  }
}

test("three processes run each tick once, with increasing tokens", async () => {
  const tokens: number[] = [];
  for (let process = 0; process < 3; process += 1) await start(({ token }) => tokens.push(token));
  await settle(5000);
  expect(runs).toEqual([1, 2, 3, 4, 5]);
  expect(tokens).toEqual([...new Set(tokens)].sort((a, b) => a - b));
  expect(await records()).toMatchObject([
    {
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

  test("a job resumes when its clock is corrected before its first tick", async () => {
    await runProcess("* * * * *", [8 * HOUR + 5, 58]);
    expect(runs).toEqual([60]);
  });

  test("a job that ran while its clock was ahead resumes, and later skips the ticks that have run", async () => {
    const ahead = 8 * HOUR;
    await runProcess("* * * * *", [58, ahead, ahead + 58, 58, 118, ahead - 62, ahead - 2, ahead + 58, ahead + 118]);
    expect(runs).toEqual([60, ahead, ahead + 60, 120, ahead - 120, ahead - 60, ahead + 120]);
    expect(messages()).toContainEqual(expect.stringContaining("skips ticks from 2030-01-01T08:00:00.000Z on"));
  });

  test("no tick runs twice, however the clock jumps", async () => {
    for (let jump = 0; jump < 300; jump += 1) {
      const second = ((jump * jump * 31 + jump * 7) % 101) * 45;
      setClock(second);
      await attempt(second);
    }
    expect(runs).toEqual([...new Set(runs)]);
    expect(runs).not.toEqual(runs.toSorted((a, b) => a - b));
    expect((await records())[0]?.claimed?.length).toBeLessThanOrEqual(8);
  });

  test("a tick that another machine ran far in the future pauses the job, with a warning that has the remedy", async () => {
    await attempt(HOUR);
    const [record] = await records();
    cluster.store.put({ key: RECORD_KEY, value: JSON.stringify({ ...record, runner: "another-machine 7" }) });
    expect([await attempt(1), messages()]).toEqual([false, [expect.stringContaining(`delete the key "${RECORD_KEY}"`)]]);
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

  test("a run that lost its lease is aborted, and does not overwrite the record of the next run", async () => {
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

  test("a run is aborted if its key was deleted while its claim was being retried", async () => {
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
    await runProcess("* * * * *", [59], { catchUp });
    setClock(330);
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
    await Promise.all([1, 2].map(() => start(undefined, {}, "0 * * * * *")));
    await settle();
    afterNextWrite(() => {
      cluster.beforeRequest = fail;
      fail();
    });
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

describe("claims of retries and requests", () => {
  const DAILY = "0 3 * * *";
  const reset = (): never => {
    throw new CallError(CallCode.UNAVAILABLE, "connection reset");
  };
  const attempts = async (): Promise<string[]> =>
    (await listRuns(cluster.calls, "job", {})).map(({ attempt, state }) => `${attempt} ${state}`).reverse();

  /** Calls the action when the claim of this attempt has been executed, before its response. */
  function afterClaim(attempt: number, action: () => unknown): void {
    cluster.beforeResponse = async (method) => {
      const [record] = method === "Txn" ? await records() : [];
      if (record?.state !== "running" || record.attempt !== attempt) return;
      cluster.beforeResponse = () => undefined;
      await action();
    };
  }

  test.each([1, 2])(
    "attempt %d of a requested run runs once if an outage began before its claim was confirmed",
    async (attempt) => {
      await start((run) => (run.attempt === 1 ? reset() : undefined), { retries: 1, retryDelayMs: 1000 }, DAILY);
      await settle();
      afterClaim(attempt, () => {
        cluster.beforeRequest = reset;
        reset();
      });
      await track(runJob(cluster.context, "job", {}));
      await settle(30_000);
      cluster.beforeRequest = () => undefined;
      await settle(10_000);
      expect([runs.length, await attempts()]).toEqual([2, ["1 failed", "2 succeeded"]]);
    },
  );

  test("a success is not retried because of an outage that its lease has outlasted", async () => {
    const work: Work = ({ attempt }) => {
      if (attempt === 1) cluster.beforeRequest = reset;
    };
    await start(work, { retries: 1, ttlMs: 60_000 }, "1 0 0 * * *");
    await settle(20_000);
    cluster.beforeRequest = () => undefined;
    await settle(120_000);
    expect(await attempts()).toEqual(["1 succeeded"]);
  });

  test("a request that was withdrawn during the claim does not run", async () => {
    await start(undefined, {}, DAILY);
    await settle();
    let grants = 0;
    // The first lease is the sender's, and the second is for the run.
    cluster.beforeResponse = (method) => (method === "LeaseGrant" && ++grants === 2 ? sleep(2000) : undefined);
    const result = await track(runJob(cluster.context, "job", { timeoutMs: 1000 }));
    expect([result, runs]).toMatchObject([{ error: { code: "timeout", outcome: "not-executed" } }, []]);
  });

  test("a process that has missed the records of later attempts does not retry early, nor after a success", async () => {
    const work: Work = ({ attempt }) => (attempt < 3 ? reset() : undefined);
    const options = { retries: 5, retryDelayMs: 10_000 };
    await Promise.all([1, 2].map(() => start(work, options, "1 0 0 * * *")));
    await settle();
    cluster.dropsWatchResponses = true;
    await settle(15_000);
    expect(await attempts()).toEqual(["1 failed", "2 failed"]);
    await settle(300_000);
    expect(await attempts()).toEqual(["1 failed", "2 failed", "3 succeeded"]);
  });
});

describe("catching up", () => {
  const [AT_THREE, AT_FIVE] = ["0 3 * * *", "0 5 * * *"];

  test("runs a job's first tick", async () => {
    await runProcess(AT_THREE, [0]);
    await runProcess(AT_THREE, [4 * HOUR]);
    expect(runs).toEqual([3 * HOUR]);
  });

  test.each<[string, string, ScheduleOptions]>([
    ["pattern", AT_FIVE, {}],
    ["time zone", AT_THREE, { timeZone: "Atlantic/South_Georgia" }],
  ])("runs no extra tick after the %s was edited, nor after a restart at the old time", async (_, cron, options) => {
    await runProcess(AT_THREE, [3 * HOUR - 1]);
    await runProcess(cron, [14 * HOUR], options);
    await runProcess(cron, [DAY + 4 * HOUR], options);
    expect(runs).toEqual([3 * HOUR]);
    await runProcess(cron, [DAY + 6 * HOUR], options);
    expect(runs).toEqual([3 * HOUR, DAY + 5 * HOUR]);
  });

  test("runs a tick of the old pattern that was missed before the edit", async () => {
    await runProcess(AT_THREE, [0]);
    await runProcess(AT_FIVE, [4 * HOUR]);
    expect(runs).toEqual([3 * HOUR]);
  });

  test("follows a pattern that a process without catchUp has introduced", async () => {
    await runProcess(AT_THREE, [0]);
    await runProcess(AT_FIVE, [5 * HOUR - 1], { catchUp: false });
    await runProcess(AT_FIVE, [DAY + 4 * HOUR]);
    expect(runs).toEqual([5 * HOUR]);
  });

  test("recovers from a schedule that was registered while the clock was ahead", async () => {
    await runProcess(AT_THREE, [400 * DAY]);
    await runProcess(AT_THREE, [0]);
    await runProcess(AT_THREE, [4 * HOUR]);
    expect(runs).toEqual([3 * HOUR]);
  });

  test("leaves out a tick that was skipped because of an overlap", async () => {
    const job = await start(() => sleep(70_000), { catchUp: true }, "* * * * *");
    await settle(135_000);
    await job.stop();
    await runProcess("* * * * *", [140]);
    expect(runs).toEqual([60]);
  });

  test.each([
    ["dies", [60, 120], expireRun],
    ["finishes", [60], () => undefined],
  ])("a tick that is blocked by a run that then %s", async (_, expected, end) => {
    const first = await start(() => sleep(90_000), {}, "* * * * *");
    await settle(130_000);
    void first.stop();
    await start(undefined, { catchUp: true }, "* * * * *");
    await settle();
    expect(runs).toEqual([60]);
    await end();
    await settle(30_000);
    expect(runs).toEqual(expected);
  });
});

describe("the records of release 0.3.0", () => {
  /** Written by that release, for runs at 03:00 UTC on the day of START. */
  const RECORDS = JSON.parse(readFileSync(new URL("../released/job-records.json", import.meta.url), "utf8")) as Record<
    string,
    string
  >;

  test.each(Object.entries(RECORDS))("a %s run is not repeated, and the next tick is caught up", async (stored, value) => {
    // To the machine that wrote it, the record looks as if the clock had been set back.
    cluster.store.put({ key: RECORD_KEY, value: value.replace("app-1", hostname()) });
    expect(await state()).toBe(stored === "running" ? "interrupted" : stored);
    expect([await attempt(3 * HOUR), await attempt(HOUR)]).toEqual([false, false]);
    await runProcess("0 5 * * *", [DAY + 4 * HOUR]);
    expect(runs).toEqual([DAY + 3 * HOUR]);
  });

  test("new records keep every field that it reads", async () => {
    await attempt(1);
    const fields = Object.keys(JSON.parse(RECORDS["succeeded"] ?? "") as object);
    expect(Object.keys((await records())[0] ?? {})).toEqual(expect.arrayContaining(fields));
  });
});

describe("a name that is scheduled twice on one store", () => {
  const again = (version: number, cron = EVERY_SECOND, replacesByName = false): Promise<ScheduledJob> =>
    schedule({ ...cluster.context, replacesByName }, { name: "job", cron, work: () => runs.push(version) }, {});

  test.each([EVERY_SECOND, "*/2 * * * * *"])("is refused with the pattern %s, and the first job goes on", async (cron) => {
    const results = await Promise.allSettled([again(1), again(2, cron)]);
    const reason = { code: "invalidArgument", message: expect.stringContaining("already scheduled") };
    expect(results).toMatchObject([{ status: "fulfilled" }, { reason }]);
    await settle(2000);
    expect(runs).toEqual([1, 1]);
  });

  test("replaces the job for good if the store is reused", async () => {
    const [, , third] = [await again(1), await again(2, EVERY_SECOND, true), await again(3, EVERY_SECOND, true)];
    await settle(2000);
    void third.stop();
    await settle(2000);
    expect([runs, messages()]).toEqual([[3, 3], []]);
  });

  test("does not drop a tick that is due when the job is replaced", async () => {
    await again(1, "0 * * * *");
    await settle();
    setClock(HOUR + 0.1);
    await again(2, "0 * * * *", true);
    await settle();
    expect(runs).toEqual([1]);
  });

  test("is accepted if the first job was stopped", async () => {
    void (await again(1)).stop();
    await again(2);
    await settle(1000);
    expect([runs, messages()]).toEqual([[2], []]);
  });
});

describe("reports", () => {
  test.each([
    [new Error("no paper", { cause: "tray 2" }), "no paper: tray 2"],
    [Object.create(null) as Error, "[Object: null prototype] {}"],
  ])("an error is recorded and logged, and the job continues", async (err, text) => {
    await start(() => Promise.reject(err));
    await settle(2000);
    expect([runs, await records()]).toMatchObject([[1, 2], [{ state: "failed", error: text }]]);
    const tick = "2030-01-01T00:00:01.000Z";
    const message = `the run of job "job" for ${tick} failed: ${text}`;
    expect(logger.lines[0]).toEqual({ level: "error", fields: { job: "job", tick, attempt: 1, err }, message });
  });

  test("every process reports a hung run at the first blocked tick, and then once a minute", async () => {
    await Promise.all([start(forever), start(forever)]);
    await settle(90_000);
    const ticks = messages().map((message) => /cannot run its tick \S+T(\S+)\.000Z, because the run/.exec(message)?.[1]);
    expect(ticks).toEqual(["00:00:02", "00:00:02", "00:01:02", "00:01:02"]);
  });

  test("a run that dies is reported long before the next tick, and by a process that starts later", async () => {
    void attempt(1, forever);
    await settle(100);
    await start(undefined, {}, "1 0 0 * * *");
    await settle(30_000);
    expect(messages()).toEqual([]);
    cluster.revoke(1n);
    await settle(30_000);
    const dead = expect.stringContaining("for 2030-01-01T00:00:01.000Z never recorded its end");
    expect(messages()).toEqual([dead]);
    await start(undefined, {}, "1 0 0 * * *");
    await settle();
    expect(messages()).toEqual([dead, dead]);
  });

  test("a run that finishes in another process is not reported", async () => {
    await Promise.all([1, 2].map(() => start(() => sleep(10_000), {}, "1 0 0 * * *")));
    await settle(30_000);
    expect([runs, messages()]).toEqual([[1], []]);
  });

  test("a run that was notified of its lost lease is reported, and not recorded as successful", async () => {
    await start(({ lost }) => sleep(lost.aborted ? 0 : 5000), {}, "1 0 0 * * *");
    await settle();
    await expireRun();
    await settle(6000);
    expect([await state(), messages()]).toEqual(["interrupted", [expect.stringContaining("was interrupted: the lock was lost")]]);
  });

  test("a run that finishes after the loss of its lease is recorded as successful", async () => {
    await start(() => sleep(5000), {}, "1 0 0 * * *");
    await settle();
    await expireRun();
    await settle(6000);
    expect([await state(), messages()]).toEqual(["succeeded", []]);
  });
});

test("stop does not wait for an outage that keeps a result from being recorded, and the result is recorded afterward", async () => {
  const refuse = (): never => {
    throw new CallError(CallCode.UNAVAILABLE, "connection refused", false);
  };
  const job = await start(() => Object.assign(cluster, { beforeRequest: refuse }), {}, "1 0 0 * * *");
  await settle();
  const stopped = await track(job.stop());
  await settle(60_000);
  expect(stopped).toHaveProperty("value");
  cluster.beforeRequest = () => undefined;
  await settle();
  expect(await state()).toBe("succeeded");
});

test("a run whose result the cluster refuses is not repeated", async () => {
  const refuseOnce = (): never => {
    cluster.beforeRequest = () => undefined;
    throw new RefusedCall(CallCode.PERMISSION_DENIED, "denied");
  };
  await start(() => runs.length === 1 && Object.assign(cluster, { beforeRequest: refuseOnce }), {}, "1 0 0 * * *");
  await settle(60_000);
  expect(messages()).toContainEqual(expect.stringContaining("that cannot be stored"));
  expect(runs).toEqual([1]);
});

test("idle jobs share one lease and send no requests, and stopping one leaves the others registered", async () => {
  const jobs: ScheduledJob[] = [];
  for (const name of ["a", "b", "c"]) jobs.push(await schedule(cluster.context, { name, cron: "0 3 * * *", work: forever }, {}));
  await settle();
  cluster.requests.length = 0;
  await settle(60_000);
  expect([cluster.leases, cluster.requests]).toEqual([[1n], []]);
  await track(jobs[1]?.stop() ?? forever());
  const announced = (await readJobs(cluster.calls, "", {})).map(({ processes }) => processes.length);
  expect([cluster.leases, announced]).toEqual([[1n], [1, 0, 1]]);
});

test("stop does not wait for an outage to end", async () => {
  const job = await start(undefined, {}, "0 3 * * *");
  await settle();
  cluster.beforeRequest = () => {
    throw new CallError(CallCode.UNAVAILABLE, "connection refused", false);
  };
  expect(await track(job.stop())).toHaveProperty("value");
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
])("%s with %j is rejected", async (cron, options, message) => {
  await expect(start(undefined, options, cron)).rejects.toMatchObject({
    code: "invalidArgument",
    message: expect.stringContaining(message),
  });
});
