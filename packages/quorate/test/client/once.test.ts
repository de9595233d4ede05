/** `once` inside other work, during shutdowns and outages, on a fake clock. */
import { once } from "node:events";
import { afterEach, beforeAll, beforeEach, describe, expect, test, vi } from "vitest";
import { Calls } from "../../src/client/calls/calls.js";
import { MAX_PENDING_RECORDS } from "../../src/client/coordination/record-expiry.js";
import { type Leadership, logOf, type ScheduleOptions, Store, StoreError, text } from "../../src/client/index.js";
import { parseTicks } from "../../src/client/jobs/cron.js";
import { CallCode, CallError } from "../../src/client/transport/channel.js";
import { pauseOnFakeClock, ScriptedCluster, settle, track } from "./scripted-cluster.js";
import { recordingLogger } from "./warnings.js";

type Work = (held: Leadership) => unknown;

const DRAIN_MS = 30_000;

let cluster: ScriptedCluster;
let logger: ReturnType<typeof recordingLogger>;
let store: Store;
/** The names of the `once` functions that have started. */
let ran: string[];
// The first job loads the cron library, which takes real time.
beforeAll(() => parseTicks("* * * * *", "UTC"));
beforeEach(() => {
  vi.spyOn(Calls.prototype, "pause").mockImplementation(pauseOnFakeClock);
  vi.useFakeTimers({ now: Date.parse("2030-01-01T00:00:00.100Z") });
  cluster = new ScriptedCluster();
  logger = recordingLogger();
  store = Store.over(cluster, text, { log: logOf(logger), drainTimeoutMs: DRAIN_MS });
  ran = [];
});
afterEach(async () => {
  void store.close();
  await settle(3 * DRAIN_MS);
  vi.useRealTimers();
});

const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
const warnings = (): string[] => logger.lines.filter(({ level }) => level === "warn").map(({ message }) => message);
const isRecorded = (name: string): boolean => cluster.store.list({ key: `_quorate/once/${name}` }) !== "";
const onceKeys = (): string => cluster.store.list({ key: "_quorate/once/", rangeEnd: "_quorate/once0" });
const unrecorded = (): string[] => ran.filter((name) => !isRecorded(name));
const schedule = (work: Work, options?: ScheduleOptions) => store.schedule("job", "1 0 * * * *", work, options);

/** Resolves with the result of the call, or with its error. */
function bill(name: string, work: Work = () => undefined): Promise<unknown> {
  const counted: Work = (held) => {
    ran.push(name);
    return work(held);
  };
  return store.once(name, counted).catch((error: unknown) => error);
}

/** Each starts a function, and resolves with a way to shut it down. */
const SHUTDOWNS: readonly [string, (work: Work) => Promise<() => unknown>][] = [
  ["close", (work) => schedule(work).then(() => () => store.close())],
  ["job.stop()", (work) => schedule(work).then((job) => () => job.stop())],
  [
    "the signal option of schedule",
    async (work) => {
      const stopping = new AbortController();
      await schedule(work, { signal: stopping.signal });
      return () => stopping.abort();
    },
  ],
  [
    "the signal option of lead",
    async (work) => {
      const stopping = new AbortController();
      store.lead("leader", { signal: stopping.signal }, work).catch(() => undefined);
      return () => stopping.abort();
    },
  ],
];

describe.each(SHUTDOWNS)("a shutdown by %s", (_, start) => {
  /** The function has run for two to three seconds when the shutdown begins. */
  async function shutDownDuring(work: Work): Promise<void> {
    const shutDown = await start(work);
    await settle();
    void shutDown();
  }

  test("aborts a function only after its running once has ended, and delays the rejection of the next once until then", async () => {
    const events: unknown[] = [];
    await shutDownDuring(async ({ signal, check }) => {
      signal.addEventListener("abort", () => events.push("aborted"));
      const first = bill("ann", () => sleep(10_000).then(() => events.push(check() ?? signal.aborted)));
      await sleep(5000);
      events.push(await bill("bob"));
      await first;
    });
    await settle(12_000);
    expect(events).toMatchObject([false, "aborted", { outcome: "not-executed" }]);
    expect([ran, unrecorded(), warnings().filter((each) => each.includes("once("))]).toEqual([["ann"], [], []]);
  });

  test("rejects a once that would start already aborted", async () => {
    let result: unknown;
    await shutDownDuring(async ({ signal }) => {
      await once(signal, "abort");
      result = await bill("ann");
    });
    await settle();
    expect([ran, result]).toMatchObject([[], { outcome: "not-executed" }]);
  });

  test("rejects a once that was acquiring its lock, and leaves no key behind", async () => {
    let result: unknown;
    await shutDownDuring(async ({ signal }) => {
      cluster.beforeResponse = (method) => (method === "Txn" && !signal.aborted ? once(signal, "abort") : undefined);
      result = await bill("ann");
    });
    await settle();
    expect([ran, result, onceKeys()]).toMatchObject([[], { outcome: "not-executed" }, ""]);
  });

  test("does not discard a result if the function first reads its signal afterward", async () => {
    const results: unknown[] = [];
    await shutDownDuring(async (held) => {
      const first = bill("ann", () => sleep(10_000).then(() => results.push(held.signal.aborted)));
      results.push(await first);
    });
    await settle(12_000);
    expect(results).toEqual([false, true]);
  });

  test("lets a once resolve even if its signal option is the enclosing function's signal", async () => {
    let result: unknown;
    await shutDownDuring(async ({ signal }) => {
      result = await store.once("ann", () => sleep(10_000), { signal });
    });
    await settle(12_000);
    expect(result).toBe(true);
  });

  test("waits for half of drainTimeoutMs at most, and then warns about the lost result", async () => {
    let result: unknown;
    await shutDownDuring(async ({ signal }) => {
      result = await bill("ann", () => once(signal, "abort"));
    });
    await settle(DRAIN_MS / 2 - 1000);
    expect(result).toBeUndefined();
    await settle();
    expect([result, unrecorded()]).toMatchObject([{ outcome: "executed" }, ["ann"]]);
    expect(warnings()[0]).toMatch(
      /once\("ann"\) returned, .* because (job "job"|lock "leader") was told to stop: .*markFinished\(\)/,
    );
  });

  test("loses none of the short calls inside a long once", async () => {
    await shutDownDuring(({ signal }) =>
      bill("batch", async () => {
        for (let customer = 0; !signal.aborted; customer += 1)
          if ((await bill(`c${customer}`, () => sleep(7000))) !== true) return;
      }),
    );
    await settle(DRAIN_MS);
    expect([ran, unrecorded()]).toEqual([["batch", "c0", "c1", "c2"], ["batch"]]);
  });
});

test("job.stop() rejects no call of a function that has not read its signal", async () => {
  const job = await schedule(() => sleep(5000).then(() => bill("ann")));
  await settle();
  void job.stop();
  await settle(6000);
  expect([ran, unrecorded()]).toEqual([["ann"], []]);
});

describe("close", () => {
  test("serves the calls of a running once", async () => {
    const holder = (await track(store.lock("busy"))).value;
    const results: unknown[] = [];
    const result = await track(
      bill("ann", async () => {
        results.push(await store.lock("busy", ({ signal }) => signal.aborted));
        results.push(await store.semaphore("permits", 2, ({ signal }) => signal.aborted));
        results.push(await bill("bob"), await store.lead("clerk", () => "led"));
        results.push((await store.watch("inbox").next()).value?.value);
      }),
    );
    void store.close();
    await settle();
    await track(holder?.release() ?? Promise.resolve());
    cluster.store.put({ key: "inbox", value: "mail" });
    await settle();
    expect([results, result]).toEqual([[false, false, true, "led", "mail"], { value: true }]);
  });

  test.each<[string, () => Promise<unknown>]>([
    [
      "a failed call of its nested lock",
      () => store.lock("account", ({ signal }) => store.lock("account", { signal, timeoutMs: 0 }).catch(() => undefined)),
    ],
    [
      "the end of a leadership that it has stopped",
      () => {
        const stopping = new AbortController();
        return store.lead("clerk", { signal: stopping.signal }, ({ signal }) => {
          setTimeout(() => stopping.abort(), 100);
          return once(signal, "abort");
        });
      },
    ],
  ])("does not keep a running once waiting for %s", async (_, call) => {
    const result = await track(bill("ann", () => sleep(4000).then(call)));
    void store.close();
    await settle();
    expect(result).toEqual({ value: true });
  });

  test("leaves no key of a once whose first write is in flight", async () => {
    cluster.beforeResponse = (method) => {
      if (method !== "Txn") return undefined;
      cluster.beforeResponse = () => undefined;
      void store.close();
      return sleep(100);
    };
    expect(await track(bill("ann"))).toMatchObject({ value: { code: "closed", outcome: "not-executed" } });
    expect(onceKeys()).toBe("");
  });

  test("discards no result because of the other calls and locks of the enclosing function", async () => {
    await schedule(async () => {
      await using guard = await store.lock("guard");
      const others = [
        store.watch("idle").next(),
        store.lock("other", ({ signal }) => once(signal, "abort")),
        store.lead("clerk", ({ signal }) => once(signal, "abort")),
        bill("listener", ({ signal }) => once(signal, "abort")),
      ];
      const { signal } = guard;
      await Promise.allSettled([...others, bill("ann", () => sleep(10_000).then(() => signal.throwIfAborted()))]);
    });
    await settle();
    void store.close();
    await settle(12_000);
    expect([ran.length, unrecorded()]).toEqual([2, ["listener"]]);
  });

  test("gives the enclosing function the whole drainTimeoutMs after its once", async () => {
    let wasLost: boolean | undefined;
    await schedule(async ({ signal, lost }) => {
      await bill("ann", () => sleep(10_000));
      await sleep(signal.aborted ? DRAIN_MS - 3000 : 0);
      wasLost = lost.aborted;
    });
    await settle();
    void store.close();
    await settle(2 * DRAIN_MS);
    expect(wasLost).toBe(false);
  });
});

describe("the loss of nested work", () => {
  const evict = (name: string): Promise<void> => {
    cluster.store.delete({ key: `${name}/`, rangeEnd: `${name}0` });
    return sleep(500);
  };

  test("no longer affects results once that work has ended", async () => {
    const lead = async (): Promise<unknown> => {
      await store.lock("account", () => evict("account")).catch(() => undefined);
      return await bill("ann");
    };
    expect(await track(store.lead("leader", lead))).toEqual({ value: true });
  });

  test("discards one result while the lost lock is unreleased, and none after its release", async () => {
    const lead = async (): Promise<unknown[]> => {
      const guard = await store.lock("guard");
      await Promise.all([once(guard.signal, "abort"), evict("guard")]);
      const results = [await bill("ann", ({ markFinished }) => markFinished()), await bill("bob"), await bill("cy")];
      await guard.release();
      return [...results, await bill("dan")];
    };
    const refused = { code: "lost", outcome: "not-executed" };
    expect(await track(store.lead("leader", lead))).toMatchObject({
      value: [true, { code: "lost", outcome: "executed" }, refused, true],
    });
    expect(ran).toEqual(["ann", "bob", "dan"]);
  });

  test("of a lease affects results until that lease is released", async () => {
    const lead = async (): Promise<unknown[]> => {
      const lease = await store.lease();
      // oxlint-disable-next-line typescript/no-meaningless-void-operator -- the getter has an effect
      void lease.signal;
      lease.lose("lost", "the lease has expired");
      const before = await bill("ann");
      await lease.release();
      return [before, await bill("bob")];
    };
    expect(await track(store.lead("leader", lead))).toMatchObject({ value: [{ code: "lost" }, true] });
  });

  test("inside one once, which then fails, does not discard the result of another", async () => {
    const lead = (): Promise<unknown[]> =>
      Promise.all([bill("ann", () => store.lock("account", () => evict("account"))), bill("bob", () => sleep(1500))]);
    expect(await track(store.lead("leader", lead))).toMatchObject({ value: [{ code: "lost" }, true] });
  });

  test("is inherited by a once that was running, which does not pass it on to later ones", async () => {
    const lead = async (): Promise<unknown[]> => {
      const first = bill("ann", () => sleep(1000));
      await store.lock("account", () => evict("account")).catch(() => undefined);
      return await Promise.all([first, bill("bob", () => sleep(1000))]);
    };
    expect(await track(store.lead("leader", lead))).toMatchObject({ value: [{ code: "lost", outcome: "executed" }, true] });
  });
});

test("after a job's timeout, a loop that catches errors loses one result, and still sees what has completed", async () => {
  await track(bill("done"));
  const results: unknown[] = [];
  const work: Work = async ({ signal }) => {
    await once(signal, "abort");
    for (const name of ["ann", "bob", "done"]) results.push(await bill(name));
  };
  await store.schedule("job", "4 0 * * * *", work, { runTimeoutMs: 500 });
  await settle();
  expect(results).toMatchObject([{ code: "timeout", outcome: "executed" }, { code: "timeout", outcome: "not-executed" }, false]);
  expect(ran).toEqual(["done", "ann"]);
});

describe("a job that passes on the rejection of an interrupted once", () => {
  const charge = (): Promise<unknown> => store.once("ann", () => sleep(DRAIN_MS));
  const stateAtEnd = async (): Promise<unknown> => {
    await settle(DRAIN_MS + 5000);
    return (await track(store.jobRuns("job"))).value?.[0]?.state;
  };

  test.each<[string, string, () => Promise<unknown>]>([
    ["directly", "timedOut", charge],
    ["through a lock", "timedOut", () => store.lock("account", charge)],
    ["in an AggregateError", "timedOut", () => charge().catch((error: unknown) => Promise.reject(new AggregateError([error])))],
    ["with another failure", "failed", () => Promise.any([charge(), Promise.reject(new Error("declined"))])],
  ])("%s after its timeout is recorded as %s", async (_, state, work) => {
    await schedule(({ signal }) => signal.aborted || work(), { runTimeoutMs: 1500 });
    await settle();
    expect(await stateAtEnd()).toBe(state);
  });

  test("after job.stop() is recorded as interrupted", async () => {
    const job = await schedule(({ signal }) => signal.aborted || charge());
    await settle();
    void job.stop();
    expect(await stateAtEnd()).toBe("interrupted");
  });
});

test("a once that outlives its interrupted caller is not recorded", async () => {
  const work: Work = ({ signal }) => Promise.race([once(signal, "abort"), bill("ann", () => sleep(1000))]);
  await schedule(work, { runTimeoutMs: 500 });
  await settle();
  expect(unrecorded()).toEqual(["ann"]);
});

test("the signal option ends the wait for an outage, but not the recording", async () => {
  const request = new AbortController();
  const failRequests = (): void => {
    cluster.beforeRequest = () => {
      throw new CallError(CallCode.UNAVAILABLE, "connection refused", false);
    };
  };
  const result = await track(store.once("ann", failRequests, { signal: request.signal }));
  expect(result).toEqual({});
  request.abort("cancelled");
  await settle();
  expect([result, isRecorded("ann")]).toMatchObject([{ error: { code: "aborted", outcome: "executed" } }, false]);
  const closed = await track(store.close());
  cluster.beforeRequest = () => undefined;
  await settle();
  expect([isRecorded("ann"), "value" in closed]).toEqual([true, true]);
});

test("a once that is aborted while its first write is in flight leaves no key behind", async () => {
  const request = new AbortController();
  cluster.beforeResponse = (method) => {
    if (method !== "Txn") return undefined;
    request.abort();
    return sleep(100);
  };
  const result = await track(store.once("ann", () => undefined, { signal: request.signal }));
  expect([result, onceKeys()]).toMatchObject([{ error: { code: "aborted", outcome: "not-executed" } }, ""]);
});

describe("with keepMs", () => {
  const keep = (name: string): Promise<unknown> => track(store.once(name, () => undefined, { keepMs: 3_600_000 }));

  test("an uncontended call takes one read and two writes", async () => {
    await keep("first");
    cluster.requests.length = 0;
    await keep("second");
    expect(cluster.requests).toEqual(["Range", "Txn", "Txn"]);
    cluster.revoke(2n);
    expect(isRecorded("second")).toBe(false);
  });

  describe("if no lease can be granted after the record is written", () => {
    const stall = (): void => {
      cluster.beforeRequest = (method) => {
        if (method === "LeaseGrant") throw new CallError(CallCode.UNAVAILABLE, "connection refused", false);
      };
    };
    const abandoned = (): string[] => warnings().filter((each) => each.includes("may never expire"));
    async function recordDuringOutage(): Promise<void> {
      for (const name of ["ann", "bob"]) expect(await track(store.once(name, stall, { keepMs: 2000 }))).toEqual({ value: true });
      await settle(60_000);
    }

    test("the record gets its lease after the outage, unless it was deleted", async () => {
      await recordDuringOutage();
      cluster.store.delete({ key: "_quorate/once/ann" });
      cluster.beforeRequest = () => undefined;
      await settle();
      expect(["ann", "bob"].filter(isRecorded)).toEqual(["bob"]);
      for (const lease of cluster.leases) cluster.revoke(lease);
      expect([onceKeys(), abandoned()]).toEqual(["", []]);
    });

    test("close does not wait, and warns about each record", async () => {
      await recordDuringOutage();
      expect(["value" in (await track(store.close())), abandoned().length]).toEqual([true, 2]);
    });
  });

  test("the number of records that wait for a lease is limited", async () => {
    const { recordExpiry, expiring, calls } = new ScriptedCluster(logOf(logger)).context;
    vi.spyOn(expiring, "write").mockRejectedValue(new StoreError("unavailable", "no leader", { retry: "now" }));
    vi.spyOn(calls, "pause").mockReturnValue(new Promise(() => undefined));
    const key = Buffer.from("record");
    for (let count = 0; count <= MAX_PENDING_RECORDS; count += 1) await recordExpiry.add({ key, value: key, seconds: 2 });
    expect(warnings()).toEqual([
      expect.stringContaining("has no lease yet"),
      expect.stringContaining("10000 other records are waiting"),
    ]);
  });

  test("the record is written although the shared lease is gone, and gets a new one", async () => {
    await keep("first");
    cluster.revoke(2n);
    expect([await keep("second"), isRecorded("second")]).toEqual([{ value: true }, true]);
    cluster.revoke(3n);
    expect(isRecorded("second")).toBe(false);
  });
});

test("close does not cut short a once that obeys the signal of other work", async () => {
  let steps = 0;
  const lock = store.lock("shard");
  await settle();
  const { signal } = await lock;
  void bill("ann", async () => {
    for (; steps < 10 && !signal.aborted; steps += 1) await sleep(1000);
  });
  await settle(3000);
  void store.close();
  await settle(12_000);
  expect([steps, isRecorded("ann"), signal.aborted]).toEqual([10, true, true]);
});

test("a once does not start after its stopped caller has ended, because it may obey that caller's signal", async () => {
  const billed: string[] = [];
  const job = await schedule(({ signal }) => {
    const charge = (name: string) => () => signal.aborted || sleep(5000).then(() => billed.push(name));
    return Promise.all(["ann", "bob", "cem", "dan"].map((name) => store.lock("pool", () => store.once(name, charge(name)))));
  });
  await settle();
  void job.stop();
  await settle(30_000);
  expect(billed).toEqual(["ann"]);
  expect(["ann", "bob", "cem", "dan"].filter(isRecorded)).toEqual(billed);
});

test("a once that obeys the signal of the leader that has scheduled its job is not recorded", async () => {
  const stopping = new AbortController();
  const lead = async ({ signal }: Leadership): Promise<void> => {
    await schedule((run) => run.signal.aborted || bill("ann", () => once(signal, "abort")), { signal });
    await once(signal, "abort");
  };
  store.lead("leader", { signal: stopping.signal }, lead).catch(() => undefined);
  await settle();
  stopping.abort();
  await settle();
  expect(unrecorded()).toEqual(["ann"]);
});

test("close refuses no call of a leader before its signal fires, while an unrelated once delays that", async () => {
  let failures = 0;
  void bill("ann", () => sleep(10_000));
  void store.lead("leader", async ({ signal }) => {
    while (!signal.aborted && failures === 0)
      await store.lock("task", () => sleep(500)).catch(() => (failures += Number(!signal.aborted)));
  });
  await settle();
  void store.close();
  await settle(12_000);
  expect([failures, isRecorded("ann")]).toEqual([0, true]);
});

test("a leader runs once functions after the job that started its campaign has timed out", async () => {
  const lead = (): Promise<unknown> => sleep(6000).then(() => bill("ann"));
  const work: Work = ({ signal }) => {
    void store.lead("leader", lead);
    return once(signal, "abort");
  };
  await schedule(work, { runTimeoutMs: 1000 });
  await settle(12_000);
  expect([ran, unrecorded()]).toEqual([["ann"], []]);
});
