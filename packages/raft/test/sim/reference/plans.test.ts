/**
 * Regression plans in which the reference model wrongly rejected a valid step. They are shrunk and stored here, because later
 * versions generate different plans from the same seeds.
 */
import { expect, test } from "vitest";
import { type Plan, registers } from "../../../src/sim/index.js";
import { World } from "../../../src/sim/world.js";

test("a member whose newest snapshot is corrupt starts from an older one, whose configuration all nodes have compacted", () => {
  const plan: Plan = {
    seed: 698006006112,
    nodes: 7,
    standby: 1,
    options: {
      electionTimeoutMs: 574,
      heartbeatIntervalMs: 191,
      segmentBytes: 65536,
      snapshotLogEntries: 10,
      snapshotLogBytes: 2048,
      trailingEntries: 0,
      maxPendingProposals: 4,
      maxPendingReads: 65536,
      maxSessions: 1000,
      maxSessionRequests: 2,
      maxSessionResultBytes: 65536,
      maxApplyLag: 4,
      maxTrailingBytes: 3632,
      snapshotChunkBytes: 100,
      snapshotBytesPerSecond: 1048576,
      leases: true,
      clockDriftPerMille: 100,
    },
    weather: {
      delayLow: 50,
      delayHigh: 44489,
      lossPerMille: 0,
      duplicatePerMille: 0,
      reorderPerMille: 0,
      maxQueueBytes: 8388608,
    },
    syncMicros: 2000,
    drift: [0, 0, 0, 0, 0, 0, 0, 0],
    patience: [],
    priorities: [1, 0, 3, 1, 1, 0, 1, 1],
    clients: {
      count: 2,
      sessions: { clients: 2, expireAfterMs: 20000, keepAlive: false, burst: 2, closePerMille: 0, awayPerMille: 0 },
      pauseLow: 3537,
      pauseHigh: 120000,
      timeoutMs: 2000,
      restlessPerMille: 300,
      stubbornPerMille: 500,
      leasePerMille: 300,
    },
    onDisk: false,
    stormMicros: 2490129,
    stormEvents: 25734,
    incidents: [
      { at: 648709, kind: "members", node: 2, what: "add", choice: 2477305396 },
      { at: 2027031, kind: "damage", node: 5, how: "misdirected", where: "snapshot", place: 4239130146, down: 452043 },
    ],
    coreExtra: 1,
    outsiders: "down",
  };
  const { writes } = new World({ plan, workload: registers }).run();
  expect(writes).toBeGreaterThan(0);
});
