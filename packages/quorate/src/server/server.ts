/// <reference lib="esnext.disposable" preserve="true" />
/**
 * A whole server: a node with the key-value store as its state machine, and the client port. The client port is opened first,
 * because that changes nothing on disk: a server that can't have its port leaves no trace.
 */
import { setTimeout } from "node:timers/promises";
import {
  type Founder,
  type OpenExtras,
  openRaftNode,
  type PeerTlsOptions,
  RaftError,
  type RaftNode,
  type RaftNodeOptions,
} from "@quorate/raft";
import { Backend } from "../api/backend.js";
import { memberChangeRoutes } from "../api/cluster/etcd-changes.js";
import { kvRoutes } from "../api/kv.js";
import { leaseRoutes } from "../api/leases/routes.js";
import { lockRoutes } from "../api/locks/routes.js";
import { alarmRoutes } from "../api/maintenance/alarms.js";
import { hashRoutes } from "../api/maintenance/hash.js";
import { memberRoutes } from "../api/maintenance/routes.js";
import type { AutoCompaction } from "../api/space/auto-compaction.js";
import { UnsupportedApi } from "../api/unsupported.js";
import { WatchService } from "../api/watch/watch-service.js";
import { encodeAttributes, encodeCommand, type HistoryObserver, KvMachine } from "../store/index.js";
import type { Routes } from "../transport/grpc/router.js";
import { GrpcServer } from "../transport/grpc/server.js";
import { GrpcCode, GrpcError } from "../transport/grpc/status.js";
import { ClientPort } from "../transport/port/client-port.js";
import { ConnectionLimit, chooseConnectionLimit, descriptorLimit } from "../transport/port/connection-limit.js";
import { faultLog } from "./fault-log.js";
import { healthPages } from "./http/health.js";
import { plainHttp } from "./http/plain.js";
import { LeaderWatch } from "./leader-watch.js";
import { checkFits } from "./memory/check.js";
import { collectEarly, collectLate } from "./memory/garbage.js";
import { availableMemory, type MemoryPlan, planMemory } from "./memory/plan.js";
import type { ServerMetrics } from "./metrics/server-metrics.js";
import { checkServerOptions, type ListenAddress, withoutPeerSchemes } from "./options.js";
import { guardOf } from "./tls/guard.js";
import { type ClientTlsOptions, clientHostOf, schemeOf } from "./tls/options.js";

/** Options of `openServer`. */
export interface ServerOptions {
  /** This node's name: one of the founders, or a member that joins later. */
  readonly name: string;
  /**
   * The initial members and their peer addresses, the same on every node. A peer address is host:port or a URL whose scheme
   * matches `peerTls`, such as https://10.0.0.1:2380.
   */
  readonly cluster: readonly Founder[];
  /** See RaftNodeOptions.clusterToken. */
  readonly clusterToken?: string;
  /** The directory for this node's data. Made if missing, used by one process at a time. */
  readonly directory: string;
  /** host:port on which peers reach this node, if not at its address in `cluster`. */
  readonly peerAddress?: string;
  /** See RaftNodeOptions.join. */
  readonly join?: boolean;
  /** host:port on which to listen for peers, if it differs from the address at which they reach this node. */
  readonly listenPeer?: string;
  /** host:port on which to listen for clients. Port 0 uses a free one; see `clientAddress`. Default 127.0.0.1:2379. */
  readonly listenClient?: string;
  /** TLS for clients. Default: none. */
  readonly clientTls?: ClientTlsOptions;
  /** TLS between members; see RaftNodeOptions.tls. Default: none. */
  readonly peerTls?: PeerTlsOptions;
  /**
   * The URL for clients that members publish. Default https:// or http:// and `clientAddress`. Required if that is every address
   * of the machine.
   */
  readonly advertiseClient?: string;
  /** See RaftNodeOptions.leases. */
  readonly leases?: boolean;
  /** See RaftNodeOptions.priority. */
  readonly priority?: number;
  readonly heartbeatIntervalMs?: number;
  readonly electionTimeoutMs?: number;
  readonly snapshotLogEntries?: number;
  readonly snapshotLogBytes?: number;
  readonly trailingEntries?: number;
  /** See RaftNodeOptions.snapshotBytesPerSecond. */
  readonly snapshotBytesPerSecond?: number;
  readonly segmentBytes?: number;
  /**
   * Writes are refused when the data, including history, exceeds this many bytes. Default: what fits into this process's memory,
   * at most 2 GiB.
   */
  readonly quotaBytes?: number;
  /**
   * When history is compacted automatically. Null: never. Default: what is older than an hour, and more when space runs short.
   */
  readonly autoCompaction?: AutoCompaction | null;
  /** How much memory this node may use, if less than the process, container and machine allow. */
  readonly memoryBytes?: number;
  /**
   * The maximum number of client connections. Beyond it, gRPC connections are closed, while health checks and metrics are still
   * served. Default: derived from the limits on open files and memory, at most 65,536.
   */
  readonly maxConnections?: number;
  /** How often an idle watch gets a progress notification, if it asked for them. At least 100. Default 600,000, as in etcd. */
  readonly watchProgressNotifyIntervalMs?: number;
}

export interface QuorateServer extends AsyncDisposable {
  readonly node: RaftNode<KvMachine>;
  /** host:port for clients. Empty if no port was opened for them. */
  readonly clientAddress: string;
  /** The services, for callers in this process. */
  readonly routes: Routes;
  /** Resolves with the reason if the node fails or is removed from its cluster; otherwise never. */
  readonly failed: Promise<string>;
  /** Gives running calls a moment to finish, and then closes everything. */
  close(): Promise<void>;
}

const GRACE_MS = 1000;
const PUBLISH_AGAIN_MS = 500;
const REPLAY_CHECK_MS = 500;
/** After this many election timeouts without a leader, streams end whose clients require one, as in etcd. */
const NO_LEADER_TIMEOUTS = 3;
const DEFAULT_ELECTION_MS = 1000;
/** In election timeouts. A shorter lease would not survive a change of leader. As in etcd. */
const LEAST_LEASE_TIMEOUTS = 1.5;

const DEFAULT_COMPACTION: AutoCompaction = { mode: "periodic", periodMs: 3_600_000 };

export interface ServerExtras extends OpenExtras {
  /** False: no /metrics, and the server starts sooner. */
  readonly metrics?: boolean;
  /** False: only callers in this process reach the services, and `clientAddress` is empty. */
  readonly clientPort?: boolean;
  /** Gets warnings for the operator that are not events of the node. Default: a warning of the process. */
  readonly warn?: (message: string) => void;
}

export async function openServer(options: ServerOptions, extras: ServerExtras = {}): Promise<QuorateServer> {
  const listenClient = checkServerOptions(options);
  const hasClientPort = extras.clientPort !== false;
  const memory = planMemory(Math.min(options.memoryBytes ?? Number.POSITIVE_INFINITY, availableMemory()));
  checkFits(options.directory, memory.mostDataBytes);
  let backend: Backend | null = null;
  const backendNow = (): Backend => {
    if (backend === null) throw new GrpcError(GrpcCode.UNAVAILABLE, "etcdserver: the member is starting");
    return backend;
  };
  const electionMs = options.electionTimeoutMs ?? DEFAULT_ELECTION_MS;
  const noLeaderMs = NO_LEADER_TIMEOUTS * electionMs;
  const leaders = new LeaderWatch(noLeaderMs, () => grpc.leaderLost());
  const watches = new WatchService(backendNow, {
    memoryBytes: memory.maxUnreadBytes,
    progressIntervalMs: options.watchProgressNotifyIntervalMs,
  });
  const warn = extras.warn ?? ((message: string) => process.emitWarning(message, "QuorateWarning"));
  const maxConnections = chooseConnectionLimit(options.maxConnections, memory.maxConnections, descriptorLimit(), warn);
  const connections = new ConnectionLimit(maxConnections, warn);
  const missing = new UnsupportedApi(warn);
  const services: Routes = new Map([
    ...missing.routes(),
    ...kvRoutes(backendNow),
    ...leaseRoutes(backendNow, Math.ceil((LEAST_LEASE_TIMEOUTS * electionMs) / 1000)),
    ...memberRoutes(backendNow),
    ...alarmRoutes(backendNow),
    ...hashRoutes(backendNow),
    ...memberChangeRoutes(backendNow, warn),
    ...watches.routes(),
  ]);
  const routes: Routes = new Map([...services, ...lockRoutes(services, watches.hub)]);
  const grpc = new GrpcServer({
    routes,
    stopError: new GrpcError(GrpcCode.UNAVAILABLE, "etcdserver: server stopped"),
    limits: { maxUnfinishedBytes: memory.maxUnfinishedBytes, maxUnreadBytes: memory.maxUnreadBytes },
    hasLeader: () => leaders.hasLeader,
    onFault: faultLog(warn),
  });
  const metrics = extras.metrics === false ? null : await openMetrics(() => backend, leaders, grpc.methods, watches, connections);
  const pages = healthPages(backendNow, metrics);
  if (metrics !== null) pages.push(["/metrics", metrics.page]);
  const guard = guardOf(options.clientTls, routes, warn, hasClientPort ? clientHostOf(options, listenClient) : {});
  let setReady = (): void => undefined;
  const ready = new Promise<void>((resolve) => {
    setReady = resolve;
  });
  const port = new ClientPort({
    grpc,
    http: plainHttp(backendNow, pages, (path) => missing.page(path)),
    guard,
    ready,
    connections,
  });
  const clientAddress = hasClientPort ? await listen(port, listenClient) : "";
  let node: RaftNode<KvMachine>;
  try {
    node = await openRaftNode(nodeOptions(withoutPeerSchemes(options), memory, watches.hub), {
      wrapPorts: (ports) => {
        const wrapped = extras.wrapPorts?.(ports) ?? ports;
        return metrics?.meter(wrapped) ?? wrapped;
      },
    });
  } catch (error) {
    guard.stop();
    await port.stop(0);
    throw error;
  }
  const opened = new Backend(
    node,
    {
      quotaBytes: options.quotaBytes ?? memory.quotaBytes,
      autoCompaction: options.autoCompaction === undefined ? DEFAULT_COMPACTION : options.autoCompaction,
      maxLogBytes: memory.maxLogBytes,
      maxWaitingBytes: memory.maxUnfinishedBytes,
      warn,
    },
    options.peerTls,
  );
  backend = opened;
  opened.space.start();
  opened.features.start();
  opened.leases.start();
  const stopCollecting = memory.collectAfterBytes === null ? null : collectEarly(memory.collectAfterBytes);
  const stopGrowing = memory.heapGrowthBytes === null ? null : collectLate(memory.heapGrowthBytes);
  let closing: Promise<void> | null = null;
  leaders.begin(node.status());
  void untilReplayed(node).then(setReady);
  const failed = follow(opened, leaders);
  const publishing = new AbortController();
  const clientUrls = hasClientPort ? [options.advertiseClient ?? `${schemeOf(options)}${clientAddress}`] : [];
  const published = publish(opened, options.name, clientUrls, publishing.signal);
  const close = (): Promise<void> => {
    closing ??= (async () => {
      publishing.abort();
      opened.space.stop();
      opened.features.stop();
      opened.leases.stop();
      stopCollecting?.();
      stopGrowing?.();
      leaders.stop();
      guard.stop();
      await port.stop(GRACE_MS);
      await node.close();
      await published;
    })();
    return closing;
  };
  return { node, clientAddress, routes, failed, close, [Symbol.asyncDispose]: close };
}

/**
 * Resolves when the node has replayed its log, or cannot do so. A stale read waits for exactly that. Watches do not go through
 * reads: one that was created earlier would start at an old revision and report old writes as new.
 */
async function untilReplayed(node: RaftNode<KvMachine>): Promise<void> {
  for (;;) {
    try {
      return await node.read(() => undefined, { consistency: "stale", timeoutMs: REPLAY_CHECK_MS });
    } catch (error) {
      if (!(error instanceof RaftError) || error.code !== "timeout") return;
    }
  }
}

async function openMetrics(...about: ConstructorParameters<typeof ServerMetrics>): Promise<ServerMetrics> {
  const { ServerMetrics } = await import("./metrics/server-metrics.js");
  return new ServerMetrics(...about);
}

function nodeOptions(options: ServerOptions, memory: MemoryPlan, observer: HistoryObserver): RaftNodeOptions<KvMachine> {
  const { name, listenPeer, peerAddress, peerTls, ...own } = options;
  const { listenClient: _client, clientTls: _tls, advertiseClient: _advertised, ...others } = own;
  const { maxConnections: _connections, watchProgressNotifyIntervalMs: _progress, ...rest } = others;
  const { quotaBytes: _quota, autoCompaction: _compaction, memoryBytes: _memory, ...shared } = rest;
  const { snapshotLogBytes, maxTrailingBytes, maxPendingBytes, segmentBytes } = memory;
  return {
    snapshotLogBytes,
    // Writes wait for a snapshot when the log reaches `maxLogBytes`. A snapshot must be due before that, even if the state is
    // larger.
    maxSnapshotLogBytes: Math.floor(memory.maxLogBytes / 2),
    maxTrailingBytes,
    maxPendingBytes,
    segmentBytes,
    ...shared,
    id: name,
    stateMachine: () => new KvMachine({ mostMemoryBytes: memory.mostDataBytes, observer }),
    ...(listenPeer !== undefined && { listenAddress: listenPeer }),
    ...(peerAddress !== undefined && { address: peerAddress }),
    ...(peerTls !== undefined && { tls: peerTls }),
  };
}

async function listen(port: ClientPort, { host, port: wanted }: ListenAddress): Promise<string> {
  const written = host.includes(":") ? `[${host}]` : host;
  try {
    const bound = await port.listen(host, wanted);
    return `${written}:${bound}`;
  } catch (error) {
    const code = (error as NodeJS.ErrnoException).code ?? "";
    const reasons: Readonly<Record<string, string>> = {
      EADDRINUSE: "another process listens there; stop it, or choose another address with listenClient",
      EADDRNOTAVAIL: "this machine has no such address; choose one of its own with listenClient",
      EACCES: "permission denied; choose a port above 1023 with listenClient",
    };
    const reason = reasons[code] ?? (error as Error).message;
    throw new RaftError("address", `clients can't be served at ${written}:${wanted}: ${reason}`, {
      outcome: "not-executed",
      retry: "never",
      cause: error,
    });
  }
}

/** Keeps the term and the leader up to date. Resolves when the node fails or is removed. */
function follow(backend: Backend, leaders: LeaderWatch): Promise<string> {
  const events = backend.node.events();
  return new Promise((resolve) => {
    const loop = async (): Promise<void> => {
      for await (const event of events) {
        leaders.follow(event, () => backend.status());
        if (event.type === "termChanged") backend.term = event.term;
        if (event.type === "dropped") backend.term = backend.status().currentTerm;
        if (event.type === "failed" || event.type === "removed") resolve(event.reason);
      }
    };
    loop().catch((error: unknown) => resolve(String(error)));
  });
}

/** Publishes this member's address for clients in the cluster. Retries until it succeeds; nothing waits for it. */
async function publish(backend: Backend, name: string, clientUrls: readonly string[], signal: AbortSignal): Promise<void> {
  const { node, memberId } = backend;
  const command = encodeCommand("attributes", encodeAttributes({ memberId, name, clientUrls }));
  while (!signal.aborted) {
    try {
      const known = await node.read((machine) => machine.members.get(memberId)?.clientUrls.join() ?? null, { signal });
      if (known === clientUrls.join()) return;
      await node.propose(command, { signal });
      return;
    } catch {
      // Rejects when the signal is aborted, which ends the loop.
      await setTimeout(PUBLISH_AGAIN_MS, undefined, { signal }).catch(() => {});
    }
  }
}
