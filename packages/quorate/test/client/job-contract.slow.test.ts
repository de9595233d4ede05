/** Retries, manual runs, pauses, backfills, the history, metrics, removal and the expiry of `once`, on every back end. */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { freePorts, Processes, present } from "@quorate/test-support";
import { openStore } from "quorate";
import { afterAll, beforeAll, describe, test, vi } from "vitest";
import { BACKENDS, type Backend } from "./backends.js";

/** No test is running at this time. */
const NEVER = "0 0 0 1 1 * 2999";
const LONG_TIMEOUT = { timeout: 60_000 };

// The failures are deliberate.
vi.spyOn(process, "emitWarning").mockImplementation(() => undefined);

describe.concurrent.each(BACKENDS)("%s", (_, openBackend) => {
  let backend: Backend;
  beforeAll(async () => {
    backend = await openBackend();
  });
  afterAll(() => backend.close());

  test("a requested run is retried after an error, a timeout and a lost lease", async ({ expect }) => {
    const { store, other } = backend;
    const tick = new Date("2030-01-01T03:00:00Z");
    const seen: [Date, number][] = [];
    const options = { retries: 3, retryDelayMs: 10, runTimeoutMs: 1000 };
    const job = await store.schedule(
      "flaky",
      NEVER,
      async ({ tick, attempt, signal, lost }) => {
        seen.push([tick, attempt]);
        if (attempt === 1) throw new Error("no paper");
        if (attempt === 2) await once(signal, "abort");
        if (attempt !== 3) return;
        const entries = await other.list("_quorate/jobs/flaky/", { includeLockKeys: true });
        const runKey = entries.find(({ key }) => !key.includes("@"))?.key ?? "";
        await Promise.all([once(lost, "abort"), other.delete(runKey)]);
      },
      options,
    );
    await expect.poll(() => other.jobs({ prefix: "flaky" }), LONG_TIMEOUT).toMatchObject([{ lastRun: null }]);
    expect(await other.runJob("flaky", { tick, wait: true })).toMatchObject({ tick, attempt: 4, state: "succeeded" });
    expect(seen).toEqual([1, 2, 3, 4].map((attempt) => [tick, attempt]));
    expect((await other.jobRuns("flaky")).map(({ state }) => state)).toEqual([
      "succeeded",
      // On a busy machine, the timeout may precede the loss.
      expect.stringMatching(/interrupted|timedOut/),
      "timedOut",
      "failed",
    ]);
    expect(await other.jobMetrics()).toContain('quorate_job_runs_total{job_name="flaky",result="failed"} 1\n');
    await expect(other.removeJob("flaky")).rejects.toMatchObject({ code: "refused" });
    await job.stop();
    await expect(other.runJob("flaky")).rejects.toMatchObject({ code: "refused", outcome: "not-executed" });
    expect([await other.removeJob("flaky"), await other.jobs({ prefix: "flaky" })]).toEqual([true, []]);
  });

  test("a paused job runs only on request, until it is resumed", async ({ expect }) => {
    const { store, other } = backend;
    const ticks: Date[] = [];
    const idle = await store.schedule("mail", NEVER, () => undefined);
    await expect.poll(() => other.jobs({ prefix: "mail" }), LONG_TIMEOUT).toHaveLength(1);
    expect([await other.pauseJob("mail"), await other.pauseJob("mail")]).toEqual([true, false]);
    await idle.stop();
    const job = await store.schedule("mail", "* * * * * *", ({ tick }) => void ticks.push(tick));
    // Two ticks pass.
    await sleep(2100);
    const tick = new Date("2020-01-01T00:00:00Z");
    await store.runJob("mail", { tick, wait: true });
    expect(ticks).toEqual([tick]);
    expect(await other.jobs({ prefix: "mail" })).toMatchObject([{ pausedAt: expect.any(Date) as unknown }]);
    expect([await other.resumeJob("mail"), await other.resumeJob("mail")]).toEqual([true, false]);
    await expect.poll(() => ticks.length, LONG_TIMEOUT).toBeGreaterThan(1);
    await job.stop();
  });

  test("a backfill runs the ticks of a period in order, and stops at a failure", async ({ expect }) => {
    const { store, other } = backend;
    const day = (number: number): Date => new Date(Date.UTC(2020, 0, number));
    const job = await store.schedule("bill", "0 0 0 * 1 * 2020,2999", ({ tick }) => {
      if (tick >= day(3)) throw new Error("no paper");
    });
    await expect.poll(() => other.jobs({ prefix: "bill" }), LONG_TIMEOUT).toMatchObject([{ processes: [expect.any(String)] }]);
    expect(await other.backfillJob("bill", { from: day(1), to: day(5) })).toMatchObject(
      ["succeeded", "succeeded", "failed"].map((state, index) => ({ tick: day(index + 1), isManual: true, state })),
    );
    await job.stop();
  });

  test("the record of once expires only with keepMs", async ({ expect }) => {
    const { store, other } = backend;
    const work = (): void => undefined;
    const keeps = { forever: undefined, long: 3_600_000, short: 2000 };
    for (const [name, keepMs] of Object.entries(keeps)) expect(await store.once(name, work, { keepMs })).toBe(true);
    await expect.poll(() => other.once("short", work), LONG_TIMEOUT).toBe(true);
    expect([await other.once("forever", work), await other.once("long", work)]).toEqual([false, false]);
  });
});

test("the metrics that the alert rules use are reported even without a quorum", async ({ expect, onTestFinished }) => {
  const processes = new Processes();
  const cluster = (await freePorts(2)).map((port, index) => ({ name: `m${index}`, address: `127.0.0.1:${port}` }));
  const options = { cluster, metrics: true, segmentBytes: 1024 * 1024 };
  const stores = await Promise.all(cluster.map(({ name }) => openStore({ ...options, name, directory: processes.folder() })));
  onTestFinished(async () => {
    await Promise.all(stores.map((each) => each.close()));
    await processes.endAll();
  });
  const store = present(stores[0], "store");
  await store.schedule("report", NEVER, () => undefined);
  await expect.poll(() => store.jobs()).toHaveLength(1);
  await stores[1]?.close();
  const rules = readFileSync(new URL("../../../../examples/deploy/job-alerts.yaml", import.meta.url), "utf8");
  const used = rules.match(/quorate_job_\w+/g) ?? [];
  const text = await store.metrics();
  expect(used.map((name) => text.includes(`\n${name}{job_name="report"} `))).toEqual([true, true, true, true]);
});
