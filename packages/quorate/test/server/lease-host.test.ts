/** Leases are not granted before every member has said, since its last start, that it knows them. */
import { type NodeEvent, RaftError, type RaftNode } from "@quorate/raft";
import { until } from "@quorate/test-support";
import { expect, test, vi } from "vitest";
import { LeaseHost } from "../../src/api/leases/lease-host.js";
import { encodeCommand, encodeKnowsLeases, type KvMachine, knowsLeases } from "../../src/store/index.js";
import { TestStore } from "../store/harness.js";

const incarnations = { a: "000000000000000a", b: "000000000000000b", new: "0000000000000000" };

/** Node a of a cluster, as far as a lease host asks it. `new` was added and never started. */
function fakeNode(store: TestStore, events: readonly NodeEvent[]): RaftNode<KvMachine> {
  const members = Object.entries(incarnations).map(([name, incarnation]) => ({ name, incarnation }));
  const node = {
    status: () => ({ id: "a", boot: 3, role: "follower", currentTerm: 1, members }),
    read: async (query: (machine: KvMachine) => unknown) => query(store.machine),
    propose: async (command: Uint8Array) => ({ result: store.command(command), index: 1, term: 1 }),
    events: () => events.values(),
  };
  return node as unknown as RaftNode<KvMachine>;
}

const say = (store: TestStore, id: bigint, boot: number): Uint8Array =>
  store.command(encodeCommand("attributes", encodeKnowsLeases(id, boot)));

test("all members must have said that they know leases", async () => {
  const store = new TestStore();
  const host = new LeaseHost(fakeNode(store, [{ type: "peerConnected", name: "b", boot: 7 }]), 0xan);
  host.start();
  try {
    await until(
      () => knowsLeases(store.machine.members, 0xan, 3),
      () => "a to say that it knows leases",
    );
    await expect(host.usable(1)).rejects.toThrow(/once every member runs a version that knows them; not heard of it from b$/);
    // It may have been started with an older version since.
    say(store, 0xbn, 6);
    await expect(host.usable(1)).rejects.toThrow(/from b$/);
    expect(await host.mayExist(1)).toBe(false);
    const waiting = host.usable(60_000);
    say(store, 0xbn, 7);
    await waiting;
    expect(await host.mayExist(1)).toBe(true);
  } finally {
    host.stop();
  }
});

test("once a lease was granted nobody is asked any more", async () => {
  const store = new TestStore();
  const host = new LeaseHost(fakeNode(store, []), 0xan);
  expect(await host.mayExist(1)).toBe(false);
  store.grant(1n);
  store.revoke(1n);
  await host.usable(1);
});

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
  const host = new LeaseHost(Object.assign(fakeNode(store, []), { propose }), 0xan);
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
  const node = fakeNode(store, []);
  let isApplied = Promise.resolve();
  const host = new LeaseHost(
    Object.assign(node, {
      status: () => ({ id: "a", boot: 3, role: "leader", currentTerm: 1, members: [] }),
      read: async (query: (machine: KvMachine) => unknown) => {
        await isApplied;
        return query(store.machine);
      },
    }),
    0xan,
  );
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
