/** A node's Prometheus metrics, which docs/guides/monitoring.md lists. They are computed on request, from its status. */
import type { NodeEvent, NodeStatus, PeerStatus } from "../../api/node.js";
import { exposition, type Labels, type Metric } from "../../prometheus.js";
import type { CommandCounts } from "../proposals/command-meters.js";
import type { RequestTarget } from "../requests.js";
import type { Readiness } from "./readiness.js";
import type { StatusSource } from "./status.js";

/** Counts the events that the status does not reflect. */
export class EventCounts {
  leaderChanges = 0;
  snapshotsTaken = 0;
  snapshotsInstalled = 0;

  add(event: NodeEvent): void {
    if (event.type === "leaderChanged" && event.leader !== null) this.leaderChanges += 1;
    else if (event.type === "snapshotTaken") this.snapshotsTaken += 1;
    else if (event.type === "snapshotRestored") this.snapshotsInstalled += 1;
  }
}

const ROLES = ["follower", "preCandidate", "candidate", "leader"] as const;

type Sample = NodeStatus & Pick<MetricsSource, "counts" | "isReady"> & { readonly group: MetricsSource };

type Outcomes = Pick<CommandCounts, "outcomes">;

const byOutcome = ({ outcomes }: Outcomes): [Labels, number][] =>
  Object.entries(outcomes).map(([outcome, count]) => [{ outcome }, count]);

const METRICS: readonly Metric<Sample>[] = [
  ["up", "Whether the node is a running member.", ({ state }) => state === "running"],
  ["ready", "Whether calls through the node succeed now.", ({ isReady }) => isReady ?? []],
  ["role", "1 for the node's current role.", (node) => ROLES.map((role) => [{ role }, role === node.role])],
  ["has_leader", "Whether the node knows a leader.", ({ leader, group }) => (group.isNonMember ? [] : leader !== null)],
  ["term", "The current term.", ({ currentTerm }) => currentTerm],
  ["leader_changes_total", "New leaders that the node has seen.", ({ counts }) => counts.leaderChanges],
  ["commit_index", "The highest index that is known to be committed.", ({ commitIndex }) => commitIndex],
  ["applied_index", "The highest index that has been applied.", ({ lastApplied }) => lastApplied],
  ["last_log_index", "The index of the last log entry.", ({ lastLogIndex }) => lastLogIndex],
  ["durable_index", "The highest index that is synced to disk.", ({ durableIndex }) => durableIndex],
  ["snapshot_index", "The last index that the newest snapshot covers.", ({ snapshotIndex }) => snapshotIndex],
  ["pending_proposals", "Proposals that are waiting on this node.", ({ pendingProposals }) => pendingProposals],
  ["pending_reads", "Reads that are waiting on this node.", ({ pendingReads }) => pendingReads],
  ["commands_total", "Commands that were proposed on this node, by outcome.", ({ group }) => byOutcome(group.proposals.meters)],
  ["commands_shed_total", "Commands that were not started because of overload.", ({ group }) => group.proposals.meters.shed],
  ["command_duration_seconds", "The time from a call to its result.", ({ group }) => group.proposals.meters.seconds],
  ["voters", "Voters in the latest configuration.", ({ voters }) => voters.length],
  ["learners", "Learners in the latest configuration.", ({ learners }) => learners.length],
  ["peer_connected", "Whether the node is connected to the peer.", (node) => perPeer(node, ({ connected }) => connected)],
  ["peer_match_index", "The highest index that the peer has stored.", (node) => perPeer(node, ({ matchIndex }) => matchIndex)],
  ["sessions", "Open sessions.", ({ sessions }) => sessions.open],
  ["sessions_expired_total", "Sessions that expired.", ({ sessions }) => sessions.expired],
  ["sessions_refused_total", "Sessions that were rejected because of maxSessions.", ({ sessions }) => sessions.refused],
  ["session_retries_total", "Retries that received a stored result.", ({ sessions }) => sessions.answeredAgain],
  ["snapshots_taken_total", "Snapshots that the node has taken.", ({ counts }) => counts.snapshotsTaken],
  ["snapshots_installed_total", "Snapshots that the node has received and installed.", ({ counts }) => counts.snapshotsInstalled],
  ["snapshot_bytes", "The size of the newest snapshot.", ({ group }) => group.running?.snapshots.observe().snapshotBytes ?? 0],
  [
    "last_backup_timestamp_seconds",
    "When the node last streamed a complete backup.",
    // A value of 0 after a restart would look like a very old backup.
    ({ group }) => group.lastBackupAt ?? [],
  ],
  ["log_syncs_total", "Syncs of the write-ahead log, which a host's groups share.", ({ log }) => log.syncs],
  ["log_written_bytes_total", "Bytes written to the write-ahead log, which a host's groups share.", ({ log }) => log.bytes],
  ["log_memory_bytes", "The size of the commands held in memory.", ({ logBytesInMemory }) => logBytesInMemory],
  [
    "warnings",
    "Warnings in the node's status that still need attention.",
    // The status keeps a record of what startup has dealt with. An alert about that could only be cleared by a restart.
    ({ warnings, group }) => warnings.length - (group.storage?.warnings.length ?? 0),
  ],
  ["machine_version", "The version of this member's definition.", ({ machine }) => machine?.version ?? []],
  ["machine_state_version", "The version of the replicated state.", ({ machine }) => machine?.stateVersion ?? []],
  ["machine_timers", "Timers that have not fired.", ({ machine }) => machine?.timers ?? []],
  ["machine_events", "Events that have not been handled.", ({ machine }) => machine?.events ?? []],
  [
    "machine_oldest_event_age_seconds",
    "How long the oldest unhandled event has waited.",
    ({ group: { executor } }) => (executor?.oldestEventMs === undefined ? [] : executor.oldestEventMs() / 1000),
  ],
  ["diverged", "Whether the members' state machines have diverged.", ({ divergences }) => divergences.length > 0],
  [
    "divergence_members",
    "The size of each side of a divergence, by the log index at which it was found.",
    ({ divergences }) =>
      divergences.flatMap(({ index, sides }) =>
        sides.map((side) => [{ index: String(index), members: side.join(",") }, side.length] as const),
      ),
  ],
];

/**
 * Reports only members, once the node knows them. It also dials others, such as a removed member that it wants to notify, but
 * their absence must not raise an alert.
 */
function perPeer(
  { peers, members }: NodeStatus,
  read: (peer: PeerStatus) => number | boolean | null,
): [Labels, number | boolean][] {
  const listed = peers.filter((peer) => members.length === 0 || members.some(({ name }) => name === peer.name));
  // While a member is being replaced, two peers can have the same name, but Prometheus rejects a repeated series.
  const values = new Map(listed.toReversed().map((peer) => [peer.name || peer.address, read(peer)]));
  return [...values].flatMap(([peer, value]) => (value === null ? [] : [[{ peer }, value]]));
}

interface MetricsSource
  extends Pick<RequestTarget, "executor" | "options" | "proposals" | "running">,
    Pick<StatusSource, "storage"> {
  readonly isReady: boolean | null;
  readonly readiness: Readiness;
  readonly name: string | null;
  readonly counts: EventCounts;
  readonly lastBackupAt: number | null;
  readonly isNonMember: boolean;
  status(): NodeStatus;
}

function seriesOf(group: MetricsSource, isReady = group.isReady): [Labels, Sample] {
  const labels = { member: group.options.id, ...(group.name !== null && { group: group.name }) };
  return [labels, { ...group.status(), counts: group.counts, isReady, group }];
}

export function metricsOf(group: MetricsSource): string {
  const text = exposition(METRICS, [seriesOf(group)]);
  // Start the check for the next scrape. Its reads would wake a host's idle groups, so they have it only if the program asks.
  // oxlint-disable-next-line typescript/no-meaningless-void-operator -- the getter has an effect
  if (group.name === null) void group.readiness;
  return text;
}

type Sized = { readonly size: number };
/** host/common/group-census.ts implements and describes it. */
interface Census extends Readonly<Record<"replicas" | "leaders" | "leaderless" | "awake", Sized>> {
  readonly withEvents: ReadonlySet<Pick<MetricsSource, "executor">>;
  readonly commands: CommandCounts;
}

// Even without any groups, this metric tells a host from a node.
const GROUPS_METRIC: Metric<number> = ["groups", "The groups that the host knows.", (count) => count];

const ROUTED_METRIC: Metric<Outcomes> = [
  "host_routed_calls_total",
  "Calls through the routes of this host, by outcome.",
  byOutcome,
];

const HOST_METRICS: readonly Metric<Census>[] = [
  ["host_replicas", "The groups of which the host is a member.", ({ replicas }) => replicas.size],
  ["host_leaders", "The groups that the host leads.", ({ leaders }) => leaders.size],
  ["host_leaderless_groups", "The host's replicas that know no leader, or have stopped.", ({ leaderless }) => leaderless.size],
  ["host_awake_groups", "The host's running replicas that are not quiescent.", ({ awake }) => awake.size],
  ["host_commands_total", "Commands that were proposed on this host, by outcome.", ({ commands }) => byOutcome(commands)],
  ["host_commands_shed_total", "Commands that this host did not start because of overload.", ({ commands }) => commands.shed],
  [
    "host_machine_events",
    "Events that have not been handled, in the groups that the host leads.",
    ({ withEvents }) => [...withEvents].reduce((sum, { executor }) => sum + (executor?.status().events ?? 0), 0),
  ],
  [
    "host_machine_oldest_event_age_seconds",
    "How long the oldest of those events has waited.",
    ({ withEvents }) => [...withEvents].reduce((max, { executor }) => Math.max(max, executor?.oldestEventMs?.() ?? 0), 0) / 1000,
  ],
];

/** Only the `selected` groups get series of their own. `isReady` is the verdict on the whole host, or null if it has none yet. */
export function hostMetricsOf(
  {
    root,
    census,
    size,
    routing,
  }: { readonly root: MetricsSource; readonly census: Census; readonly size: number; readonly routing: Outcomes },
  isReady: boolean | null,
  selected: readonly MetricsSource[],
): string {
  const series = [seriesOf(root, isReady), ...selected.map((group) => seriesOf(group))];
  const labels = { member: root.options.id };
  return (
    exposition(METRICS, series) +
    exposition([GROUPS_METRIC], [[labels, size]]) +
    exposition(HOST_METRICS, [[labels, census]]) +
    exposition([ROUTED_METRIC], [[labels, routing]])
  );
}
