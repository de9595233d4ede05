/** The console's reads and writes of keys, locks, leases and jobs. */
import { present, until } from "@quorate/test-support";
import { expect, test } from "vitest";
import { encodeCompactionRequest, JOBS_PREFIX } from "../../../src/protocol/index.js";
import { prefixRange } from "../../../src/server/console/store-calls.js";
import type { KeyPage } from "../../../src/server/console/wire.js";
import { encodeCommand } from "../../../src/store/index.js";
import { base64, fromBase64, openWithStore, post, query } from "./calls.js";

const open = () => openWithStore(true, { console: { actions: true } });
const namesOf = ({ rows }: KeyPage): string[] => rows.map(({ key }) => fromBase64(key));

test("pages cover a prefix exactly once, and a refresh counts only after a deletion", async () => {
  const { port, store } = await open();
  const keys = Array.from({ length: 120 }, (_, index) => `u/${1000 + index}`);
  await Promise.all([...keys, "u", "u0"].map((key) => store.put(key, key)));
  const page = (from: string | null, through: string | null = null) =>
    query(port, "keys", { prefix: base64("u/"), from, through });
  const first = await page(null);
  const second = await page(first.next);
  const third = await page(second.next);
  expect([first, second, third].flatMap(namesOf)).toEqual(keys);
  expect([first.count, second.count, third.count, third.next]).toEqual([120, 70, 20, null]);
  expect(await page(base64("a"), base64("z"))).toEqual(first);
  const before = (from: string | null) => query(port, "previous-keys", { prefix: base64("u/"), from: from ?? "" });
  expect(await Promise.all([second.next, first.next, base64("a"), ""].map(before))).toEqual([first.next, null, null, null]);

  await store.put("u/1000a", "new");
  const refreshed = await page(null, first.next);
  expect(refreshed).toMatchObject({ count: null, next: base64("u/1049") });
  expect(namesOf(refreshed).slice(0, 3)).toEqual(["u/1000", "u/1000a", "u/1001"]);
  await store.delete("u/1000a");
  expect(await page(null, refreshed.next)).toEqual(first);
});

test("the range end of a prefix that ends in 0xff is computed correctly", () => {
  expect(prefixRange(Uint8Array.of(1, 0xff)).rangeEnd).toEqual(Uint8Array.of(2));
  expect(prefixRange(Uint8Array.of(0xff)).rangeEnd).toEqual(Uint8Array.of(0));
});

test("a page of large values stays small", async () => {
  const { port, store } = await open();
  for (const key of "abcd") await store.put(key, "x".repeat(1024 * 1024));
  const { rows } = await query(port, "keys", { prefix: "", from: null, through: null });
  const excerpt = { bytes: base64("x".repeat(120)), size: 1024 * 1024 };
  expect(rows.map(({ value }) => value)).toEqual([excerpt, excerpt, null, null]);
});

test("history goes back to the key's creation, or to the compacted revision", async () => {
  const { port, store, server } = await open();
  const revisions: number[] = [];
  for (let version = 1; version <= 25; version += 1) revisions.push(await store.put("k", `v${version}`));
  const history = async (revision: number, known: number | null = null) => {
    const found = await query(port, "history", { key: base64("k"), revision, known });
    return found && { values: found.versions.map(({ value }) => fromBase64(value.bytes)), end: found.end };
  };
  const at = (version: number): number => present(revisions[version - 1], "revision");
  expect(await history(0)).toEqual({ values: Array.from({ length: 20 }, (_, index) => `v${25 - index}`), end: "more" });
  expect(await history(at(6) - 1)).toEqual({ values: ["v5", "v4", "v3", "v2", "v1"], end: "created" });
  expect(await history(0, at(25))).toBeNull();
  await server.node.propose(encodeCommand("compact", encodeCompactionRequest({ revision: at(24), physical: false })));
  expect(await history(0, at(24))).toEqual({ values: ["v25", "v24"], end: "compacted" });
  await store.delete("k");
  expect(await history(0, at(25))).toEqual({ values: [], end: "created" });
});

test("an edit keeps the lease, and never overwrites another client's write", async () => {
  const { port, store } = await open();
  const lease = await store.lease();
  const modRevision = await store.put("k", "old", { lease });
  const edit = { key: base64("k"), value: base64("new"), modRevision };
  expect((await post(port, "put", edit)).status).toBe(200);
  const conflict = { status: 409, text: expect.stringContaining("nothing was written") };
  expect(await post(port, "put", { ...edit, value: base64("stale") })).toMatchObject(conflict);
  expect(await post(port, "put", { ...edit, value: base64("stale"), modRevision: 0 })).toMatchObject(conflict);
  expect(await post(port, "delete", edit)).toMatchObject(conflict);
  expect(await store.get("k")).toBe("new");
  await lease.release();
  const gone = { status: 409, text: expect.stringContaining("the key no longer exists") };
  for (const action of ["put", "delete"]) expect(await post(port, action, edit)).toMatchObject(gone);
  expect(await store.get("k")).toBeUndefined();
});

test("locks are listed with their holders and waiters, in order", async () => {
  const { port, store } = await open();
  const held = await store.lock("deploy");
  const waiting = store.lock("deploy");
  await Promise.all([store.semaphore("up/loads", 3), store.semaphore("up/loads", 3)]);
  await store.put("session/1", "not a lock", { lease: await store.lease() });
  const list = (filter = "") => query(port, "holders", { filter: base64(filter) });
  await until(
    async () => (await list()).locks.rows[0]?.waiters.total === 1,
    () => "the waiter",
  );
  const { locks, leases } = await list();
  expect(locks).toMatchObject({
    total: 2,
    rows: [
      { kind: "lock", name: "deploy", holders: { rows: [{ token: held.token }] } },
      { kind: "semaphore", name: "up/loads", holders: { total: 2 }, waiters: { total: 0 } },
    ],
  });
  expect(leases.rows).toContainEqual(expect.objectContaining({ firstKey: { bytes: base64("session/1"), size: 9 }, keyCount: 1 }));
  const waiter = present(locks.rows[0]?.waiters.rows[0], "waiter");
  expect(await list(waiter.lease)).toMatchObject({
    locks: { rows: [{ holders: { rows: [{ token: held.token }] } }] },
    leases: { rows: [{ id: waiter.lease }] },
  });
  await held.release();
  expect((await waiting).token).toBe(waiter.token);
  expect((await list("depl")).locks.rows).toMatchObject([
    { holders: { rows: [{ token: waiter.token }] }, waiters: { total: 0 } },
  ]);
});

test("if there are too many locks to list, the contended ones are listed", async () => {
  const { port, store } = await open();
  await Promise.all([...Array.from({ length: 110 }, (_, index) => `a${index}`), "z"].map((name) => store.lock(name)));
  store.lock("z").catch(() => undefined);
  const list = async () => (await query(port, "holders", { filter: "" })).locks;
  await until(
    async () => (await list()).rows.at(-1)?.name === "z",
    () => "the contended lock",
  );
  const { rows, total } = await list();
  expect([rows.length, total]).toEqual([100, 111]);
});

test("a run whose process died is shown as interrupted", async () => {
  const { port, store } = await open();
  const tick = "2030-01-01T00:00:00.000Z";
  const record = {
    cron: "@daily",
    timeZone: "UTC",
    tick,
    nextTick: null,
    runner: "w 1",
    lease: "a1",
    state: "running",
    startedAt: tick,
  };
  await store.put(`${JOBS_PREFIX}alive`, JSON.stringify(record));
  await store.put(`${JOBS_PREFIX}alive/a1`, "w 1");
  await store.put(`${JOBS_PREFIX}dead`, JSON.stringify({ ...record, error: { not: "text" } }));
  expect((await query(port, "jobs", { filter: "" })).rows).toMatchObject([
    { name: "alive", lastRun: { state: "running" } },
    { name: "dead", lastRun: { state: "interrupted", error: "its process died or lost its lease" } },
  ]);
});

test("a job runs on request, for the given tick, and otherwise the response says why not", async () => {
  const { port, store } = await open();
  const tick = "2030-01-01T03:00:00.000Z";
  const run = async (given: string | null = null): Promise<string> =>
    (await post(port, "run-job", { name: "a", tick: given })).text;
  expect(await run()).toContain('there is no job "a"');
  let finish = (): void => undefined;
  const finished = new Promise<void>((resolve) => {
    finish = resolve;
  });
  const job = await store.schedule("a", "0 0 0 1 1 * 2999", () => finished);
  expect(await store.jobs()).toMatchObject([{ lastRun: null }]);
  expect(await run("today")).toContain('the tick is "today"');
  expect(await run(tick)).toMatch(/^null/);
  expect(await run()).toContain('job "a" is already running');
  finish();
  await job.stop();
  expect(await run()).toContain('no process has scheduled job "a"');
  expect(await query(port, "job", { name: "a" })).toMatchObject({
    processes: 0,
    runs: [{ tick, isManual: true, state: "succeeded" }],
  });
});

test("failed and late jobs are found even while paused, and a job can be paused and resumed", async () => {
  const { port, store } = await open();
  const tick = "2020-01-01T00:00:00.000Z";
  const run = { cron: "@daily", timeZone: "UTC", tick, nextTick: "2020-01-02T00:00:00.000Z", runner: "w 1", lease: "a1" };
  for (const state of ["failed", "succeeded"])
    await store.put(JOBS_PREFIX + state, JSON.stringify({ ...run, state, startedAt: tick, finishedAt: tick }));
  await using _job = await store.schedule("fine", "0 0 0 1 1 * 2999", () => undefined);
  await store.jobs();
  expect((await post(port, "pause-job", { name: "typo", isPaused: true })).text).toContain('there is no job "typo"');
  for (const name of ["failed", "fine", "succeeded"]) await post(port, "pause-job", { name, isPaused: true });
  expect(await query(port, "job-problems", {})).toMatchObject({
    failed: { rows: ["failed"] },
    late: { rows: ["succeeded"] },
    paused: { rows: ["failed", "fine", "succeeded"] },
  });
  expect(await query(port, "job", { name: "succeeded" })).toMatchObject({
    isLate: true,
    gaps: [{ from: run.nextTick, until: null }],
  });
  await post(port, "pause-job", { name: "fine", isPaused: false });
  expect(await store.resumeJob("fine")).toBe(false);
});

test("the next tick follows the present, not the last run", async () => {
  const { port, store } = await open();
  const tick = "2020-01-01T00:00:00.000Z";
  const run = { cron: "0 0 0 1 1 * 2020,2021,2999", timeZone: "UTC", tick, nextTick: "2021-01-01T00:00:00.000Z", runner: "w 1" };
  await store.put(
    `${JOBS_PREFIX}a`,
    JSON.stringify({ ...run, lease: "a1", state: "succeeded", startedAt: tick, finishedAt: tick }),
  );
  const expected = { nextTick: "2999-01-01T00:00:00.000Z", dueAt: run.nextTick };
  expect(await query(port, "job", { name: "a" })).toMatchObject(expected);
  expect((await query(port, "jobs", { filter: "" })).rows).toMatchObject([expected]);
});

test("releasing a lock evicts only the holder with that token", async () => {
  const { port, store } = await open();
  const lock = await store.lock("orders");
  const [{ lease } = { lease: "" }] = (await store.locks("orders"))[0]?.holders ?? [];
  const release = async (token: number): Promise<string> => (await post(port, "unlock", { lease, token })).text;
  expect(await release(lock.token + 1)).toContain("already gone");
  expect(await store.locks("orders")).toHaveLength(1);
  expect(await release(lock.token)).toMatch(/^null/);
  expect(await store.locks("orders")).toEqual([]);
});

test("a page can omit the store's own keys", async () => {
  const { port, store } = await open();
  const keys = ["A", "_quorate/jobs/a", "_quorate0", "b"];
  for (const key of keys) await store.put(key, "");
  const list = async (hidesOwn: boolean): Promise<unknown> => {
    const { rows, count } = await query(port, "keys", { prefix: "", from: null, through: null, hidesOwn });
    return [rows.map(({ key }) => fromBase64(key)), count];
  };
  expect([await list(false), await list(true)]).toEqual([
    [keys, 4],
    [["A", "_quorate0", "b"], 3],
  ]);
});
