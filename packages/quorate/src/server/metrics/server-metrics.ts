/** /metrics, with the names that etcd's dashboards and alerts use (contrib/mixin). Values are collected on request. */
import type { NodeStatus } from "@quorate/raft";
import type { Ports } from "@quorate/raft/runtime";
import { Counter, exponentialBuckets, Gauge, Histogram, Registry } from "prom-client";
import { API_VERSION, type Backend } from "../../api/index.js";
import type { ServedMethod } from "../../transport/grpc/server.js";
import type { HttpHandler } from "../../transport/http/route.js";
import type { ConnectionLimit } from "../../transport/port/connection-limit.js";
import type { HealthTally } from "../http/health.js";
import type { LeaderWatch } from "../leader-watch.js";
import { counterOf, gaugeOf, type Sample } from "./family.js";
import { latencyText, registerGrpcMetrics } from "./grpc-metrics.js";
import { meterPorts, type PeerTraffic } from "./metered-ports.js";
import { PeerProbe } from "./peer-probe.js";
import { processMetrics } from "./process-metrics.js";

/** What all metrics need from the node, read once. */
interface Facts {
  readonly memberId: string;
  readonly node: NodeStatus;
  readonly failedProposals: number;
  readonly quotaBytes: number;
  /** Null: no state yet. */
  readonly store: { readonly size: number; readonly inUse: number; readonly revision: number; readonly compacted: number } | null;
}

export class ServerMetrics implements HealthTally {
  readonly #registry = new Registry();
  readonly #backend: () => Backend | null;
  readonly #leaders: LeaderWatch;
  readonly #latencies: () => string;
  readonly #peers = new Map<string, PeerTraffic>();
  readonly #probe: PeerProbe;
  readonly #logSyncs: Histogram;
  readonly #snapshotSyncs: Histogram;
  readonly #healthy: Counter;
  readonly #unhealthy: Counter;
  readonly #check: Gauge<"type" | "name">;
  readonly #checks: Counter<"type" | "name" | "status">;
  /** Null until the node is open. */
  #facts: Facts | null = null;

  constructor(
    backend: () => Backend | null,
    leaders: LeaderWatch,
    methods: ReadonlyMap<string, ServedMethod>,
    watches: { readonly watchers: number },
    connections: ConnectionLimit,
  ) {
    const registers = [this.#registry];
    this.#backend = backend;
    this.#leaders = leaders;
    const served = registerGrpcMetrics(this.#registry, methods);
    this.#latencies = () => latencyText(served);
    const syncs = exponentialBuckets(0.001, 2, 14);
    this.#logSyncs = new Histogram({
      name: "etcd_disk_wal_fsync_duration_seconds",
      help: "Time that a sync of the write-ahead log takes.",
      buckets: syncs,
      registers,
    });
    this.#snapshotSyncs = new Histogram({
      name: "etcd_disk_backend_commit_duration_seconds",
      help: "Time that a sync of a snapshot of the store takes; between snapshots the store is in memory.",
      buckets: syncs,
      registers,
    });
    const roundTrips = new Histogram({
      name: "etcd_network_peer_round_trip_time_seconds",
      help: "Time of a round trip to another member; one is made for each scrape.",
      labelNames: ["To"],
      buckets: exponentialBuckets(0.0001, 2, 16),
      registers,
    });
    this.#probe = new PeerProbe((name, seconds) => roundTrips.observe({ To: this.#idOf(name) }, seconds));
    this.#healthy = new Counter({ name: "etcd_server_health_success", help: "Successful /health checks.", registers });
    this.#unhealthy = new Counter({ name: "etcd_server_health_failures", help: "Failed /health checks.", registers });
    const labelNames = ["type", "name"] as const;
    this.#check = new Gauge({ name: "etcd_server_healthcheck", help: "The last result of each check.", labelNames, registers });
    this.#checks = new Counter({
      name: "etcd_server_healthchecks_total",
      help: "Results of each check.",
      labelNames: [...labelNames, "status"],
      registers,
    });
    this.#registerServer();
    gaugeOf(this.#registry, "etcd_debugging_mvcc_watcher_total", "Watchers of this member's clients.", [], () => [
      [{}, watches.watchers],
    ]);
    this.#registerConnections(connections);
    this.#registerPeers();
  }

  /** Exports the alarms of discovery. */
  watchAlarms(alarms: () => readonly { readonly type: string }[]): void {
    const help = "1 for each active discovery alarm: secondCluster, copiedDirectory or reducedRedundancy.";
    gaugeOf(this.#registry, "quorate_discovery_alarm", help, ["type"], () => alarms().map(({ type }) => [{ type }, 1] as const));
  }

  /** Wraps the node's ports to measure them. */
  meter(ports: Ports): Ports {
    return meterPorts(ports, {
      peers: this.#peers,
      synced: (path, seconds) => {
        if (path.startsWith("log/")) this.#logSyncs.observe(seconds);
        else if (path.startsWith("snapshots/")) this.#snapshotSyncs.observe(seconds);
      },
    });
  }

  responded(healthy: boolean): void {
    (healthy ? this.#healthy : this.#unhealthy).inc();
  }

  checked(type: string, name: string, passed: boolean): void {
    this.#check.set({ type, name }, passed ? 1 : 0);
    this.#checks.inc({ type, name, status: passed ? "success" : "error" });
  }

  readonly page: HttpHandler = async () => {
    const parts = [await this.text(), await processMetrics()];
    return { status: 200, type: this.#registry.contentType, body: parts.join("\n") };
  };

  /** Leaves out the metrics of the process, which an application that embeds the store reports itself. */
  async text(): Promise<string> {
    this.#facts = await factsOf(this.#backend());
    for (const { name, address } of this.#facts?.node.members ?? [])
      if (name !== this.#facts?.node.id) this.#probe.probe(name, address);
    return [await this.#registry.metrics(), this.#latencies(), this.#backend()?.node.metrics() ?? ""].join("\n");
  }

  #registerServer(): void {
    const gauge = (name: string, help: string, value: (facts: Facts) => number | null): void => {
      const samples = (): readonly Sample[] => {
        const found = this.#facts === null ? null : value(this.#facts);
        return found === null ? [] : [[{}, found]];
      };
      gaugeOf(this.#registry, name, help, [], samples);
    };
    const flag = (value: boolean): number => (value ? 1 : 0);
    gaugeOf(this.#registry, "etcd_server_has_leader", "Whether this member knows a leader.", [], () => [
      [{}, flag(this.#leaders.hasLeader)],
    ]);
    gauge("etcd_server_is_leader", "Whether this member leads.", ({ node }) => flag(node.role === "leader"));
    gauge("etcd_server_is_learner", "Whether this member is a learner.", ({ node }) => flag(node.learners.includes(node.id)));
    counterOf(
      this.#registry,
      "etcd_server_leader_changes_seen_total",
      "Changes of the leader that this member has seen.",
      [],
      () => [[{}, this.#leaders.changes]],
    );
    gauge("etcd_server_proposals_committed_total", "Entries of the log that are committed.", ({ node }) => node.commitIndex);
    gauge("etcd_server_proposals_applied_total", "Entries of the log that are applied.", ({ node }) => node.lastApplied);
    gauge("etcd_server_proposals_pending", "Writes of this member's clients that wait.", ({ node }) => node.pendingProposals);
    counterOf(this.#registry, "etcd_server_proposals_failed_total", "Writes of this member's clients that failed.", [], () => [
      [{}, this.#facts?.failedProposals ?? 0],
    ]);
    gauge("etcd_disk_wal_write_bytes_total", "Bytes written to the write-ahead log.", ({ node }) => node.log.bytes);
    gauge("etcd_mvcc_db_total_size_in_bytes", "Memory that the store takes.", ({ store }) => store?.size ?? null);
    gauge("etcd_mvcc_db_total_size_in_use_in_bytes", "Bytes of the store that hold data.", ({ store }) => store?.inUse ?? null);
    gauge(
      "etcd_server_quota_backend_bytes",
      "Size of the store beyond which writes are refused.",
      ({ quotaBytes }) => quotaBytes,
    );
    gauge("etcd_debugging_mvcc_current_revision", "The store's revision.", ({ store }) => store?.revision ?? null);
    gauge("etcd_debugging_mvcc_compact_revision", "The revision of the last compaction.", ({ store }) =>
      store === null ? null : Math.max(0, store.compacted),
    );
    gaugeOf(
      this.#registry,
      "etcd_server_version",
      "The etcd API version that this member implements.",
      ["server_version"],
      () => [[{ server_version: API_VERSION }, 1]],
    );
    gaugeOf(
      this.#registry,
      "etcd_cluster_version",
      "The etcd API version that the cluster implements.",
      ["cluster_version"],
      () => [[{ cluster_version: API_VERSION.replace(/\.\d+$/, "") }, 1]],
    );
    gaugeOf(this.#registry, "etcd_server_id", "This member's id.", ["server_id"], () =>
      this.#facts === null ? [] : [[{ server_id: this.#facts.memberId }, 1]],
    );
  }

  #registerConnections(connections: ConnectionLimit): void {
    const name = "quorate_client_connections";
    gaugeOf(this.#registry, name, "Open client connections.", [], () => [[{}, connections.open]]);
    gaugeOf(this.#registry, `${name}_limit`, "The maximum number of client connections.", [], () => [[{}, connections.max]]);
    counterOf(this.#registry, `${name}_rejected_total`, "Client connections that were closed because of the limit.", [], () => [
      [{}, connections.rejected],
    ]);
  }

  #registerPeers(): void {
    const each =
      <Label extends string>(label: Label, value: (traffic: PeerTraffic) => number) =>
      (): Sample<Label>[] =>
        [...this.#peers].map(([name, traffic]) => [{ [label]: this.#idOf(name) } as Record<Label, string>, value(traffic)]);
    const counter = (name: string, help: string, label: "To" | "From", value: (traffic: PeerTraffic) => number): void =>
      counterOf(this.#registry, name, help, [label], each(label, value));
    counter("etcd_network_peer_sent_bytes_total", "Bytes sent to each peer.", "To", (traffic) => traffic.bytesSent);
    counter(
      "etcd_network_peer_received_bytes_total",
      "Bytes received from each peer.",
      "From",
      (traffic) => traffic.bytesReceived,
    );
    counter(
      "etcd_network_peer_sent_failures_total",
      "Messages to each peer that were dropped, and connections to it that failed.",
      "To",
      (traffic) => traffic.failures,
    );
    const local = (): string => this.#facts?.memberId ?? "";
    const pairs = (value: (traffic: PeerTraffic) => number) => (): readonly Sample<"Local" | "Remote">[] =>
      [...this.#peers].map(([name, traffic]) => [{ Local: local(), Remote: this.#idOf(name) }, value(traffic)]);
    gaugeOf(
      this.#registry,
      "etcd_network_active_peers",
      "Whether there is a connection to each peer.",
      ["Local", "Remote"],
      pairs((traffic) => (traffic.isConnected ? 1 : 0)),
    );
    counterOf(
      this.#registry,
      "etcd_network_disconnected_peers_total",
      "Connections to each peer that have ended.",
      ["Local", "Remote"],
      pairs((traffic) => traffic.disconnects),
    );
  }

  /** A member's id for etcd's clients. A peer that is not a member yet only has a name. */
  #idOf(name: string): string {
    const member = this.#facts?.node.members.find((each) => each.name === name);
    return member === undefined ? name : hexadecimal(BigInt(`0x${member.incarnation}`));
  }
}

async function factsOf(backend: Backend | null): Promise<Facts | null> {
  if (backend === null) return null;
  const store = await backend.node
    .read(
      (machine) => ({
        size: machine.sizeInBytes,
        inUse: machine.sizeInUseInBytes,
        revision: machine.currentRevision,
        compacted: machine.compactedRevision,
      }),
      { consistency: "stale" },
    )
    .catch(() => null);
  const { memberId, failedProposals, space } = backend;
  return { memberId: hexadecimal(memberId), node: backend.status(), failedProposals, quotaBytes: space.quotaBytes, store };
}

function hexadecimal(id: bigint): string {
  return id.toString(16);
}
