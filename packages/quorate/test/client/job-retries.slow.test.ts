/** Retries, timeouts, manual runs, the history and removal, on the in-memory store. Each client stands for one process. */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import type { JobRun, ScheduleOptions } from "quorate";
import { type MemoryClient, type MemoryStore, openMemoryStore } from "quorate/testing";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { recordingLogger } from "./warnings.js";

const START = Date.parse("2030-01-01T00:00:00Z");
const HOUR = 3600;
const DAY = 24 * HOUR;
const HOURLY = "0 * * * *";
const KEY = "_quorate/jobs/job";

let store: MemoryStore;
let logger: ReturnType<typeof recordingLogger>;
/** The calls of the function as "tick#attempt@time", in seconds since START. */
let calls: string[];
/** The process of the latest call. */
let runner: MemoryClient & { stop(): Promise<void> };
beforeEach(async () => {
  vi.useFakeTimers({ now: START });
  logger = recordingLogger();
  store = await openMemoryStore({ logger, drainTimeoutMs: 0 });
  calls = [];
});
afterEach(async () => {
  await store.close();
  vi.useRealTimers();
});

type Work = (run: JobRun) => unknown;
const at = (second: number): Date => new Date(START + second * 1000);
const secondOf = (date: Date): number => Math.floor((date.getTime() - START) / 1000);
const until = (second: number): Promise<void> => store.advance(at(second + 0.5));
const sleep = (seconds: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, seconds * 1000));
const forever = (): Promise<void> => new Promise(() => undefined);
const stopped: Work = ({ signal }) => once(signal, "abort").then(() => signal.throwIfAborted());
const returnsEarly: Work = ({ signal }) => once(AbortSignal.any([signal]), "abort");
const fail = (): never => {
  throw new Error("no paper");
};
/** Does this in the first call, and succeeds in all others. */
const first = (work: Work): Work => {
  return (run) => (calls.length === 1 ? work(run) : undefined);
};
const messages = (): string[] => logger.lines.map(({ message }) => message);
const history = async (): Promise<string[]> =>
  (await store.jobRuns("job")).map(({ tick, attempt, state }) => `${secondOf(tick)}#${attempt} ${state}`).reverse();

async function start(work: Work = () => undefined, options: ScheduleOptions = {}, cron = HOURLY, name = "job") {
  const process = Object.assign(store.connect(), { stop: (): Promise<void> => job.stop() });
  const record: Work = (run) => {
    calls.push(`${secondOf(run.tick)}#${run.attempt}@${secondOf(store.now())}`);
    runner = process;
    return work(run);
  };
  const job = await process.schedule(name, cron, record, options);
  await store.advance(0);
  return process;
}

async function startThree(work: Work, options: ScheduleOptions, cron = HOURLY): Promise<void> {
  for (let process = 0; process < 3; process += 1) await start(work, options, cron);
}

/** Lets time pass while a call waits. */
async function within<Result>(seconds: number, call: Promise<Result>): Promise<Result> {
  call.catch(() => undefined);
  await store.advance(seconds * 1000);
  return await call;
}

describe("retries", () => {
  test("back off up to the longest delay, and end after the last attempt", async () => {
    await startThree(fail, { retries: 4, retryDelayMs: 10_000, maxRetryDelayMs: 30_000 });
    await until(2 * HOUR);
    expect(calls).toEqual(["3600#1@3600", "3600#2@3610", "3600#3@3630", "3600#4@3660", "3600#5@3690", "7200#1@7200"]);
    const run = 'the run of job "job" for 2030-01-01T01:00:00.000Z failed';
    expect([messages()[0], messages()[4]]).toEqual([
      `${run} and will be retried: no paper`,
      `attempt 5 of ${run} and will not be retried: no paper`,
    ]);
  });

  test("end with the first success, and the status says when the next one is due", async () => {
    await startThree(first(fail), { retries: 3 });
    await until(HOUR);
    expect(await store.jobs()).toMatchObject([{ lastRun: { state: "failed", error: "no paper" }, retryAt: at(HOUR + 10) }]);
    await until(2 * HOUR - 1);
    expect(await history()).toEqual(["3600#1 failed", "3600#2 succeeded"]);
    expect(await store.jobs()).toMatchObject([{ retryAt: null, lastSuccessAt: at(HOUR + 10), nextTick: at(2 * HOUR) }]);
  });

  test("another process takes over after a crash, but not before the lease has expired", async () => {
    const tokens: number[] = [];
    await startThree((run) => (tokens.push(run.token) === 1 ? forever() : undefined), { retries: 1, retryDelayMs: 0 });
    await until(HOUR);
    runner.kill();
    await until(HOUR + 8);
    expect(await history()).toEqual(["3600#1 running"]);
    await until(HOUR + 15);
    expect(await history()).toEqual(["3600#1 interrupted", "3600#2 succeeded"]);
    expect(tokens[1]).toBeGreaterThan(tokens[0] ?? Number.NaN);
  });

  test("a crash during the last attempt ends the run, and is counted once", async () => {
    await startThree(({ attempt }) => (attempt === 1 ? fail() : forever()), { retries: 1 });
    await until(HOUR + 10);
    runner.kill();
    await until(2 * HOUR - 1);
    const counted = 'quorate_job_runs_total{job_name="job",result="interrupted"} 1\n';
    // The run could still record another result, and a counter must not decrease.
    expect(await store.jobMetrics()).not.toContain(counted);
    expect(messages()).toContainEqual(expect.stringContaining("never recorded its end and will not be retried"));
    await until(2 * HOUR);
    expect(await history()).toEqual(["3600#1 failed", "3600#2 interrupted", "7200#1 failed"]);
    expect(await store.jobMetrics()).toContain(counted);
  });

  test.each([
    ["an attempt", stopped, "interrupted"],
    ["the backoff", fail, "failed"],
  ])("survive a shutdown during %s, even if the next process has no retries", async (_, work, state) => {
    const process = await start(work, { retries: 5 });
    await until(HOUR + 1);
    await process.stop();
    await until(HOUR + 600);
    await start(fail);
    await until(2 * HOUR - 1);
    expect([calls, await history()]).toEqual([
      ["3600#1@3600", "3600#2@4200"],
      [`3600#1 ${state}`, "3600#2 failed"],
    ]);
  });

  test.each<[string, Work, string]>([
    ["stops", stopped, "interrupted"],
    ["loses its database", ({ signal }) => once(signal, "abort").then(fail), "failed"],
    ["returns early through a derived signal", returnsEarly, "interrupted"],
  ])("a shutdown during the last attempt uses up no retry if the function %s", async (_, work, state) => {
    await startThree((run) => (run.attempt === 2 ? work(run) : fail()), { retries: 1 });
    await until(HOUR + 11);
    await runner.close();
    await until(2 * HOUR - 1);
    expect(await history()).toEqual(["3600#1 failed", `3600#2 ${state}`, "3600#3 failed"]);
    expect(messages().filter((each) => each.includes("will not be retried"))).toEqual([expect.stringContaining("attempt 3")]);
  });

  test.each([
    [0, 1],
    [1, 12],
  ])("with retries: %d, a run that always causes a shutdown ends with attempt %d", async (retries, attempts) => {
    const work: Work = () => {
      void runner.stop();
      fail();
    };
    for (let process = 0; process < 13; process += 1) await start(work, { retries, retryDelayMs: 0 });
    await until(HOUR + 60);
    expect(calls).toHaveLength(attempts);
  });

  test("the latest tick that comes during the backoff runs after the retry", async () => {
    await startThree(first(fail), { retries: 1, retryDelayMs: 150_000 }, "* * * * *");
    await until(240);
    expect(calls).toEqual(["60#1@60", "60#2@210", "180#1@210", "240#1@240"]);
    expect(messages()).toContainEqual(expect.stringContaining("cannot run its tick 2030-01-01T00:02:00.000Z, until the retries"));
  });

  test("a tick does not displace the retry of a dead run", async () => {
    await startThree(first(forever), { retries: 1, retryDelayMs: 90_000 }, "* * * * *");
    await until(60);
    runner.kill();
    await until(180);
    expect(calls).toEqual(["60#1@60", "60#2@150", "120#1@150", "180#1@180"]);
  });

  test("a tick that comes during an attempt is skipped", async () => {
    await startThree((run) => (run.attempt === 2 ? sleep(70) : first(fail)(run)), { retries: 1 }, "* * * * *");
    await until(180);
    expect(calls).toEqual(["60#1@60", "60#2@70", "180#1@180"]);
  });

  test("a missed tick is caught up after the retries, even across a restart between them", async () => {
    const work: Work = () => (calls.length < 3 ? fail() : undefined);
    for (const second of [HOUR, 2 * HOUR + 60, 2 * HOUR + 120]) {
      if (second > HOUR) await until(second - 1);
      const process = await start(work, { retries: 2, catchUp: true });
      await until(second);
      await process.stop();
    }
    expect(await history()).toEqual(["3600#1 failed", "3600#2 failed", "3600#3 succeeded", "7200#1 succeeded"]);
  });

  test("a clock that was far ahead does not postpone the retry", async () => {
    const process = await start(fail, { retries: 1 });
    await until(HOUR);
    await process.stop();
    const record = JSON.parse((await store.get(KEY)) ?? "") as object;
    await store.put(KEY, JSON.stringify({ ...record, finishedAt: at(DAY), retryAt: at(DAY + 10) }));
    await start();
    await until(HOUR + 11);
    expect(calls).toEqual(["3600#1@3600", "3600#2@3610"]);
  });

  test("a run for the pattern's last date is retried", async () => {
    await start(first(fail), { retries: 1 }, "0 0 1 1 1 * 2030");
    await until(DAY);
    expect([await history(), (await store.jobs())[0]?.dueAt]).toEqual([["3600#1 failed", "3600#2 succeeded"], null]);
  });

  test.each<ScheduleOptions>([{ retries: -1 }, { retries: "three" as never }, { retryDelayMs: 0.5 }, { runTimeoutMs: 0 }])(
    "%j is refused",
    (options) => expect(start(fail, options)).rejects.toThrow(`${Object.keys(options)[0]} is`),
  );
});

describe("a timeout", () => {
  const OPTIONS = { runTimeoutMs: 5000, retries: 1, retryDelayMs: 0 };

  test.each([
    ["throws", stopped],
    ["returns early through a derived signal", returnsEarly],
  ])("aborts the signal, and the run is retried if the function %s", async (_, work) => {
    await startThree(first(work), OPTIONS);
    await until(HOUR + 60);
    expect(calls).toEqual(["3600#1@3600", "3600#2@3605"]);
    expect((await store.jobRuns("job"))[1]).toMatchObject({ state: "timedOut", error: "it took longer than 5000 ms" });
  });

  test("starts no other attempt while the function ignores it", async () => {
    await startThree(
      first(({ check }) => sleep(100).then(check)),
      OPTIONS,
    );
    await until(HOUR + 99);
    expect([calls.length, messages()]).toEqual([1, [expect.stringContaining("has exceeded its timeout of 5000 ms")]]);
    await until(HOUR + 200);
    expect(await history()).toEqual(["3600#1 timedOut", "3600#2 succeeded"]);
  });

  test.each<[string, Work]>([
    ["never read its signal", () => sleep(100)],
    ["reports that it has finished", ({ signal, markFinished }) => once(signal, "abort").then(markFinished)],
  ])("does not repeat the work of a function that %s", async (_, work) => {
    await start(work, OPTIONS);
    await until(HOUR + 300);
    expect(await history()).toEqual(["3600#1 succeeded"]);
  });
});

describe("runJob", () => {
  test("runs the job once, and neither skips nor repeats a tick", async () => {
    const manual: boolean[] = [];
    await startThree(({ isManual }) => manual.push(isManual), { catchUp: true });
    await until(10);
    expect(await store.runJob("job", { wait: true })).toMatchObject({ tick: at(10.5), isManual: true, state: "succeeded" });
    await until(HOUR);
    await store.runJob("job", { tick: at(2 * HOUR), wait: true });
    await store.runJob("job", { tick: at(HOUR), wait: true });
    await start(({ isManual }) => manual.push(isManual), { catchUp: true });
    await until(2 * HOUR);
    expect(calls).toEqual(["10#1@10", "3600#1@3600", "7200#1@3600", "3600#1@3600", "7200#1@7200"]);
    expect(manual).toEqual([true, false, true, true, false]);
  });

  test("resolves when the run has started, and refuses to overlap it", async () => {
    await startThree(() => sleep(60), {});
    const results = await Promise.allSettled([store.runJob("job"), store.connect().runJob("job")]);
    expect(results).toMatchObject([{ value: { state: "running" } }, { reason: { code: "refused" } }]);
    await expect(store.runJob("job")).rejects.toThrow('job "job" is already running in');
    await until(600);
    expect(calls).toEqual(["0#1@0"]);
  });

  test("waits for the retries, even if the run's process dies", async () => {
    await startThree(({ attempt }) => (attempt === 1 ? forever() : fail()), { retries: 2 });
    const run = store.runJob("job", { wait: true });
    await until(1);
    runner.kill();
    expect(await within(60, run)).toMatchObject({ tick: at(0), attempt: 3, state: "failed", error: "no paper" });
  });

  test("keeps waiting if another request starts the retry", async () => {
    await start((run) => (run.attempt === 1 ? fail() : sleep(5)), { retries: 1, retryDelayMs: 600_000 });
    const run = store.runJob("job", { wait: true });
    await until(1);
    await store.connect().runJob("job");
    expect(await within(10, run)).toMatchObject({ attempt: 2, state: "succeeded" });
  });

  test("starts a pending retry at once, and refuses another tick", async () => {
    await startThree(first(fail), { retries: 1, retryDelayMs: 600_000 });
    await until(HOUR + 1);
    await expect(store.runJob("job", { tick: at(5) })).rejects.toThrow("waiting to retry its run for 2030-01-01T01:00:00.000Z");
    expect(await store.runJob("job", { wait: true })).toMatchObject({ tick: at(HOUR), attempt: 2, isManual: false });
    await until(2 * HOUR - 1);
    expect(calls).toEqual(["3600#1@3600", "3600#2@3601"]);
  });

  test.each<[string, (process: Awaited<ReturnType<typeof start>>) => unknown, string, string]>([
    ["has stopped", (process) => process.stop(), "refused", 'no process has scheduled job "job"'],
    ["has died", (process) => process.kill(), "timeout", 'no process started job "job" in time'],
  ])("rejects if the only process %s, and the job does not run later", async (_, end, code, message) => {
    await end(await start());
    const error = { code, outcome: "not-executed", message: expect.stringContaining(message) };
    await expect(within(11, store.runJob("job"))).rejects.toMatchObject(error);
    await start();
    await until(600);
    expect(calls).toEqual([]);
  });

  test("rejects an unknown job and invalid arguments", async () => {
    await expect(within(2, store.runJob("typo"))).rejects.toThrow('there is no job "typo"');
    for (const options of [{ tick: new Date(Number.NaN) }, { tick: "today" as never }, { wait: "yes" as never }])
      await expect(store.runJob("job", options)).rejects.toMatchObject({ code: "invalidArgument" });
    await expect(store.runJob("")).rejects.toMatchObject({ code: "invalidArgument" });
    expect(await store.list("_quorate/")).toEqual([]);
  });
});

describe("the history", () => {
  test("is bounded, and successes do not displace a failure", async () => {
    await start(
      first(() => Promise.reject(new Error("x".repeat(1_000_000)))),
      {},
      "* * * * * *",
    );
    await until(200);
    const successes = Array.from({ length: 50 }, (_, index) => `${151 + index}#1 succeeded`);
    expect(await history()).toEqual(["1#1 failed", ...successes]);
    expect((await store.jobRuns("job")).at(-1)?.error).toHaveLength(1000);
    expect((await store.list("_quorate/")).length).toBe(54);
  });

  test("needs no extra write", async () => {
    await startThree(() => undefined, { retries: 3 }, "* * * * * *");
    await until(1);
    const before = await store.revision();
    await until(11);
    // The claim, the end, and the release of the run's key.
    expect((await store.revision()) - before).toBe(30);
  });

  test("is separate for jobs whose names share a prefix, and ignores foreign values", async () => {
    for (const name of ["job", "job/1f", "job/@acme", "job-2"]) await start(undefined, {}, HOURLY, name);
    await store.put("_quorate/jobs/junk", "null");
    await store.put(`${KEY}/@history-other-1`, "{");
    await store.put(`${KEY}/@totals`, '{"counts":null}');
    await until(HOUR);
    expect((await store.jobs()).map(({ name }) => name)).toEqual(["job", "job-2", "job/1f", "job/@acme"]);
    expect((await store.jobs({ prefix: "job/" })).length).toBe(2);
    expect([await history(), messages()]).toEqual([["3600#1 succeeded"], []]);
  });

  const RELEASED = readFileSync(new URL("../released/job-records.json", import.meta.url), "utf8");

  test.each(Object.entries(JSON.parse(RELEASED) as Record<string, string>))(
    "keeps a %s run of release 0.3.0, and does not retry it",
    async (stored, value) => {
      const run = `10800#1 ${stored === "running" ? "interrupted" : stored}`;
      await until(3 * HOUR + 60);
      await store.put(KEY, value);
      expect([await history(), await store.jobs()]).toMatchObject([[run], [{ name: "job", processes: [] }]]);
      await start(undefined, { retries: 3 }, "0 3 * * *");
      await until(DAY + 3 * HOUR);
      expect(await history()).toEqual([run, "97200#1 succeeded"]);
    },
  );
});

describe("removeJob", () => {
  test("refuses a job that is scheduled or running", async () => {
    const process = await start(() => sleep(60));
    await expect(store.removeJob("job")).rejects.toThrow('job "job" is still scheduled in');
    await until(HOUR);
    void process.stop();
    await until(HOUR + 1);
    await expect(store.removeJob("job")).rejects.toThrow('job "job" is running in');
    await until(HOUR + 61);
    expect([await store.removeJob("job"), await store.removeJob("job")]).toEqual([true, false]);
  });

  test("deletes all keys of the job and no others, once its dead process has expired", async () => {
    const other = await start(undefined, {}, HOURLY, "job/@other");
    const process = await start(fail, { retries: 1, catchUp: true });
    await until(HOUR);
    process.kill();
    await other.stop();
    await until(3 * HOUR);
    const others = await store.list({ prefix: `${KEY}/@other` });
    expect(await store.removeJob("job")).toBe(true);
    expect([others.length, await store.list("_quorate/")]).toEqual([3, others]);
  });

  test("does not let the last tick run again in a process whose clock is behind", async () => {
    const process = await start(fail, { retries: 1 });
    await until(HOUR);
    await process.stop();
    await store.removeJob("job");
    expect([await store.jobs(), await history(), await store.jobMetrics()]).toEqual([[], [], ""]);
    vi.setSystemTime(at(HOUR - 5));
    const late = await start();
    await until(HOUR + 60);
    await late.stop();
    await store.removeJob("job");
    await until(3 * HOUR);
    expect([calls, await store.list("_quorate/")]).toEqual([["3600#1@3600"], []]);
  });
});

describe("metrics", () => {
  const dueOf = async (): Promise<number> =>
    Number(/^quorate_job_due_timestamp_seconds\S+ (\d+)$/m.exec(await store.jobMetrics())?.[1]) - START / 1000;

  test("count results and durations, and escape the name", async () => {
    await start(({ attempt }) => sleep(attempt).then(attempt === 1 ? fail : undefined), { retries: 1 }, HOURLY, 'a"\\\nb');
    await until(HOUR + 60);
    const samples = (await store.jobMetrics()).replaceAll('job_name="a\\"\\\\\\nb"', "name").match(/^[^#].*/gm);
    expect(samples).toEqual([
      'quorate_job_runs_total{name,result="succeeded"} 1',
      'quorate_job_runs_total{name,result="failed"} 1',
      'quorate_job_runs_total{name,result="timedOut"} 0',
      'quorate_job_runs_total{name,result="interrupted"} 0',
      "quorate_job_run_duration_seconds_sum{name} 3",
      "quorate_job_run_duration_seconds_count{name} 2",
      "quorate_job_last_duration_seconds{name} 2",
      `quorate_job_last_success_timestamp_seconds{name} ${START / 1000 + HOUR + 13}`,
      `quorate_job_due_timestamp_seconds{name} ${START / 1000 + 2 * HOUR}`,
      "quorate_job_running{name} 0",
      "quorate_job_paused{name} 0",
      "quorate_job_processes{name} 1",
    ]);
    expect((await store.jobMetrics()).match(/^# TYPE \S+ (?!gauge).*/gm)).toEqual([
      "# TYPE quorate_job_runs_total counter",
      "# TYPE quorate_job_run_duration_seconds summary",
    ]);
  });

  test("the due time stays in the past while a job never runs or fails, until a manual run succeeds", async () => {
    await (await start()).stop();
    await until(2 * HOUR + 1);
    expect(await dueOf()).toBe(HOUR);
    await start(first(fail));
    await until(3 * HOUR + 1);
    expect(await dueOf()).toBe(HOUR);
    await store.runJob("job", { wait: true });
    expect(await dueOf()).toBe(4 * HOUR);
  });

  test("editing the pattern does not make a job late", async () => {
    const process = await start(undefined, {}, "0 3 * * *");
    await until(14 * HOUR);
    await process.stop();
    await start(undefined, {}, "0 5 * * *");
    expect(await dueOf()).toBe(DAY + 5 * HOUR);
  });
});
