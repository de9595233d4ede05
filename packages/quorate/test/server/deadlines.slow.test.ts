/** Keys with `ttlMs` expire in real time, and other leases do not. Downtime is simulated by advancing the wall clock. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { RaftNode } from "@quorate/raft";
import { freePorts, until } from "@quorate/test-support";
import { expect, onTestFinished, test, vi } from "vitest";
import { LeaseDeadlines } from "../../src/api/leases/deadlines.js";
import { connect, type Store } from "../../src/client/index.js";
import { openServer, type QuorateServer, type ServerOptions } from "../../src/server/index.js";
import { encodeCommand, encodeLeaseGrant, type KvMachine } from "../../src/store/index.js";
import { connect as connectEtcd } from "../e2e/etcd.js";
import { TestStore } from "../store/harness.js";

const HOUR_MS = 3_600_000;

function moveWallClock(ms: number): void {
  const offsetMs = Date.now() - performance.now() + ms;
  const spy = vi.spyOn(Date, "now").mockImplementation(() => Math.floor(performance.now() + offsetMs));
  onTestFinished(() => spy.mockRestore());
}

async function startCluster(size: number, more: Partial<ServerOptions> = {}) {
  const directory = mkdtempSync(join(tmpdir(), "quorate-deadlines-"));
  const cluster = (await freePorts(size)).map((port, index) => ({ name: `m${index}`, address: `127.0.0.1:${port}` }));
  const settings = { cluster, listenClient: "127.0.0.1:0", segmentBytes: 1 << 20, electionTimeoutMs: 500, ...more };
  let servers: QuorateServer[] = [];
  let stores: Store[] = [];
  const start = async (): Promise<void> => {
    servers = await Promise.all(cluster.map(({ name }) => openServer({ ...settings, name, directory: join(directory, name) })));
    stores = servers.map(({ clientAddress }) => connect({ endpoints: clientAddress }));
  };
  const stop = async (): Promise<void> => {
    await Promise.all(stores.map((store) => store.close()));
    await Promise.all(servers.map((server) => server.close()));
  };
  onTestFinished(async () => {
    await stop();
    rmSync(directory, { recursive: true, force: true });
  });
  await start();
  return {
    server: (index = 0) => servers[index] as QuorateServer,
    store: (index = 0) => stores[index] as Store,
    /** Does not wait for a leader, so that the next requests arrive as early as possible. */
    async restartAfter(downtimeMs: number): Promise<void> {
      await stop();
      moveWallClock(downtimeMs);
      await start();
    },
  };
}

test("after downtime, no member serves an overdue key to a read or a write", async () => {
  const { store, restartAfter } = await startCluster(3);
  for (const key of ["read", "deleted"]) await store().put(key, "code", { ttlMs: HOUR_MS });
  const revision = await store().put("swapped", "code", { ttlMs: HOUR_MS });
  await store().put("later", "code", { ttlMs: 3 * HOUR_MS });
  await restartAfter(2 * HOUR_MS);
  const results = [0, 1, 2].map((index) =>
    Promise.all([
      store(index).get("read"),
      store(index).compareAndSwap("swapped", revision, "used"),
      store(index).delete("deleted"),
      store(index).get("later"),
    ]),
  );
  expect(await Promise.all(results)).toEqual(Array.from({ length: 3 }, () => [undefined, null, false, "code"]));
});

test("a deadline survives in a snapshot, and a ready member does not serve the key to a stale read", async () => {
  const { server, store, restartAfter } = await startCluster(1, { snapshotLogEntries: 10 });
  await store().put("code", "481516", { ttlMs: HOUR_MS });
  const { lastApplied } = server().node.status();
  await until(
    async () => (await store().put("filler", "")) > 0 && server().node.status().snapshotIndex >= lastApplied,
    () => "a snapshot with the lease",
  );
  await restartAfter(2 * HOUR_MS);
  await server().ready;
  expect(await server().node.read(({ leases }) => leases.size, { consistency: "stale" })).toBe(0);
});

test("a key that outlasts the downtime expires at its deadline", async () => {
  const { store, restartAfter } = await startCluster(1);
  // A key with a long TTL shares a lease, which lasts a minute longer.
  const leaseMs = HOUR_MS + 60_000;
  const deadline = Date.now() + leaseMs;
  await store().put("code", "481516", { ttlMs: HOUR_MS });
  // If the downtime did not count, the key would outlive the test.
  await restartAfter(leaseMs - 2000);
  await until(
    async () => (await store().get("code")) === undefined,
    () => "the key to expire",
  );
  expect(Date.now()).toBeGreaterThan(deadline - 500);
});

test.each([
  ["get", undefined],
  ["delete", false],
] as const)("the first %s after the machine was suspended does not see an overdue key", async (method, expected) => {
  const { store } = await startCluster(1);
  await store().put("code", "481516", { ttlMs: HOUR_MS });
  moveWallClock(2 * HOUR_MS);
  expect(await store()[method]("code")).toBe(expected);
});

test("a clock that was set back does not extend a TTL", async () => {
  const { store, restartAfter } = await startCluster(1);
  await store().put("code", "481516", { ttlMs: 1000 });
  await restartAfter(-HOUR_MS);
  await expect.poll(() => store().get("code")).toBeUndefined();
});

test("downtime does not count for an ordinary lease, or for a lease that was renewed", async () => {
  const { server, store, restartAfter } = await startCluster(1);
  await store().put("renewed", "yes", { ttlMs: HOUR_MS });
  const etcd = connectEtcd([server().clientAddress], 10_000);
  const { ID } = await etcd.leaseClient.leaseGrant({ TTL: 3600 });
  await etcd.put("ordinary").value("yes").lease(ID);
  const keepAlive = await etcd.leaseClient.leaseKeepAlive();
  keepAlive.on("error", () => undefined);
  keepAlive.write({ ID: (await etcd.get("renewed").exec()).kvs[0]?.lease ?? "0" });
  await new Promise((resolve) => keepAlive.on("data", resolve));
  keepAlive.cancel();
  etcd.close();
  await restartAfter(2 * HOUR_MS);
  expect([await store().get("ordinary"), await store().get("renewed")]).toEqual(["yes", "yes"]);
});

/** A member in this role, whose store applies its proposals at once. */
function fakeMember(role: string) {
  const store = new TestStore();
  const warnings: string[] = [];
  const node = {
    status: () => ({ role, currentTerm: 1 }),
    read: async (query: (machine: KvMachine) => unknown) => query(store.machine),
    propose: async (command: Uint8Array) => store.command(command),
  } as unknown as RaftNode<KvMachine>;
  const grantOverdue = (id: bigint): unknown =>
    store.command(encodeCommand("leaseGrant", encodeLeaseGrant({ id, ttl: 60, deadlineMs: Date.now() - HOUR_MS + Number(id) })));
  return {
    leases: store.machine.leases,
    warnings,
    grantOverdue,
    deadlines: new LeaseDeadlines(node, (text) => warnings.push(text)),
  };
}

test("a follower whose clock is ahead deletes nothing, stops waiting for the leader, and warns", async () => {
  const { leases, warnings, grantOverdue, deadlines } = fakeMember("follower");
  grantOverdue(1n);
  deadlines.interrupt();
  await expect(deadlines.barrier(10)).rejects.toThrow("no leader");
  await deadlines.barrier();
  expect([leases.size, warnings]).toEqual([1, [expect.stringContaining("compare the members' clocks")]]);
});

test("a follower whose clock is ahead does not mistake ordinary expiries for the leader's progress", async () => {
  const { leases, warnings, grantOverdue, deadlines } = fakeMember("follower");
  let expired = 0n;
  for (let id = 1n; id <= 1000n; id += 1n) grantOverdue(id);
  const expiring = setInterval(() => {
    expired += 1n;
    leases.end(expired);
  }, 100);
  onTestFinished(() => clearInterval(expiring));
  deadlines.interrupt();
  await deadlines.barrier(10_000);
  expect(warnings).toEqual([expect.stringContaining("compare the members' clocks")]);
});

test("the time that it takes to queue many leases does not count as another pause", async () => {
  vi.useFakeTimers({ toFake: ["Date", "performance"] });
  onTestFinished(() => void vi.useRealTimers());
  const { leases, grantOverdue, deadlines } = fakeMember("leader");
  grantOverdue(1n);
  const all = leases.all.bind(leases);
  vi.spyOn(leases, "all").mockImplementation(() => {
    vi.advanceTimersByTime(1000);
    return all();
  });
  const interrupt = vi.spyOn(deadlines, "interrupt");
  deadlines.interrupt();
  deadlines.check(leases);
  await deadlines.barrier();
  expect([interrupt.mock.calls.length, leases.size]).toEqual([1, 0]);
});

test("a stable leader ignores the deadline from a member whose clock is behind", async () => {
  // Frozen, because a busy machine could otherwise pause the test.
  vi.useFakeTimers({ toFake: ["Date", "performance"] });
  onTestFinished(() => void vi.useRealTimers());
  const { leases, grantOverdue, deadlines } = fakeMember("leader");
  deadlines.interrupt();
  await deadlines.barrier();
  deadlines.check(leases);
  grantOverdue(1n);
  deadlines.check(leases);
  await deadlines.barrier();
  expect(leases.size).toBe(1);
});

test("requests wait until all batches of overdue leases have expired", async () => {
  const { leases, grantOverdue, deadlines } = fakeMember("leader");
  for (let id = 1n; id <= 9000n; id += 1n) grantOverdue(id);
  deadlines.interrupt();
  await deadlines.barrier();
  expect([leases.size, leases.deadlineCount]).toEqual([0, 0]);
});
