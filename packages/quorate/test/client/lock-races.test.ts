/** Locks and leadership under exact interleavings, on a fake clock. */
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { type Leadership, lead } from "../../src/client/coordination/lead.js";
import { type Lock, type LockOptions, workLocked } from "../../src/client/coordination/lock.js";
import { acquireLock } from "../../src/client/coordination/lock-queue.js";
import { CallCode, RefusedCall } from "../../src/client/transport/channel.js";
import { type LeaseList, ScriptedCluster, settle, type Tracked, TTL_MS, track } from "./scripted-cluster.js";
import { collectWarnings } from "./warnings.js";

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

/** Moves the wall clock past every lease without running a timer, like a suspended machine. */
const suspend = (): unknown => vi.setSystemTime(Date.now() + TTL_MS);
const queue = (): string[] => cluster.store.list({ key: "lock/", rangeEnd: "lock0" }).match(/lock\/\w+/g) ?? [];

const request = (options: LockOptions = {}): Promise<Tracked<Lock>> => track(acquireLock(cluster.context, "lock", options));
const hold = async (): Promise<Lock> => (await request()).value ?? expect.unreachable("the lock is not free");

describe("a waiter", () => {
  test("keeps waiting for the holder when the waiter before it gives up", async () => {
    const holder = await hold();
    const stop = new AbortController();
    await request({ signal: stop.signal });
    const last = await request();
    stop.abort();
    await settle();
    expect([last, queue()]).toEqual([{}, ["lock/1", "lock/3"]]);
    await holder.release();
    await settle();
    expect(last.value?.token).toBeGreaterThan(holder.token);
  });

  test("whose key was deleted goes to the end of the queue", async () => {
    const holder = await hold();
    const [second, third] = [await request(), await request()];
    cluster.store.delete({ key: "lock/2" });
    await holder.release();
    await settle();
    // The second waiter has joined again, with the lease that the holder gave back.
    expect([second, third.value?.signal.aborted, queue()]).toEqual([{}, false, ["lock/1", "lock/3"]]);
  });

  test("does not return a lock whose lease expired during the last request", async () => {
    cluster.beforeResponse = (method) => {
      if (method !== "Txn") return;
      cluster.beforeResponse = () => undefined;
      suspend();
    };
    expect([(await hold()).signal.aborted, queue()]).toEqual([false, ["lock/2"]]);
  });

  test("reports not-executed and withdraws if its key was written but the response was an error", async () => {
    cluster.beforeResponse = (method) => {
      if (method === "Txn") throw new RefusedCall(CallCode.UNKNOWN, "something");
    };
    expect([await request(), queue()]).toMatchObject([{ error: { outcome: "not-executed" } }, []]);
  });

  // The holder's key is created at revision 2 and rewritten at 3. The waiter's key follows at 4.
  const lagging: LeaseList = { memberId: 2n, revision: 1, ids: [] };
  test.each<[string, readonly LeaseList[]]>([
    ["current", []],
    ["from a lagging member", [lagging, lagging]],
    ["from a lagging member after a current one", [{ memberId: 1n, revision: 4, ids: [1n, 2n] }, lagging]],
    ["older than its header", [{ ...lagging, revision: 4 }]],
  ])("waits for a holder whose key lost its lease, if the lease list is %s", async (_, lists) => {
    collectWarnings();
    const holder = await hold();
    cluster.store.put({ key: "lock/1" });
    cluster.staleLeaseLists.push(...lists);
    const waiter = await request();
    expect([waiter, holder.signal.aborted, cluster.staleLeaseLists]).toEqual([{}, false, []]);
    await holder.release();
    await settle();
    expect(waiter.value?.token).toBe(4);
  });
});

describe("a holder", () => {
  test("learns that its key was deleted, even if reads stall", async () => {
    const lock = await hold();
    cluster.beforeResponse = () => new Promise(() => undefined);
    cluster.store.delete({ key: "lock/1" });
    await settle();
    expect(lock.signal.reason).toMatchObject({ code: "lost" });
  });

  test("does not mistake a recreated key for its own after the deletion was compacted", async () => {
    const lock = await hold();
    cluster.dropsWatchResponses = true;
    cluster.store.delete({ key: "lock/1" });
    cluster.store.put({ key: "lock/1", lease: 1n });
    cluster.store.compact(cluster.store.machine.currentRevision);
    cluster.reconnectWatches();
    await settle();
    expect(lock.signal.reason).toMatchObject({ code: "lost" });
  });

  test("whose key lost its lease learns that the lease was revoked", async () => {
    const lock = await hold();
    cluster.store.put({ key: "lock/1" });
    await settle();
    expect(lock.signal.aborted).toBe(false);
    cluster.revoke(1n);
    await settle();
    expect(lock.signal.reason).toMatchObject({ code: "lost" });
  });
});

describe("a function under a lock", () => {
  test("holds the lock until it has finished", async () => {
    const work = async (): Promise<string[]> => {
      await new Promise((resolve) => setTimeout(resolve, 100));
      return queue();
    };
    expect([await track(workLocked(await hold(), work)), queue()]).toEqual([{ value: ["lock/1"] }, []]);
  });

  test("is reported as executed but not exclusive if the lock expired meanwhile", async () => {
    expect(await track(workLocked(await hold(), suspend))).toMatchObject({ error: { code: "lost", outcome: "executed" } });
  });
});

describe("a leader", () => {
  test.each<[string, () => string]>([
    ["result", () => "stale"],
    ["error", () => expect.unreachable("stale")],
  ])("that was deposed runs again, and its first %s is ignored", async (_, finish) => {
    let terms = 0;
    const work = (): string => {
      terms += 1;
      if (terms > 1) return "fresh";
      suspend();
      return finish();
    };
    expect(await track(lead(cluster.context, "lock", work, {}))).toEqual({ value: "fresh" });
  });

  test("sees its signal aborted once its lease has expired, without yielding to the event loop", async () => {
    const aborted: boolean[] = [];
    const work = ({ signal }: Leadership): void => {
      if (aborted.length === 0) suspend();
      aborted.push(signal.aborted);
    };
    await track(lead(cluster.context, "lock", work, {}));
    expect(aborted).toEqual([true, false]);
  });

  test("that is stopped after its work has started reports an unknown outcome", async () => {
    const stop = new AbortController();
    const work = (): never => {
      stop.abort();
      throw new Error("interrupted");
    };
    expect(await track(lead(cluster.context, "lock", work, { signal: stop.signal }))).toMatchObject({
      error: { code: "aborted", outcome: "unknown" },
    });
  });
});
