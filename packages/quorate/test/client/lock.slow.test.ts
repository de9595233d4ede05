/** Leases, locks and leader election, on every back end. */
import { AsyncResource } from "node:async_hooks";
import { type Lock, StoreError } from "quorate";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { listLocks } from "../../src/client/index.js";
import { BACKENDS, type Backend } from "./backends.js";

describe.concurrent.each(BACKENDS)("%s", (_, openBackend) => {
  let backend: Backend;
  beforeAll(async () => {
    backend = await openBackend();
  });
  afterAll(() => backend.close());

  test("keys are deleted with their lease", async () => {
    const { store } = backend;
    const lease = await store.lease({ ttlMs: 5000 });
    await store.put("workers/1", "here", { lease });
    expect([lease.ttlMs, lease.signal.aborted, await store.get("workers/1")]).toEqual([5000, false, "here"]);
    lease.check();
    await lease.release();
    expect(await store.get("workers/1")).toBeUndefined();
    expect(() => lease.check()).toThrow(expect.objectContaining({ code: "lost" }));
    await expect(store.put("workers/1", "here", { lease })).rejects.toMatchObject({ code: "lost", outcome: "not-executed" });
  });

  test("a lock has one holder at a time, and its token increases", async () => {
    const { store, other } = backend;
    let holders = 0;
    const tokens: number[] = [];
    const work = async (each: typeof store): Promise<void> => {
      await using lock = await each.lock("orders/42");
      holders += 1;
      expect(holders).toBe(1);
      tokens.push(lock.token);
      await each.put("orders/42/last", String(lock.token));
      holders -= 1;
    };
    await Promise.all([store, other, store, other, store].map(work));
    expect(tokens).toEqual(tokens.toSorted((a, b) => a - b));
    expect(new Set(tokens).size).toBe(5);
  });

  test("a lock does not wait for data or other locks under its name", async () => {
    const { store, other } = backend;
    await store.put("reports/a", "1");
    await using lease = await store.lease();
    await store.put("reports/b", "2", { lease });
    await using inner = await store.lock("reports/daily");
    await using outer = await other.lock("reports");
    expect(outer.token).toBeGreaterThan(inner.token);
  });

  test("a function may end by deleting everything below its lock's name", async () => {
    const { store } = backend;
    await store.put("cleared/item", "1");
    expect(await store.lock("cleared", () => store.deleteAll("cleared/"))).toBe(2);
    expect(await store.lead("cleared", () => store.deleteAll("cleared/"))).toBe(1);
    // A holder that goes on afterward is still told.
    await using lock = await store.lock("cleared");
    await store.deleteAll("cleared/");
    await expect.poll(() => lock.signal.aborted, { timeout: 30_000 }).toBe(true);
  });

  test("a function runs under a lock, and learns if it was not exclusive", async () => {
    const { store } = backend;
    expect(await store.lock("short", ({ token }) => token)).toBeGreaterThan(0);
    await expect(store.lock("short", () => Promise.reject(new Error("broken")))).rejects.toThrow("broken");
    const robbed = async ({ signal }: Lock): Promise<void> => {
      const lost = new Promise((resolve) => signal.addEventListener("abort", resolve));
      await backend.rob("short");
      await lost;
    };
    await expect(store.lock("short", robbed, { ttlMs: 5000 })).rejects.toMatchObject({ code: "lost", outcome: "executed" });
    const interrupted = async (lock: Lock): Promise<void> => {
      await robbed(lock);
      lock.check();
    };
    await expect(store.lock("short", interrupted, { ttlMs: 5000 })).rejects.toMatchObject({ code: "lost", outcome: "unknown" });
  });

  test("a waiter can give up, and leaves the queue", async () => {
    const { store, other } = backend;
    const lock = await store.lock("busy", { value: "me" });
    await expect(other.lock("busy", { timeoutMs: 50 })).rejects.toMatchObject({ code: "timeout", outcome: "not-executed" });
    const leave = new AbortController();
    const waiting = other.lock("busy", { signal: leave.signal });
    leave.abort("enough");
    await expect(waiting).rejects.toMatchObject({ code: "aborted", cause: "enough" });
    await lock.release();
    await using next = await other.lock("busy");
    expect(next.token).toBeGreaterThan(lock.token);
  });

  test("a lock is lost if another client revokes its lease", async () => {
    const { store, other } = backend;
    const lock = await store.lock("taken", { ttlMs: 5000 });
    const lost = new Promise((resolve) => lock.signal.addEventListener("abort", resolve));
    await backend.rob("taken");
    await using next = await other.lock("taken");
    expect(next.token).toBeGreaterThan(lock.token);
    await lost;
    expect(lock.signal.reason).toBeInstanceOf(StoreError);
  });

  test("lead returns the function's result or error, and then another candidate leads", async () => {
    const { store, other } = backend;
    const tokens: number[] = [];
    const result = await store.lead("report", ({ token, signal }) => {
      tokens.push(token);
      return signal.aborted ? "late" : "done";
    });
    expect(result).toBe("done");
    const broken = store.lead("report", ({ token }) => {
      tokens.push(token);
      throw new Error("no paper");
    });
    await expect(broken).rejects.toThrow("no paper");
    await other.lead("report", ({ token }) => tokens.push(token));
    expect(tokens).toEqual(tokens.toSorted((a, b) => a - b));
  });

  test("a holder learns that its key was deleted", async () => {
    const { store, other } = backend;
    const lock = await store.lock("deleted", { ttlMs: 600_000 });
    const lost = new Promise((resolve) => lock.signal.addEventListener("abort", resolve));
    await other.deleteAll("deleted/");
    await lost;
    expect(() => lock.check()).toThrow("its key was deleted");
    await lock.release();
    await (await other.lock("deleted", { timeoutMs: 60_000 })).release();
  });

  test("a leader that is deposed during its work is reelected, and runs the work again", async () => {
    const { store } = backend;
    const rounds: string[] = [];
    await store.lead(
      "again",
      async ({ signal }) => {
        rounds.push("begun");
        if (rounds.length > 1) return;
        const lost = new Promise((resolve) => signal.addEventListener("abort", resolve));
        await backend.rob("again");
        await lost;
        rounds.push("lost");
      },
      { ttlMs: 5000 },
    );
    expect(rounds).toEqual(["begun", "lost", "begun"]);
  });

  test("lock keys are not listed as data", async () => {
    const { store } = backend;
    const watch = store.watch("jobs/", { after: await store.revision() });
    const lock = await store.lock("jobs/lock");
    expect(await store.list("jobs/")).toEqual([]);
    await lock.release();
    await store.put("jobs/a", "1");
    expect((await watch.next()).value).toMatchObject({ type: "put", key: "jobs/a" });
    await watch.return();
  });

  test("a holder is found among newer data keys, even ones that are named like lock keys", async () => {
    const { store, other } = backend;
    await using lease = await store.lease();
    await store.put("mixed/10", "older");
    const lock = await store.lock("mixed");
    const [holder] = await store.list("mixed/", { includeLockKeys: true }).then((all) => all.filter(({ value }) => value === ""));
    await store.transact((transaction) => {
      for (let id = 1; id <= 100; id += 1) transaction.put(`mixed/${id}`, "data", id % 2 === 0 ? { lease } : {});
    });
    await store.put("mixed/plain", "data");
    await expect(other.lock("mixed", { timeoutMs: 0 })).rejects.toMatchObject({
      code: "timeout",
      message: expect.stringContaining(`waiting for the key "${holder?.key}"`),
    });
    const next = other.lock("mixed");
    await lock.release();
    await (await next).release();
  });

  test("a holder's key that was rewritten without its lease blocks the lock until that lease ends", async () => {
    const { store, other } = backend;
    const lock = await store.lock("rewritten");
    const [{ key } = { key: "" }] = await store.list("rewritten/", { includeLockKeys: true });
    await other.put(key, "no lease");
    await expect(other.lock("rewritten", { timeoutMs: 0 })).rejects.toMatchObject({
      code: "timeout",
      message: expect.stringMatching(`the key "${key}" may belong to a holder`),
    });
    lock.check();
    const next = other.lock("rewritten");
    await lock.release();
    await (await next).release();
    expect(await store.get(key)).toBe("no lease");
  });

  // In concurrent tests, `poll` needs the test's own `expect`: the global one loses track of the test when another one ends.
  test("timeoutMs: 0 takes a free lock, and leaves no key behind if the lock is held", async ({ expect }) => {
    const { store, other } = backend;
    await using lock = await store.lock("try", { timeoutMs: 0 });
    await expect(other.lock("try", { timeoutMs: 0 })).rejects.toMatchObject({ code: "timeout", outcome: "not-executed" });
    await expect.poll(() => store.list("try/", { includeLockKeys: true })).toMatchObject([{ createRevision: lock.token }]);
  });

  test("options may come before the function, as in Web Locks", async () => {
    const { store } = backend;
    const valueIn = async (name: string): Promise<string | undefined> =>
      (await store.list(`${name}/`, { includeLockKeys: true }))[0]?.value;
    expect(await store.lock("web", { value: "locked" }, () => valueIn("web"))).toBe("locked");
    expect(await store.lead("web", { value: "leads" }, () => valueIn("web"))).toBe("leads");
    expect(await store.lock("web", undefined, () => "ran")).toBe("ran");
    expect(await valueIn("web")).toBeUndefined();
  });

  test("lead reports an unknown outcome if it is aborted after its work has started", async () => {
    const { store } = backend;
    const stop = new AbortController();
    const work = (): never => {
      stop.abort();
      throw new Error("interrupted");
    };
    await expect(store.lead("stopped", work, { signal: stop.signal })).rejects.toMatchObject({
      code: "aborted",
      outcome: "unknown",
    });
    await expect(store.lead("stopped", work, { signal: stop.signal })).rejects.toMatchObject({ outcome: "not-executed" });
  });

  test("a waiter is not stranded if the holder's key is rewritten while it waits", async ({ expect }) => {
    const { store, other } = backend;
    const lock = await store.lock("stranded");
    const keys = async (): Promise<string[]> => (await store.list("stranded/", { includeLockKeys: true })).map(({ key }) => key);
    const [key = ""] = await keys();
    const next = other.lock("stranded");
    await expect.poll(keys, { timeout: 30_000 }).toHaveLength(2);
    // A round trip through the same queue, after which the first waiter has long read the holder's key.
    await expect(other.lock("stranded", { timeoutMs: 50 })).rejects.toMatchObject({ code: "timeout" });
    await store.put(key, "no lease");
    await lock.release();
    await (await next).release();
  });

  test("a holder whose key was rewritten notices that its lease is revoked", async () => {
    const { store } = backend;
    // No renewal is due within the test's time limit.
    const lock = await store.lock("revoked", { ttlMs: 600_000 });
    const lost = new Promise((resolve) => lock.signal.addEventListener("abort", resolve));
    const [{ key } = { key: "" }] = await store.list("revoked/", { includeLockKeys: true });
    await store.put(key, "no lease");
    await backend.rob("revoked");
    await lost;
    expect(lock.signal.reason).toMatchObject({ code: "lost" });
  });

  test("tryLock takes a free lock, and only one of several callers gets it", async () => {
    const { store, other } = backend;
    const locks = await Promise.all([store, other, store, other].map((each) => each.tryLock("attempt")));
    const [winner, ...rest] = locks.filter((lock) => lock !== null);
    expect([winner?.name, rest]).toEqual(["attempt", []]);
    await winner?.release();
    await store.put("attempt/data", "not a holder");
    await using next = await other.tryLock("attempt");
    expect(next?.token).toBeGreaterThan(winner?.token ?? Number.NaN);
    expect(await store.tryLock("attempt")).toBeNull();
  });

  test("many callers on few names exclude each other, and each name's tokens increase", async () => {
    const { store, other } = backend;
    const held = new Map<string, number>();
    const latest = new Map<string, number>();
    const caller = async (_: unknown, index: number): Promise<void> => {
      for (let round = 0; round < 3; round += 1) {
        const name = `crowd ${(index + round) % 20}`;
        await (index % 3 === 0 ? other : store).lock(name, async ({ token }) => {
          expect([held.get(name), token > (latest.get(name) ?? 0)]).toEqual([undefined, true]);
          held.set(name, token);
          latest.set(name, token);
          await store.revision();
          held.delete(name);
        });
      }
    };
    await Promise.all(Array.from({ length: 50 }, caller));
  });

  test("leader and observeLeader follow an election, and ignore data under its name", async () => {
    const { store, other } = backend;
    await store.put("election/1", "data");
    const observed = other.observeLeader("election");
    expect([await other.leader("election"), await observed.next()]).toEqual([undefined, { done: false, value: undefined }]);
    const elected = observed.next();
    const first = await store.lock("election", { value: "a" });
    expect((await elected).value).toEqual({ value: "a", token: first.token });
    await store.delete("election/1");
    const waiting = store.lock("election", { value: "b" });
    expect(await other.leader("election")).toEqual({ value: "a", token: first.token });
    await first.release();
    const second = await waiting;
    expect((await observed.next()).value).toEqual({ value: "b", token: second.token });
    await second.release();
    expect(await observed.next()).toEqual({ done: false, value: undefined });
    await observed.return();
    await expect(other.observeLeader("election", { signal: AbortSignal.abort() }).next()).rejects.toMatchObject({
      code: "aborted",
    });
  });

  test("a semaphore admits at most its permits, in the order of arrival", async ({ expect }) => {
    const { store, other, calls } = backend;
    const [first, second] = [await store.semaphore("pool/a", 2), await other.semaphore("pool/a", 2)];
    await expect(store.semaphore("pool/a", 2, { timeoutMs: 0 })).rejects.toMatchObject({ code: "timeout" });
    await store.semaphore("pool", 1, { timeoutMs: 0 }, () => undefined);
    const admitted: number[] = [];
    const waiters: Promise<unknown>[] = [];
    const queue = async (): Promise<unknown> => (await listLocks(calls, "pool/a"))[0];
    for (const [index, each] of [other, store, other].entries()) {
      await expect.poll(queue, { timeout: 30_000 }).toMatchObject({ kind: "semaphore", waiters: { length: index } });
      waiters.push(each.semaphore("pool/a", 2, () => admitted.push(index)));
    }
    await expect.poll(queue, { timeout: 30_000 }).toMatchObject({ holders: { length: 2 }, waiters: { length: 3 } });
    expect(admitted).toEqual([]);
    await second.release();
    await Promise.all(waiters);
    expect([admitted, second.token > first.token, second.signal.aborted]).toEqual([[0, 1, 2], true, true]);
    const lost = new Promise((resolve) => first.signal.addEventListener("abort", resolve));
    await backend.rob("_quorate/semaphores/pool%2Fa");
    await lost;
    await expect(store.semaphore("pool/a", 0)).rejects.toMatchObject({ code: "invalidArgument" });
  });

  test("once runs its function in one caller, and the others wait for it", async () => {
    const { store, other } = backend;
    const events: string[] = [];
    const migrate = async (): Promise<void> => {
      await store.revision();
      events.push("migrated");
    };
    const call = async (each: typeof store): Promise<unknown> => events.push(String(await each.once("migration", migrate)));
    await Promise.all([store, other, store].map(call));
    await call(other);
    expect([events[0], events.slice(1).sort()]).toEqual(["migrated", ["false", "false", "false", "true"]]);
  });

  test("an uncontended once takes two commits, also with keepMs", async () => {
    // Other tests write concurrently, so this counts the revisions of the call's own keys.
    const { store } = backend;
    await store.once("cost/first", () => undefined, { keepMs: 3_600_000 });
    for (const keepMs of [undefined, 3_600_000]) {
      const [name, after] = [`cost/${keepMs}`, await store.revision()];
      await store.once(name, () => undefined, { keepMs });
      const last = await store.put(`_quorate/once/${name}~`, "the end of the watch");
      const revisions: number[] = [];
      for await (const { revision } of store.watch({ prefix: `_quorate/once/${name}` }, { after, includeLockKeys: true })) {
        if (revision === last) break;
        revisions.push(revision);
      }
      // The lock and the attempt are written together, and deleted together with the write of the record.
      const [start, , end] = revisions;
      expect(revisions).toEqual([start, start, end, end, end]);
    }
  });

  test("once runs again after an error, and after its runner has lost the lock", async () => {
    const { store, other } = backend;
    await expect(store.once("retried", () => Promise.reject(new Error("broken")))).rejects.toThrow("broken");
    let successor: Promise<boolean> | undefined;
    // The successor stands for another process, so it must not be nested in the function that loses the lock.
    const succeed = AsyncResource.bind(() => other.once("retried", () => undefined));
    const robbed = store.once("retried", async ({ signal }) => {
      const lost = new Promise((resolve) => signal.addEventListener("abort", resolve));
      await backend.rob("_quorate/once/retried");
      successor = succeed();
      await lost;
    });
    await expect(robbed).rejects.toMatchObject({ code: "lost", outcome: "executed" });
    expect(await successor).toBe(true);
  });

  test("a scheduled job runs each tick in one process, and records its last run", async ({ expect }) => {
    const { store, other } = backend;
    const ticks: string[] = [];
    const jobs = await Promise.all(
      [...new Set([store, other])].map((each) =>
        each.schedule("tick", "* * * * * *", ({ tick }) => ticks.push(tick.toISOString())),
      ),
    );
    await expect.poll(() => ticks.length, { timeout: 60_000 }).toBeGreaterThanOrEqual(2);
    await expect.poll(() => store.jobs(), { timeout: 60_000 }).toMatchObject([{ name: "tick", lastRun: { state: "succeeded" } }]);
    await Promise.all(jobs.map((job) => job.stop()));
    expect(ticks).toEqual([...new Set(ticks)].sort());
    await expect(store.schedule("tick", "* * * * * *", undefined as never)).rejects.toMatchObject({ code: "invalidArgument" });
  });

  test("listLocks distinguishes holders from waiters and from data", async ({ expect }) => {
    const { store, other, calls } = backend;
    await store.put("listed/1", "data");
    const lock = await store.lock("listed", { value: "first" });
    const next = other.lock("listed", { value: "second" });
    await expect
      .poll(() => listLocks(calls, "listed"), { timeout: 30_000 })
      .toMatchObject([{ name: "listed", holders: [{ value: "first", token: lock.token }], waiters: [{ value: "second" }] }]);
    await lock.release();
    await (await next).release();
    expect(await listLocks(calls, "listed")).toEqual([]);
  });

  // This test waits for a lease to expire, so it belongs among the concurrent tests.
  test("a key with ttlMs expires, unless it is overwritten without a TTL", async ({ expect }) => {
    const { store } = backend;
    const begin = performance.now();
    await store.put("ttl/kept", "1", { ttlMs: 2000 });
    await store.put("ttl/kept", "2");
    await store.put("ttl/put", "1", { ttlMs: 2000 });
    await store.compareAndSwap("ttl/counter", 0, "1", { ttlMs: 2000 });
    await store.increment("ttl/counter");
    await store.transact((transaction) => {
      transaction.put("ttl/short", "1", { ttlMs: 2000 });
      transaction.put("ttl/long", "1", { ttlMs: 3_600_000 });
    });
    const keys = async (): Promise<string[]> => (await store.list("ttl/")).map(({ key }) => key);
    await expect.poll(keys, { timeout: 60_000 }).toEqual(["ttl/kept", "ttl/long"]);
    expect(performance.now() - begin).toBeGreaterThan(2000);
  });
});
