/** How keys with a TTL share leases, on a fake clock. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import type { RequestOptions } from "../../src/client/calls/calls.js";
import { ExpiringKeys } from "../../src/client/data/expiring-keys.js";
import { CallCode, RefusedCall } from "../../src/client/transport/channel.js";
import { ScriptedCluster, track } from "./scripted-cluster.js";

const DAY_SECONDS = 86_400;

let cluster: ScriptedCluster;
let expiring: ExpiringKeys;
beforeEach(() => {
  vi.useFakeTimers();
  cluster = new ScriptedCluster();
  expiring = new ExpiringKeys(cluster.calls);
});
afterEach(() => {
  cluster.calls.beginToClose();
  vi.useRealTimers();
});

const leaseOfWrite = (options: RequestOptions = {}): Promise<bigint | undefined> =>
  expiring.write([DAY_SECONDS], options, async (leases) => leases.get(DAY_SECONDS));

test("concurrent writes share a lease, up to its limit of keys", async () => {
  const leases = await Promise.all(Array.from({ length: 1001 }, () => leaseOfWrite()));
  expect([leases.lastIndexOf(1n), cluster.leases]).toEqual([999, [1n, 2n]]);
});

test("a failed grant fails only the write that requested it", async () => {
  cluster.beforeRequest = () => {
    cluster.beforeRequest = () => undefined;
    throw new RefusedCall(CallCode.PERMISSION_DENIED, "denied");
  };
  const results = await Promise.allSettled([leaseOfWrite(), leaseOfWrite()]);
  expect(results).toMatchObject([{ reason: { code: "refused" } }, { value: 1n }]);
  expect([await leaseOfWrite(), await leaseOfWrite()]).toEqual([2n, 2n]);
});

test("a write that waits for another write's grant can be aborted", async () => {
  cluster.beforeResponse = () => new Promise(() => undefined);
  const stop = new AbortController();
  void leaseOfWrite();
  setTimeout(() => stop.abort(), 100);
  expect(await track(leaseOfWrite({ signal: stop.signal }))).toMatchObject({
    error: { code: "aborted", outcome: "not-executed" },
  });
});

test("an old lease is not shared, even if the clock was set back", async () => {
  const start = Date.now();
  await leaseOfWrite();
  await vi.advanceTimersByTimeAsync(3_600_000);
  vi.setSystemTime(start + 1000);
  expect(await leaseOfWrite()).toBe(2n);
});

test("an old lease is not shared after the machine was suspended", async () => {
  await leaseOfWrite();
  vi.setSystemTime(Date.now() + 3_600_000);
  expect(await leaseOfWrite()).toBe(2n);
});
