/** The lease host renews leases through the log, and measures their time from the moment a renewal is applied. */
import { RaftError, type RaftNode } from "@quorate/raft";
import { until } from "@quorate/test-support";
import { expect, test, vi } from "vitest";
import { FeatureGate } from "../../src/api/feature-gate.js";
import { LeaseHost } from "../../src/api/leases/lease-host.js";
import type { KvMachine } from "../../src/store/index.js";
import { TestStore } from "../store/harness.js";

/** A lease host on a fake node, some of whose methods are replaced by `overrides`. */
function hostOf(store: TestStore, overrides: object): LeaseHost {
  const node = {
    status: () => ({ id: "a", boot: 3, role: "follower", currentTerm: 1, members: [] }),
    read: async (query: (machine: KvMachine) => unknown) => query(store.machine),
    propose: async (command: Uint8Array) => ({ result: store.command(command), index: 1, term: 1 }),
    ...overrides,
  } as unknown as RaftNode<KvMachine>;
  return new LeaseHost(node, new FeatureGate(node, 0xan));
}

test("a keep-alive is answered by the log, not by what a member remembers that was cut off", async () => {
  const store = new TestStore();
  store.grant(1n, 60);
  let isCutOff = true;
  let attempts = 0;
  const propose = async (command: Uint8Array): Promise<unknown> => {
    attempts += 1;
    if (isCutOff) throw new RaftError("notLeader", "there is no leader", { outcome: "not-executed", retry: "now" });
    return { result: store.command(command), index: 1, term: 1 };
  };
  const host = hostOf(store, { propose });
  const answer = new Promise((resolve) => host.renewals.renew(1n, resolve));
  await until(
    () => attempts > 0,
    () => "an attempt to renew",
  );
  // Another leader ends it for want of renewals.
  store.revoke(1n);
  isCutOff = false;
  expect(await answer).toMatchObject({ ttl: 0 });
});

test("a lease that is renewed while a long command holds up all reads has its full time from then on", async () => {
  vi.useFakeTimers({ toFake: ["setInterval", "clearInterval", "performance"] });
  const store = new TestStore();
  let isApplied = Promise.resolve();
  const host = hostOf(store, {
    status: () => ({ id: "a", boot: 3, role: "leader", currentTerm: 1, members: [] }),
    read: async (query: (machine: KvMachine) => unknown) => {
      await isApplied;
      return query(store.machine);
    },
  });
  host.start();
  try {
    store.grant(1n, 2);
    await vi.advanceTimersByTimeAsync(1500);
    let end = (): void => undefined;
    isApplied = new Promise((resolve) => {
      end = resolve;
    });
    await vi.advanceTimersByTimeAsync(5000);
    store.renew(1n);
    end();
    await vi.advanceTimersByTimeAsync(1900);
    expect(store.machine.leases.size).toBe(1);
    await vi.advanceTimersByTimeAsync(1000);
    expect(store.machine.leases.size).toBe(0);
  } finally {
    host.stop();
    vi.useRealTimers();
  }
});
