/** On-call operations on a job: reading its errors and gaps, pausing it, backfilling it, and checking its alert. */

import { runInNewContext } from "node:vm";
import { type MemoryStore, openMemoryStore } from "quorate/testing";
import { expect, onTestFinished, test, vi } from "vitest";
import { describeError } from "../../src/client/basics/errors.js";
import { Claims } from "../../src/client/jobs/claims.js";

const NIGHTLY = "0 3 * * *";
const HOURLY = "0 * * * *";
const MONTHLY = "0 3 1 * *";
const logger = { debug() {}, info() {}, warn() {}, error() {} };

const day = (number: number, time = "03:00"): Date => new Date(`2030-01-${String(number).padStart(2, "0")}T${time}:00Z`);

async function open(): Promise<MemoryStore> {
  const store = await openMemoryStore({ now: day(1, "00:00"), drainTimeoutMs: 0, logger });
  onTestFinished(() => store.close());
  return store;
}

/** A job's function that records its ticks, and throws for those that `fails` accepts. */
function recorder() {
  const job = {
    ticks: [] as Date[],
    fails: (_tick: Date): boolean => false,
    work({ tick }: { readonly tick: Date }): void {
      job.ticks.push(tick);
      if (job.fails(tick)) throw new Error("billing is down");
    },
  };
  return job;
}

const dueAt = async (store: MemoryStore): Promise<Date | null | undefined> => (await store.jobs())[0]?.dueAt;

test("a pause skips ticks, holds back a retry, survives a restart, and allows manual runs", async () => {
  const store = await open();
  const job = recorder();
  const options = { retries: 1, catchUp: true };
  const first = await store.schedule("mail", NIGHTLY, job.work, options);
  job.fails = () => true;
  await store.advance(day(1));
  job.fails = () => false;
  expect([await store.pauseJob("mail"), await store.pauseJob("mail")]).toEqual([true, false]);
  await first.stop();
  await store.schedule("mail", NIGHTLY, job.work, options);
  await store.advance(day(3, "12:00"));
  expect([job.ticks, await store.jobs()]).toMatchObject([[day(1)], [{ pausedAt: expect.any(Date), dueAt: day(1) }]]);
  expect(await store.jobMetrics()).toContain('quorate_job_paused{job_name="mail"} 1');
  expect([await store.resumeJob("mail"), await store.resumeJob("mail")]).toEqual([true, false]);
  await store.advance(1000);
  expect(job.ticks).toEqual([day(1), day(1)]);
  await store.pauseJob("mail");
  expect(await store.runJob("mail", { tick: day(2), wait: true })).toMatchObject({ state: "succeeded" });
  await store.resumeJob("mail");
  await store.advance(day(4));
  expect(job.ticks).toEqual([day(1), day(1), day(2), day(4)]);
});

test("a pause is refused for an unknown job, and if one of its processes would ignore it", async () => {
  const store = await open();
  await expect(store.pauseJob("typo")).rejects.toThrow('there is no job "typo"');
  await store.schedule("mail", NIGHTLY, () => undefined);
  await store.put("_quorate/jobs/mail/@process-1", JSON.stringify({ runner: "old 1", cron: NIGHTLY, timeZone: "UTC" }));
  await expect(store.pauseJob("mail")).rejects.toThrow("old 1 runs a release that ignores pauses");
  expect(await store.jobs()).toMatchObject([{ pausedAt: null }]);
});

test("removing a job removes its pause", async () => {
  const store = await open();
  const job = await store.schedule("mail", NIGHTLY, () => undefined);
  await store.pauseJob("mail");
  await job.stop();
  await store.removeJob("mail");
  expect(await store.list("_quorate/jobs/")).toEqual([]);
});

test("the history shows the ticks that did not run", async () => {
  const store = await open();
  const first = await store.schedule("mail", NIGHTLY, () => undefined);
  await store.advance(day(2, "12:00"));
  expect(await store.jobs()).toMatchObject([{ skippedFrom: null }]);
  await first.stop();
  await store.advance(day(5, "12:00"));
  expect(await store.jobs()).toMatchObject([{ skippedFrom: day(3) }]);
  await store.schedule("mail", NIGHTLY, () => undefined);
  await store.advance(day(7));
  const gaps = (await store.jobRuns("mail")).map(({ tick, skippedFrom }) => [tick, skippedFrom]);
  expect(gaps).toEqual([7, 6, 2, 1].map((number) => [day(number), number === 6 ? day(3) : null]));
});

test("a backfill runs in order, stops at a failure, and the job is late until its latest tick has succeeded", async () => {
  const store = await open();
  const job = recorder();
  job.fails = () => true;
  await store.schedule("bill", NIGHTLY, job.work);
  await store.advance(day(4, "09:00"));
  job.fails = (tick) => tick >= day(3);
  const reported: Date[] = [];
  const runs = await store.backfillJob("bill", { from: day(1), onRun: ({ tick }) => reported.push(tick) });
  expect(runs.map(({ state }) => state)).toEqual(["succeeded", "succeeded", "failed"]);
  expect([reported, await dueAt(store)]).toEqual([[day(1), day(2), day(3)], day(3)]);
  job.fails = () => false;
  await store.backfillJob("bill", { from: day(3), to: day(3) });
  expect(await dueAt(store)).toEqual(day(4));
  await store.backfillJob("bill", { from: day(3, "03:01"), to: day(30) });
  await store.runJob("bill", { tick: day(1), wait: true });
  expect([job.ticks.slice(4), await dueAt(store)]).toEqual([[1, 2, 3, 3, 4, 1].map((number) => day(number)), day(5)]);
});

test("a backfill waits for a run in progress", async () => {
  const store = await open();
  const ticks: Date[] = [];
  await store.schedule("bill", NIGHTLY, async ({ tick, isManual }) => {
    ticks.push(tick);
    if (!isManual) await store.lock("gate", () => undefined);
  });
  const gate = await store.lock("gate");
  await store.advance(day(1, "03:01"));
  const backfill = store.backfillJob("bill", { from: day(1) });
  await store.advance(1000);
  expect(ticks).toEqual([day(1)]);
  await gate.release();
  await store.advance(1000);
  expect(await backfill).toMatchObject([{ tick: day(1), isManual: true, state: "succeeded" }]);
});

test.each([
  [{ from: new Date("2020-01-01") }, "has more than 1000 ticks"],
  [{ from: day(2) }, "has no past tick from 2030-01-02"],
  [{ from: "yesterday" }, 'from is "yesterday": it must be a valid Date'],
  [undefined, "from is undefined"],
])("a backfill of %j runs nothing", async (options, message) => {
  const store = await open();
  await store.schedule("bill", NIGHTLY, () => undefined);
  await expect(store.backfillJob("bill", options as never)).rejects.toThrow(message);
  expect(await store.jobRuns("bill")).toEqual([]);
});

const hang = (): Promise<never> => new Promise(() => undefined);
const succeed = (): void => undefined;
const fail = (): Promise<never> => Promise.reject(new Error("down"));

test.each([
  ["the new pattern's first run hangs", MONTHLY, succeed, HOURLY, hang, day(1, "13:00")],
  ["the new pattern's first run fails", MONTHLY, succeed, HOURLY, fail, day(1, "13:00")],
  ["the old pattern's tick has failed", NIGHTLY, fail, "0 3 15 * *", succeed, day(1)],
  ["the old pattern's next tick is gone", NIGHTLY, succeed, MONTHLY, succeed, new Date("2030-02-01T03:00:00Z")],
])("after an edit, the job is due as expected if %s", async (_, before, workBefore, after, workAfter, expected) => {
  const store = await open();
  const old = await store.schedule("sync", before, workBefore);
  await store.advance(day(1, "12:30"));
  await old.stop();
  await store.schedule("sync", after, workAfter);
  await store.advance(day(2, "04:00"));
  expect(await dueAt(store)).toEqual(expected);
});

test("a tick that an edit has added is due even if no process claims it", async () => {
  const store = await open();
  const old = await store.schedule("sync", MONTHLY, succeed);
  await store.advance(day(1, "12:30"));
  await old.stop();
  await store.pauseJob("sync");
  await store.schedule("sync", HOURLY, succeed);
  await store.advance(day(1, "18:30"));
  expect(await dueAt(store)).toEqual(day(1, "13:00"));
});

test("a tick that has waited for a retry, and then fails, is due", async () => {
  const store = await open();
  const work = ({ tick, attempt }: { readonly tick: Date; readonly attempt: number }) =>
    attempt === 1 || tick > day(1) ? fail() : undefined;
  await store.schedule("bill", NIGHTLY, work, { retries: 1, retryDelayMs: 25 * 3_600_000 });
  await store.advance(day(2, "05:00"));
  expect(await dueAt(store)).toEqual(day(2));
});

test("a job whose first run is a backfill is then on time", async () => {
  const store = await open();
  await (await store.schedule("bill", NIGHTLY, succeed)).stop();
  await store.advance(day(1, "10:00"));
  await store.schedule("bill", NIGHTLY, succeed);
  await store.backfillJob("bill", { from: day(1) });
  expect(await dueAt(store)).toEqual(day(2));
});

test.each([
  ["release 0.4.0 has recorded a later success", { lastSuccessAt: day(2, "04:00") }, day(3)],
  ["a time is impossible", { coveredUntil: "2030-13-01T00:00:00.000Z" }, day(2)],
])("the stored record of completed ticks is ignored if %s", async (_, change, expected) => {
  const store = await open();
  await store.schedule("bill", NIGHTLY, succeed);
  await store.advance(day(1, "10:00"));
  const key = "_quorate/jobs/bill/@totals";
  await store.put(key, JSON.stringify({ ...JSON.parse((await store.get(key)) ?? ""), ...change }));
  expect(await dueAt(store)).toEqual(expected);
});

test("a job whose pattern had no more ticks is due again after an edit", async () => {
  const store = await open();
  await store.schedule("sync", "0 0 3 1 1 * 2030", succeed);
  await store.advance(day(1, "12:30"));
  await store.pauseJob("sync");
  await store.schedule("sync", HOURLY, succeed);
  expect(await dueAt(store)).toEqual(day(1, "13:00"));
});

test("a job that swallows the loss of a lock two calls deep is interrupted", async () => {
  const store = await open();
  const inner = async (): Promise<void> => {
    await using lock = await store.lock("innermost");
    const lost = new Promise((resolve) => lock.signal.addEventListener("abort", resolve));
    await Promise.all([store.unlock("innermost", lock.token), lost]);
  };
  await store.schedule("bill", NIGHTLY, () => store.lock("outer", inner).catch(succeed));
  await store.advance(day(1, "03:01"));
  expect(await store.jobRuns("bill")).toMatchObject([{ state: "interrupted" }]);
});

test("the record of once expires only with keepMs", async () => {
  const store = await open();
  const both = (): Promise<boolean[]> => Promise.all([store.once("a", succeed, { keepMs: 60_000 }), store.once("b", succeed)]);
  await both();
  await store.advance(59_000);
  expect(await both()).toEqual([false, false]);
  await store.advance(2000);
  expect(await store.list("_quorate/once/")).toMatchObject([{ key: "_quorate/once/b" }]);
  expect(await both()).toEqual([true, false]);
});

const circular = new Error("a");
circular.cause = new Error("b", { cause: circular });
const unreadable = Object.defineProperty(new Error("a"), "cause", { get: fail.toString.bind(null) });

test.each([
  [new TypeError("fetch failed", { cause: new Error("connect ECONNREFUSED") }), "fetch failed: connect ECONNREFUSED"],
  [new AggregateError([new Error("no IPv4"), new Error("no IPv6")], ""), "no IPv4; no IPv6"],
  [new Error("cannot bill: no paper", { cause: new Error("no paper") }), "cannot bill: no paper"],
  [Object.assign(new Error(""), { code: "EPIPE" }), "EPIPE"],
  [new RangeError(""), "RangeError"],
  [runInNewContext('new Error("a", { cause: 42 })'), "a: 42"],
  ["", "''"],
  [circular, "a: b"],
  [unreadable, "an error whose properties cannot be read"],
  [new Error("x".repeat(2000)), "x".repeat(1000)],
])("error %# is described with its causes", (error, expected) => {
  expect(describeError(error)).toBe(expected);
});

test("a request that arrives while its retry is being claimed does not run the tick again", async () => {
  const store = await open();
  const job = recorder();
  job.fails = () => job.ticks.length === 1;
  await store.schedule("bill", NIGHTLY, job.work, { retries: 1, retryDelayMs: 1000 });
  await store.advance(day(1));
  using claim = vi.spyOn(Claims.prototype, "claim").mockImplementationOnce(async function (this: Claims, ...args) {
    await store.put("_quorate/jobs/bill/@request", JSON.stringify({ id: "late", tick: day(1) }));
    return await this.claim(...args);
  });
  await store.advance(2000);
  expect(claim).toHaveBeenCalled();
  expect([job.ticks, await store.get("_quorate/jobs/bill/@request")]).toEqual([[day(1), day(1)], undefined]);
});
