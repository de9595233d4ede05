/** The simulator's plan for a playground cluster. It has no faults and no clients, because the user supplies both. */
import { ELECTION_MICROS, HEARTBEAT_MICROS, NAMES } from "../model/limits.js";
import type { Setup } from "../model/link.js";
import { FAIR_WEATHER, type Plan } from "./raft.js";

const MEBIBYTE = 1024 * 1024;

export function planFor({ seed, nodes }: Setup): Plan {
  return {
    seed,
    nodes,
    standby: NAMES.length - nodes,
    options: {
      heartbeatIntervalMs: HEARTBEAT_MICROS / 1000,
      electionTimeoutMs: ELECTION_MICROS / 1000,
      segmentBytes: 64 * 1024,
      // Snapshots are taken only on request, and then replace the log at once.
      snapshotLogEntries: 100_000,
      snapshotLogBytes: 64 * MEBIBYTE,
      trailingEntries: 0,
      maxTrailingBytes: 0,
      maxPendingProposals: 1000,
      maxPendingReads: 1000,
      maxSessions: 1,
      maxSessionRequests: 1,
      maxSessionResultBytes: 0,
      maxApplyLag: 100_000,
      leases: false,
      clockDriftPerMille: 100,
    },
    weather: FAIR_WEATHER,
    syncMicros: 1000,
    drift: [],
    priorities: [],
    clients: {
      count: 0,
      pauseLow: 0,
      pauseHigh: 0,
      timeoutMs: 0,
      restlessPerMille: 0,
      stubbornPerMille: 0,
      sessions: null,
      leasePerMille: 0,
    },
    stormMicros: 0,
    stormEvents: 0,
    incidents: [],
    coreExtra: 0,
    outsiders: "down",
  };
}
