/** The in-memory store, with real timers and with every way of faking them. */
import { createHook } from "node:async_hooks";
import { mkdtempSync, rmSync } from "node:fs";
import { stat } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { json, openStore } from "quorate";
import { type MemoryStore, type MemoryStoreOptions, openMemoryStore } from "quorate/testing";
import { afterEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { recordingLogger } from "../client/warnings.js";

const MINUTE = 60_000;
const DAY = 24 * 60 * MINUTE;
const MIDNIGHT = "2030-01-01T00:00:00Z";

/** Jest also fakes `process.nextTick`, which Vitest cannot do in a child process. */
function fakeLikeJest(): void {
  const timers = ["setTimeout", "clearTimeout", "setInterval", "clearInterval", "setImmediate", "clearImmediate"] as const;
  vi.useFakeTimers({ toFake: [...timers, "Date", "performance", "hrtime", "queueMicrotask"] });
}

function nothing(): void {}

function untilAborted(signal: AbortSignal): Promise<unknown> {
  return new Promise((resolve) => signal.addEventListener("abort", resolve));
}

afterEach(() => void vi.useRealTimers());

describe.each([
  ["real timers", nothing, nothing],
  ["Vitest's fake timers", () => vi.useFakeTimers(), nothing],
  ["everything faked, as by Jest", fakeLikeJest, nothing],
  ["timers that are faked after opening", nothing, fakeLikeJest],
  ["timers that are restored after opening", fakeLikeJest, () => vi.useRealTimers()],
  ["fake timers and a real Date", () => vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] }), nothing],
])("with %s", (_, before, after) => {
  async function open(options?: MemoryStoreOptions): Promise<MemoryStore> {
    before();
    const store = await openMemoryStore({ now: MIDNIGHT, ...options });
    after();
    return store;
  }

  test("reads, writes, watches and locks need no help from the test", async () => {
    await using store = await open();
    const other = store.connect();
    using mirror = await other.mirror("n");
    const changes = other.watch("n", { after: await store.revision() });
    const change = changes.next();
    const add = (client: typeof other): Promise<void> =>
      client.transact(async (transaction) => transaction.put("n", String(Number((await transaction.get("n")) ?? 0) + 1)));
    await Promise.all([add(other), add(other), add(store.connect()), store.increment("n")]);
    expect((await change).value).toMatchObject({ key: "n", value: "1" });
    await Promise.all([store, other].map((client) => client.lock("l", () => client.increment("n"))));
    await store.advance(0);
    expect(mirror.get("n")).toBe("6");
  });

  test("a daily job runs once a day for a month, in one client, and a held lock stays held", async () => {
    await using store = await open();
    const runs: string[] = [];
    for (const client of [store, store.connect()])
      await client.schedule("report", "0 3 * * *", () => void runs.push(store.now().toISOString().slice(0, 16)));
    const lock = await store.lock("held");
    await store.advance(179 * MINUTE);
    expect(runs).toEqual([]);
    await store.advance(new Date("2030-01-01T03:00:00Z"));
    expect(runs).toEqual(["2030-01-01T03:00"]);
    await store.advance(30 * DAY);
    expect(runs).toEqual(Array.from({ length: 31 }, (_, day) => `2030-01-${String(day + 1).padStart(2, "0")}T03:00`));
    expect(lock.signal.aborted).toBe(false);
    expect(await store.connect().tryLock("held")).toBeNull();
  });

  test("a job that fails, times out and loses its process is retried until it succeeds", async () => {
    await using store = await open({ logger: recordingLogger() });
    const options = { retries: 3, retryDelayMs: MINUTE, runTimeoutMs: 5 * MINUTE };
    for (const client of [store.connect(), store.connect()])
      await client.schedule(
        "report",
        "0 3 * * *",
        async ({ attempt, signal }) => {
          if (attempt === 1) throw new Error("the database is down");
          if (attempt === 2) await untilAborted(signal);
          if (attempt === 3) client.kill();
        },
        options,
      );
    await store.advance(DAY);
    const attempts = (await store.jobRuns("report")).toSorted((one, other) => one.attempt - other.attempt);
    expect(attempts.map(({ state }) => state)).toEqual(["failed", "timedOut", "interrupted", "succeeded"]);
  });

  test("advance waits for a run that does real I/O", async () => {
    await using store = await open();
    const interval = setInterval(nothing, DAY / 4);
    const finished: number[] = [];
    await store.schedule("report", "0 3 * * *", async () => {
      for (let step = 0; step < 3; step += 1) await stat(".");
      finished.push(store.now().getUTCDate());
    });
    await store.advance(3 * DAY);
    clearInterval(interval);
    expect(finished).toEqual([1, 2, 3]);
  });

  test("a key expires at its TTL, and watches see that", async () => {
    await using store = await open();
    await store.put("session", "ann", { ttlMs: DAY });
    using mirror = await store.mirror("session");
    await store.advance(DAY - MINUTE);
    expect(await store.get("session")).toBe("ann");
    await store.advance(MINUTE);
    expect(mirror.size).toBe(0);
    expect(await store.get("session")).toBeUndefined();
  });

  test("a rate limiter's window starts again after its counter has expired", async () => {
    await using store = await open();
    const clients = [store, store.connect()];
    for (let window = 0; window < 3; window += 1) {
      const counts = await Promise.all(clients.map((client) => client.increment("rate", 1, { ttlMs: 10 * MINUTE })));
      await store.advance(5 * MINUTE);
      counts.push(await store.increment("rate", 1, { ttlMs: 10 * MINUTE }));
      expect(counts.toSorted((a, b) => a - b)).toEqual([1, 2, 3]);
      await store.advance(5 * MINUTE);
    }
  });

  test("a killed client's lock passes on after its TTL, and a shorter wait times out", async () => {
    const logger = recordingLogger();
    await using store = await open({ logger });
    const holder = store.connect();
    const lock = await holder.lock("report", { ttlMs: 10 * MINUTE });
    await store.advance(DAY);
    holder.kill();
    const impatient = store.lock("report", { timeoutMs: MINUTE }).catch((error: unknown) => error);
    const work = vi.fn<() => void>();
    const patient = store.lock("report", work);
    await store.advance(9 * MINUTE);
    expect(await impatient).toMatchObject({ code: "timeout" });
    expect(lock.signal.aborted).toBe(true);
    await expect(holder.get("key")).rejects.toMatchObject({ code: "closed" });
    expect(work).not.toHaveBeenCalled();
    await store.advance(MINUTE);
    expect(work).toHaveBeenCalledOnce();
    await patient;
    expect(logger.lines.filter(({ level }) => level !== "info")).toEqual([]);
  });

  test("a holder notices that its key was deleted", async () => {
    await using store = await open();
    const lost = untilAborted((await store.lock("report")).signal);
    expect(await store.connect().deleteAll("report/")).toBe(1);
    await lost;
  });

  test("close stops all clients, and gives up on work that ignores its signal", async () => {
    const logger = recordingLogger();
    const store = await open({ logger, drainTimeoutMs: 10 });
    const other = store.connect();
    await new Promise((resolve) => void other.lock("stuck", () => new Promise(() => resolve(null))));
    await store.close();
    expect(logger.lines.at(-1)?.message).toContain("close() stopped waiting");
    await expect(other.get("key")).rejects.toMatchObject({ code: "closed" });
    expect(() => store.connect()).toThrow("the store is closed");
  });
});

describe("fake timers and the store's clock", () => {
  test("advance moves Date and the application's timers", async () => {
    vi.useFakeTimers({ now: new Date(MIDNIGHT) });
    await using store = await openMemoryStore();
    await store.schedule("report", "0 3 * * *", async () => {
      for (let step = 0; step < 2; step += 1) await new Promise((resolve) => setTimeout(resolve, MINUTE));
      await store.put("finished", new Date().toISOString());
    });
    await store.advance(DAY);
    expect(await store.get("finished")).toBe("2030-01-01T03:02:00.000Z");
    expect(store.now()).toEqual(new Date());
  });

  test("advancing the fake timers moves the store, and closing it leaves no timer", async () => {
    vi.useFakeTimers({ now: new Date(MIDNIGHT) });
    const store = await openMemoryStore();
    const work = vi.fn<() => void>();
    await store.schedule("report", "0 3 * * *", work);
    await store.put("session", "ann", { ttlMs: DAY });
    await vi.advanceTimersByTimeAsync(3 * DAY);
    expect(work).toHaveBeenCalledTimes(3);
    expect(await store.get("session")).toBeUndefined();
    await store.close();
    expect(vi.getTimerCount()).toBe(0);
  });

  test("setting the date forward expires keys, and setting it back reschedules jobs", async () => {
    vi.useFakeTimers({ now: new Date(MIDNIGHT) });
    await using store = await openMemoryStore();
    const lock = await store.lock("held");
    await store.put("session", "ann", { ttlMs: DAY });
    vi.setSystemTime("2030-02-01T00:00:00Z");
    expect(await store.get("session")).toBeUndefined();
    const ticks: Date[] = [];
    await store.schedule("report", "0 3 * * *", ({ tick }) => ticks.push(tick));
    await store.advance(0);
    vi.setSystemTime("2020-01-01T02:59:00Z");
    await store.advance(MINUTE);
    expect(ticks).toEqual([new Date("2020-01-01T03:00:00Z")]);
    expect(lock.signal.aborted).toBe(false);
  });
});

test("with real timers, time also passes by itself, even while the application keeps calling", async () => {
  await using store = await openMemoryStore();
  await store.lock("held");
  let error: unknown = null;
  store.lock("held", { timeoutMs: 20 }).catch((thrown: unknown) => {
    error = thrown;
  });
  while (error === null) await store.increment("calls");
  expect(error).toMatchObject({ code: "timeout" });
});

test("large reads and snapshots work with fake timers", async () => {
  fakeLikeJest();
  await using store = await openMemoryStore({ codec: json<string>() });
  for (let batch = 0; batch < 50; batch += 1)
    await store.transact((transaction) => {
      for (let key = 0; key < 100; key += 1) transaction.put(`keys/${batch}/${key}`, "x".repeat(1000));
    });
  expect(await store.list("keys/")).toHaveLength(5000);
  expect(await store.deleteAll("keys/")).toBe(5000);
});

test("the in-memory store opens no file or socket, and separate stores share no data", async () => {
  const types = new Set<string>();
  const hook = createHook({ init: (_id, type) => void types.add(type) }).enable();
  onTestFinished(() => void hook.disable());
  await using first = await openMemoryStore();
  await first.lock("l", () => first.put("key", "value"));
  await using second = await openMemoryStore();
  expect(await second.get("key")).toBeUndefined();
  expect([...types].filter((type) => /FS|FILE|TCP|PIPE|UDP|WORKER|GETADDR/.test(type))).toEqual([]);
});

test("under frozen fake timers openStore suggests the in-memory store, and under advancing ones it works", async () => {
  const directory = mkdtempSync(join(tmpdir(), "quorate-fake-timers-"));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  vi.useFakeTimers();
  for (const shared of [false, true])
    await expect(openStore({ directory, shared })).rejects.toThrow('use openMemoryStore from "quorate/testing"');
  vi.useRealTimers();
  for (const each of ["setTimeout", "setInterval", "setImmediate", "performance"] as const) {
    vi.useFakeTimers({ toFake: [each] });
    await expect(openStore({ directory }), each).rejects.toThrow("the timers are faked");
    vi.useRealTimers();
  }
  vi.useFakeTimers({ shouldAdvanceTime: true, advanceTimeDelta: 1 });
  await using store = await openStore({ directory });
  expect(await store.increment("n")).toBe(1);
});

test("a store that is already open works under frozen fake timers", async () => {
  const directory = mkdtempSync(join(tmpdir(), "quorate-fake-timers-"));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  await using store = await openStore({ directory });
  vi.useFakeTimers();
  const counts = await Promise.all([1, 2, 3].map(() => store.lock("lock", () => store.increment("n"))));
  expect(counts.sort((one, other) => one - other)).toEqual([1, 2, 3]);
  const watch = store.watch("n");
  await watch.next();
  await store.increment("n");
  expect((await watch.next()).value).toMatchObject({ value: "4" });
});

test("invalid arguments are rejected with a remedy", async () => {
  await expect(openMemoryStore({ directory: "data" } as never)).rejects.toThrow(
    "has no option directory: remove it, or use one of codec",
  );
  await expect(openMemoryStore({ now: "soon" })).rejects.toThrow('now is "soon": it must be a Date');
  await using store = await openMemoryStore({ now: MIDNIGHT });
  for (const time of [-1, Number.NaN, Number.POSITIVE_INFINITY, "1h", undefined, new Date(0)])
    await expect(store.advance(time as never)).rejects.toThrow("or a Date after the store's time, which is 2030-01-01T");
  await store.advance(1);
});

test("advancing to a job's exact time runs it, although real time passes between two readings of the clock", async () => {
  let nowMs = Date.now();
  using _date = vi.spyOn(Date, "now").mockImplementation(() => nowMs++);
  await using store = await openMemoryStore({ now: "2030-01-01T00:00:00Z" });
  const runs: Date[] = [];
  await store.schedule("report", "0 3 * * *", ({ tick }) => void runs.push(tick));
  await store.advance(new Date("2030-01-01T03:00:00Z"));
  expect(runs).toEqual([new Date("2030-01-01T03:00:00Z")]);
});
