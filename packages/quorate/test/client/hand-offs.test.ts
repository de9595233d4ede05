/** After a short wait, a lock passes to the next waiter on a watch event alone, without a read. Uses a fake clock. */
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { SHORT_WAIT_MS } from "../../src/client/coordination/hand-offs.js";
import type { Lock } from "../../src/client/coordination/lock.js";
import { acquireLock } from "../../src/client/coordination/lock-queue.js";
import { acquirePermit } from "../../src/client/coordination/semaphore.js";
import { KV } from "../../src/protocol/gen/kv_pb.js";
import { deleteOp, putOp, SortTarget, txnRequest } from "../../src/protocol/index.js";
import { decode, encode, pathOf } from "../../src/protocol/rpc.js";
import { ScriptedCluster, settle, type Tracked } from "./scripted-cluster.js";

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

const lock = (): Promise<Lock> => acquireLock(cluster.context, "lock", {});
const permit = (): Promise<Lock> => acquirePermit(cluster.context, "semaphore", 2, {});
const count = (method: string): number => cluster.requests.filter((each) => each === method).length;
const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
/** Waits for much less time than a waiter relies on its watch before it reads the queue. */
const moment = (): Promise<void> => settle(30);

/** Lease IDs count from 1, so the calls get the keys "lock/1", "lock/2" and so on. */
async function queueUp(length: number, acquire = lock): Promise<Tracked<Lock>[]> {
  const calls: Tracked<Lock>[] = Array.from({ length }, () => ({}));
  for (const call of calls) {
    acquire().then(
      (value) => Object.assign(call, { value }),
      (error: unknown) => Object.assign(call, { error }),
    );
    await moment();
  }
  return calls;
}

const holding = (calls: readonly Tracked<Lock>[]): boolean[] => calls.map(({ value }) => value?.lost.aborted === false);

test.each([
  ["3 callers of a lock", 3, lock],
  ["40 callers of a lock", 40, lock],
  ["5 callers of a semaphore", 5, permit],
])("a hand-off between %s takes two writes and no read, in order of arrival", async (_, callers, acquire) => {
  const tokens: number[] = [];
  const rounds = 4;
  const caller = async (): Promise<void> => {
    for (let round = 0; round < rounds; round += 1) {
      const held = await acquire();
      tokens.push(held.token);
      await held.release();
    }
  };
  for (let started = 0; started < callers; started += 1) void caller();
  for (let ms = 0; ms < SHORT_WAIT_MS / 2; ms += 1) await vi.advanceTimersByTimeAsync(1);
  expect([count("Txn"), count("ReadTxn"), count("Range")]).toEqual([2 * callers * rounds, 0, 0]);
  expect(tokens).toEqual(tokens.toSorted((a, b) => a - b));
  expect(new Set(tokens).size).toBe(callers * rounds);
});

test("a hand-off takes no read if the server omits leases from listings of keys, as etcd 3.7 does", async () => {
  const { txn } = KV.method;
  const unary = cluster.unary.bind(cluster);
  cluster.unary = async (path, request) => {
    const bytes = await unary(path, request);
    if (path !== pathOf(txn)) return bytes;
    const [{ success, failure }, answer] = [decode(txn.input, request), decode(txn.output, bytes)];
    for (const [index, { response }] of answer.responses.entries()) {
      const asked = (answer.succeeded ? success : failure)[index]?.request;
      if (asked?.case !== "requestRange" || response.case !== "responseRange") continue;
      if (asked.value.keysOnly && asked.value.sortTarget !== SortTarget.VALUE)
        for (const each of response.value.kvs) each.lease = 0n;
    }
    return encode(txn.output, answer);
  };
  const calls = await queueUp(2);
  void calls[0]?.value?.release();
  await moment();
  expect([holding(calls)[1], count("ReadTxn"), count("Range")]).toEqual([true, 0, 0]);
});

describe("during a short wait", () => {
  test("a waiter keeps waiting for the holder when the waiter before it leaves", async () => {
    const calls = await queueUp(3);
    cluster.revoke(2n);
    await moment();
    expect(holding(calls)).toEqual([true, false, false]);
  });

  test("a waiter whose key is deleted together with the holder's rejoins the queue", async () => {
    const [holder, waiter] = await queueUp(2);
    cluster.store.delete({ key: "lock/", rangeEnd: "lock0" });
    const deletedAt = cluster.store.machine.currentRevision;
    await moment();
    expect([holder?.value?.lost.aborted, (waiter?.value?.token ?? 0) > deletedAt]).toEqual([true, true]);
  });

  test("a waiter whose key was recreated does not acquire the lock in the new key's position", async () => {
    const [holder, waiter] = await queueUp(2);
    const created = cluster.store.machine.currentRevision;
    cluster.store.delete({ key: "lock/2" });
    cluster.store.put({ key: "lock/2", lease: 2n });
    cluster.store.delete({ key: "lock/1" });
    await moment();
    expect([holder?.value?.lost.aborted, (waiter?.value?.token ?? 0) > created]).toEqual([true, true]);
  });

  test("a revision that also writes data is not taken as proof of a hand-off", async () => {
    const [, waiter] = await queueUp(2);
    const success = [deleteOp({ key: bytes("lock/1") }), putOp({ key: bytes("lock/data") }), deleteOp({ key: bytes("lock/2") })];
    cluster.store.txn(txnRequest({ success }));
    const deletedAt = cluster.store.machine.currentRevision;
    await moment();
    expect(waiter?.value?.token).toBeGreaterThan(deletedAt);
  });

  test("a holder notices that its key is deleted right after the hand-off event", async () => {
    const [holder, waiter] = await queueUp(2);
    await holder?.value?.release();
    await vi.advanceTimersByTimeAsync(1);
    cluster.store.delete({ key: "lock/2" });
    await moment();
    expect(waiter?.value?.lost.aborted).toBe(true);
  });

  test.each(["before the first waiter", "between two waiters"])("data that is written %s delays no waiter", async (when) => {
    const [holder] = await queueUp(1);
    const early = await queueUp(when === "between two waiters" ? 1 : 0);
    cluster.store.put({ key: "lock/1a" });
    const [last] = await queueUp(1);
    for (const each of [holder, ...early]) {
      await each?.value?.release();
      await moment();
    }
    expect(last?.value?.lost.aborted).toBe(false);
  });

  test("a holder is found even if it is beyond the keys that a waiter lists on joining the queue", async () => {
    const leases = Array.from({ length: 20 }, () => cluster.grant());
    const keys = leases.map((lease) => ({ key: `lock/${lease.toString(16)}`, lease })).sort((a, b) => a.key.localeCompare(b.key));
    for (const key of keys) cluster.store.put(key);
    const calls = await queueUp(1);
    for (const { lease } of keys.slice(0, -1)) cluster.revoke(lease);
    await moment();
    expect(holding(calls)).toEqual([false]);
  });
});

test("a waiter whose watch is silent reads the queue after a short wait", async () => {
  const [holder, waiter] = await queueUp(2);
  cluster.dropsWatchResponses = true;
  await holder?.value?.release();
  await moment();
  expect(waiter).toEqual({});
  await settle(SHORT_WAIT_MS);
  expect([waiter?.value?.lost.aborted, count("ReadTxn")]).toEqual([false, 1]);
});

test.each(["", "3.5.0"])('a waiter reads if the storage version is "%s", whose watches can lose a deletion', async (version) => {
  cluster.storageVersion = version;
  const [holder, waiter] = await queueUp(2);
  await holder?.value?.release();
  await moment();
  expect([waiter?.value?.lost.aborted, count("ReadTxn")]).toEqual([false, 2]);
});

test("a waiter reads the queue if the response to joining was late, because the cluster may have been restored meanwhile", async () => {
  await queueUp(1);
  cluster.beforeResponse = (method) => method === "Txn" && new Promise((resolve) => setTimeout(resolve, SHORT_WAIT_MS));
  await queueUp(1);
  await settle(SHORT_WAIT_MS);
  expect(count("ReadTxn")).toBe(1);
});

test("a waiter reads the queue if its process was paused, and the event arrives before its timer fires", async () => {
  const [holder, waiter] = await queueUp(2);
  const { clock } = cluster.calls;
  const now = clock.monotonicMs.bind(clock);
  const paused = vi.spyOn(clock, "monotonicMs").mockImplementation(() => now() + SHORT_WAIT_MS);
  onTestFinished(() => paused.mockRestore());
  await holder?.value?.release();
  await moment();
  expect([waiter?.value?.lost.aborted, count("ReadTxn") > 0]).toEqual([false, true]);
});

test("a lock that is named like the keys of a semaphore does not get its permits", async () => {
  const permits = await queueUp(3, permit);
  const locks = await queueUp(2, () => acquireLock(cluster.context, "_quorate/semaphores/semaphore/2", {}));
  for (const each of permits) {
    await each.value?.release();
    await moment();
  }
  expect(holding(locks)).toEqual([true, false]);
});

test("a semaphore counts the holders that a lock named like its keys does not see", async () => {
  await queueUp(2, () => acquirePermit(cluster.context, "semaphore", 3, {}));
  const locks = await queueUp(2, () => acquireLock(cluster.context, "_quorate/semaphores/semaphore/2", {}));
  const waiters = await queueUp(1, permit);
  await locks[0]?.value?.release();
  await moment();
  expect(holding([...locks.slice(1), ...waiters])).toEqual([true, false]);
});
