/** The lease host renews leases through the log, and measures their time from the moment a renewal is applied. */
import { RaftError, type RaftNode } from "@quorate/raft";
import { until } from "@quorate/test-support";
import { expect, onTestFinished, test, vi } from "vitest";
import type { Backend } from "../../src/api/backend.js";
import { LeaseHost } from "../../src/api/leases/lease-host.js";
import { leaseRoutes } from "../../src/api/leases/routes.js";
import { type InnerCall, onBehalfOf } from "../../src/api/pipeline/inner-call.js";
import { grantLease } from "../../src/api/pipeline/store-calls.js";
import { Lease } from "../../src/protocol/gen/lease_pb.js";
import { CommandKind, type KvMachine } from "../../src/store/index.js";
import { IN_PROCESS } from "../../src/transport/context.js";
import { TestStore } from "../store/harness.js";

/** A fake node, some of whose methods are replaced by `overrides`. */
function fakeNode(store: TestStore, overrides: object): RaftNode<KvMachine> {
  return {
    status: () => ({ id: "a", boot: 3, role: "follower", currentTerm: 1, members: [] }),
    read: async (query: (machine: KvMachine) => unknown) => query(store.machine),
    propose: async (command: Uint8Array) => ({ result: store.command(command), index: 1, term: 1 }),
    ...overrides,
  } as unknown as RaftNode<KvMachine>;
}

function hostOf(store: TestStore, overrides: object): LeaseHost {
  return new LeaseHost(fakeNode(store, overrides));
}

test("a keep-alive is confirmed through the log, not from a partitioned member's memory", async () => {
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

test("a renewal is proposed without waiting for any read", async () => {
  const store = new TestStore();
  store.grant(1n, 60);
  let isBusy = false;
  const never = new Promise(() => undefined);
  const propose = vi.fn<() => unknown>(() => never);
  const read = async (query: (machine: KvMachine) => unknown): Promise<unknown> => (isBusy ? never : query(store.machine));
  const host = hostOf(store, { read, propose });
  host.start();
  onTestFinished(() => host.stop());
  isBusy = true;
  host.renewals.renew(1n, () => undefined);
  await expect.poll(() => propose.mock.calls.length, { timeout: 10_000 }).toBe(1);
});

test("a lease that is renewed while a long command blocks reads gets its full TTL", async () => {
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

test("renewals that share a command each get their own TTL", async () => {
  const store = new TestStore();
  store.grant(1n, 60);
  store.grant(3n, 5);
  const { renewals } = hostOf(store, {});
  const renewed = await Promise.all([1n, 2n, 3n].map((id) => new Promise((resolve) => renewals.renew(id, resolve))));
  expect(renewed).toMatchObject([{ ttl: 60 }, { ttl: 0 }, { ttl: 5 }]);
});

test("a renewal that could not be committed is an error, not an expired lease", async () => {
  const store = new TestStore();
  store.grant(1n, 60);
  const error = new Error("the node is closed");
  const { renewals } = hostOf(store, { propose: () => Promise.reject(error) });
  expect(await new Promise((resolve) => renewals.renew(1n, resolve))).toEqual({ error });
});

test("an expiry is proposed only for the term in which the lease's time was counted", async () => {
  vi.useFakeTimers({ toFake: ["setInterval", "clearInterval", "performance"] });
  const store = new TestStore();
  store.grant(1n, 2);
  const terms: unknown[] = [];
  const host = hostOf(store, {
    status: () => ({ id: "a", boot: 3, role: "leader", currentTerm: 7, members: [] }),
    propose: async (command: Uint8Array, options?: { readonly onlyInTerm?: number }) => {
      if (command[0] === CommandKind.leaseExpire) terms.push(options?.onlyInTerm);
      return { result: store.command(command) };
    },
  });
  host.start();
  await vi.advanceTimersByTimeAsync(3000);
  host.stop();
  vi.useRealTimers();
  expect(terms).toEqual([7]);
});

test("without leases, no timer runs, and a lease that is granted later expires on time", async () => {
  vi.useFakeTimers({ toFake: ["setInterval", "clearInterval", "performance"] });
  onTestFinished(() => void vi.useRealTimers());
  const store = new TestStore();
  const host = hostOf(store, { status: () => ({ id: "a", boot: 3, role: "leader", currentTerm: 1, members: [] }) });
  host.start();
  await vi.advanceTimersByTimeAsync(60_000);
  expect(vi.getTimerCount()).toBe(0);

  store.grant(1n, 2);
  host.storeChanged();
  await vi.advanceTimersByTimeAsync(2000);
  expect(store.machine.leases.size).toBe(1);
  await vi.advanceTimersByTimeAsync(300);
  expect(store.machine.leases.size).toBe(0);
  await vi.advanceTimersByTimeAsync(3000);
  expect(vi.getTimerCount()).toBe(0);
});

test("the time without leases does not count as a pause, after which the wall clock would expire leases", async () => {
  vi.useFakeTimers({ toFake: ["setInterval", "clearInterval", "performance", "Date"] });
  onTestFinished(() => void vi.useRealTimers());
  const store = new TestStore();
  const host = hostOf(store, {});
  host.start();
  onTestFinished(() => host.stop());
  await vi.advanceTimersByTimeAsync(60_000);
  const interrupt = vi.spyOn(host.deadlines, "interrupt");
  store.grant(1n, 2);
  host.storeChanged();
  await vi.advanceTimersByTimeAsync(300);
  expect(interrupt).not.toHaveBeenCalled();
});

/** The Lease service of a member that has this node. */
function leaseService(node: RaftNode<KvMachine>): InnerCall {
  const backend = {
    authority: { hasState: true, state: new TestStore().machine.auth },
    node,
    leases: new LeaseHost(node),
    space: { admit: async () => undefined },
    origin: () => ({ clusterId: 1n, memberId: 2n, raftTerm: 1 }),
    clusterId: 1n,
    memberId: 2n,
    term: 1,
  };
  const routes = leaseRoutes(() => backend as unknown as Backend, 2).map((each) => [each.path, each] as const);
  return onBehalfOf({ path: "", caller: IN_PROCESS, metadata: {}, timeoutMs: null }, new Map(routes));
}

test.each(["leaseLeases", "leaseTimeToLive"] as const)("%s is not served by a partitioned member", async (method) => {
  const store = new TestStore();
  const read = async (
    query: (machine: KvMachine) => unknown,
    { consistency }: { readonly consistency?: string },
  ): Promise<unknown> => {
    if (consistency !== "stale")
      throw new RaftError("notLeader", "there is no leader", { outcome: "not-executed", retry: "now" });
    return query(store.machine);
  };
  const service = leaseService(fakeNode(store, { read }));
  await expect(service(Lease.method[method], new Uint8Array(0))).rejects.toThrow("no leader");
});

test("a lease gets at least the minimum TTL", async () => {
  const store = new TestStore();
  store.grant(1n);
  const id = await grantLease(leaseService(fakeNode(store, {})), 1);
  expect(store.machine.leases.get(id)?.ttl).toBe(2);
});
