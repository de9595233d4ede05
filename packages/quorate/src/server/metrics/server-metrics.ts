/** /metrics, with the names that etcd's dashboards and alerts use (contrib/mixin). Values are collected on request. */
import type { Alarm, NodeStatus } from "@quorate/raft";
import { exposition, Histogram, type Labels, type Metric, NUMERIC_OPTIONS } from "@quorate/raft/internal";
import { API_VERSION, type Backend } from "../../api/index.js";
import type { KvMachine, KvMachineOptions } from "../../store/index.js";
import type { ServedMethod } from "../../transport/grpc/server.js";
import type { HttpHandler } from "../../transport/http/route.js";
import type { ConnectionLimit } from "../../transport/port/connection-limit.js";
import type { HealthTally } from "../http/health.js";
import type { LeaderWatch } from "../leader-watch.js";
import { grpcMetrics } from "./grpc-metrics.js";
import type { PeerTraffic, PortMeters } from "./metered-ports.js";
import { PeerProbe } from "./peer-probe.js";
import { processMetrics } from "./process-metrics.js";
import { StoreMeter } from "./store-meter.js";

export interface MeteredServer {
  /** Null until the node is open. */
  readonly backend: () => Backend | null;
  readonly alarms: () => readonly Alarm[];
  readonly leaders: LeaderWatch;
  readonly methods: ReadonlyMap<string, ServedMethod>;
  readonly watches: { readonly watchers: number };
  readonly connections: ConnectionLimit;
}

const doubling = (first: number, length: number): number[] => Array.from({ length }, (_, bucket) => first * 2 ** bucket);

export class ServerMetrics implements HealthTally {
  readonly server: MeteredServer;
  readonly logSyncs = new Histogram(doubling(0.001, 14));
  readonly snapshotSyncs = new Histogram(doubling(0.001, 14));
  readonly health = { success: 0, error: 0 };
  readonly checks = new Map<string, { type: string; name: string; passed: boolean; success: number; error: number }>();
  readonly store = new StoreMeter();
  readonly storeOptions: Pick<KvMachineOptions, "counts" | "onApply"> = {
    counts: this.store.counts,
    onApply: () => this.store.applying(),
  };
  lateHeartbeats = 0;
  readonly #heartbeatMs: number;
  readonly #peers = new Map<string, PeerTraffic>();
  readonly #roundTrips = new WeakMap<PeerTraffic, Histogram>();
  readonly #probe = new PeerProbe((name, seconds) => {
    const traffic = this.#peers.get(name);
    if (traffic !== undefined) this.#roundTripsOf(traffic).observe(seconds);
  });

  constructor(server: MeteredServer, heartbeatMs: number = NUMERIC_OPTIONS.heartbeatIntervalMs[0]) {
    this.#heartbeatMs = heartbeatMs;
    this.server = server;
  }

  /** The callbacks and the traffic map to pass to `meterPorts`. */
  get portMeters(): PortMeters {
    return {
      peers: this.#peers,
      // Like etcd, this counts a heartbeat as late after two intervals. Any message of a leader serves as one.
      sent: (before, now) => {
        if (now - before > 2 * this.#heartbeatMs && (this.server.leaders.leaderSince ?? now) <= before) this.lateHeartbeats += 1;
      },
      synced: (path, seconds) => {
        if (path.startsWith("log/")) this.logSyncs.observe(seconds);
        else if (path.startsWith("snapshots/")) this.snapshotSyncs.observe(seconds);
      },
    };
  }

  responded(healthy: boolean): void {
    this.health[healthy ? "success" : "error"] += 1;
  }

  checked(type: string, name: string, passed: boolean): void {
    const check = { type, name, success: 0, error: 0, ...this.checks.get(`${type} ${name}`), passed };
    check[passed ? "success" : "error"] += 1;
    this.checks.set(`${type} ${name}`, check);
  }

  readonly page: HttpHandler = async () => ({
    status: 200,
    type: "text/plain; version=0.0.4; charset=utf-8",
    body: (await this.text()) + (await processMetrics()),
  });

  /** Leaves out the metrics of the process, which an application that embeds the store reports itself. */
  async text(): Promise<string> {
    const backend = this.server.backend();
    const text = exposition(SERVER_METRICS, [[{}, this]], "") + grpcMetrics(this.server.methods);
    if (backend === null) return text;
    const store = await backend.node
      .read((machine) => exposition(STORE_METRICS, [[{}, machine]], "etcd_"), { consistency: "stale" })
      .catch(() => "");
    const node = backend.status();
    const member = exposition(MEMBER_METRICS, [[{}, { backend, node }]], "etcd_");
    return text + store + member + this.#peerText(backend, node) + backend.node.metrics();
  }

  #peerText({ memberId }: Backend, { id, members }: NodeStatus): string {
    for (const { name, address } of members) if (name !== id) this.#probe.probe(name, address);
    // A removed member is still dialed for a while, but its absence must not raise an alert.
    const isExpected = (name: string): boolean => members.length === 0 || members.some((member) => member.name === name);
    const reported = [...this.#peers].filter(([name, { isConnected }]) => isConnected || isExpected(name));
    const peers = reported.map(([name, traffic]) => {
      // A peer that is not a member yet has only a name.
      const incarnation = members.find((member) => member.name === name)?.incarnation;
      const remote = incarnation === undefined ? name : BigInt(`0x${incarnation}`).toString(16);
      const pair = { Local: memberId.toString(16), Remote: remote };
      return [{}, { ...traffic, remote, pair, roundTrips: this.#roundTripsOf(traffic) }] as const;
    });
    return exposition(PEER_METRICS, peers, "etcd_network_");
  }

  #roundTripsOf(peer: PeerTraffic): Histogram {
    return this.#roundTrips.getOrInsertComputed(peer, () => new Histogram(doubling(0.0001, 16)));
  }
}

const SERVER_METRICS: readonly Metric<ServerMetrics>[] = [
  ["etcd_disk_wal_fsync_duration_seconds", "The duration of a sync of the write-ahead log.", ({ logSyncs }) => logSyncs],
  ["etcd_disk_backend_commit_duration_seconds", "The duration of a sync of a snapshot.", ({ snapshotSyncs }) => snapshotSyncs],
  ["etcd_server_health_success", "Successful /health checks.", ({ health }) => health.success, "counter"],
  ["etcd_server_health_failures", "Failed /health checks.", ({ health }) => health.error, "counter"],
  [
    "etcd_server_healthcheck",
    "The last result of each check.",
    ({ checks }) => [...checks.values()].map(({ type, name, passed }) => [{ type, name }, passed]),
  ],
  [
    "etcd_server_healthchecks_total",
    "Results of each check.",
    ({ checks }) =>
      [...checks.values()].flatMap(({ type, name, ...counts }) =>
        (["success", "error"] as const).map((status) => [{ type, name, status }, counts[status]] as const),
      ),
  ],
  ["etcd_server_has_leader", "Whether this member knows a leader.", ({ server }) => server.leaders.hasLeader],
  ["etcd_server_leader_changes_seen_total", "New leaders that this member has seen.", ({ server }) => server.leaders.changes],
  ["etcd_server_heartbeat_send_failures_total", "Heartbeats that this leader sent late.", ({ lateHeartbeats }) => lateHeartbeats],
  ["etcd_server_slow_apply_total", "Batches of commands that took over 100 ms to apply.", ({ store }) => store.slowApplies],
  ["etcd_mvcc_put_total", "Puts that this member has applied.", ({ store }) => store.counts.puts],
  ["etcd_mvcc_delete_total", "Deletions that this member has applied.", ({ store }) => store.counts.deletes],
  ["etcd_mvcc_range_total", "Ranges that this member has read.", ({ store }) => store.counts.ranges],
  ["etcd_mvcc_txn_total", "Transactions that this member has executed.", ({ store }) => store.counts.txns],
  [
    "etcd_debugging_server_lease_expired_total",
    "Leases that this member has expired as leader.",
    ({ store }) => store.expiredLeases,
  ],
  ["etcd_server_version", "The etcd API version of this member.", () => [[{ server_version: API_VERSION }, 1]]],
  [
    "etcd_cluster_version",
    "The etcd API version of the cluster.",
    () => [[{ cluster_version: API_VERSION.replace(/\.\d+$/, "") }, 1]],
  ],
  ["etcd_debugging_mvcc_watcher_total", "Watchers of this member's clients.", ({ server }) => server.watches.watchers, "gauge"],
  ["quorate_client_connections", "Open client connections.", ({ server }) => server.connections.open],
  ["quorate_client_connections_limit", "The maximum number of client connections.", ({ server }) => server.connections.max],
  ["quorate_client_connections_rejected_total", "Connections beyond the limit.", ({ server }) => server.connections.rejected],
  [
    "quorate_discovery_alarm",
    "1 for each active discovery alarm: secondCluster, copiedDirectory or reducedRedundancy.",
    ({ server }) => [...new Set(server.alarms().map(({ type }) => type))].map((type) => [{ type }, 1]),
  ],
];

const MEMBER_METRICS: readonly Metric<{ readonly backend: Backend; readonly node: NodeStatus }>[] = [
  ["server_id", "This member's ID.", ({ backend }) => [[{ server_id: backend.memberId.toString(16) }, 1]]],
  ["server_is_leader", "Whether this member is the leader.", ({ node }) => node.role === "leader"],
  ["server_is_learner", "Whether this member is a learner.", ({ node }) => node.learners.includes(node.id)],
  ["server_proposals_committed_total", "Committed log entries.", ({ node }) => node.commitIndex, "gauge"],
  ["server_proposals_applied_total", "Applied log entries.", ({ node }) => node.lastApplied, "gauge"],
  ["server_proposals_pending", "Pending writes of this member's clients.", ({ node }) => node.pendingProposals],
  ["server_proposals_failed_total", "Failed writes of this member's clients.", ({ backend }) => backend.failedProposals],
  ["server_slow_read_indexes_total", "Linearizable reads of keys that timed out.", ({ backend }) => backend.timedOutReads],
  ["server_read_indexes_failed_total", "Linearizable reads of keys that failed otherwise.", ({ backend }) => backend.failedReads],
  ["server_quota_backend_bytes", "The store size beyond which writes are rejected.", ({ backend }) => backend.space.quotaBytes],
  ["disk_wal_write_bytes_total", "Bytes written to the write-ahead log.", ({ node }) => node.log.bytes, "gauge"],
];

const STORE_METRICS: readonly Metric<KvMachine>[] = [
  ["mvcc_db_total_size_in_bytes", "The memory that the store takes.", (store) => store.sizeInBytes],
  ["mvcc_db_total_size_in_use_in_bytes", "The part of that memory that holds data.", (store) => store.sizeInUseInBytes],
  ["debugging_mvcc_keys_total", "The number of keys.", (store) => store.mvcc.keyCount, "gauge"],
  ["debugging_mvcc_current_revision", "The store's revision.", (store) => store.currentRevision],
  ["debugging_mvcc_compact_revision", "The revision of the last compaction.", (store) => Math.max(0, store.compactedRevision)],
];

const PEER_METRICS: readonly Metric<PeerTraffic & { remote: string; pair: Labels; roundTrips: Histogram }>[] = [
  ["peer_round_trip_time_seconds", "One round trip is made per scrape.", (peer) => [[{ To: peer.remote }, peer.roundTrips]]],
  ["peer_sent_bytes_total", "Bytes sent to the peer.", (peer) => [[{ To: peer.remote }, peer.bytesSent]]],
  ["peer_received_bytes_total", "Bytes received from the peer.", (peer) => [[{ From: peer.remote }, peer.bytesReceived]]],
  ["peer_sent_failures_total", "Dropped messages and failed connections.", (peer) => [[{ To: peer.remote }, peer.failures]]],
  ["active_peers", "Whether there is a connection to the peer.", (peer) => [[peer.pair, peer.isConnected]]],
  ["disconnected_peers_total", "Connections to the peer that have closed.", (peer) => [[peer.pair, peer.disconnects]]],
];
