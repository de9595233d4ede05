/** Reused leases and shared transactions must not weaken a lock. These tests run on a fake clock. */
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { lead } from "../../src/client/coordination/lead.js";
import { REUSE_MS } from "../../src/client/coordination/lease-pool.js";
import { type Lock, type LockOptions, workLocked } from "../../src/client/coordination/lock.js";
import { acquireLock, tryLock } from "../../src/client/coordination/lock-queue.js";
import { once } from "../../src/client/coordination/once.js";
import { acquirePermit } from "../../src/client/coordination/semaphore.js";
import { CallCode, CallError, RefusedCall } from "../../src/client/transport/channel.js";
import { ScriptedCluster, settle, track } from "./scripted-cluster.js";

let cluster: ScriptedCluster;
beforeEach(() => {
  vi.useFakeTimers();
  cluster = new ScriptedCluster();
});
afterEach(() => {
  cluster.calls.beginToClose();
  cluster.context.leases.lose();
  vi.useRealTimers();
});

const lock = (name = "lock", options: LockOptions = {}): Promise<Lock> => acquireLock(cluster.context, name, options);
const queue = (): string[] => cluster.store.list({ key: "lock/", rangeEnd: "lock0" }).match(/lock\/\w+/g) ?? [];
const held = async (acquired: Promise<Lock>): Promise<Lock> =>
  (await track(acquired)).value ?? expect.unreachable("not acquired");
const reset = (): CallError => new CallError(CallCode.UNAVAILABLE, "connection reset");

/** Fails the next write without executing it, and returns a function that delivers it late. */
function delayNextWrite(): () => void {
  let deliver = (): unknown => expect.unreachable("no write was sent");
  cluster.beforeRequest = (method, execute) => {
    if (method !== "Txn") return;
    cluster.beforeRequest = () => undefined;
    deliver = execute;
    throw reset();
  };
  return () => {
    try {
      deliver();
    } catch (error) {
      if (!(error instanceof RefusedCall)) throw error;
    }
  };
}

describe("round trips", () => {
  test("an uncontended lock takes one round trip to acquire and one to release, even with data under its name", async () => {
    cluster.store.put({ key: "lock/status" });
    await (await lock()).release();
    expect(cluster.requests.splice(0)).toEqual(["LeaseGrant", "Txn", "Txn"]);
    const second = await lock();
    expect(cluster.requests.splice(0)).toEqual(["Txn"]);
    await second.release();
    await settle();
    expect(cluster.requests).toEqual(["Txn"]);
  });

  test("concurrent locks share transactions", async () => {
    const round = (): Promise<unknown> =>
      Promise.all(Array.from({ length: 64 }, async (_, index) => (await lock(`lock ${index}`)).release()));
    await round();
    cluster.requests.length = 0;
    await round();
    expect(cluster.requests).toEqual(["Txn", "Txn"]);
  });

  test("tryLock on a held lock takes one round trip, and writes nothing", async () => {
    await lock();
    await tryLock(cluster.context, "lock", {});
    const revision = cluster.store.machine.currentRevision;
    cluster.requests.length = 0;
    expect(await tryLock(cluster.context, "lock", {})).toBeNull();
    expect([cluster.requests, cluster.store.machine.currentRevision]).toEqual([["Txn"], revision]);
  });
});

describe("a shared transaction", () => {
  test("never gives two callers the same position in a queue", async () => {
    const callers = await Promise.all([track(lock()), track(lock()), track(lock())]);
    expect(callers.map(({ value }) => value !== undefined)).toEqual([true, false, false]);
    const tokens = await Promise.all([1, 2].map(async () => (await acquirePermit(cluster.context, "s", 2, {})).token));
    expect(new Set(tokens).size).toBe(2);
  });

  // Release 0.2.0 looks for the holder of "a" below the revision of each data key under "a/", such as the key of lock "a/b".
  test.each([
    ["a", "a/b"],
    ["a/b/c", "a"],
    ["a", "a/"],
    ["a/b", "a/b/c/d"],
  ])("does not give %s and %s the same revision, which would hide a holder from older clients", async (first, second) => {
    const locks = await Promise.all([lock(first), lock(second)]);
    expect(locks[0].token).not.toBe(locks[1].token);
  });

  test("treats names with the same bytes as one name", async () => {
    const callers = await Promise.all([track(lock("\ud800")), track(lock("\ud801"))]);
    expect(callers.map(({ value }) => value !== undefined)).toEqual([true, false]);
  });

  test("of releases succeeds for all but the caller whose key is gone", async () => {
    const locks = await Promise.all([lock("a"), lock("b")]);
    cluster.store.delete({ key: "a/1" });
    const results = await Promise.allSettled(locks.map((each) => workLocked(each, () => "done")));
    expect([results, cluster.leases]).toMatchObject([[{ reason: { code: "lost" } }, { value: "done" }], [2n]]);
  });

  test("fails only for the caller that the server rejects", async () => {
    await Promise.all([lock("a"), lock("b")]).then((locks) => Promise.all(locks.map((each) => each.release())));
    cluster.revoke(1n);
    const [, second] = await Promise.all([held(lock("a")), held(lock("b"))]);
    expect([second.work.claim.lease.id, cluster.leases]).toEqual([2n, [2n, 3n]]);
  });
});

describe("a reused lease", () => {
  test("does not revive the lock that it served before", async () => {
    const first = await lock();
    const { signal } = first;
    cluster.beforeRequest = () => expect(signal.aborted).toBe(true);
    await first.release();
    const second = await lock();
    await first.release();
    first.work.claim.lose("a late event");
    expect(() => first.check()).toThrow("the lock was released");
    expect([second.token > first.token, second.signal.aborted, queue()]).toEqual([true, false, ["lock/1"]]);
  });

  test("aborts the signal of its current lock when it is lost", async () => {
    await (await lock()).release();
    const listener = vi.fn<() => void>();
    (await lock()).signal.addEventListener("abort", listener);
    cluster.context.leases.lose();
    expect(listener).toHaveBeenCalledOnce();
  });

  test("is revoked when the process has stopped locking, but not while a lock is held", async () => {
    const holder = await lock("held");
    await (await lock()).release();
    await settle(REUSE_MS + 1000);
    expect([cluster.leases, holder.signal.aborted]).toEqual([[1n], false]);
    await holder.release();
    expect(cluster.leases).toEqual([]);
  });

  test("serves one caller at a time", async () => {
    await (await lock()).release();
    await Promise.all([track(lock()), track(lock())]);
    expect(queue()).toEqual(["lock/1", "lock/2"]);
  });

  test("has the TTL that the caller asked for", async () => {
    await (await lock("lock", { ttlMs: 60_000 })).release();
    await lock("lock", { ttlMs: 2000 });
    expect(queue()).toEqual(["lock/2"]);
  });

  test("keeps its new key if a copy of the previous release arrives late", async () => {
    const first = await lock();
    const deliver = delayNextWrite();
    await track(first.release());
    await lock();
    deliver();
    expect(queue()).toEqual(["lock/1"]);
  });
});

describe("a lease is not reused", () => {
  test.each([
    ["is rejected", () => new RefusedCall(CallCode.PERMISSION_DENIED, "denied")],
    ["never reaches the server", reset],
  ])("if the release %s", async (_, failure) => {
    const [holder, bystander] = [await lock(), await lock("other")];
    cluster.beforeRequest = (method) => {
      if (method === "Txn") throw failure();
    };
    await track(holder.release());
    expect([queue(), cluster.leases, bystander.signal.aborted]).toEqual([[], [2n], false]);
  });

  test("if a copy of its acquisition may still arrive", async () => {
    const deliver = delayNextWrite();
    await (await held(lock())).release();
    deliver();
    expect(queue()).toEqual([]);
  });

  test("if its caller gave up while the acquisition was in flight", async () => {
    const stop = new AbortController();
    cluster.beforeResponse = (method) => method === "Txn" && new Promise(() => stop.abort());
    expect([await track(lock("lock", { signal: stop.signal })), queue()]).toMatchObject([{ error: { code: "aborted" } }, []]);
  });
});

test.each([
  ["lock", () => lock()],
  ["tryLock", () => tryLock(cluster.context, "lock", {})],
])("%s keeps its queue position and its fencing token if the response is lost", async (_, acquire) => {
  cluster.beforeResponse = (method) => {
    if (method !== "Txn") return;
    cluster.beforeResponse = () => undefined;
    throw reset();
  };
  expect((await track(acquire())).value?.token).toBe(2);
});

test("a holder is found even if the lock's prefix has more data keys than an acquisition lists", async () => {
  await lock();
  for (let index = 0; index < 20; index += 1) cluster.store.put({ key: `lock/-data ${index}` });
  expect(await track(lock())).toEqual({});
});

test("tryLock rejects during an outage", async () => {
  cluster.beforeRequest = () => {
    throw reset();
  };
  const result = await track(tryLock(cluster.context, "lock", {}));
  await settle(6000);
  expect(result).toMatchObject({ error: { code: "unavailable", outcome: "not-executed" } });
});

describe("a key that is deleted before its holder watches it", () => {
  test("makes a function under the lock fail", async () => {
    const result = workLocked(await lock(), () => cluster.store.delete({ key: "lock/1" }));
    await expect(result).rejects.toMatchObject({ code: "lost", outcome: "executed" });
  });

  test("makes a leader run again", async () => {
    let terms = 0;
    await lead(cluster.context, "lock", () => ++terms === 1 && cluster.store.delete({ key: "lock/1" }), {});
    expect(terms).toBe(2);
  });

  const robbed = (then: () => unknown): Promise<boolean> => {
    const work = (): unknown => {
      cluster.store.delete({ key: "_quorate/once/task/1" });
      return then();
    };
    return once(cluster.context, "task", work, {});
  };

  test("does not keep `once` from recording the completion", async () => {
    expect(await robbed(() => undefined)).toBe(true);
    expect(await once(cluster.context, "task", () => undefined, {})).toBe(false);
    expect(cluster.store.list({ key: "_quorate/once/task/@attempt" })).toBe("");
  });

  test("keeps `once` from recording the completion if a later attempt has started, even one that has failed", async () => {
    const failing = () => once(cluster.context, "task", () => Promise.reject(new Error("half done")), {}).catch(() => undefined);
    await expect(robbed(failing)).rejects.toMatchObject({ code: "lost", outcome: "executed" });
    expect(await once(cluster.context, "task", () => undefined, {})).toBe(true);
  });
});

test("`once` resolves if the response to its completion is lost", async () => {
  const work = (): void => {
    cluster.beforeResponse = () => {
      cluster.beforeResponse = () => undefined;
      throw reset();
    };
  };
  expect(await track(once(cluster.context, "task", work, {}))).toEqual({ value: true });
});

test("a waiter in `once` does not repeat what the holder has completed", async () => {
  const work = vi.fn<() => Promise<void>>(() => new Promise((resolve) => setTimeout(resolve, 100)));
  const calls = Promise.all([1, 2].map(() => once(cluster.context, "task", work, {})));
  expect([await track(calls), work.mock.calls.length]).toEqual([{ value: [true, false] }, 1]);
});

test("a waiter in `once` takes over from a process that died", async () => {
  await track(once(cluster.context, "task", () => new Promise(() => undefined), {}));
  const waiter = await track(once(cluster.context, "task", () => undefined, {}));
  expect(waiter).toEqual({});
  cluster.revoke(1n);
  await settle();
  expect(waiter).toEqual({ value: true });
});

test("a semaphore admits its waiters in order, whichever holder leaves", async () => {
  const permit = (): Promise<Lock> => acquirePermit(cluster.context, "s", 2, {});
  const [, second] = [await permit(), await permit()];
  const [third, fourth, fifth] = [await track(permit()), await track(permit()), await track(permit())];
  const admitted = (): boolean[] => [third, fourth, fifth].map(({ value }) => value !== undefined);
  expect(admitted()).toEqual([false, false, false]);
  await track(second.release());
  expect(admitted()).toEqual([true, false, false]);
  cluster.store.delete({ key: "_quorate/semaphores/s/2/4" });
  await track(third.value?.release() ?? Promise.resolve());
  expect(admitted()).toEqual([true, false, true]);
});
