/// <reference lib="esnext.disposable" preserve="true" />
/**
 * Assembles a server: a Raft node with the key-value store as its state machine, the services, and the client port. The client
 * port is bound first, so a server whose port is taken fails without writing anything to disk.
 */
import { type OpenExtras, openRaftNode, type RaftNode } from "@quorate/raft";
import {
  type AutoCompaction,
  Backend,
  createServices,
  type Endpoint,
  type Interceptor,
  SERVER_STOPPED,
  TOO_MANY_REQUESTS,
} from "../api/index.js";
import type { KvMachine } from "../store/index.js";
import type { Routes } from "../transport/grpc/router.js";
import { GrpcServer } from "../transport/grpc/server.js";
import { httpRouter } from "../transport/http/router.js";
import { ClientPort } from "../transport/port/client-port.js";
import { ConnectionLimit, chooseConnectionLimit, descriptorLimit } from "../transport/port/connection-limit.js";
import { httpRoutes } from "./http/routes.js";
import { LeaderWatch } from "./leader-watch.js";
import { listen } from "./listen.js";
import { follow, publish, untilReplayed } from "./member-tasks.js";
import { checkFits } from "./memory/check.js";
import { collectEarly, collectLate } from "./memory/garbage.js";
import { availableMemory, planMemory } from "./memory/plan.js";
import type { ServerMetrics } from "./metrics/server-metrics.js";
import { nodeOptions } from "./node-options.js";
import { checkServerOptions, type ServerOptions, withoutPeerSchemes } from "./options.js";
import { obstacleOf, untilCaughtUp } from "./readiness.js";
import { guardOf } from "./tls/guard.js";
import { clientHostOf, schemeOf } from "./tls/options.js";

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
  /** A member is ready if it has caught up with its cluster and knows a leader. */
  readiness(): Readiness;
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
  /** If false, /metrics is not served, and the server starts faster. */
  readonly metrics?: boolean;
  /** If false, no client port is opened, and only in-process callers can reach the services. */
  readonly clientPort?: boolean;
  /** Receives operator warnings other than the node's events. Defaults to `process.emitWarning`. */
  readonly warn?: (message: string) => void;
  /** Interceptors for every gRPC method and HTTP route, in addition to the built-in ones. */
  readonly interceptors?: readonly Interceptor[];
}

export async function openServer(options: ServerOptions, extras: ServerExtras = {}): Promise<QuorateServer> {
  const listenClient = checkServerOptions(options);
  const hasClientPort = extras.clientPort !== false;
  const memory = planMemory(Math.min(options.memoryBytes ?? Number.POSITIVE_INFINITY, availableMemory()));
  checkFits(options.directory, memory.maxDataBytes);
  let backend: Backend | null = null;
  const electionTimeoutMs = options.electionTimeoutMs ?? DEFAULT_ELECTION_MS;
  const leaders = new LeaderWatch(NO_LEADER_TIMEOUTS * electionTimeoutMs);
  const warn = extras.warn ?? ((message: string) => process.emitWarning(message, "QuorateWarning"));
  const maxConnections = chooseConnectionLimit(options.maxConnections, memory.maxConnections, descriptorLimit(), warn);
  const connections = new ConnectionLimit(maxConnections, warn);
  const { pipeline, watches, unsupported, backendNow } = createServices({
    backend: () => backend,
    leader: leaders,
    electionTimeoutMs,
    watch: { memoryBytes: memory.maxUnreadBytes, progressIntervalMs: options.watchProgressNotifyIntervalMs },
    interceptors: extras.interceptors ?? [],
    warn,
  });
  const routes = pipeline.methods;
  const grpc = new GrpcServer({
    routes,
    stopError: SERVER_STOPPED,
    overloadError: TOO_MANY_REQUESTS,
    limits: { maxUnfinishedBytes: memory.maxUnfinishedBytes, maxUnreadBytes: memory.maxUnreadBytes },
  });
  const metrics = extras.metrics === false ? null : await openMetrics(() => backend, leaders, grpc.methods, watches, connections);
  pipeline.register(httpRoutes(backendNow, metrics));
  const guard = guardOf(options.clientTls, routes, warn, hasClientPort ? clientHostOf(options, listenClient) : {});
  let setReady = (): void => undefined;
  const ready = new Promise<void>((resolve) => {
    setReady = resolve;
  });
  const port = new ClientPort({
    grpc,
    http: httpRouter(pipeline.httpRoutes, (path) => unsupported.page(path)),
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
  let hasCaughtUp = false;
  const caughtUp = untilCaughtUp(node).then(() => {
    hasCaughtUp = true;
  });
  const readiness = (): Readiness => {
    const reason = obstacleOf(node.status(), hasCaughtUp);
    return { ready: reason === null, reason };
  };
  const lifecycle = { started: Promise.resolve(), ready: caughtUp, readiness, failed, close, [Symbol.asyncDispose]: close };
  return { node, clientAddress, routes, endpoints: pipeline.endpoints, metrics, ...lifecycle };
}

async function openMetrics(...about: ConstructorParameters<typeof ServerMetrics>): Promise<ServerMetrics> {
  const { ServerMetrics } = await import("./metrics/server-metrics.js");
  return new ServerMetrics(...about);
}
