/** The metrics of placement, which docs/guides/monitoring.md lists. Each host reports the whole cluster, as it last heard of it. */
import { exposition, type Metric } from "../../prometheus.js";
import type { PlacementStatus } from "./status.js";

/** Each reason is a label, so only a few groups get a series. */
const MAX_STUCK_SERIES = 10;

const METRICS: readonly Metric<PlacementStatus>[] = [
  [
    "placement_host_replicas",
    "The number of replicas on each host. Absent while the host is down.",
    ({ hosts }) => hosts.flatMap(({ name, zone, replicas }) => (replicas === null ? [] : [[{ host: name, zone }, replicas]])),
  ],
  [
    "placement_host_retiring",
    "Whether each host is retiring.",
    ({ hosts }) => hosts.map(({ name, zone, retiring }) => [{ host: name, zone }, retiring]),
  ],
  ["placement_moving_groups", "The groups that still have to move.", ({ moving }) => moving],
  ["placement_stuck_groups", "The groups that have to move, but cannot.", ({ stuck }) => stuck],
  [
    "placement_stuck_group",
    "1 for each of up to ten stuck groups, with the reason.",
    ({ stuckGroups }) => {
      // During a change of leader, two hosts can report one group, but Prometheus rejects a repeated series.
      const reasons = new Map(stuckGroups.map(({ name, reason }) => [name, reason]));
      return [...reasons].slice(0, MAX_STUCK_SERIES).map(([group, reason]) => [{ group, reason }, 1]);
    },
  ],
];

export function placementMetricsOf(member: string, status: PlacementStatus | null): string {
  return status === null ? "" : exposition(METRICS, [[{ member }, status]]);
}
