/** The metrics that depend on timing or on a snapshot, with a clock that the test sets. */
import type { NodeStatus } from "@quorate/raft";
import type { Ports } from "@quorate/raft/runtime";
import { expect, onTestFinished, test, vi } from "vitest";
import { LeaderWatch } from "../../src/server/leader-watch.js";
import { meterPorts } from "../../src/server/metrics/metered-ports.js";
import { type MeteredServer, ServerMetrics } from "../../src/server/metrics/server-metrics.js";
import { TestStore } from "../store/harness.js";

function open() {
  const now = vi.spyOn(performance, "now").mockReturnValue(0);
  onTestFinished(() => now.mockRestore());
  const leaders = new LeaderWatch(1000);
  return { now, leaders, metrics: new ServerMetrics({ leaders } as MeteredServer, 100) };
}

test("a heartbeat is late if a leader has sent a connected peer nothing for two intervals", () => {
  const { now, leaders, metrics } = open();
  let isConnected = true;
  const { transport } = meterPorts({ disk: {}, transport: { send: () => isConnected } } as unknown as Ports, metrics.portMeters);
  const sendAt = (ms: number): number => {
    now.mockReturnValue(ms);
    transport.send("b", "main", new Uint8Array(1));
    return metrics.lateHeartbeats;
  };
  expect([sendAt(0), sendAt(1000)]).toEqual([0, 0]);
  now.mockReturnValue(1900);
  leaders.begin({ role: "leader", leader: null } as NodeStatus);
  expect([sendAt(2000), sendAt(2200), sendAt(2401)]).toEqual([0, 0, 1]);
  isConnected = false;
  expect([sendAt(2500), sendAt(9000)]).toEqual([1, 1]);
});

test("a slow batch is counted, and an expiry only by the leader", () => {
  const { now, metrics } = open();
  const batch = { ms: 100, isLeader: false };
  const onChange = (): void => {
    now.mockReturnValue(performance.now() + batch.ms);
    metrics.store.changed(batch.isLeader);
  };
  const store = new TestStore({ ...metrics.storeOptions, onChange });
  const expire = (id: bigint): number[] => {
    store.grant(id);
    store.expire(id, store.machine.leases.get(id)?.renewedAt ?? 0);
    return [metrics.store.slowApplies, metrics.store.expiredLeases];
  };
  expect(expire(1n)).toEqual([0, 0]);
  Object.assign(batch, { ms: 101, isLeader: true });
  expect(expire(2n)).toEqual([2, 1]);
});

test("the number of keys excludes deleted ones, also after a compaction and a snapshot", () => {
  const store = new TestStore();
  for (const key of ["a", "b", "c", "a"]) store.put({ key, value: "1" });
  store.delete({ key: "a", rangeEnd: "c" });
  store.put({ key: "b", value: "2" });
  const counts = (): number[] => [store, store.restored()].map(({ machine }) => machine.mvcc.keyCount);
  expect(counts()).toEqual([2, 2]);
  store.compact(store.machine.currentRevision - 1);
  expect(counts()).toEqual([2, 2]);
});
