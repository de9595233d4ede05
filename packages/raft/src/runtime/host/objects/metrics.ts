/** The metrics of the objects in a host's shards, which docs/guides/monitoring.md lists. */
import { exposition, type Metric } from "../../prometheus.js";
import type { KindUsage, ObjectMemory } from "./object-memory.js";

const KIND_METRICS: readonly Metric<KindUsage>[] = [
  ["host_objects", "The objects in the host's shards.", ({ objects }) => objects],
  ["host_object_bytes", "The approximate encoded size of the objects in the host's shards.", ({ bytes }) => bytes],
  ["host_unmigrated_objects", "The objects in the host's shards that have yet to be migrated.", ({ unmigrated }) => unmigrated],
  [
    "host_object_state_version",
    "The lowest state version of the objects in the host's shards.",
    ({ stateVersion }) => stateVersion ?? [],
  ],
];

const LIMIT_METRIC: Metric<number> = [
  "host_object_limit_bytes",
  "The memory of all objects at which the host's leaders refuse new ones.",
  (limit) => (Number.isFinite(limit) ? limit : []),
];

export function objectMetricsOf(member: string, memory: ObjectMemory): string {
  const kinds = memory.usage().map((usage) => [{ member, kind: usage.kind }, usage] as const);
  return kinds.length === 0 ? "" : exposition(KIND_METRICS, kinds) + exposition([LIMIT_METRIC], [[{ member }, memory.limit]]);
}
