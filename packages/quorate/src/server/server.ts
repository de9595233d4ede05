/// <reference lib="esnext.disposable" preserve="true" />
/**
 * Assembles a server: a Raft node with the key-value store as its state machine, the services, and the client port. The client
 * port is bound first, so a server whose port is taken fails without writing anything to disk.
 */

import type { Server } from "node:http";
import type { Alarm, OpenExtras, RaftNode, ReplicaExtras } from "@quorate/raft";
import type { HostAndPort, NUMERIC_OPTIONS } from "@quorate/raft/internal";
import { emitWarning } from "@quorate/raft/internal";
import { PORT_CLOSED_REASON } from "../api/auth/closed-port.js";
import {
  type AutoCompaction,
  Backend,
  createServices,
  type Endpoint,
  type Interceptor,
  SERVER_STOPPED,
  TOO_MANY_REQUESTS,
} from "../api/index.js";
import type { SpaceOptions } from "../api/space/data-quota.js";
import type { KvMachine } from "../store/index.js";
import type { Routes } from "../transport/grpc/router.js";
import { GrpcServer } from "../transport/grpc/server.js";
import { ConnectionLimit, chooseConnectionLimit, descriptorLimit } from "../transport/port/connection-limit.js";
import { authSettingsOf } from "./auth-settings.js";
import { Consoles } from "./console/consoles.js";
import type { ProcessControl } from "./console/options.js";
import { HostCheck } from "./http/host-check.js";
import { httpRoutes } from "./http/routes.js";
import { LeaderWatch } from "./leader-watch.js";
import { openDiscoveredMember, openStaticMember, type ServerMember } from "./member.js";
import { follow, hasCaughtUpOnce, publish, untilReplayed } from "./member-tasks.js";
import { checkFits } from "./memory/check.js";
import { collectEarly, collectLate } from "./memory/garbage.js";
import { availableMemory, type MemoryPlan, planMemory, threadLimit } from "./memory/plan.js";
import { meterPorts } from "./metrics/metered-ports.js";
import { ServerMetrics } from "./metrics/server-metrics.js";
import { withoutPeers } from "./no-peers.js";
import { checkServerOptions, clientUrlsOf, readServerOptions } from "./options/check.js";
import { behaviorOf, grpcLimitsOf } from "./options/limits.js";
import { blameMemory, nodeOptions } from "./options/node-options.js";
import { withoutPeerSchemes } from "./options/peer-addresses.js";
import type { ServerOptions } from "./options/table.js";
import { resetRootPasswordIfAsked } from "./password-reset.js";
import { refuseIfRestoredAsIs } from "./restored-as-is.js";

/** Whether a member is ready, and if not, what it is waiting for. */
export interface Readiness {
  readonly ready: boolean;
  readonly reason: string | null;
}

export interface QuorateServer extends AsyncDisposable {
  /** With `discover`, this throws until `started` has resolved. */
  readonly node: RaftNode<KvMachine>;
  /** The host:port of the client port. Empty if the port is disabled. */
  readonly clientAddress: string;
  /** The services, for callers in this process. */
  readonly routes: Routes;
  /** Creates the server for the HTTP socket in an embedded member's directory. Call it at most once. */
  localHttp(): Promise<Server>;
  /** Every gRPC method and HTTP route, with its descriptor. */
  readonly endpoints: readonly Endpoint[];
  /** Resolves with the reason if the node fails or is removed from its cluster; otherwise never. */
  readonly failed: Promise<string>;
  /** Null if metrics are disabled. */
  readonly metrics: Pick<ServerMetrics, "text"> | null;
  /** Resolves when `node` exists. Stays pending if the server fails or closes first. */
  readonly started: Promise<void>;
  /** Resolves when the member is ready for the first time. Stays pending if the server fails or closes first. */
  readonly ready: Promise<void>;
  /**
   * A member is ready while calls through it succeed. With `discover`, it must also vote if its vote is needed. Unlike `ready`, this
   * also requires that the client port is not closed for lack of authentication (see `insecureClients`).
   */
  readiness(): Readiness;
  /** The conditions that discovery has found and that need an operator, such as a second cluster. */
  alarms(): readonly Alarm[];
  /**
   * Gives in-flight calls a short grace period, and then closes the ports and the node. With `discover`, the member first gives up
   * its vote, unless `leave` is false.
   */
  close(options?: { readonly leave?: boolean }): Promise<void>;
}

const GRACE_MS = 1000;
/** As in etcd, streams that require a leader fail after this many election timeouts without one. */
const NO_LEADER_TIMEOUTS = 3;
const DEFAULT_ELECTION_MS = 1000;

const DEFAULT_COMPACTION: AutoCompaction = { mode: "periodic", periodMs: 3_600_000 };

export interface ServerExtras extends OpenExtras {
  /** If false, /metrics is not served. */
  readonly metrics?: boolean;
  /** If false, no client port is opened, and only in-process callers can reach the services. */
  readonly clientPort?: boolean;
  /** If false, the member has no peers, and opens no peer port. */
  readonly peerPort?: boolean;
  /** As in etcd, accepts peer certificates without an extended key usage even if their CA also signs those of clients. */
  readonly allowsSharedCa?: boolean;
  /** As in etcd, accepts an HMAC key for JWTs that is shorter than its hash. */
  readonly allowsShortHmacKey?: boolean;
  /** Whether `localHttp` may be called. */
  readonly hasLocalSocket?: boolean;
  /** If true, a new member holds back gRPC clients until it has caught up, as in etcd. They would otherwise see an empty store. */
  readonly holdsUntilCaughtUp?: boolean;
  /** If true, host names are checked only if `gateway.allowedHosts` lists some, even on loopback. */
  readonly checksHostsLikeEtcd?: boolean;
  /** See `Behavior`. */
  readonly forcesChanges?: boolean;
  /** Receives operator warnings other than the node's events. Defaults to `process.emitWarning`. */
  readonly warn?: (message: string) => void;
  /** Receives the decisions, waits and alarms of discovery. By default, the problems among them go to `warn`. */
  readonly discoveryLog?: ReplicaExtras["log"];
  /** Interceptors for every gRPC method and HTTP route, in addition to the built-in ones. */
  readonly interceptors?: readonly Interceptor[];
  /** Lets a test lower the node's limits that a server has no option for. */
  readonly limits?: Partial<Record<keyof typeof NUMERIC_OPTIONS, number>>;
  /** Lets the console control the processes of `quorate dev`. */
  readonly processes?: ProcessControl;
}

/** What the parts of a server share. */
interface Setup {
  readonly options: ServerOptions;
  readonly listenClient: HostAndPort;
  readonly extras: ServerExtras;
  readonly warn: (message: string) => void;
  readonly memory: MemoryPlan;
  readonly memoryLimitBytes: number;
  /** Null until the member has opened, and until its node has started. */
  member: ServerMember | null;
  backend: Backend | null;
}

type FrontEnd = Awaited<ReturnType<typeof openFrontEnd>>;

let clientPortModule: Promise<typeof import("./open-client-port.js")> | undefined;

/** A standby calls this in advance, because a deploy may remove the module's file before the takeover. */
export function loadClientPort(): NonNullable<typeof clientPortModule> {
  clientPortModule ??= import("./open-client-port.js");
  return clientPortModule;
}

export async function openServer(given: ServerOptions, extras: ServerExtras = {}): Promise<QuorateServer> {
  const warn = extras.warn ?? emitWarning;
  const options = readServerOptions(given);
  const listenClient = checkServerOptions(options, extras.clientPort, extras.allowsShortHmacKey);
  const memoryLimitBytes = availableMemory(options.memoryBytes);
  const memory = planMemory(memoryLimitBytes);
  checkFits(options.directory, memory.maxDataBytes);
  refuseIfRestoredAsIs(options.directory);
  const setup: Setup = { options, listenClient, extras, warn, memory, memoryLimitBytes, member: null, backend: null };
  const front = await openFrontEnd(setup);
  const { leaders, metrics, consoles, port, notReadyReason } = front;
  const { pipeline, authority, passwords, backendNow } = front.services;
  const opened = await openMember(setup, front);
  setup.member = opened;
  const stopCollecting = memory.collectAfterBytes === null ? null : collectEarly(memory.collectAfterBytes);
  const stopGrowing = memory.heapGrowthBytes === null ? null : collectLate(memory.heapGrowthBytes);
  const publishing = new AbortController();
  let published = Promise.resolve();
  let nodeFailed: Promise<string> = opened.failed;
  const started = opened.started.then((node) => {
    const peerTls = options.peerAutoTls === true ? {} : options.peerTls;
    const backend = new Backend(
      node,
      authority,
      spaceOptions(setup),
      peerTls,
      behaviorOf(options, extras.forcesChanges === true),
    );
    setup.backend = backend;
    backend.space.start();
    backend.features.start();
    backend.leases.start();
    leaders.begin(node.status());
    void untilReplayed(node).then(async () => {
      if (extras.holdsUntilCaughtUp === true && !(await hasCaughtUpOnce(backendNow()))) await opened.ready;
      front.setReady();
    });
    nodeFailed = follow(backend, leaders);
    const clientUrls = port === null ? [] : clientUrlsOf(options, port.address, opened.peerAddress());
    front.hosts.allowUrls(clientUrls);
    consoles.start();
    void resetRootPasswordIfAsked(node, options.directory, warn, publishing.signal);
    published = publish(backend, options.publishedName ?? node.status().id, clientUrls, publishing.signal);
  });
  if (options.discover === undefined) await started;

  // Stale reads do not wait for overdue keys to be deleted, so the first of them must come after that.
  const ready = started.then(() => opened.ready).then(() => backendNow().leases.deadlines.barrier() ?? undefined);
  void ready.then(
    () => warnWhenClosed(front, warn),
    () => undefined,
  );

  let closing: Promise<void> | null = null;
  const close: QuorateServer["close"] = ({ leave = true } = {}) => {
    closing ??= (async () => {
      // A member that is still searching has no clients to wait for, and must not start serving while the port closes.
      if (setup.backend === null) await opened.close(leave);
      publishing.abort();
      setup.backend?.space.stop();
      setup.backend?.features.stop();
      setup.backend?.leases.stop();
      stopCollecting?.();
      stopGrowing?.();
      leaders.stop();
      consoles.stop();
      await port?.stop(GRACE_MS);
      passwords.stop();
      await setup.backend?.space.close();
      await opened.close(leave);
      await published;
    })();
    return closing;
  };
  return {
    get node() {
      const { backend } = setup;
      if (backend === null) throw new Error(`the node has not started (${notReadyReason()}): await server.started first`);
      return backend.node;
    },
    clientAddress: port?.address ?? "",
    routes: pipeline.methods,
    localHttp: async () =>
      (await import("./local-http.js")).createLocalHttp(await consoles.localRoutes(), notReadyReason, () => backendNow().node),
    endpoints: pipeline.endpoints,
    metrics,
    started,
    ready,
    failed: Promise.race([opened.failed, started.then(() => nodeFailed)]),
    readiness() {
      const reason = notReadyReason() ?? front.closedReason();
      return { ready: reason === null, reason };
    },
    alarms: opened.alarms,
    close,
    [Symbol.asyncDispose]: () => close(),
  };
}

/** Warns if the client port is closed, and again whenever it closes. The member must have caught up. */
function warnWhenClosed({ services, closedReason }: FrontEnd, warn: (message: string) => void): void {
  let last: string | null = null;
  const check = (): void => {
    const reason = closedReason();
    if (reason !== null && last === null) warn(reason);
    last = reason;
  };
  check();
  services.authority.onChange(check);
}

/** Creates the services, and binds the client port. */
async function openFrontEnd(setup: Setup) {
  const { options, listenClient, extras, warn, memory, memoryLimitBytes } = setup;
  const backend = (): Backend | null => setup.backend;
  const electionTimeoutMs = options.electionTimeoutMs ?? DEFAULT_ELECTION_MS;
  const leaders = new LeaderWatch(NO_LEADER_TIMEOUTS * electionTimeoutMs);
  const maxConnections = chooseConnectionLimit(options.maxConnections, memory.maxConnections, descriptorLimit(), warn);
  const connections = new ConnectionLimit(maxConnections, warn);
  const hosts = new HostCheck(options, extras.checksHostsLikeEtcd === true);
  const services = createServices({
    backend,
    leader: leaders,
    electionTimeoutMs,
    watch: { memoryBytes: memory.maxUnreadBytes, progressIntervalMs: options.watchProgressNotifyIntervalMs },
    snapshotFormat: options.snapshotFormat,
    auth: authSettingsOf(options.auth, extras.allowsShortHmacKey),
    threadLimit: threadLimit(),
    interceptors: [hosts.intercept, ...(extras.interceptors ?? [])],
    warn,
  });
  const { pipeline, watches, backendNow } = services;
  const routes = pipeline.methods;
  const grpc = new GrpcServer({
    routes,
    stopError: SERVER_STOPPED,
    overloadError: TOO_MANY_REQUESTS,
    isLeader: () => leaders.isLeader,
    limits: grpcLimitsOf(options, memory),
  });
  const alarms = (): readonly Alarm[] => setup.member?.alarms() ?? [];
  const metered = { backend, alarms, leaders, methods: grpc.methods, watches, connections };
  const metrics = extras.metrics === false ? null : new ServerMetrics(metered, options.heartbeatIntervalMs);
  const notReadyReason = (): string | null => (setup.member === null ? "the member is starting" : setup.member.notReadyReason());
  const discovery = options.discover === undefined ? null : { isSearching: () => setup.backend === null, notReadyReason };
  // Until the port is bound, it is not known to be safe.
  let isExposed = true;
  const closedReason = (): string | null => (isExposed && !services.authority.state.enabled ? PORT_CLOSED_REASON : null);
  pipeline.register(httpRoutes(backendNow, metrics, discovery, options.insecureClients === true ? null : closedReason));
  const consoles = await Consoles.open(options, pipeline, {
    backend,
    backendNow,
    notReadyReason,
    alarms,
    memoryLimitBytes,
    methods: routes,
    traffic: metrics?.portMeters.peers ?? new Map(),
    processes: extras.processes,
  });
  const { promise: ready, resolve: setReady } = Promise.withResolvers<void>();
  const parts = { listenClient, services, grpc, connections, ready, warn };
  const port = extras.clientPort === false ? null : await (await loadClientPort()).openClientPort(options, parts);
  isExposed = port?.isExposed === true;
  return { services, leaders, metrics, consoles, hosts, port, notReadyReason, closedReason, setReady };
}

/** Opens the Raft node. If that fails, it closes the client port again. */
async function openMember(setup: Setup, { services, leaders, metrics, consoles, port }: FrontEnd): Promise<ServerMember> {
  const { options, extras, warn, memory } = setup;
  const { discover } = options;
  const common = nodeOptions(withoutPeerSchemes(options), memory, {
    observer: services.watches.hub,
    onAuthState: services.authority.observe,
    onChange() {
      metrics?.store.changed(leaders.isLeader);
      setup.backend?.storeChanged();
    },
    ...metrics?.storeOptions,
  });
  const wrapPorts: OpenExtras["wrapPorts"] = (ports) => {
    const own = extras.peerPort === false ? withoutPeers(ports) : ports;
    const wrapped = extras.wrapPorts?.(own) ?? own;
    const hasConsole = options.console || extras.hasLocalSocket === true;
    const meters = hasConsole ? consoles.portMeters(metrics?.portMeters) : metrics?.portMeters;
    return meters === undefined ? wrapped : meterPorts(wrapped, meters);
  };
  const { onHazard = warn, clusterId } = extras;
  const clientCaFile = extras.allowsSharedCa === true ? undefined : options.clientTls?.trustedCaFile;
  const hooks = { wrapPorts, keepsNoBuffers: extras.wrapPorts === undefined, clientCaFile };
  const log =
    extras.discoveryLog ??
    ((level, message) => {
      if (level !== "info") warn(message);
    });
  try {
    return await (discover === undefined
      ? openStaticMember({ ...common, ...extras.limits }, { ...hooks, onHazard, ...(clusterId !== undefined && { clusterId }) })
      : openDiscoveredMember({ ...common, discover }, { ...hooks, log }));
  } catch (error) {
    await port?.stop(0);
    throw blameMemory(error, options, memory);
  }
}

function spaceOptions({ options, memory, warn }: Setup): SpaceOptions {
  return {
    quotaBytes: options.quotaBytes ?? memory.quotaBytes,
    autoCompaction: options.autoCompaction === undefined ? DEFAULT_COMPACTION : options.autoCompaction,
    directory: options.directory,
    maxLogBytes: memory.maxLogBytes,
    maxWaitingBytes: memory.maxUnfinishedBytes,
    warn,
  };
}
