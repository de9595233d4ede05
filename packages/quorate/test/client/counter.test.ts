/** Increments against a server without sessions, like etcd, on a fake clock. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { Counters, type IncrementOptions } from "../../src/client/data/counter.js";
import { CallCode, CallError } from "../../src/client/transport/channel.js";
import { ScriptedCluster, settle, track } from "./scripted-cluster.js";

let cluster: ScriptedCluster;
let counters: Counters;
beforeEach(() => {
  vi.useFakeTimers();
  cluster = new ScriptedCluster();
  counters = new Counters(cluster.calls);
});
afterEach(() => {
  cluster.calls.beginToClose();
  vi.useRealTimers();
});

const increment = (by = 1, options: IncrementOptions = {}): Promise<number> => counters.increment("count", by, options);
const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

test("200 concurrent increments share one write, and each gets its own value", async () => {
  const values = await Promise.all(Array.from({ length: 200 }, () => increment()));
  expect(values).toEqual(Array.from({ length: 200 }, (_, index) => index + 1));
  expect(cluster.requests).toEqual(["Range", "Txn"]);
});

test("increments of several processes add up", async () => {
  const calls = Array.from({ length: 10 }, () => new Counters(cluster.calls).increment("count", 1, {}));
  const { value = [] } = await track(Promise.all(calls));
  expect(value.toSorted((a, b) => a - b)).toEqual([1, 2, 3, 4, 5, 6, 7, 8, 9, 10]);
});

test("an increment whose outcome is unknown is not applied again", async () => {
  cluster.beforeResponse = (method) => {
    if (method !== "Txn") return;
    cluster.beforeResponse = () => undefined;
    throw new CallError(CallCode.UNAVAILABLE, "connection reset");
  };
  expect(await track(increment(5))).toMatchObject({ error: { outcome: "unknown" } });
  expect(await increment(0)).toBe(5);
});

test.each<[string, () => IncrementOptions]>([
  ["times out", () => ({ timeoutMs: 100 })],
  [
    "is aborted",
    () => {
      const stop = new AbortController();
      setTimeout(() => stop.abort(), 100);
      return { signal: stop.signal };
    },
  ],
])("a caller that %s learns whether its increment was sent, and does not affect the others", async (_, options) => {
  cluster.beforeResponse = (method) => method === "Txn" && sleep(1000);
  const calls = [increment(1, options()), increment(10)];
  await vi.advanceTimersByTimeAsync(1);
  calls.push(increment(100, options()), increment(1000));
  expect((await track(Promise.allSettled(calls))).value).toMatchObject([
    { reason: { outcome: "unknown" } },
    { value: 11 },
    { reason: { outcome: "not-executed" } },
    { value: 1011 },
  ]);
});

test("an increment that gives up while its lease is being granted is not applied", async () => {
  cluster.beforeResponse = (method) => method === "LeaseGrant" && sleep(1000);
  const calls = [increment(1, { ttlMs: 5000, timeoutMs: 100 }), increment(10)];
  expect((await track(Promise.allSettled(calls))).value).toMatchObject([{ reason: { outcome: "not-executed" } }, { value: 10 }]);
});

test("an increment that keeps conflicting gives up", async () => {
  cluster.beforeRequest = () => cluster.store.put({ key: "count", value: "0" });
  const result = await track(increment(1, { timeoutMs: 1000 }));
  await settle();
  expect(result).toMatchObject({ error: { code: "conflict", outcome: "not-executed" } });
});
