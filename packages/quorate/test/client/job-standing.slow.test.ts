/**
 * A job's status must stay accurate after any sequence of operator actions. The model ignores the stored records and totals, and
 * tracks only the ticks that the job's function has received. JOB_STANDING_SEEDS sets the number of generated histories.
 */
import { type MemoryStore, openMemoryStore } from "quorate/testing";
import { expect, onTestFinished, test, vi } from "vitest";
import { SeededRandom } from "../../../raft/src/sim/index.js";
import { historyText } from "../../src/cli/jobs/view.js";
import type { JobGap, JobRun } from "../../src/client/index.js";
import { Presence } from "../../src/client/jobs/presence.js";

const SEEDS = Number(process.env["JOB_STANDING_SEEDS"] ?? 10);
const STEPS = 30;
const NIGHTLY = "0 3 * * *";
const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const FIRST_TICK = Date.parse("2030-01-01T03:00:00Z");
const logger = { debug() {}, info() {}, warn() {}, error() {} };

/** Nights are numbered from 0. */
const night = (number: number, hours = 0): Date => new Date(FIRST_TICK + number * DAY_MS + hours * HOUR_MS);
const numberOf = (time: Date): number => Math.floor((time.getTime() - FIRST_TICK) / DAY_MS);
const nightsFrom = (first: number, end: number): number[] => Array.from({ length: end - first }, (_, index) => first + index);

class Model {
  readonly succeeded = new Set<number>();
  /** A scheduled run that fails is shown as a failure instead of a gap. */
  readonly scheduled = new Set<number>();
  readonly calls: number[] = [];
  isBroken = false;

  readonly work = ({ tick, isManual }: JobRun): void => {
    this.calls.push(numberOf(tick));
    if (!isManual) this.scheduled.add(numberOf(tick));
    if (this.isBroken) throw new Error("billing is down");
    this.succeeded.add(numberOf(tick));
  };

  standing(now: Date) {
    const dueAt = night(Math.max(-1, ...this.succeeded) + 1);
    const missing = nightsFrom(0, numberOf(now) + 1).filter((each) => !this.succeeded.has(each) && !this.scheduled.has(each));
    return { dueAt, isLate: dueAt < now, missing };
  }
}

async function open(): Promise<MemoryStore> {
  const store = await openMemoryStore({ now: night(0, -1), drainTimeoutMs: 0, logger });
  onTestFinished(() => store.close());
  return store;
}

async function shown(store: MemoryStore) {
  const [job] = await store.jobs();
  if (job === undefined) throw new Error("the job is not listed");
  const runs = await store.jobRuns("bill");
  for (const { gaps, skippedFrom } of [job, ...runs]) expect(skippedFrom).toEqual(gaps[0]?.from ?? null);
  const nightsIn = ({ from, until }: JobGap): number[] =>
    nightsFrom(numberOf(from), until === null ? numberOf(store.now()) + 1 : numberOf(until));
  const missing = [...runs.toReversed(), job].flatMap(({ gaps }) => gaps.flatMap(nightsIn));
  return { dueAt: job.dueAt, isLate: job.isLate, missing };
}

test.each(nightsFrom(1, SEEDS + 1))("the status agrees with the ticks that have succeeded, seed %i", async (seed) => {
  const random = new SeededRandom(seed);
  const store = await open();
  const model = new Model();
  // Some retries end before the next tick, and some after it.
  const options = {
    retries: random.below(3),
    retryDelayMs: random.below(2) === 0 ? HOUR_MS : 20 * HOUR_MS,
    catchUp: random.below(2) === 0,
  };
  let job = await store.schedule("bill", NIGHTLY, model.work, options);
  model.isBroken = random.below(2) === 0;
  await store.advance(night(0, 0.5));
  const pastNight = (): number => Math.max(0, numberOf(store.now()) - random.below(6));
  const wait = (): Promise<void> => store.advance((1 + random.below(60)) * HOUR_MS);
  const actions = {
    wait,
    pause: () => store.pauseJob("bill"),
    resume: () => store.resumeJob("bill"),
    deploy: async () => {
      model.isBroken = !model.isBroken;
    },
    outage: async () => {
      await job.stop();
      await wait();
      job = await store.schedule("bill", NIGHTLY, model.work, options);
    },
    rerun: async () => {
      const [status] = await store.jobs();
      await store.runJob("bill", { tick: status?.retryAt ? status.lastRun?.tick : night(pastNight()) });
    },
    backfill: async () => {
      const [status] = await store.jobs();
      // The backfill would wait for retries, and nothing would advance the clock meanwhile.
      if (status?.pausedAt === null && (status.retryAt !== null || model.isBroken)) return;
      const from = pastNight();
      await store.backfillJob("bill", { from: night(from), to: night(from + random.below(3)) });
    },
  };
  const choices = [...Object.entries(actions), ["wait", wait] as const];
  const done: string[] = [];
  while (done.length < STEPS) {
    const [name, act] = random.pick(choices) ?? ["wait", wait];
    done.push(name);
    await act();
    await store.advance(1000);
    expect(await shown(store), done.join(", ")).toEqual(model.standing(store.now()));
  }
});

/** The job has failed on the first night, and has been paused since, with a retry pending. It is now noon on the fourth day. */
async function pausedAfterFailure() {
  const [store, model] = [await open(), new Model()];
  await store.schedule("bill", NIGHTLY, model.work, { retries: 10 });
  model.isBroken = true;
  await store.advance(night(0));
  await store.pauseJob("bill");
  await store.advance(night(3, 9));
  model.isBroken = false;
  model.calls.length = 0;
  return { store, model };
}

test("after a late retry, the ticks of later nights are still due", async () => {
  const { store } = await pausedAfterFailure();
  await store.runJob("bill", { tick: night(0), wait: true });
  expect(await shown(store)).toEqual({ dueAt: night(1), isLate: true, missing: [1, 2, 3] });
});

test("a scheduled run covers the ticks that come while it runs", async () => {
  const store = await open();
  await store.schedule("bill", NIGHTLY, () => store.lock("gate", () => undefined));
  const gate = await store.lock("gate");
  await store.advance(night(1, 2));
  await gate.release();
  await store.advance(1000);
  expect(await shown(store)).toEqual({ dueAt: night(2), isLate: false, missing: [1] });
});

test.each([
  [1, [0, 1, 2, 3]],
  [0, [0, 1, 2, 3]],
  [-2, [0, -2, -1, 1, 2, 3]],
])("a backfill of a paused job from night %i starts its pending retry first, and only once", async (from, expected) => {
  const { store, model } = await pausedAfterFailure();
  const runs = await store.backfillJob("bill", { from: night(from) });
  expect([model.calls, runs.map(({ tick }) => numberOf(tick))]).toEqual([expected, expected]);
  expect(await shown(store)).toEqual({ dueAt: night(4), isLate: false, missing: [] });
});

test("a backfill stops if the pending retry fails again, and another tick is refused with the remedy", async () => {
  const { store, model } = await pausedAfterFailure();
  model.isBroken = true;
  expect(await store.backfillJob("bill", { from: night(1) })).toMatchObject([{ tick: night(0), attempt: 2, state: "failed" }]);
  await expect(store.runJob("bill", { tick: night(1) })).rejects.toThrow(
    "run that tick first, which starts the retry now, or resume the job",
  );
});

test("a backfill that waits for a run does not repeat a retry that has succeeded meanwhile", async () => {
  const [store, model] = [await open(), new Model()];
  await store.schedule("bill", NIGHTLY, (run) => store.lock("gate", () => model.work(run)), { retries: 1 });
  model.isBroken = true;
  await store.advance(night(0));
  await store.pauseJob("bill");
  await store.advance(night(1, 9));
  model.isBroken = false;
  const gate = await store.lock("gate");
  const both = Promise.all([store.runJob("bill"), store.backfillJob("bill", { from: night(1) })]);
  await store.advance(1000);
  await gate.release();
  await store.advance(1000);
  await both;
  expect(model.calls).toEqual([0, 0, 1]);
});

test("a backfill does not repeat a retry that succeeds between its read and its request", async () => {
  const { store, model } = await pausedAfterFailure();
  const beforeRequest = vi.spyOn(Presence.prototype, "untilAnnounced");
  onTestFinished(() => beforeRequest.mockRestore());
  // The first call precedes the read.
  beforeRequest.mockResolvedValueOnce().mockImplementationOnce(async () => {
    await store.runJob("bill", { wait: true });
  });
  const backfill = store.backfillJob("bill", { from: night(1), to: night(1) });
  await store.advance(2000);
  expect(await backfill).toMatchObject([{ tick: night(1) }]);
  expect(model.calls).toEqual([0, 1]);
});

test("the history reports only the missing ticks as skipped", async () => {
  const { store } = await pausedAfterFailure();
  await store.backfillJob("bill", { from: night(2), to: night(2) });
  const [job] = await store.jobs();
  const text = job && historyText(job, await store.jobRuns("bill"), store.now().getTime());
  expect(text?.match(/^\S+(?= .* skipped )|(?<= until ).*/gm)).toEqual([
    "2030-01-04T03:00:00Z",
    "now",
    "2030-01-02T03:00:00Z",
    "2030-01-03T03:00:00Z",
  ]);
});

test("a backfill that is longer than the history leaves no gap, and the totals keep 20 separate periods", async () => {
  const store = await open();
  await store.schedule("bill", NIGHTLY, () => undefined);
  await store.advance(night(0));
  await store.pauseJob("bill");
  await store.advance(night(60, 9));
  await store.backfillJob("bill", { from: night(1) });
  expect((await shown(store)).missing).toEqual([]);
  for (const number of nightsFrom(1, 25)) await store.runJob("bill", { tick: night(-2 * number), wait: true });
  expect(JSON.parse((await store.get("_quorate/jobs/bill/@totals")) ?? "")).toHaveProperty("backfilled.length", 20);
  expect((await shown(store)).missing).toEqual([]);
});

test.each([undefined, [["yesterday"]]])("a backfill in the history fills its gap if the totals have %j", async (backfilled) => {
  const { store } = await pausedAfterFailure();
  await store.backfillJob("bill", { from: night(1) });
  await store.resumeJob("bill");
  await store.advance(night(4, 1));
  const key = "_quorate/jobs/bill/@totals";
  await store.put(key, JSON.stringify({ ...JSON.parse((await store.get(key)) ?? ""), backfilled }));
  expect((await shown(store)).missing).toEqual([]);
});
