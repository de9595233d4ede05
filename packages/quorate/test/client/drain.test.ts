/** What each recipe does while its store closes, on a fake clock. */
import { once } from "node:events";
import { afterEach, beforeAll, beforeEach, describe, expect, test, vi } from "vitest";
import { Calls } from "../../src/client/calls/calls.js";
import { type Lock, logOf, Store, text } from "../../src/client/index.js";
import { parseTicks } from "../../src/client/jobs/cron.js";
import { listJobs } from "../../src/client/jobs/status.js";
import { CallCode, CallError } from "../../src/client/transport/channel.js";
import { pauseOnFakeClock, ScriptedCluster, settle, track } from "./scripted-cluster.js";
import { recordingLogger } from "./warnings.js";

type Held = Pick<Lock, "signal" | "lost" | "check" | "markFinished">;
type Work = (held: Held) => unknown;

let cluster: ScriptedCluster;
let logger: ReturnType<typeof recordingLogger>;
let store: Store;
// The first job loads the cron library, which takes real time.
beforeAll(() => parseTicks("* * * * *", "UTC"));
beforeEach(() => {
  vi.spyOn(Calls.prototype, "pause").mockImplementation(pauseOnFakeClock);
  vi.useFakeTimers({ now: Date.parse("2030-01-01T00:00:00.100Z") });
  cluster = new ScriptedCluster();
  logger = recordingLogger();
  store = open(30_000);
});
afterEach(async () => {
  void store.close();
  await settle(40_000);
  vi.useRealTimers();
});

const open = (drainTimeoutMs?: number): Store => Store.over(cluster, text, { log: logOf(logger), drainTimeoutMs });
const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
const forever = (): Promise<void> => new Promise(() => undefined);
const logged = (level: string): string[] => logger.lines.filter((line) => line.level === level).map(({ message }) => message);
const jobState = async (): Promise<string | undefined> => (await listJobs(cluster.context, {}))[0]?.lastRun?.state;

async function handle(acquired: Promise<Lock | null>, work: Work): Promise<void> {
  await using lock = (await acquired) ?? expect.unreachable("the lock is not free");
  await work(lock);
}

async function handleManually(work: Work): Promise<void> {
  const lock = await store.lock("x");
  await work(lock);
  await lock.release();
}

const RECIPES: readonly [string, (work: Work) => Promise<unknown>][] = [
  ["lock", (work) => store.lock("x", work)],
  ["lock with release()", handleManually],
  ["tryLock with await using", (work) => handle(store.tryLock("x"), work)],
  ["semaphore", (work) => store.semaphore("x", 2, work)],
  ["once", (work) => store.once("x", work)],
  ["lead", (work) => store.lead("x", work)],
  ["schedule", (work) => store.schedule("x", "1 * * * * *", work)],
];

describe.each(RECIPES)("%s", (recipe, run) => {
  /** Starts work that takes `stopMs` to stop, and resolves with its argument. */
  async function start(stopMs: number): Promise<Held> {
    let held: Held | undefined;
    await track(
      run(async (given) => {
        held = given;
        await once(given.signal, "abort");
        await sleep(stopMs);
      }),
    );
    return held ?? expect.unreachable("the work has not started");
  }

  test("is asked to stop, and keeps its lease and the store until it has stopped", async () => {
    const held = await start(20_000);
    const closed = await track(store.close());
    expect([held.signal.reason, held.lost.aborted]).toMatchObject([{ code: "closed" }, false]);
    expect(() => held.check()).toThrow("the store is closing");
    const checkpoint = await track(store.compareAndSwap("checkpoint", 0, "7"));
    // A job's first lease announces the process, and is released when the job stops.
    const lease = recipe === "schedule" ? 2n : 1n;
    expect([checkpoint, closed, cluster.leases]).toEqual([{ value: expect.any(Number) }, {}, [lease]]);
    await settle(17_000);
    expect(["value" in closed, held.lost.aborted, cluster.leases]).toEqual([true, true, []]);
    expect(await track(store.get("checkpoint"))).toMatchObject({ error: { code: "closed" } });
  });

  test("is told if it loses its lock during the drain", async () => {
    const held = await start(20_000);
    await track(store.close());
    cluster.store.delete({ key: "_", rangeEnd: "y" });
    await settle();
    expect([held.signal.reason, held.lost.reason]).toMatchObject([{ code: "closed" }, { code: "lost" }]);
  });

  test("loses its lock, with a warning, if it outlasts drainTimeoutMs", async () => {
    store = open(5000);
    const held = await start(60_000);
    let wasToldFirst = false;
    cluster.beforeRequest = (method) => {
      if (method === "LeaseRevoke") wasToldFirst = held.lost.aborted;
    };
    const closed = await track(store.close());
    expect(closed).toEqual({});
    await settle();
    expect(["value" in closed, wasToldFirst, cluster.leases]).toEqual([true, true, []]);
    expect(logged("warn")).toEqual([expect.stringMatching(/stopped waiting for \w+ "\S*x" after 5000 ms/)]);
  });

  test("loses its lock as soon as the embedded member fails", async () => {
    const failed = sleep(5000).then(() => new Error("the disk is gone"));
    store = Store.over(cluster, text, { log: logOf(logger), member: { failed, drain() {}, async close() {} } });
    const held = await start(0);
    await settle();
    const lost = { code: "lost", message: expect.stringContaining("the disk is gone") };
    expect([held.signal.reason, held.lost.reason]).toMatchObject([lost, lost]);
  });

  test("does not start during the drain", async () => {
    await track(store.lock("other", forever));
    void store.close();
    const work = vi.fn<Work>();
    const result = await track(run(work));
    expect(work).not.toHaveBeenCalled();
    expect(result).toMatchObject(
      recipe === "lead" ? { value: undefined } : { error: { code: "closed", outcome: "not-executed" } },
    );
  });
});

test("waiters leave their queues at once", async () => {
  await track(Promise.all([store.lock("x", forever), store.semaphore("x", 1, forever)]));
  const waiters = [await track(store.lock("x")), await track(store.semaphore("x", 1))];
  await track(store.close());
  const rejected = { error: { code: "closed", outcome: "not-executed" } };
  expect(waiters).toMatchObject([rejected, rejected]);
  expect(cluster.store.list({ key: "x/", rangeEnd: "x0" }).split(" ")).toHaveLength(1);
});

test("a lock that is acquired as the drain begins is not returned to the caller", async () => {
  await track(store.lock("other", forever));
  cluster.beforeResponse = (method) => void (method === "Txn" && store.close());
  expect(await track(store.lock("x"))).toMatchObject({ error: { code: "closed" } });
});

test("watches end at once, while mirrors and leases last through the drain", async () => {
  await track(store.lock("x", forever));
  const [mirror, lease] = [await store.mirror("config/"), await store.lease()];
  const observed = store.observeLeader("y");
  await observed.next();
  const ends = [await track(store.watch("config/").next()), await track(observed.next())];
  void store.close();
  cluster.store.put({ key: "config/a", value: "1" });
  await settle();
  expect(ends).toMatchObject([{ value: { done: true } }, { value: { done: true } }]);
  expect([mirror.get("config/a"), lease.signal.aborted]).toEqual(["1", false]);
});

describe("a lock that is held without a callback", () => {
  test("delays close until its await using block has ended, even by default", async () => {
    store = open();
    await track(handle(store.lock("x"), () => sleep(8000)));
    const closed = await track(store.close());
    expect([closed, cluster.leases]).toEqual([{}, [1n]]);
    await settle();
    expect(["value" in closed, cluster.leases, logged("warn")]).toEqual([true, [], []]);
  });

  test.each([
    ["drainTimeoutMs is not set", undefined, true],
    ["its holder never read the signal", 30_000, false],
  ])("that is left for close() to release is released at once if %s", async (_, drainTimeoutMs, takesSignal) => {
    store = open(drainTimeoutMs);
    const { value: lock } = await track(store.lock("x"));
    if (takesSignal) expect(lock?.signal.aborted).toBe(false);
    expect(["value" in (await track(store.close())), cluster.leases, logged("warn")]).toEqual([true, [], []]);
  });
});

describe("a function that returns during the drain", () => {
  const checkUntilClosing: Work = async (held) => {
    await sleep(5000);
    expect(() => held.check()).toThrow("closing");
  };
  const drained = async (items: AsyncIterable<unknown>): Promise<void> => {
    for await (const _ of items);
  };
  const CASES: readonly [string, boolean, Work][] = [
    ["could not know of it", true, () => sleep(5000)],
    ["listened to its signal", false, ({ signal }) => once(signal, "abort")],
    ["polled its signal", false, (held) => sleep(5000).then(() => held.signal.aborted)],
    ["was stopped by check()", false, checkUntilClosing],
    ["waited for a watch", false, () => store.watch("y").next()],
    ["waited for a change of leader", false, () => drained(store.observeLeader("y"))],
    ["had read its signal, but no longer used it", false, ({ signal }) => sleep(signal.aborted ? 0 : 5000)],
    ["had read only the lost signal", true, ({ lost }) => sleep(lost.aborted ? 0 : 5000)],
    ["reported that it had finished", true, ({ signal, markFinished }) => once(signal, "abort").then(markFinished)],
    ["followed the signal of another lock", false, () => store.lock("y").then(({ signal }) => once(signal, "abort"))],
    ["ignored the rejection of a lock", false, () => sleep(5000).then(() => Promise.allSettled([store.lock("y", () => 0)]))],
    ["waited for a campaign", false, () => store.lead("y", ({ signal }) => once(signal, "abort"))],
    [
      "had left a watch before",
      true,
      () =>
        store
          .observeLeader("y")
          .next()
          .then(() => sleep(5000)),
    ],
    [
      "had an inner function finish",
      true,
      () => store.lock("y", (inner) => once(inner.signal, "abort").then(inner.markFinished)),
    ],
  ];
  const INTERRUPTED = { error: { code: "closed", outcome: "executed" } };

  async function closeDuring(call: Promise<unknown>, waitMs = 6000): Promise<unknown> {
    const result = await track(call);
    // Neither of these calls is the function's own.
    void store.watch("unrelated").next();
    void store.close();
    await expect(store.lock("unrelated")).rejects.toMatchObject({ code: "closed" });
    await settle(waitMs);
    return result;
  }

  // The calls of a `once` function are served for half of drainTimeoutMs, so its lock is not rejected.
  const ONCE_CASES = CASES.filter(([name]) => name !== "ignored the rejection of a lock");
  const lockLate: Work = () => sleep(20_000).then(() => Promise.allSettled([store.lock("y", () => 0)]));

  test.each<(typeof CASES)[number]>([...ONCE_CASES, ["ignored the rejection of a late lock", false, lockLate]])(
    "and %s completes once: %s",
    async (_, isComplete, work) => {
      expect(await closeDuring(store.once("x", work), 21_000)).toMatchObject(isComplete ? { value: true } : INTERRUPTED);
      expect(cluster.store.list({ key: "_quorate/once/x" }) !== "").toBe(isComplete);
    },
  );

  test.each(CASES)("and %s gives lead a result: %s", async (_, isComplete, work) => {
    const result = await closeDuring(store.lead("x", (held) => Promise.resolve(work(held)).then(() => "result")));
    expect(result).toEqual({ value: isComplete ? "result" : undefined });
  });

  test.each(CASES)("and %s resolves lock: %s", async (_, isComplete, work) => {
    expect(
      await closeDuring(
        store.lock("x", async (held) => {
          await work(held);
        }),
      ),
    ).toMatchObject(isComplete ? { value: undefined } : INTERRUPTED);
  });

  test.each(CASES)("and %s is a successful run: %s", async (_, isComplete, work) => {
    await closeDuring(store.schedule("x", "1 * * * * *", work));
    expect(await jobState()).toBe(isComplete ? "succeeded" : "interrupted");
    expect(logged("warn")).toEqual(isComplete ? [] : [expect.stringContaining("was interrupted: the store is closing")]);
  });
});

describe.each(RECIPES.filter(([name]) => name === "lead" || name === "schedule"))("an error of %s during the drain", (_, run) => {
  test.each<[string, number, (signal: AbortSignal) => Error]>([
    ["the reason of its signal", 0, (signal) => signal.reason as Error],
    ["an AbortError", 0, () => new DOMException("stopped", "AbortError")],
    ["an aggregate of stops", 0, ({ reason }) => new AggregateError([reason, new Error("step", { cause: reason })])],
    ["an aggregate with a failure", 1, ({ reason }) => new AggregateError([reason, new Error("disk full")])],
    ["an empty aggregate", 1, () => new AggregateError([])],
    ["a failed checkpoint", 1, () => new Error("disk full")],
  ])("that is %s is logged %d times", async (_error, count, errorOf) => {
    const result = await track(run(({ signal }) => once(signal, "abort").then(() => Promise.reject(errorOf(signal)))));
    await track(store.close());
    expect(["value" in result, logged("error").length]).toEqual([true, count]);
  });
});

test.each([
  ["returns", () => undefined, { error: { code: "aborted", outcome: "executed", cause: "cancelled" } }],
  ["has marked itself finished", (held: Held) => held.markFinished(), { value: true }],
])("a once whose signal option is aborted, and whose function %s, settles like any other call", async (_, end, expected) => {
  const request = new AbortController();
  const work = (held: Held): void => {
    request.abort("cancelled");
    end(held);
  };
  expect(await track(store.once("x", work, { signal: request.signal }))).toMatchObject(expected);
  expect(cluster.store.list({ key: "_quorate/once/x" }) !== "").toBe("value" in expected);
});

test("a once that the signal option of an enclosing lead interrupts rejects with an outcome", async () => {
  const request = new AbortController();
  let inner: unknown;
  const lead = async ({ signal }: Held): Promise<void> => {
    inner = await store.once("y", () => once(signal, "abort")).catch((error: unknown) => error);
  };
  await track(store.lead("x", lead, { signal: request.signal }));
  request.abort("cancelled");
  await settle(18_000);
  expect(inner).toMatchObject({ code: "aborted", outcome: "executed", cause: "cancelled" });
});

test("a once whose signal option comes from a lock tells its caller when the store closes", async () => {
  const guard = (await track(store.lock("guard"))).value ?? expect.unreachable("the lock is not free");
  const { signal } = guard;
  const inner = (): Promise<unknown> => store.once("inner", () => once(signal, "abort"), { signal }).catch(() => undefined);
  const outer = await track(store.once("outer", inner));
  void store.close();
  // The lock learns of it after the grace period of the `once` functions.
  await settle(18_000);
  expect(outer).toMatchObject({ error: { code: "closed", outcome: "executed" } });
  expect(cluster.store.list({ key: "_quorate/once/outer" })).toBe("");
});

test("a tick that is being claimed as the drain begins still runs", async () => {
  cluster.beforeResponse = (method) => (method === "Txn" ? sleep(100) : undefined);
  await track(store.schedule("x", "5 * * * * *", () => undefined));
  cluster.beforeRequest = (method) => void (method === "Txn" && store.close());
  await settle();
  expect(await jobState()).toBe("succeeded");
});

test("close returns the same promise, even to an abort listener and through a view", async () => {
  const lock = (await track(store.lock("x"))).value;
  let inner: Promise<void> | undefined;
  lock?.signal.addEventListener("abort", () => {
    inner = store.close();
  });
  const first = store.close();
  for (const again of [inner, store.as(text).close(), store[Symbol.asyncDispose]()]) expect(again).toBe(first);
});

test("a function may start to close its store, and keeps its lock until it returns", async () => {
  const result = await track(
    store.lock("x", async ({ lost }) => {
      void store.close();
      await sleep(1000);
      return lost.aborted;
    }),
  );
  expect([result, cluster.leases, logged("warn")]).toEqual([{ value: false }, [], []]);
});

test("a function that awaits close is released by the timeout, with an explanation", async () => {
  const result = await track(store.lead("x", () => store.close()));
  await settle(30_000);
  expect(["value" in result, logged("warn")]).toEqual([true, [expect.stringContaining("must not await close()")]]);
});

test("an outage does not make close wait for a TTL", async () => {
  await track(store.lock("x", ({ signal }) => once(signal, "abort")));
  const lease = await store.lease();
  cluster.beforeRequest = () => {
    throw new CallError(CallCode.UNAVAILABLE, "connection refused", false);
  };
  void lease.release();
  const closed = await track(store.close());
  await settle(4000);
  expect("value" in closed).toBe(true);
});

describe("a call that waits for a lock of this process", () => {
  const WARNING = expect.stringContaining('"x", which this process holds');

  test.each<[string, () => Promise<unknown>]>([
    ["its own lock", () => store.lock("x", () => store.lock("y", () => store.lock("x")))],
    ["its own leadership", () => store.lead("x", () => store.lock("x"))],
    ["its own permit", () => store.semaphore("x", 1, () => store.semaphore("x", 1))],
    ["a lock without a function", () => store.lock("x").then(() => Promise.all([store.lock("x"), store.lock("x")]))],
  ])("is reported once if that is %s", async (_, nest) => {
    await track(nest());
    await settle(20_000);
    expect(logged("warn")).toEqual([WARNING]);
  });

  test("is not reported if another function holds it", async () => {
    await track(Promise.all([store.lock("x", forever), store.lock("y", () => store.lock("x"))]));
    await track(Promise.all([store.semaphore("z", 2, forever), store.semaphore("z", 2, () => store.semaphore("z", 2))]));
    await settle(20_000);
    expect(logged("warn")).toEqual([]);
  });
});
