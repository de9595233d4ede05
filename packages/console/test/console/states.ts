/** Cluster states for conditions that are slow or hard to produce with real members. */
import type { ClusterState, MemberDetails, MemberState } from "../../src/console/api.js";

export function member(name: string, changes: Partial<MemberState> = {}, details: Partial<MemberDetails> = {}): MemberState {
  return {
    ...{ id: name, name, address: "127.0.0.1:1", clientUrl: null, voter: true, started: true, up: true, noDetails: null },
    ...{ lag: 0, lastContactMs: 10, roundTripMs: 1, disconnectedFrom: [], samples: [] },
    details: {
      ...{ version: "1.0.0", uptimeMs: 1000, state: "running", role: "follower", term: 2, leader: "a", leaderHeardMs: 10 },
      ...{ commitIndex: 9, lastApplied: 9, lastLogIndex: 9, snapshotIndex: 0, notReady: null, recovering: null, alarms: [] },
      ...{ syncMs: 1, memoryBytes: 2 ** 27, memoryLimitBytes: 2 ** 30, dataBytes: 2 ** 20, quotaBytes: 2 ** 28 },
      ...details,
    },
    ...changes,
  };
}

export const down = (name: string, changes: Partial<MemberState> = {}): MemberState =>
  member(name, { up: false, details: null, noDetails: "it has not responded yet", ...changes });

export function cluster(members: readonly MemberState[], changes: Partial<ClusterState> = {}): ClusterState {
  const first = members[0]?.name ?? null;
  return {
    ...{ nowMs: Date.now(), actions: true, usesDiscovery: false, notReady: null, discoveryAlarms: [], servedBy: first },
    ...{ clusterId: "c1", leader: first, revision: 1_800_000_000_000_001, alarms: [], joining: [], members, processes: null },
    ...changes,
  };
}
